/**
 * Keeps the log short. The primary moves small batches from the keys into files, stores a new base
 * when the log outweighs it, and then removes the files that nothing needs.
 */
import { type BaseRecord, encodeEntry, type LogEntry } from '../store.ts'
import { type BaseParts, writeBase } from './base-writer.ts'
import { batchesIn } from './batches.ts'

export interface LogLimits {
  /** The batches in keys are moved into files when they exceed one of these. */
  readonly inlineCount: number
  readonly inlineBytes: number
  /** The log may always have this size. */
  readonly logBytes: number
}

export const LOG_LIMITS: LogLimits = {
  inlineCount: 500,
  inlineBytes: 256 * 1024,
  logBytes: 2 * 1024 * 1024,
}
/** A log that compresses well still takes time to apply, so its changes count with this weight. */
const RAW_WEIGHT = 1 / 16
/**
 * Weighing the files takes time. So it is done once for this share of `logBytes`, and this long
 * after any smaller change, which may have deleted large files.
 */
const CHECKED_SHARE = 1 / 8
const CHECK_MS = 5000
/**
 * While a base is written, the cluster holds the last one, the log and the new one. So that these
 * stay below three times the volume, rewrites may fill the log only to this share of it.
 */
const REWRITTEN_SHARE_MAX = 1 / 3

export class Upkeep {
  readonly #parts: BaseParts
  readonly #limits: LogLimits
  #base: BaseRecord
  #entries: LogEntry[] = []
  #weight = 0
  #checkedWeight = 0
  #inline = { count: 0, bytes: 0 }
  #timer: NodeJS.Timeout | undefined
  #wake: () => void = () => {}

  constructor(parts: BaseParts, base: BaseRecord, limits: LogLimits) {
    this.#parts = parts
    this.#base = base
    this.#limits = limits
    parts.term.ended.addEventListener('abort', () => this.#wake())
  }

  /** Call it for each entry of the log, in their order. */
  note(entry: LogEntry): void {
    this.#entries.push(entry)
    this.#weight += weightOf(entry)
    if ('batches' in entry) {
      this.#inline.count++
      this.#inline.bytes += entry.batches.length
    }
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.#checkedWeight = Number.NEGATIVE_INFINITY
      this.#wake()
    }, CHECK_MS).unref()
    this.#wake()
  }

  /** Runs until the term ends. It rejects if the local copy cannot be read. */
  async run(): Promise<void> {
    const { inlineCount, inlineBytes } = this.#limits
    while (!this.#parts.term.ended.aborted) {
      if (this.#isBaseDue()) await this.#renewBase()
      else if (this.#inline.count > inlineCount || this.#inline.bytes > inlineBytes)
        await this.#merge()
      else await this.#nextEntry()
    }
  }

  #nextEntry(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#wake = resolve
    return promise
  }

  #isBaseDue(): boolean {
    const { logBytes } = this.#limits
    if (this.#weight < this.#checkedWeight + CHECKED_SHARE * logBytes) return false
    this.#checkedWeight = this.#weight
    const { dirtyBytes, tree } = this.#parts.copy
    const { sizeBytes } = tree
    const growth = sizeBytes - (this.#base.sizeBytes ?? 0)
    const needless = this.#weight + Math.max(0, -growth)
    const allowed = Math.min(dirtyBytes, Math.max(0, growth) + REWRITTEN_SHARE_MAX * sizeBytes)
    return needless > logBytes + this.#base.bytes + allowed
  }

  async #renewBase(): Promise<void> {
    const { base, files } = await writeBase(this.#parts, this.#base)
    this.#base = base
    this.#replace(this.#entries.filter(({ sequence }) => sequence > base.sequence))
    this.#checkedWeight = 0
    await this.#parts.term.removeFilesBut(() => [
      ...files,
      ...this.#entries.flatMap((entry) => ('file' in entry ? entry.file : [])),
    ])
  }

  /** Replaces the first run of consecutive entries with batches by one that names a file. */
  async #merge(): Promise<void> {
    const { term } = this.#parts
    const { store } = term
    const start = this.#entries.findIndex((entry) => 'batches' in entry)
    const parts: Buffer[] = []
    for (const entry of this.#entries.slice(start, start + this.#limits.inlineCount)) {
      if (!('batches' in entry)) break
      parts.push(entry.batches)
    }
    const first = this.#entries[start] as LogEntry
    const { sequence } = this.#entries[start + parts.length - 1] as LogEntry
    const batches = Buffer.concat(parts)
    const file = await term.upload('log', batches)
    const merged = { sequence, file, bytes: batches.length, rawBytes: rawBytesOf(batches) }
    await term.commit([
      ['deleteRange', { from: store.logKey(first.sequence), to: store.logKey(sequence) }],
      ['put', store.logKey(sequence), encodeEntry(merged)],
    ])
    term.unnamed.delete(file)
    this.#replace(this.#entries.toSpliced(start, parts.length, merged))
  }

  #replace(entries: readonly LogEntry[]): void {
    this.#entries = []
    this.#weight = 0
    this.#inline = { count: 0, bytes: 0 }
    for (const entry of entries) this.note(entry)
  }
}

function rawBytesOf(batches: Buffer): number {
  return [...batchesIn(batches)].reduce((sum, { rawBytes }) => sum + rawBytes, 0)
}

function weightOf(entry: LogEntry): number {
  return 'batches' in entry
    ? Math.max(entry.batches.length, RAW_WEIGHT * rawBytesOf(entry.batches))
    : Math.max(entry.bytes, RAW_WEIGHT * entry.rawBytes)
}
