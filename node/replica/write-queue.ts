/**
 * Holds writes back while the link that they need is full. What has entered the log or a link
 * cannot be overtaken any more, so without this queue one client's bulk data would delay every
 * other write. Sessions are served by deficit round robin, and each keeps its order. Pure.
 *
 * Example: n1 leads, and its uplink carries 300 kB/s to each follower. One client sends 4 MB at
 * once, and another then asks for a lock. That claim waits for half a second instead of 13 s.
 */

/** What a session may send in one round. */
const QUANTUM_BYTES = 4096

interface Flow<Write> {
  readonly writes: { readonly write: Write; readonly bytes: number }[]
  /** The position of the first write that still waits. */
  head: number
  creditBytes: number
}

export class WriteQueue<Write> {
  /** The sessions that have writes waiting, in the order of their turns. */
  readonly #flows = new Map<number, Flow<Write>>()
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  get isEmpty(): boolean {
    return this.#flows.size === 0
  }

  push(session: number, write: Write, bytes: number): void {
    const flow = this.#flows.get(session) ?? { writes: [], head: 0, creditBytes: QUANTUM_BYTES }
    this.#flows.set(session, flow)
    flow.writes.push({ write, bytes })
    this.#bytes += bytes
  }

  shift(): Write | undefined {
    // The iterator also reaches the sessions that move to the end.
    for (const [session, flow] of this.#flows) {
      const { write, bytes } = flow.writes[flow.head] as Flow<Write>['writes'][number]
      if (bytes > flow.creditBytes) {
        flow.creditBytes += this.#flows.size === 1 ? bytes : QUANTUM_BYTES
        this.#flows.delete(session)
        this.#flows.set(session, flow)
        continue
      }
      flow.creditBytes = Math.min(flow.creditBytes - bytes, QUANTUM_BYTES)
      this.#bytes -= bytes
      if (++flow.head === flow.writes.length) this.#flows.delete(session)
      else if (2 * flow.head > flow.writes.length)
        flow.head -= flow.writes.splice(0, flow.head).length
      return write
    }
    return undefined
  }
}
