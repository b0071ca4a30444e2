/**
 * Backpressure for writes. It decides which writes proceed now, into the log or to the leader, and
 * which wait in the WriteQueue until the links can take more. A link's *room* is the number of
 * bytes that may still be queued on it. This affects only the order of writes from different
 * sessions. Pure.
 */
import type { Command } from '../../protocol/protocol.ts'
import { agreedIndex } from '../raft/quorum.ts'
import type { Raft } from '../raft/raft.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { Pending } from './request-table.ts'
import type { Write } from './write-intake.ts'
import { WriteQueue } from './write-queue.ts'

interface WritePaceParts {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'tracker' | 'log'>
  /** Returns how many more bytes should be queued for the peer, or null if that is unknown. */
  readonly roomTo: (peer: PeerId) => number | null
  readonly isRenewal: (command: Command) => boolean
  readonly bytesMax: number
}

/**
 * A write above this size may have to wait (`#large`). On a slow link, sending a smaller one takes
 * no longer than that wait for a commit would.
 */
const LARGE_BYTES = 256 * 1024
const PATIENCE_TICKS_MAX = 100
const AMPLE = Number.POSITIVE_INFINITY

export class WritePace {
  readonly #parts: WritePaceParts
  readonly #queue = new WriteQueue<Write>()
  /** The links' room in this turn. It is measured on first use, and is null until then. */
  #roomBytes: number | null = null
  /** The bytes that have been let through, and are in no link's queue yet. */
  #passedBytes = 0
  #hasReleased = false
  /**
   * A write that is larger than the links' room, and waits until the entries up to `index` are
   * applied. Otherwise the answers to those entries would queue behind it. The index is set at the
   * end of the turn.
   */
  #large: { readonly write: Write; index: Index | null } | null = null
  /**
   * For how many more ticks the leader also holds writes back for followers outside the quorum. It
   * earns one tick for each tick that writes wait for the quorum. Links share an uplink unevenly,
   * so without this one follower would fall behind, and its clients with it. A follower that is
   * slow by itself halves the throughput at worst.
   */
  #patienceTicks = 0
  /** Whether the held writes wait for the links to a quorum, and not just for another follower. */
  #isQuorumFull = false

  constructor(parts: WritePaceParts) {
    this.#parts = parts
  }

  /**
   * Decides whether the write passes now. After `held`, a later `release` returns it. After
   * `overloaded` the caller must refuse it.
   */
  offer(write: Write): 'passes' | 'held' | 'overloaded' {
    const { bytes, command, requester } = write
    if ((this.#isEmpty && this.#hasRoom) || this.#parts.isRenewal(command)) {
      this.#passedBytes += bytes.length
      return 'passes'
    }
    // The requests of this node's own clients are limited elsewhere (`pendingRequestBytesMax`).
    if (requester.type === 'own') requester.isHeld = true
    else if (this.#queue.bytes >= this.#parts.bytesMax) return 'overloaded'
    this.#queue.push(command.session, write, bytes.length)
    return 'held'
  }

  tick(): void {
    const change = !this.#isEmpty && this.#isQuorumFull ? 1 : -1
    this.#patienceTicks = Math.max(0, Math.min(this.#patienceTicks + change, PATIENCE_TICKS_MAX))
  }

  /** Returns the held writes that the links can take now. */
  release(): Write[] {
    const writes: Write[] = []
    for (let write = this.#next(); write !== undefined; write = this.#next()) {
      if (write.requester.type === 'own') {
        write.requester.isHeld = false
        if (!write.requester.isOpen) continue
      }
      this.#passedBytes += write.bytes.length
      writes.push(write)
    }
    this.#hasReleased = writes.length > 0
    return writes
  }

  /** Removes and returns the held writes of this node's own clients. */
  readonly takeOwn = (): Pending[] => {
    const writes = this.#large === null ? [] : [this.#large.write]
    this.#large = null
    while (!this.#queue.isEmpty) writes.push(this.#queue.shift() as Write)
    return writes.flatMap((write) => {
      const { command, requester, bytes } = write
      if (requester.type === 'own') return Object.assign(requester, { isHeld: false })
      this.#queue.push(command.session, write, bytes.length)
      return []
    })
  }

  /**
   * Ends the turn. `unsentBytes` were let through, but are not sent in this turn. Returns whether
   * another turn should follow at once, because a fast link may take all that this one gives it.
   */
  endTurn(unsentBytes: number): boolean {
    const hasSent = this.#hasReleased || this.#passedBytes > unsentBytes
    this.#roomBytes = null
    this.#passedBytes = unsentBytes
    this.#hasReleased = false
    if (this.#large?.index === null) {
      this.#large.index = this.#parts.raft.log.lastIndex
      return true
    }
    const { appliedIndex, commitIndex } = this.#parts.raft.log
    // Applying more entries may release the large write.
    if (this.#large !== null) return appliedIndex < commitIndex
    return hasSent && !this.#isEmpty
  }

  #next(): Write | undefined {
    if (this.#isEmpty || !this.#hasRoom) return undefined
    const { role, log } = this.#parts.raft
    if (this.#large !== null) {
      const { write, index } = this.#large
      if (role === 'leader' && log.appliedIndex < Math.min(index ?? AMPLE, log.lastIndex))
        return undefined
      this.#large = null
      return write
    }
    const write = this.#queue.shift() as Write
    const isLarge = write.bytes.length > Math.max(LARGE_BYTES, this.#roomBytes ?? 0)
    if (role !== 'leader' || !isLarge) return write
    this.#large = { write, index: null }
    return undefined
  }

  get #isEmpty(): boolean {
    return this.#queue.isEmpty && this.#large === null
  }

  get #hasRoom(): boolean {
    this.#roomBytes ??= this.#measure()
    return this.#passedBytes < this.#roomBytes
  }

  /**
   * Returns the room of the links that writes must cross. It is unlimited if no write can be sent
   * anyway, as without a leader, so that none is held then.
   */
  #measure(): number {
    const { raft, roomTo } = this.#parts
    this.#isQuorumFull = false
    if (raft.role !== 'leader') return (raft.leader === null ? null : roomTo(raft.leader)) ?? AMPLE
    const { quorum, self, progress } = raft.tracker
    const roomBytes = agreedIndex(quorum, (voter) => {
      if (voter === self) return AMPLE
      const follower = progress.get(voter)
      const bytes = follower?.state === 'replicate' ? roomTo(voter) : null
      if (bytes === null) return -AMPLE
      return follower?.paused ? 0 : bytes
    })
    if (roomBytes === -AMPLE || roomBytes === AMPLE) return AMPLE
    this.#isQuorumFull = true
    if (this.#patienceTicks === 0 || roomBytes <= this.#passedBytes) return roomBytes
    let leastBytes = roomBytes
    for (const [peer, { state }] of progress)
      if (state === 'replicate') leastBytes = Math.min(leastBytes, roomTo(peer) ?? AMPLE)
    this.#isQuorumFull = leastBytes > this.#passedBytes
    return leastBytes
  }
}
