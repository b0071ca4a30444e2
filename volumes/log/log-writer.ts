/**
 * Stores the primary's changes in the cluster, in their order. Every prefix of the log is a state
 * that a kill could have left, so a batch may end after any change.
 */
import { onAbort } from '../../client/signals.ts'
import { type Change, encodeChange } from '../copy/changes.ts'
import { encodeEntry, type LogEntry } from '../store.ts'
import type { Term } from '../term.ts'
import { BatchEncoder } from './batches.ts'

/** Changes that no answer waits for are sent after this time. */
const DELAY_MS = 200
const BATCH_BYTES = 2 * 1024 * 1024
/** The program's calls block while this much is not stored yet. */
const UNSTORED_BYTES_MAX = 8 * 1024 * 1024
/** A larger batch goes into a file, because every node holds all keys in memory. */
const INLINE_BYTES_MAX = 32 * 1024

/** The one who keeps track of the stored log (upkeep.ts). */
export interface LogKeeper {
  /** Returns the key that must exist if this batch is to be readable, or null if the base does. */
  predecessorOf(sequence: number): string | null
  noteLoss(part: string): void
  note(entry: LogEntry): void
}

export class LogWriter {
  readonly #term: Term
  readonly #keeper: () => LogKeeper
  readonly #encoder = new BatchEncoder()
  #sequence: number
  /** The encoded changes that are in no batch yet. */
  #records: Buffer[] = []
  #recordBytes = 0
  /** The sizes of all changes that were added, and of those that are stored. */
  #addedBytes = 0
  #storedBytes = 0
  /** Who waits for `#storedBytes` to reach a number. */
  #waiters: { readonly bytes: number; readonly settle: () => void }[] = []
  #lastBatch: Promise<unknown> = Promise.resolve()
  #timer: NodeJS.Timeout | undefined

  /** `sequence` is the number of the log's last batch. */
  constructor(term: Term, sequence: number, keeper: () => LogKeeper) {
    this.#term = term
    this.#sequence = sequence
    this.#keeper = keeper
    onAbort(term.ended, () => {
      clearTimeout(this.#timer)
      this.#encoder.reset()
      for (const { settle } of this.#waiters.splice(0)) settle()
    })
  }

  get isStored(): boolean {
    return this.#storedBytes === this.#addedBytes
  }

  /** After the term has ended, the change is dropped. No answer can leave then. */
  add(change: Change): void {
    if (this.#term.ended.aborted) return
    const record = encodeChange(change)
    this.#records.push(record)
    this.#recordBytes += record.length
    this.#addedBytes += record.length
    if (this.#recordBytes >= BATCH_BYTES) this.#seal()
    else this.#timer ??= setTimeout(() => this.#seal(), DELAY_MS)
  }

  /** Resolves when all changes so far are stored. Rejects if the term has ended. */
  async stored(): Promise<void> {
    const reached = this.#reached(this.#addedBytes)
    this.#sealIfAwaited()
    await reached
    this.#term.ended.throwIfAborted()
  }

  /** Returns null if more changes may be added, and otherwise a promise of that. */
  room(): Promise<void> | null {
    const bytes = this.#addedBytes - UNSTORED_BYTES_MAX
    return bytes <= this.#storedBytes || this.#term.ended.aborted ? null : this.#reached(bytes)
  }

  /** Ends the batch, and returns its number. A reader can begin with the next one. */
  cut(): number {
    this.#seal()
    this.#encoder.reset()
    return this.#sequence
  }

  #reached(bytes: number): Promise<void> {
    if (bytes <= this.#storedBytes || this.#term.ended.aborted) return Promise.resolve()
    return new Promise((settle) => this.#waiters.push({ bytes, settle }))
  }

  /** While a batch is under way, further answers wait for it, and then share the next one. */
  #sealIfAwaited(): void {
    const isIdle = this.#storedBytes + this.#recordBytes === this.#addedBytes
    if (isIdle && this.#waiters.length > 0) this.#seal()
  }

  #seal(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#records.length === 0 || this.#term.ended.aborted) return
    const changes = Buffer.concat(this.#records.splice(0))
    const rawBytes = changes.length
    this.#recordBytes = 0
    // Batches are compressed and uploaded at the same time, but committed one after the other.
    const prepared = this.#prepare(++this.#sequence, changes)
    this.#lastBatch = Promise.all([prepared, this.#lastBatch]).then(([entry]) =>
      this.#commit(entry, rawBytes),
    )
    this.#lastBatch.catch(() => this.#term.lease.release())
  }

  async #prepare(sequence: number, changes: Buffer): Promise<LogEntry> {
    const batches = await this.#encoder.encode(sequence, changes)
    if (batches.length <= INLINE_BYTES_MAX) return { sequence, batches }
    const file = await this.#term.upload('log', batches)
    return { sequence, file, bytes: batches.length, rawBytes: changes.length, first: sequence }
  }

  async #commit(entry: LogEntry, rawBytes: number): Promise<void> {
    const term = this.#term
    const keeper = this.#keeper()
    const steps = [['put', term.store.logKey(entry.sequence), encodeEntry(entry)]] as const
    if (!(await term.commitAfter(keeper.predecessorOf(entry.sequence), steps))) {
      // A new base may just have replaced the predecessor.
      const predecessor = keeper.predecessorOf(entry.sequence)
      if (predecessor !== null) keeper.noteLoss(predecessor)
      await term.commit(steps)
    }
    if ('file' in entry) term.unnamed.delete(entry.file)
    this.#storedBytes += rawBytes
    const waiters = this.#waiters
    this.#waiters = waiters.filter(({ bytes }) => bytes > this.#storedBytes)
    for (const { bytes, settle } of waiters) if (bytes <= this.#storedBytes) settle()
    this.#sealIfAwaited()
    keeper.note(entry)
  }
}
