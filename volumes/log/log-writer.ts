/**
 * Stores the primary's changes in the cluster, in their order. Every prefix of the log is a state
 * that a kill could have left, so a batch may end after any change.
 */

import { onAbort } from '../../client/signals.ts'
import type { Change } from '../copy/changes.ts'
import type { Position } from '../copy/dirty.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import { encodeEntry, type LogEntry } from '../store.ts'
import type { Term } from '../term.ts'
import { BatchEncoder, batchesIn, INLINE_BYTES_MAX, isAlone } from './batches.ts'
import { Records } from './records.ts'
import { markOf } from './replay.ts'

/** Changes that no answer waits for are sent after this time. */
const DELAY_MS = 200
const BATCH_BYTES = 2 * 1024 * 1024
/** The program's calls block while this much is not stored yet. */
const UNSTORED_BYTES_MAX = 8 * 1024 * 1024

/** The one who keeps track of the stored log (upkeep.ts). */
export interface LogKeeper {
  /** Returns the key that must exist if this batch is to be readable, or null if the base does. */
  predecessorOf(sequence: number): string | null
  noteLoss(part: string): void
  note(entry: LogEntry): void
}

export class LogWriter {
  readonly #term: Term
  readonly #copy: LocalCopy
  readonly #keeper: () => LogKeeper
  readonly #encoder = new BatchEncoder()
  #sequence: number
  /** The changes that are in no batch yet. */
  #records = new Records()
  /** The sizes of all changes that were added, and of those that are stored. */
  #addedBytes = 0
  #storedBytes = 0
  /** Who waits for `#storedBytes` to reach a number. */
  #waiters: { readonly bytes: number; readonly settle: () => void }[] = []
  #lastBatch: Promise<unknown> = Promise.resolve()
  #timer: NodeJS.Timeout | undefined

  /** `copy` must hold the whole log. It is told of each batch that is stored. */
  constructor(term: Term, copy: LocalCopy, keeper: () => LogKeeper) {
    this.#term = term
    this.#copy = copy
    this.#sequence = copy.sequence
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
  add(change: Change): Position {
    const batch = this.#sequence + 1
    if (this.#term.ended.aborted) return { batch, at: 0 }
    const before = this.#records.bytes
    const at = this.#records.add(change)
    this.#addedBytes += this.#records.bytes - before
    if (this.#records.bytes >= BATCH_BYTES) this.#seal()
    else this.#timer ??= setTimeout(() => this.#seal(), DELAY_MS)
    return { batch, at }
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
    const isIdle = this.#storedBytes + this.#records.bytes === this.#addedBytes
    if (isIdle && this.#waiters.length > 0) this.#seal()
  }

  #seal(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#records.bytes === 0 || this.#term.ended.aborted) return
    const changes = this.#records.joined()
    const { bytes: rawBytes, dataBytes } = this.#records
    this.#records = new Records()
    // Batches are compressed and uploaded at the same time, but committed one after the other.
    const prepared = this.#prepare(++this.#sequence, changes, dataBytes)
    this.#lastBatch = Promise.all([prepared, this.#lastBatch]).then(([entry]) =>
      this.#commit(entry, rawBytes),
    )
    this.#lastBatch.catch(() => this.#term.lease.release())
  }

  async #prepare(sequence: number, changes: Buffer, dataBytes: number): Promise<LogEntry> {
    const batches = await this.#encoder.encode(sequence, changes, dataBytes)
    if (batches.length <= INLINE_BYTES_MAX) return { sequence, batches }
    const file = await this.#term.upload('log', batches)
    const sizes = { bytes: batches.length, rawBytes: changes.length }
    return { sequence, file, ...sizes, first: sequence, isAlone: batchesIn(batches).every(isAlone) }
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
    this.#copy.sequence = entry.sequence
    this.#copy.mark = markOf(entry)
    this.#storedBytes += rawBytes
    const waiters = this.#waiters
    this.#waiters = waiters.filter(({ bytes }) => bytes > this.#storedBytes)
    for (const { bytes, settle } of waiters) if (bytes <= this.#storedBytes) settle()
    this.#sealIfAwaited()
    keeper.note(entry)
  }
}
