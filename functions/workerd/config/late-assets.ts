/**
 * The assets that a process lacks, because they are lost or on members that are out of reach. The
 * rest of the function runs meanwhile, and each is written as soon as it can be read.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { counted } from '../../../base/pure/amounts.ts'

/** A node that has just started may only lack a link, so the first pause is short. */
const RETRY_MS = { min: 500, max: 5000 }

export class LateAssets {
  /** The missing assets by their paths, such as `/photos/a.jpg`. */
  readonly #late = new Map<string, { readonly reason: string; write(): Promise<void> }>()

  get isEmpty(): boolean {
    return this.#late.size === 0
  }

  add(path: string, reason: string, write: () => Promise<void>): void {
    this.#late.set(path, { reason, write })
  }

  has(path: string): boolean {
    return this.#late.has(path)
  }

  /** Never rejects. */
  async fetchUntil(ended: Promise<unknown>, log: (line: string) => void): Promise<void> {
    const [first] = this.#late.values()
    if (first === undefined) return
    let hasEnded = false
    void ended.then(() => (hasEnded = true))
    log(`${counted(this.#late.size, 'asset')} cannot be read yet: ${first.reason}`)
    for (let waitMs = RETRY_MS.min; !this.isEmpty; waitMs = Math.min(2 * waitMs, RETRY_MS.max)) {
      await pause(waitMs, null, { ref: false })
      for (const [path, { write }] of this.#late) {
        if (hasEnded) return
        await write().then(
          () => this.#late.delete(path),
          () => {},
        )
      }
    }
    log('all assets have arrived')
  }
}
