/**
 * The one place that enforces "save before you answer" (paper, figure 2; rules 1 and 42). A promise
 * is a vote, an acknowledgement, or a candidate's vote for itself. It waits here until the state
 * that it depends on is durable. When the term rises, promises of older terms are dropped: losing a
 * message is safe, sending a false one is not.
 */
import type { Outgoing, RaftMessage } from './messages.ts'
import type { Index } from './types.ts'

interface Needs {
  /** The version of {term, vote} that must be on disk. */
  readonly hardVersion: number
  /** The log index that must be stable. */
  readonly index: Index
}

/** Whether both messages are the same acknowledgement. Other promises are not deduplicated. */
function isSame(a: RaftMessage, b: RaftMessage): boolean {
  return (
    a.type === 'appendResponse' &&
    b.type === 'appendResponse' &&
    a.accepted &&
    b.accepted &&
    a.term === b.term &&
    a.matchIndex === b.matchIndex
  )
}

export class SaveGate {
  #held: { readonly outgoing: Outgoing; readonly needs: Needs }[] = []

  get size(): number {
    return this.#held.length
  }

  /**
   * Holds a promise, but each acknowledgement only once: while a disk hangs, the leader repeats
   * Appends, and each would add the same one.
   */
  hold(outgoing: Outgoing, needs: Needs): void {
    const waits = this.#held.some(
      (other) =>
        other.outgoing.to === outgoing.to &&
        other.needs.index === needs.index &&
        other.needs.hardVersion === needs.hardVersion &&
        isSame(other.outgoing.message, outgoing.message),
    )
    if (!waits) this.#held.push({ outgoing, needs })
  }

  /** The promises that may leave now, in the order in which they came. */
  release(durable: Needs): Outgoing[] {
    if (this.#held.length === 0) return []
    const ready: Outgoing[] = []
    this.#held = this.#held.filter(({ outgoing, needs }) => {
      const met = needs.hardVersion <= durable.hardVersion && needs.index <= durable.index
      if (met) ready.push(outgoing)
      return !met
    })
    return ready
  }

  clear(): void {
    this.#held = []
  }
}
