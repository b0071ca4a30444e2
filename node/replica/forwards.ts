/**
 * Requests of this node's own clients that it forwarded to the leader and that have no answer yet.
 * A *forward* is one frame of such requests. Pure; time is ticks.
 * Each process starts its ids at a random number, so that an answer from before a restart matches
 * no newer request (rule 27).
 */
import { type PeerId, URGENT_IDS } from '../raft/types.ts'
import type { Pending } from './request-table.ts'

export interface Forward {
  readonly to: PeerId
  /** The requests by their position in the frame. An answered request is replaced by null. */
  readonly requests: (Pending | null)[]
  /** The number of unanswered requests. */
  left: number
  /** The total size of the writes in this forward. */
  readonly bytes: number
  /**
   * The tick at which the forward counts as lost. Its reads and writes are then retried, and a
   * membership change fails.
   */
  readonly againTick: number
}

/**
 * Each process starts its ids at a random multiple of this. Far fewer forwards ever wait at once.
 */
const IDS_PER_LIFE = 2 ** 20
/** The retry timeout doubles at most this many times. */
const DOUBLINGS_MAX = 5
/**
 * The retry timeout grows by its base value, `patienceTicks`, for each this many bytes of
 * unanswered writes. Those bytes may all be queued ahead of the new forward, and cross a slow link
 * twice: to the leader, and from there to a majority.
 */
const BYTES_PER_PATIENCE = 16 * 1024

export class Forwards {
  readonly #patienceTicks: number
  readonly #byId = new Map<number, Forward>()
  #nextId: number
  /**
   * Urgent forwards have their own range of ids. They overtake the others, which the leader would
   * otherwise drop as duplicates (HeardForwards).
   */
  #nextUrgentId: number
  #bytes = 0

  /** `life`: a random integer below 2^32, drawn by each process. */
  constructor(options: { readonly patienceTicks: number; readonly life: number }) {
    this.#patienceTicks = options.patienceTicks
    this.#nextId = options.life * IDS_PER_LIFE + 1
    this.#nextUrgentId = URGENT_IDS + (this.#nextId % (URGENT_IDS / 2))
  }

  get count(): number {
    return this.#byId.size
  }

  /** Returns the id that the answers must carry. */
  add(to: PeerId, requests: readonly Pending[], tick: number, isUrgent = false): number {
    const id = isUrgent ? this.#nextUrgentId++ : this.#nextId++
    let repeats = 0
    let deadline = 0
    let bytes = 0
    for (const pending of requests) {
      repeats = Math.max(repeats, pending.repeats)
      if (pending.request.type === 'command') bytes += pending.request.command.length
      // A change of the members is never sent twice, and may take long: it waits until its
      // deadline.
      if (pending.request.type === 'change') deadline = Math.max(deadline, pending.deadline)
    }
    // Wait longer before each repeat: the same work again and again makes a slow leader slower.
    this.#bytes += bytes
    const aheadBytes = isUrgent ? bytes : this.#bytes
    const times =
      2 ** Math.min(repeats, DOUBLINGS_MAX) + Math.floor(aheadBytes / BYTES_PER_PATIENCE)
    const againTick = Math.max(tick + this.#patienceTicks * times, deadline)
    this.#byId.set(id, { to, requests: [...requests], left: requests.length, bytes, againTick })
    return id
  }

  /**
   * Removes and returns the requests that a reply answers: one write or membership change, or all
   * reads that shared a ReadIndex request. Returns none if they no longer wait for this reply, or
   * if the forward was not sent to `from`.
   */
  take(id: number, position: number, from: PeerId): readonly Pending[] {
    const forward = this.#byId.get(id)
    if (forward === undefined || forward.to !== from) return []
    const pending = forward.requests[position] ?? null
    if (pending === null) return []
    if (pending.request.type === 'query') {
      this.#delete(id, forward)
      return requestsOf(forward)
    }
    forward.requests[position] = null
    if (--forward.left === 0) this.#delete(id, forward)
    return [pending]
  }

  /** Whether this write waits behind an unanswered one. An urgent write may overtake the others. */
  hasEarlierWrite(id: number, position: number): boolean {
    if (!this.#byId.has(id)) return false
    for (const [other, { bytes, requests }] of this.#byId) {
      if (other === id) return requests.findIndex((one) => one !== null) < position
      if (bytes > 0 && other >= URGENT_IDS === id >= URGENT_IDS) return true
    }
    return false
  }

  takeWhere(lost: (forward: Forward) => boolean): Forward[] {
    const taken: Forward[] = []
    for (const [id, forward] of this.#byId) {
      if (!lost(forward)) continue
      this.#delete(id, forward)
      taken.push(forward)
    }
    return taken
  }

  #delete(id: number, { bytes }: Forward): void {
    this.#byId.delete(id)
    this.#bytes -= bytes
  }
}

/**
 * How many ranges of ids of one peer are remembered, two for each process. After a restart, a link
 * of the earlier process may briefly deliver alongside the new one.
 */
const LIVES_KEPT = 8

/**
 * The receiving side: a node processes each forward of writes or of a membership change at most
 * once (rule 29). Example: n1 refuses a write from n2 because the state is full, and n2 tells its
 * client that nothing changed. Then space is freed. A second copy of the frame must not enter the
 * log now.
 */
export class HeardForwards {
  /**
   * For each peer, the highest forward id received from each of its last LIVES_KEPT ranges. A
   * restart begins new ones.
   */
  readonly #highest = new Map<PeerId, number[]>()

  /**
   * Records the id. Returns false for a duplicate, or a forward that a later one overtook. To the
   * sender, an ignored forward is a lost frame.
   */
  isNew(from: PeerId, id: number): boolean {
    const lives = this.#highest.get(from) ?? []
    const at = lives.findIndex((highest) => lifeOf(highest) === lifeOf(id))
    if (id <= (lives[at] ?? -1)) return false
    if (at >= 0) lives[at] = id
    else this.#highest.set(from, [id, ...lives].slice(0, LIVES_KEPT))
    return true
  }

  /**
   * Forgets the peer's forward ids. Call it when the last link to the peer has closed, after which
   * no duplicate can arrive.
   */
  forget(peer: PeerId): void {
    this.#highest.delete(peer)
  }
}

function lifeOf(id: number): number {
  return Math.floor(id / IDS_PER_LIFE)
}

/** Returns the forward's unanswered requests. */
export function requestsOf({ requests }: Forward): Pending[] {
  return requests.filter((pending) => pending !== null)
}

export function carriesChange(forward: Forward): boolean {
  return requestsOf(forward).some(({ request }) => request.type === 'change')
}
