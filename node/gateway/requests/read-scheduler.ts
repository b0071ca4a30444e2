/**
 * Decides when a read may run, over all clients of the node. A read of 20 bytes may answer with a megabyte, so the limits count answers:
 * the bytes made and the time spent in one turn of the event loop, the bytes that one client has not read, and those that all clients have
 * not read. A read that finds no room waits. Clients take turns, one read each.
 *
 * Work that is too long for one turn, such as the JSON of a list, comes in slices. Such jobs run one after the other, so that only one
 * unfinished answer is in memory, and on a budget of their own, so that a small read never waits behind them.
 */
import { Chain, type Link } from '../../../base/pure/chain.ts'

export const READ_LIMITS = {
  /** Bytes of answers made in one turn: heartbeats wait no longer than this takes. */
  turnBytesMax: 4 * 1024 * 1024,
  /** No read or slice begins later than this after the first one of its turn. Bytes do not tell what many small items or a user's query cost. */
  turnMsMax: 5,
  /** A client with more unread bytes gets no further answer to a read. */
  readerBytesMax: 1024 * 1024,
  /** Unread bytes of all clients together. */
  unreadBytesMax: 64 * 1024 * 1024,
  /** Memory of the reads that wait. Beyond it a client keeps only its share. */
  waitingBytesMax: 32 * 1024 * 1024,
  /** While there is no room, a client that has read nothing for this long is cut off. */
  stuckMsMax: 2000,
}

type ReadLimits = Readonly<typeof READ_LIMITS>

/** What a read costs beside its answer: time in its turn, and memory while it waits. */
const READ_BYTES = 1024
const CHECKS_PER_STUCK = 4

interface Waiting {
  readonly bytes: number
  /** Answers the read and returns the size of the answer. */
  readonly run: () => number
}

/** Each step is a slice of about a millisecond, and yields the bytes that it has made. It must not throw. */
export type Slices = Iterator<number, void>

export class ReadScheduler {
  readonly limits: ReadLimits
  readonly #now: () => number
  readonly #readers = new Chain<Reader>()
  /** Readers with reads that wait; the first reader is next. */
  readonly #queue = new Set<Reader>()
  /** The first one is under way. */
  readonly #sliced = new Map<Reader, Slices>()
  #unreadBytes = 0
  #waitingBytes = 0
  #turnBytes = 0
  /** Null until the first read of the turn. */
  #turnEndMs: number | null = null
  #scheduled = false
  #relief: ReturnType<typeof setTimeout> | null = null

  constructor(limits: ReadLimits, now: () => number = () => performance.now()) {
    this.limits = limits
    this.#now = now
  }

  get unreadBytes(): number {
    return this.#unreadBytes
  }

  /** A client, or one HTTP exchange. `cutOff` ends its connection; `end` must follow when the connection is gone. */
  open(cutOff: () => void): Reader {
    const reader = new Reader(this, cutOff, this.#now)
    reader.link = this.#readers.add(reader)
    return reader
  }

  /** For Reader alone, as are the methods below. */
  isFreeFor(reader: Reader): boolean {
    return (
      this.#queue.size === 0 && this.#hasRoom() && reader.unreadBytes < this.limits.readerBytesMax
    )
  }

  ask(reader: Reader, read: Waiting): boolean {
    // Most reads find room and no queue.
    if (this.isFreeFor(reader)) {
      this.run(read.run)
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
    if (this.#unreadBytes >= this.limits.unreadBytesMax) this.#relieveLater()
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
    const { turnBytesMax, unreadBytesMax } = this.limits
    if (this.#turnBytes >= turnBytesMax || this.#unreadBytes >= unreadBytesMax) return false
    return this.#turnEndMs === null || this.#now() < this.#turnEndMs
  }

  #serve(): void {
    const { readerBytesMax } = this.limits
    let blocked = 0
    for (const reader of this.#queue) {
      if (!this.#hasRoom()) break
      // Readers that were moved to the end are met again; a round in which none has room is the last.
      if (blocked >= this.#queue.size) break
      this.#queue.delete(reader)
      if (reader.unreadBytes >= readerBytesMax) {
        this.#queue.add(reader)
        blocked++
        continue
      }
      blocked = 0
      const read = reader.waiting.shift() as Waiting
      if (reader.waiting.length > 0) this.#queue.add(reader)
      this.#countWaiting(reader, -read.bytes)
      this.run(read.run)
    }
  }

  /** Runs at least one slice. */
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
    // The turn ends for all that was spent in it, whether or not anything waits, and also if the work throws.
    this.#schedule()
    this.#turnBytes += READ_BYTES
    const answerBytes = work()
    this.#turnBytes += answerBytes
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    setImmediate(() => {
      this.#scheduled = false
      // Decided first: reads that fill all room that becomes free must not starve the slices.
      const maySlice = this.#sliced.size > 0 && this.#unreadBytes < this.limits.unreadBytesMax
      this.#renewBudget()
      if (this.#queue.size > 0) this.#serve()
      if (!maySlice) return
      this.#renewBudget()
      this.#serveSlices()
    })
  }

  #renewBudget(): void {
    this.#turnBytes = 0
    this.#turnEndMs = null
  }

  /** Clients that take nothing must not keep the others from reading. */
  #relieveLater(): void {
    if (this.#relief !== null) return
    const { stuckMsMax, unreadBytesMax } = this.limits
    this.#relief = setTimeout(() => {
      this.#relief = null
      const stuckSince = this.#now() - stuckMsMax
      for (const reader of this.#readers.members()) {
        if (this.#unreadBytes < unreadBytesMax / 2) break
        if (reader.unreadBytes > 0 && reader.tookMs <= stuckSince) reader.cutOff()
      }
      if (this.#unreadBytes >= unreadBytesMax) this.#relieveLater()
    }, stuckMsMax / CHECKS_PER_STUCK)
    this.#relief.unref?.()
  }
}

/** The account of one client: what it asks for, and what it has not taken. */
export class Reader {
  readonly #scheduler: ReadScheduler
  readonly cutOff: () => void
  /** Of ReadScheduler. */
  readonly waiting: Waiting[] = []
  link: Link<Reader> | null = null
  waitingBytes = 0
  unreadBytes = 0
  /** When it last took something, or began to have something unread. */
  tookMs = 0
  #ended = false
  readonly #now: () => number

  constructor(scheduler: ReadScheduler, cutOff: () => void, now: () => number) {
    this.#scheduler = scheduler
    this.cutOff = cutOff
    this.#now = now
  }

  /**
   * Calls `run` when there is room for its answer, now or later; it returns the size of the answer. False: too many reads wait, and it is
   * never called.
   */
  ask(queryBytes: number, run: () => number): boolean {
    return this.#ended || this.#scheduler.ask(this, { bytes: READ_BYTES + queryBytes, run })
  }

  /** Whether a read may run now, without waiting. */
  get isFree(): boolean {
    return !this.#ended && this.#scheduler.isFreeFor(this)
  }

  /** Runs a read right after `isFree` was true, and returns its answer. It must not look again: the turn's time may have run out since. */
  runNow<T>(read: () => T, sizeOf: (answer: T) => number): T {
    let answer: T | undefined
    this.#scheduler.run(() => {
      answer = read()
      return sizeOf(answer)
    })
    return answer as T
  }

  /** Runs the slices, now or later, until they end or the connection does. One such job at a time. */
  askInSlices(slices: Slices): void {
    if (!this.#ended) this.#scheduler.askInSlices(this, slices)
  }

  /** These bytes of a large request count towards the turn too. False: the connection should not be read again in this turn. */
  received(bytes: number): boolean {
    return this.#scheduler.received(bytes)
  }

  /** An answer of any kind was handed to the connection. */
  sent(bytes: number): void {
    if (this.#ended) return
    if (this.unreadBytes === 0) this.tookMs = this.#now()
    this.unreadBytes += bytes
    this.#scheduler.count(bytes)
  }

  /** These bytes have left the process. */
  taken(bytes: number): void {
    if (this.#ended) return
    this.tookMs = this.#now()
    this.unreadBytes -= bytes
    this.#scheduler.count(-bytes)
  }

  /** The connection is gone. Idempotent. */
  end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#scheduler.forget(this)
    this.#scheduler.count(-this.unreadBytes)
    this.unreadBytes = 0
  }
}
