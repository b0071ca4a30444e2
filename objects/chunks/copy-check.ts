/**
 * Decides whether a new restore point or database snapshot may reuse a stored chunk. The chunk's
 * holders must read it first, because the catalog may not learn of damage until the next scrub, the
 * periodic reading of all copies.
 */
import type { Host } from '../host.ts'
import type { Copies } from './copies.ts'
import { type Layout, layoutOf } from './placement.ts'

type IsEnough = (layout: Layout, holders: readonly number[]) => boolean

export class CopyCheck {
  readonly #host: Host
  readonly #copies: Copies
  readonly #isEnough: IsEnough
  /** These members have failed a read. They are asked last, because each try may take seconds. */
  readonly #doubted = new Set<number>()

  constructor({ host, copies }: { host: Host; copies: Copies }, isEnough: IsEnough) {
    this.#host = host
    this.#copies = copies
    this.#isEnough = isEnough
  }

  async isDurable(name: string): Promise<boolean> {
    const [chunk, layout] = await this.#host.read(
      (catalog) => [catalog.chunk(name), layoutOf(catalog, this.#host)] as const,
    )
    if (chunk === null) return false
    const costOf = (one: number): number =>
      this.#doubted.has(one) ? Number.MAX_SAFE_INTEGER : (layout.member(one).rttMs ?? 0)
    const holders = chunk.holders.filter((one) => layout.counts(one))
    const good: number[] = []
    for (const member of holders.sort((a, b) => costOf(a) - costOf(b))) {
      if (await this.#copies.verify(member, { ...chunk, store: layout.store.id })) good.push(member)
      else this.#doubted.add(member)
      if (good.length > 0 && this.#isEnough(layout, good)) return true
    }
    return false
  }
}
