/**
 * Keeps a blob from being freed while a download of this node reads it, which *pins* the blob. The
 * blobs of deleted files are *garbage*, and the leader asks the members for their pins before it
 * frees any.
 */
import { invariant } from '../../base/pure/assert.ts'

export class Pins {
  /** The number of downloads that read each blob. Invariant: it is positive. */
  readonly #counts = new Map<string, number>()
  /** For each lookup under way, the garbage that the leader has asked about since it began. */
  readonly #lookups = new Set<(readonly string[])[]>()

  /**
   * Runs `lookup`, which catches up with the leader, finds blobs and pins them. Meanwhile this node
   * may tell the leader that it does not read one of those blobs, and the leader may free it.
   * `isGarbage` is true for such a blob, and the lookup must then start again.
   */
  async during<T>(lookup: (isGarbage: (blob: string) => boolean) => Promise<T>): Promise<T> {
    const asked: (readonly string[])[] = []
    this.#lookups.add(asked)
    try {
      return await lookup((blob) => asked.some((blobs) => blobs.includes(blob)))
    } finally {
      this.#lookups.delete(asked)
    }
  }

  /**
   * Pins the blobs until the returned function is called. Call it in the same `Host.read` that has
   * found them.
   */
  pin(blobs: readonly string[]): () => void {
    const add = (step: number): void => {
      for (const blob of blobs) {
        const count = (this.#counts.get(blob) ?? 0) + step
        invariant(count >= 0, 'a blob must be pinned before it is released')
        if (count === 0) this.#counts.delete(blob)
        else this.#counts.set(blob, count)
      }
    }
    add(1)
    let isHeld = true
    return () => {
      // A second release would take the pin of another download.
      invariant(isHeld, 'a pin must be released only once')
      isHeld = false
      add(-1)
    }
  }

  /**
   * Returns those of the garbage blobs that are pinned. The others can never be pinned later,
   * because a later lookup first catches up, and then no longer finds them. So even a member whose
   * log has stopped can answer safely.
   */
  among(garbage: readonly string[]): string[] {
    for (const asked of this.#lookups) asked.push(garbage)
    return garbage.filter((blob) => this.#counts.has(blob))
  }
}
