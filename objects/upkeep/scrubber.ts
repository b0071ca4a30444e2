/**
 * Reads each of this node's copies once in `--scrub-interval`, at an even pace. A copy that fails
 * becomes a suspect for repair.
 */
import type { StoreRecord } from '../catalog/records.ts'
import type { Copies } from '../chunks/copies.ts'
import type { Host } from '../host.ts'
import type { Throttle } from './throttle.ts'

export class Scrubber {
  readonly #host: Host
  readonly #copies: Copies
  readonly #throttle: Throttle
  /**
   * The name of the last chunk. It begins at random, or a node that restarts often would never
   * reach the last chunks.
   */
  #after: string
  #dueChunks = 0
  #ranMs: number

  constructor(host: Host, copies: Copies, throttle: Throttle) {
    this.#host = host
    this.#copies = copies
    this.#throttle = throttle
    this.#after = host.randomId()
    this.#ranMs = host.nowMs()
  }

  async run(store: StoreRecord): Promise<void> {
    const host = this.#host
    const { self } = host.view()
    const total = await host.read((catalog) =>
      catalog.holderSets().reduce((sum, { count }) => sum + count, 0),
    )
    const share = (host.nowMs() - this.#ranMs) / host.settings().scrubIntervalMs
    this.#ranMs = host.nowMs()
    for (
      this.#dueChunks = Math.min(total, this.#dueChunks + share * total);
      this.#dueChunks >= 1;
      this.#dueChunks--
    ) {
      const chunk = await host.read(
        (catalog) => catalog.chunks('', this.#after, 1)[0] ?? catalog.chunks('', '', 1)[0],
      )
      if (chunk === undefined) return
      this.#after = chunk.name
      if (chunk.holders.includes(self)) {
        await this.#throttle.take(chunk.size)
        await this.#copies.verify(self, { ...chunk, store: store.id })
      } else await host.sleep(0)
    }
  }
}
