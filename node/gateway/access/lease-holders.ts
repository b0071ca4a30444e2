/**
 * Ends leases as soon as the process that holds them is gone, before their TTL expires. A client
 * says which leases may end with its process, or once further processes such as its child are gone
 * too. This is what makes it safe:
 *
 * - A closed connection proves nothing. The kernel must say that every named process is gone. A
 *   frozen process is not.
 * - The kernel must have said before that the client's process has the client's end of this very
 *   connection open. So the process is on this machine, and client and node mean the same process
 *   by that pid.
 * - A client that lies can only end leases, and each client that may write can do that anyway.
 * - A client never withdraws its permission to end a lease with its process. So it does no harm if
 *   a node notices the exit late.
 * - The process's requests on this connection were passed on to the node's runtime before the lease
 *   ends.
 */
import type { Socket } from 'node:net'
import type { User } from '../requests/users/user-service.ts'
import { isLoopbackAddress } from './access.ts'
import type { FindPeerSocket } from './peer-socket.ts'
import type { Processes, ProcessIdentity } from './processes.ts'

export interface HeldLease {
  readonly lease: number
  /** The pids of further processes that hold the lease, besides the client's own. */
  readonly others: readonly number[]
}

/** A client's report of the leases that may end with its process. */
export interface Told {
  readonly pid: number
  readonly held: readonly HeldLease[]
  /**
   * The leases that have ended. With a list here, `held` adds to the earlier reports; without one
   * it replaces them.
   */
  readonly ended: readonly number[] | null
}

export interface LeaseHoldersParts {
  readonly findPeerSocket: FindPeerSocket
  readonly processes: Processes
  /** Ends a lease in the cluster, if it is still there. */
  readonly revoke: (lease: number, user?: User) => void
}

/**
 * LEASES_MAX limits the leases in one report, HELD_MAX those remembered for one connection, and
 * OTHERS_MAX the further pids of one lease.
 */
const LEASES_MAX = 1_000
const HELD_MAX = 1_000
const OTHERS_MAX = 16
/**
 * A process closes its connections shortly before it exits, but it may also live on, frozen or
 * connected to another node. So the node polls with exponential backoff, and after MONITOR_MS_MAX
 * leaves the lease to its TTL.
 */
const POLL_MS_MIN = 5
const POLL_MS_MAX = 5_000
const MONITOR_MS_MAX = 10 * 60 * 1000

export class LeaseHolders {
  readonly #parts: LeaseHoldersParts
  #isClosed = false

  constructor(parts: LeaseHoldersParts) {
    this.#parts = parts
  }

  /**
   * Creates the LeaseHolder for a new client connection. Its leases are revoked as `user`, who thus
   * cannot end those of another.
   */
  open(socket: Socket, user?: User): LeaseHolder {
    return new LeaseHolder(socket, this.#parts, (held) => this.#monitor(held, user))
  }

  close(): void {
    this.#isClosed = true
  }

  async #monitor(held: readonly Bound[], user: User | undefined): Promise<void> {
    let left = held
    let pollMs = POLL_MS_MIN
    for (
      let monitoredMs = 0;
      monitoredMs < MONITOR_MS_MAX && left.length > 0;
      monitoredMs += pollMs
    ) {
      const gone = new Set<ProcessIdentity>()
      for (const identity of new Set(left.flatMap(({ processes }) => processes))) {
        if (await this.#parts.processes.isGone(identity)) gone.add(identity)
      }
      // Requests that the process sent on other connections may still be in this node's socket
      // buffers. Let the event loop read them first.
      await new Promise((resolve) => setImmediate(resolve))
      if (this.#isClosed) return
      const isOver = ({ processes }: Bound) => processes.every((one) => gone.has(one))
      for (const { lease } of left.filter(isOver)) this.#parts.revoke(lease, user)
      left = left.filter((one) => !isOver(one))
      await new Promise((resolve) => setTimeout(resolve, pollMs).unref())
      pollMs = Math.min(2 * pollMs, POLL_MS_MAX)
    }
  }
}

interface Bound {
  readonly lease: number
  readonly processes: readonly ProcessIdentity[]
}

/** The leases that the client of one connection has tied to its process. */
export class LeaseHolder {
  readonly #socket: Socket
  readonly #parts: LeaseHoldersParts
  readonly #monitor: (held: readonly Bound[]) => Promise<void>
  /**
   * The process at the other end. It is looked up once, for the first pid that the client names.
   */
  #owner: Promise<ProcessIdentity | null> | null = null
  #others = new Map<number, ProcessIdentity>()
  readonly #held = new Map<number, Bound>()
  /** A promise chain that handles the client's reports in order. */
  #telling: Promise<boolean> = Promise.resolve(true)

  constructor(
    socket: Socket,
    parts: LeaseHoldersParts,
    monitor: (held: readonly Bound[]) => Promise<void>,
  ) {
    this.#socket = socket
    this.#parts = parts
    this.#monitor = monitor
  }

  /**
   * Records a report. Resolves with false when this node cannot see the process, so that only the
   * TTL ends its leases.
   */
  tell({ pid, held, ended }: Told): Promise<boolean> {
    this.#owner ??= this.#findOwner(pid)
    const owner = this.#owner
    this.#telling = this.#telling.then(async () => {
      const own = await owner
      if (own === null || own.pid !== pid) return false
      await this.#meet(held.flatMap(({ others }) => others))
      if (!ended) this.#held.clear()
      for (const lease of ended ?? []) this.#held.delete(lease)
      for (const { lease, others } of held) {
        const found = others.map((one) => this.#others.get(one))
        const known = found.filter((one) => one !== undefined)
        this.#held.delete(lease)
        // Leave the lease to its TTL if one of its processes could not be identified: the node
        // could not tell when that one is gone.
        if (known.length === found.length)
          this.#held.set(lease, { lease, processes: [own, ...known] })
      }
      // Above HELD_MAX, forget leases of this report, which then end by their TTL. The older leases
      // are kept, because a lock goes to its oldest claim, so they are the ones that hold locks.
      for (const { lease } of held) if (this.#held.size > HELD_MAX) this.#held.delete(lease)
      return true
    })
    return this.#telling
  }

  /**
   * Starts to monitor the processes. Call it once the connection has ended and all its requests
   * were passed on to the runtime.
   */
  closed(): void {
    void this.#telling.then(() => this.#monitor([...this.#held.values()]))
  }

  async #findOwner(pid: number): Promise<ProcessIdentity | null> {
    const { remoteAddress, localAddress } = this.#socket
    // Asking the kernel takes a while, so the node asks only where the peer can be on this machine.
    if (!isLoopbackAddress(remoteAddress) && remoteAddress !== localAddress) return null
    const { findPeerSocket, processes } = this.#parts
    const peer = await findPeerSocket(this.#socket)
    if (peer === null || !(await processes.owns(pid, peer.inode))) return null
    // Identify the process after the socket check. If its pid was reused in between, the node
    // monitors the new process. That is safe: a lease then ends late, never early.
    return processes.identify(pid)
  }

  /**
   * Identifies the process behind each pid. A pid without a process keeps the identity that it had
   * in the previous report.
   */
  async #meet(pids: readonly number[]): Promise<void> {
    const met = new Map<number, ProcessIdentity>()
    for (const pid of new Set(pids)) {
      const identity = (await this.#parts.processes.identify(pid)) ?? this.#others.get(pid) ?? null
      if (identity !== null) met.set(pid, identity)
    }
    this.#others = met
  }
}

/**
 * Parses `{ pid, leases: [[lease, ...others], ...], ended?: [lease, ...] | null }`. Returns null
 * when it is malformed or too long.
 */
export function readHeldLeases(args: unknown): Told | null {
  const { pid, leases, ended = null } = (args ?? {}) as Readonly<Record<string, unknown>>
  const isEnded = Array.isArray(ended) && ended.length <= LEASES_MAX && ended.every(isCount)
  if (ended !== null && !isEnded) return null
  if (!isCount(pid) || !Array.isArray(leases) || leases.length > LEASES_MAX) return null
  const held: HeldLease[] = []
  for (const row of leases as unknown[]) {
    if (!Array.isArray(row) || row.length > 1 + OTHERS_MAX || !row.every(isCount)) return null
    const [lease, ...others] = row
    if (lease === undefined) return null
    held.push({ lease, others })
  }
  return { pid, held, ended: ended as Told['ended'] }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0
}
