/**
 * The leases that end with this process. The client tells them to the node, so that a node on the same machine ends them at once when the
 * process is gone (node/gateway/access/lease-holders.ts). Otherwise they end with their time to live.
 */
import { encodeJson } from '../../base/json.ts'
import { HOLD_LEASES, HOLDS_CHANGES } from '../../protocol/protocol.ts'

/** Nodes take no longer list. For further leases the time to live counts. */
const TOLD_MAX = 1_000

export class ProcessLeases {
  readonly #pid: number
  /** Resolves with whether the node can see this process. */
  readonly #send: (name: string, json: Uint8Array) => Promise<unknown>
  /** With the further processes that must be gone. */
  readonly #leases = new Map<number, readonly number[]>()
  /** The leases that were added or have ended since the node was told. Null: too many. */
  #changed: Set<number> | null = null
  /** The node has said that it needs only the changes. */
  #takesChanges = false
  #connection = 0
  #isSeen = true
  #telling: Promise<void> | null = null
  /** Resolves when the last request has left. */
  #sent: Promise<void> = Promise.resolve()

  constructor(pid: number, send: (name: string, json: Uint8Array) => Promise<unknown>) {
    this.#pid = pid
    this.#send = send
  }

  /** Resolves when the node knows, or is sure to read it. A process that dies after that is noticed, however soon. */
  add(lease: number, others: readonly number[] = []): Promise<void> {
    this.#leases.set(lease, others)
    this.#note(lease)
    const told = this.#tell()
    // The node has verified this process, and reads a request before the end of its connection. Further processes it must still find.
    return this.#takesChanges && others.length === 0 ? this.#sent : told
  }

  /** Has ended. The node learns it with the next one: to end a lease twice does nothing. */
  delete(lease: number): void {
    if (this.#leases.delete(lease)) this.#note(lease)
  }

  #note(lease: number): void {
    if ((this.#changed?.add(lease).size ?? 0) > TOLD_MAX) this.#changed = null
  }

  /** Another connection, maybe to another node. */
  connected(): void {
    this.#connection++
    this.#isSeen = true
    this.#takesChanges = false
    if (this.#leases.size > 0) void this.#tell()
  }

  /** Once for all changes of a turn. Never fails: if the node was not told, the time to live counts. */
  #tell(): Promise<void> {
    if (!this.#isSeen) return Promise.resolve()
    if (this.#telling !== null) return this.#telling
    let sent = (): void => {}
    this.#sent = new Promise((resolve) => {
      sent = resolve
    })
    this.#telling = Promise.resolve().then(async () => {
      this.#telling = null
      const connection = this.#connection
      const changed = this.#takesChanges && this.#changed !== null ? [...this.#changed] : null
      this.#changed = new Set()
      const live = changed?.filter((lease) => this.#leases.has(lease)) ?? [...this.#leases.keys()]
      const leases = live.slice(-TOLD_MAX).map((one) => [one, ...(this.#leases.get(one) ?? [])])
      const ended = changed?.filter((lease) => !this.#leases.has(lease)) ?? null
      const json = encodeJson({ pid: this.#pid, leases, ended })
      const asked = this.#send(HOLD_LEASES, json).catch(() => true)
      // Behind the microtask in which the calls of this turn are written.
      queueMicrotask(sent)
      const answer = await asked
      if (connection !== this.#connection) return
      this.#takesChanges = answer === HOLDS_CHANGES
      this.#isSeen = this.#takesChanges || answer === true
    })
    return this.#telling
  }
}
