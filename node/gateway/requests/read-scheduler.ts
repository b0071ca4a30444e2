/**
 * The read budget: decides when a read may run, over all clients of the node. A read of 20 bytes
 * may answer with a megabyte, so the limits count answers: the bytes made and the time spent in one
 * turn of the event loop, the bytes that one client has not read, and those that all clients have
 * not read. A read that finds no room waits. Clients are served round-robin, one read each.
 *
 * Work that is too long for one turn, such as the JSON of a list, is a job of short slices. Jobs
 * run one after the other, so that only one unfinished answer is in memory. A job starts on what is
 * left of the turn's budget. In later turns the waiting reads run first, and then the budget is
 * renewed once more for the slices, so a small read does not wait for a job to end.
 *
 * Example, with `turnBytesMax` 4 MiB and `readerBytesMax` 1 MiB. Every answer has 2 MiB, and the
 * time limit is not reached. Clients A, B and C ask for the reads a1, a2, b1 and c1. Sizes are in
 * MiB:
 *
 *   event               runs    turn  unread A B C  queue  why
 *   A asks a1           a1      2            2 0 0  -
 *   A asks a2           -       2            2 0 0  A      A has too much unread
 *   B asks b1           b1      4            2 2 0  A      a blocked client holds up no other
 *   C asks c1           -       4            2 2 0  A C    the turn's bytes are spent
 *   next turn           c1      2            2 2 2  A      A is still blocked
 *   A takes its answer  -       2            0 2 2  A      the queue is served in the next turn
 *   next turn           a2      2            2 2 2  -
 */
import { Chain, type Link } from '../../../base/pure/chain.ts'
import { TurnQueue } from '../../../base/turn-queue.ts'

export const READ_LIMITS = {
  /**
   * No further read or slice begins once this many bytes were produced on a turn's budget. This
   * bounds how long reads can delay a heartbeat.
   */
  turnBytesMax: 4 * 1024 * 1024,
  /**
   * A turn's budget also ends this long after its first read or slice. Bytes alone miss the CPU
   * time of many small items or a user's query.
   */
  turnMsMax: 5,
  /**
   * The reads of a client wait while it has this many unread bytes. A job in slices does not check
   * this limit.
   */
  readerBytesMax: 1024 * 1024,
  /**
   * While the clients together have this many unread bytes, only small answers are made, and only
   * for clients with little unread.
   */
  unreadBytesMax: 64 * 1024 * 1024,
  /**
   * The room for those small answers, beyond `unreadBytesMax`. When it is used up too, all reads
   * wait.
   */
  reserveBytes: 16 * 1024 * 1024,
  /**
   * The reserve serves only answers up to this size, and only clients with fewer unread bytes than
   * this.
   */
  smallBytesMax: 16 * 1024,
  /**
   * Memory of the reads that wait. Beyond it, a client with more than an equal share is refused.
   */
  waitingBytesMax: 32 * 1024 * 1024,
  /**
   * After `unreadBytesMax` was reached, clients that left their answers unread for this long are
   * disconnected, until half of that limit is free.
   */
  stuckMsMax: 2000,
}

type ReadLimits = Readonly<typeof READ_LIMITS>

/**
 * The fixed cost of a read, charged to the turn when it runs and to `waitingBytesMax` while it
 * waits.
 */
const READ_BYTES = 1024
const CHECKS_PER_STUCK = 4

/**
 * Answers a read, and returns the bytes that it has handled. If the answer is larger than
 * `bytesMax`, it sends nothing and returns null.
 */
export type RunRead = (bytesMax: number) => number | null

interface Waiting {
  readonly bytes: number
  readonly run: RunRead
  /** Whether the answer has proved too large for the reserve. */
  isLarge: boolean
}

/**
 * Returns false while the state must not be read, and then calls `resume` once it may
 * (`Service.isReadable`).
 */
type IsReadable = (resume: () => void) => boolean

/**
 * Each step is a slice of about a millisecond, and yields the bytes that it has made. It must not
 * throw.
 */
export type Slices = Iterator<number, void>

export class ReadScheduler {
  readonly limits: ReadLimits
  /**
   * The large requests of all clients wait here, because a write costs far more per byte than a
   * read.
   */
  readonly bulk = new TurnQueue()
  readonly #now: () => number
  readonly #isReadable: IsReadable
  readonly #readers = new Chain<Reader>()
  /** Readers with reads that wait; the first reader is next. */
  readonly #queue = new Set<Reader>()
  /** The jobs that run in slices. Only the first one is in progress. */
  readonly #sliced = new Map<Reader, Slices>()
  #unreadBytes = 0
  #waitingBytes = 0
  #turnBytes = 0
  /** When this turn's time budget ends. It is null until the first read of the turn. */
  #turnEndMs: number | null = null
  #scheduled = false
  #cutOffTimer: ReturnType<typeof setTimeout> | null = null

  constructor(
    limits: ReadLimits,
    now: () => number = () => performance.now(),
    isReadable: IsReadable = () => true,
  ) {
    this.#isReadable = isReadable
    this.limits = limits
    this.#now = now
  }

  get unreadBytes(): number {
    return this.#unreadBytes
  }

  /**
   * Opens an account for a client or one HTTP exchange. `cutOff` closes its connection. Call
   * `Reader.end` when the connection is gone.
   */
  open(cutOff: () => void): Reader {
    const reader = new Reader(this, cutOff, this.#now)
    reader.link = this.#readers.add(reader)
    return reader
  }

  /**
   * Returns whether a read of this client may run now. Only Reader calls this method and the public
   * ones below.
   */
  isFreeFor(reader: Reader): boolean {
    return (
      this.#queue.size === 0 && this.#hasRoom() && reader.unreadBytes < this.limits.readerBytesMax
    )
  }

  ask(reader: Reader, read: Waiting): boolean {
    // Most reads find room and no queue.
    if (this.isFreeFor(reader)) {
      this.run(() => read.run(Number.POSITIVE_INFINITY) ?? 0)
      return true
    }
    const share = this.limits.waitingBytesMax / Math.max(1, this.#queue.size)
    const isCrowded = this.#waitingBytes + read.bytes > this.limits.waitingBytesMax
    if (isCrowded && reader.waitingBytes + read.bytes > share) return false
    reader.waiting.push(read)
    this.#countWaiting(reader, read.bytes)
    this.#queue.add(reader)
    this.#serve()
    return true
  }

  askInSlices(reader: Reader, slices: Slices): void {
    this.#sliced.set(reader, slices)
    if (this.#hasRoom()) this.#serveSlices()
    else this.#schedule()
  }

  received(bytes: number): boolean {
    this.#turnBytes += bytes
    this.#schedule()
    return this.#turnBytes < this.limits.turnBytesMax
  }

  count(bytes: number): void {
    this.#unreadBytes += bytes
    if (bytes < 0 && this.#queue.size + this.#sliced.size > 0) this.#schedule()
    if (this.#unreadBytes >= this.limits.unreadBytesMax) this.#scheduleCutOff()
  }

  forget(reader: Reader): void {
    if (reader.link !== null) this.#readers.remove(reader.link)
    if (this.#queue.size + this.#sliced.size === 0) return
    this.#queue.delete(reader)
    this.#sliced.delete(reader)
    this.#countWaiting(reader, -reader.waitingBytes)
  }

  #countWaiting(reader: Reader, bytes: number): void {
    reader.waitingBytes += bytes
    this.#waitingBytes += bytes
  }

  #hasRoom(): boolean {
    return this.#unreadBytes < this.limits.unreadBytesMax && this.#hasTime()
  }

  #hasTime(): boolean {
    if (this.#turnBytes >= this.limits.turnBytesMax || !this.#isReadable(this.#schedule))
      return false
    return this.#turnEndMs === null || this.#now() < this.#turnEndMs
  }

  /** Returns how large the answer to the reader's next read may be, or 0 if that read must wait. */
  #roomFor({ unreadBytes, waiting }: Reader): number {
    const { readerBytesMax, unreadBytesMax, reserveBytes, smallBytesMax } = this.limits
    if (unreadBytes >= readerBytesMax) return 0
    if (this.#unreadBytes < unreadBytesMax) return Number.POSITIVE_INFINITY
    const hasReserve = this.#unreadBytes < unreadBytesMax + reserveBytes
    return hasReserve && unreadBytes < smallBytesMax && !waiting[0]?.isLarge ? smallBytesMax : 0
  }

  #serve(): void {
    // A reader that was served moves to the end of the queue, where the loop meets it again. A
    // blocked one keeps its position.
    for (const reader of this.#queue) {
      const bytesMax = this.#roomFor(reader)
      if (bytesMax === 0) continue
      if (!this.#hasTime()) break
      const read = reader.waiting.shift() as Waiting
      this.#queue.delete(reader)
      if (reader.waiting.length > 0) this.#queue.add(reader)
      this.#countWaiting(reader, -read.bytes)
      this.run(() => read.run(bytesMax) ?? this.#putBack(reader, read))
    }
  }

  /**
   * Makes a read whose answer did not fit into the reserve wait for ordinary room. Returns the
   * bytes to charge for the attempt.
   */
  #putBack(reader: Reader, read: Waiting): number {
    read.isLarge = true
    reader.waiting.unshift(read)
    this.#countWaiting(reader, read.bytes)
    this.#queue.add(reader)
    return this.limits.smallBytesMax
  }

  /**
   * Runs slices until the budget is spent. The first one runs without a check, so that a job always
   * makes progress.
   */
  #serveSlices(): void {
    for (const [reader, slices] of this.#sliced) {
      while (this.#sliced.has(reader)) {
        this.run(() => {
          const slice = slices.next()
          if (slice.done) this.#sliced.delete(reader)
          return slice.value ?? 0
        })
        if (!this.#hasRoom()) return
      }
    }
  }

  run(work: () => number): void {
    this.#turnEndMs ??= this.#now() + this.limits.turnMsMax
    // Schedule the renewal of the budget first: it is needed even if nothing waits, and even if the
    // work throws.
    this.#schedule()
    this.#turnBytes += READ_BYTES
    const answerBytes = work()
    this.#turnBytes += answerBytes
  }

  readonly #schedule = (): void => {
    if (this.#scheduled) return
    this.#scheduled = true
    setImmediate(() => {
      this.#scheduled = false
      // Decide before the reads run whether slices may run. Otherwise reads that keep refilling
      // `unreadBytesMax` would starve the slices.
      const maySlice = this.#sliced.size > 0 && this.#unreadBytes < this.limits.unreadBytesMax
      this.#renewBudget()
      if (this.#queue.size > 0) this.#serve()
      if (!maySlice || !this.#isReadable(this.#schedule)) return
      this.#renewBudget()
      this.#serveSlices()
    })
  }

  #renewBudget(): void {
    this.#turnBytes = 0
    this.#turnEndMs = null
  }

  /**
   * Starts a timer that disconnects clients that have stopped reading, so that their unread answers
   * do not block the others.
   */
  #scheduleCutOff(): void {
    if (this.#cutOffTimer !== null) return
    const { stuckMsMax, unreadBytesMax } = this.limits
    this.#cutOffTimer = setTimeout(() => {
      this.#cutOffTimer = null
      const stuckSince = this.#now() - stuckMsMax
      for (const reader of this.#readers.members()) {
        if (this.#unreadBytes < unreadBytesMax / 2) break
        if (reader.unreadBytes > 0 && reader.stalledSinceMs <= stuckSince) reader.cutOff()
      }
      if (this.#unreadBytes >= unreadBytesMax) this.#scheduleCutOff()
    }, stuckMsMax / CHECKS_PER_STUCK)
    this.#cutOffTimer.unref?.()
  }
}

/** One client's account in the read budget: its waiting reads and its unread bytes. */
export class Reader {
  readonly #scheduler: ReadScheduler
  readonly cutOff: () => void
  /**
   * The reads that wait, oldest first. This field and the next two are maintained by ReadScheduler.
   */
  readonly waiting: Waiting[] = []
  link: Link<Reader> | null = null
  waitingBytes = 0
  unreadBytes = 0
  /** When the client last read something, or began to have unread bytes, on the monotonic clock. */
  stalledSinceMs = 0
  #ended = false
  readonly #now: () => number

  constructor(scheduler: ReadScheduler, cutOff: () => void, now: () => number) {
    this.#scheduler = scheduler
    this.cutOff = cutOff
    this.#now = now
  }

  /**
   * Calls `run`, now or when there is room. Returns false, and never calls it, when too many reads
   * wait. Once the account is closed, `run` is not called either, but the result is true.
   */
  ask(queryBytes: number, run: RunRead): boolean {
    return (
      this.#ended ||
      this.#scheduler.ask(this, { bytes: READ_BYTES + queryBytes, run, isLarge: false })
    )
  }

  /** Whether a read may run now, without waiting. */
  get isFree(): boolean {
    return !this.#ended && this.#scheduler.isFreeFor(this)
  }

  /**
   * Runs a read at once, charges it to the budget, and returns its answer. It checks no limit: call
   * it only right after `isFree` was true.
   */
  runNow<T>(read: () => T, sizeOf: (answer: T) => number): T {
    let answer: T | undefined
    this.#scheduler.run(() => {
      answer = read()
      return sizeOf(answer)
    })
    return answer as T
  }

  /**
   * Runs the slices, now or later, until they end or the account is closed. An account may have one
   * job: a second would replace the first.
   */
  askInSlices(slices: Slices): void {
    if (!this.#ended) this.#scheduler.askInSlices(this, slices)
  }

  /**
   * Charges received bytes of a large request to the turn. Returns false when the connection should
   * not be read again in this turn.
   */
  received(bytes: number): boolean {
    return this.#scheduler.received(bytes)
  }

  /**
   * Calls `begin` when it is the turn of a large request that has arrived whole, even if the
   * account is closed by then.
   */
  queueBulk(bytes: number, begin: () => void): void {
    this.#scheduler.bulk.run(bytes, begin)
  }

  /** Records that an answer of any kind was handed to the connection. */
  sent(bytes: number): void {
    if (this.#ended) return
    if (this.unreadBytes === 0) this.stalledSinceMs = this.#now()
    this.unreadBytes += bytes
    this.#scheduler.count(bytes)
  }

  /** Records that these bytes have left the process. */
  taken(bytes: number): void {
    if (this.#ended) return
    this.stalledSinceMs = this.#now()
    this.unreadBytes -= bytes
    this.#scheduler.count(-bytes)
  }

  /** Closes the account when its connection is gone. It is idempotent. */
  end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#scheduler.forget(this)
    this.#scheduler.count(-this.unreadBytes)
    this.unreadBytes = 0
  }
}
