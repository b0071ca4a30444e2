/**
 * Tells a node from a copy of its data directory, by the boot counters that this process has seen
 * (rules 37 and 39). Pure.
 *
 * Example: n3's directory is copied at boot counter 4, so the copy starts with 5. The copy is
 * refused because n3 still answers. Then n3 restarts, also with 5, and the copy dials first. The
 * copy must stay refused: otherwise n3 would be refused, because its counter is not above the
 * copy's.
 */
import { type PeerId, peerIdOf } from '../../raft/types.ts'
import type { Hello } from './hello.ts'

/**
 * The boot counter in the hello of a node that knows that it is a copy. Real counters begin at 1.
 */
export const COPY_BOOT_COUNTER = 0
const REMEMBERED_MAX = 4096

export class KnownStarts {
  /** For each data directory, the hello of its latest process that got a link. */
  readonly #accepted = new Map<PeerId, Hello>()
  readonly #refused = new Map<string, true>()

  /**
   * Returns whether the peer's process was refused as a copy before, or itself declares that it is
   * a copy.
   */
  isCopy(hello: Hello): boolean {
    return hello.bootCounter === COPY_BOOT_COUNTER || this.#refused.has(processOf(hello))
  }

  /**
   * Returns whether another process with the same node key and storageId got a link with this boot
   * counter or a higher one. Then the sender's directory may lack votes and entries of that
   * process.
   */
  isOutdated(hello: Hello): boolean {
    const seen = this.#accepted.get(peerIdOf(hello))
    return (
      seen !== undefined && seen.bootId !== hello.bootId && hello.bootCounter <= seen.bootCounter
    )
  }

  accepted(hello: Hello): void {
    this.#accepted.delete(peerIdOf(hello))
    this.#accepted.set(peerIdOf(hello), hello)
    dropOldest(this.#accepted, REMEMBERED_MAX)
  }

  /**
   * Remembers a process that was refused as a copy, but only if its node key and storageId had a
   * link before. The same key with another storageId is a different member, which may be accepted
   * later.
   */
  refused(hello: Hello): void {
    if (!this.#accepted.has(peerIdOf(hello))) return
    this.#refused.set(processOf(hello), true)
    dropOldest(this.#refused, REMEMBERED_MAX)
  }
}

function processOf(hello: Hello): string {
  return `${peerIdOf(hello)} ${hello.bootId}`
}

/** Deletes the oldest entries, in insertion order, until at most `max` remain. */
export function dropOldest<K, V>(map: Map<K, V>, max: number): void {
  for (const key of map.keys()) {
    if (map.size <= max) return
    map.delete(key)
  }
}
