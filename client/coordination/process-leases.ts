/**
 * The leases that end with this process. The client reports them to its node, so that a node on the
 * same machine ends them at once when the process is gone (node/gateway/access/lease-holders.ts). A
 * node on another machine cannot, so there they end only by their TTL.
 */
import { encodeJson } from '../../base/json.ts'
import { HOLD_LEASES, HOLDS_CHANGES } from '../../protocol/protocol.ts'

/** The most leases that a node accepts in one request. Any further leases end only by their TTL. */
const TOLD_MAX = 1_000

export class ProcessLeases {
  readonly #pid: number
  /** Sends a report. If the node can see this process, it resolves with HOLDS_CHANGES. */
  readonly #send: (name: string, json: Uint8Array) => Promise<unknown>
  /** Maps each lease to the ids of the other processes that must also exit before it ends. */
  readonly #leases = new Map<number, readonly number[]>()
  /**
   * The leases that were added or have ended since the last report. Null means that the next report
   * must list all leases.
   */
  #changed: Set<number> | null = null
  /**
   * Whether the node has answered HOLDS_CHANGES: it sees this process, and further reports need to
   * list only added and ended leases.
   */
  #takesChanges = false
  #connection = 0
  #isSeen = true
  #telling: Promise<void> | null = null
  /** Resolves when the dispatcher has had the chance to write the last report to the socket. */
  #sent: Promise<void> = Promise.resolve()

  constructor(pid: number, send: (name: string, json: Uint8Array) => Promise<unknown>) {
    this.#pid = pid
    this.#send = send
  }

  /**
   * Registers a lease, and resolves when the report is on its way or answered, so that a later exit
   * of the process is noticed. It also resolves when the report fails or the node cannot see this
   * process; the lease then ends by its TTL.
   */
  add(lease: number, others: readonly number[] = []): Promise<void> {
    this.#leases.set(lease, others)
    this.#note(lease)
    const told = this.#tell()
    // A node that has verified this process reads the report even if the connection then closes, so
    // sending is enough. With other pids the answer is awaited, because the node must find those
    // processes alive.
    return this.#takesChanges && others.length === 0 ? this.#sent : told
  }

  /**
   * Forgets a lease that has ended. The node learns this with the next report, which is soon
   * enough: ending a lease twice does nothing.
   */
  delete(lease: number): void {
    if (this.#leases.delete(lease)) this.#note(lease)
  }

  #note(lease: number): void {
    if ((this.#changed?.add(lease).size ?? 0) > TOLD_MAX) this.#changed = null
  }

  /** Reports all leases again on a new connection, which may be to another node. */
  connected(): void {
    this.#connection++
    this.#isSeen = true
    this.#takesChanges = false
    if (this.#leases.size > 0) void this.#tell()
  }

  /**
   * Sends one report for all changes of this event-loop turn. It never fails: without the report,
   * the leases end by their TTL.
   */
  #tell(): Promise<void> {
    if (!this.#isSeen) return Promise.resolve()
    if (this.#telling !== null) return this.#telling
    const { promise, resolve: sent } = Promise.withResolvers<void>()
    this.#sent = promise
    this.#telling = Promise.resolve().then(async () => {
      this.#telling = null
      const connection = this.#connection
      const changed = this.#takesChanges && this.#changed !== null ? [...this.#changed] : null
      this.#changed = new Set()
      const live = changed?.filter((lease) => this.#leases.has(lease)) ?? [...this.#leases.keys()]
      const leases = live.slice(-TOLD_MAX).map((one) => [one, ...(this.#leases.get(one) ?? [])])
      const ended = changed?.filter((lease) => !this.#leases.has(lease)) ?? null
      const json = encodeJson({ pid: this.#pid, leases, ended })
      const asked = this.#send(HOLD_LEASES, json).catch(() => null)
      // This runs after the microtask in which the dispatcher writes the queued calls.
      queueMicrotask(sent)
      const answer = await asked
      if (connection !== this.#connection) return
      this.#takesChanges = answer === HOLDS_CHANGES
      this.#isSeen = answer !== false
    })
    return this.#telling
  }
}
