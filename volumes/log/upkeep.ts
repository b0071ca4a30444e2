/**
 * Keeps the log short and readable. The primary moves small batches from the keys into files,
 * stores a new base when the log outweighs it or the cluster has lost a part, and then removes the
 * files that nothing needs.
 */
import { onAbort } from '../../client/signals.ts'
import { type BaseRecord, encodeEntry, type LogEntry } from '../store.ts'
import { type BaseParts, writeBase } from './base-writer.ts'
import { batchesIn } from './batches.ts'
import type { LogKeeper } from './log-writer.ts'
import { decodeManifest, type Manifest } from './manifest.ts'
import { gapsIn, readableParts } from './readable.ts'

export interface LogLimits {
  /** The batches in keys are moved into files when they exceed one of these. */
  readonly inlineCount: number
  readonly inlineBytes: number
  /** The log may always have this size. */
  readonly logBytes: number
  /**
   * It may have this multiple of the manifest's size too, so manifests are a small share of all.
   */
  readonly manifestWeight: number
  /** How often the primary looks for lost parts. */
  readonly inspectionMs: number
}

export const LOG_LIMITS: LogLimits = {
  inlineCount: 500,
  inlineBytes: 256 * 1024,
  logBytes: 2 * 1024 * 1024,
  manifestWeight: 8,
  inspectionMs: 30_000,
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

export interface UpkeepParts extends BaseParts {
  readonly say: (line: string) => void
}

export class Upkeep implements LogKeeper {
  base: BaseRecord
  readonly #parts: UpkeepParts
  readonly #limits: LogLimits
  /** The packs of the base, once its manifest has been read. */
  #packs: readonly string[] | undefined
  /** The keys and files that the cluster has lost, and the end of their repair. */
  readonly #lost = new Set<string>()
  #repair: PromiseWithResolvers<void> | null = null
  #isInspectionDue = true
  #entries: LogEntry[] = []
  #weight = 0
  #checkedWeight = 0
  #inline = { count: 0, bytes: 0 }
  #timer: NodeJS.Timeout | undefined
  #wake: () => void = () => {}

  constructor(parts: UpkeepParts, base: BaseRecord, limits: LogLimits) {
    this.#parts = parts
    this.base = base
    this.#limits = limits
    const timer = setInterval(() => {
      this.#isInspectionDue = true
      this.#wake()
    }, limits.inspectionMs).unref()
    onAbort(parts.term.ended, () => {
      clearInterval(timer)
      this.#repair?.resolve()
      this.#wake()
    })
  }

  /**
   * While a successor could not read the volume, this is a promise of the repair or the term's end.
   */
  get repair(): Promise<void> | null {
    return this.#repair?.promise ?? null
  }

  predecessorOf(sequence: number): string | null {
    return sequence - 1 > this.base.sequence ? this.#parts.term.store.logKey(sequence - 1) : null
  }

  noteLoss(part: string): void {
    if (this.#parts.term.ended.aborted) return
    if (this.#repair === null)
      this.#parts.say(
        `the cluster has lost ${part} of this volume, so answers wait until it is repaired from this machine's copy`,
      )
    this.#lost.add(part)
    this.#repair ??= Promise.withResolvers()
    this.#wake()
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
    const { term } = this.#parts
    this.#noteGaps()
    while (!term.ended.aborted) {
      if (this.#repair !== null || this.#isBaseDue()) await this.#renewBase()
      else if (this.#isInspectionDue) await term.persist((signal) => this.#inspect(signal))
      else if (this.#inline.count > inlineCount || this.#inline.bytes > inlineBytes)
        await this.#merge()
      else await this.#nextEntry()
    }
  }

  /** As a replica, this machine may have applied a batch before its key was lost. */
  #noteGaps(): void {
    const { term, copy } = this.#parts
    for (const sequence of gapsIn(this.base, this.#entries, copy.sequence + 1))
      this.noteLoss(term.store.logKey(sequence))
  }

  #nextEntry(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#wake = resolve
    return promise
  }

  #isBaseDue(): boolean {
    const { logBytes, manifestWeight } = this.#limits
    if (this.#weight < this.#checkedWeight + CHECKED_SHARE * logBytes) return false
    this.#checkedWeight = this.#weight
    const { dirty, tree } = this.#parts.copy
    const { sizeBytes } = tree
    const growth = sizeBytes - (this.base.sizeBytes ?? 0)
    const needless = this.#weight + Math.max(0, -growth)
    const allowed = Math.min(dirty.bytes, Math.max(0, growth) + REWRITTEN_SHARE_MAX * sizeBytes)
    return needless > logBytes + manifestWeight * this.base.bytes + allowed
  }

  async #inspect(signal: AbortSignal): Promise<void> {
    const { store } = this.#parts.term
    const log = this.#entries.flatMap((entry) => [store.logKey(entry.sequence), ...fileOf(entry)])
    const readable = await readableParts(store, signal)
    if (readable.has(this.base.file))
      this.#packs ??= (await this.#manifest(signal)).packs.map(([file]) => file)
    for (const part of [store.keys.base, this.base.file, ...(this.#packs ?? []), ...log])
      if (!readable.has(part)) this.noteLoss(part)
    this.#isInspectionDue = false
  }

  async #manifest(signal: AbortSignal): Promise<Manifest> {
    return decodeManifest(await this.#parts.term.store.read(this.base.file, signal))
  }

  async #renewBase(): Promise<void> {
    const manifest = await this.#parts.term.persist(async (signal) => {
      await this.#inspect(signal)
      return this.#lost.has(this.base.file) ? null : this.#manifest(signal)
    })
    const lost = new Set(this.#lost)
    const { format } = this.base
    const earlier = manifest && { manifest, format, lost, entries: () => this.#entries }
    const { base, files } = await writeBase(this.#parts, this.base, earlier)
    this.base = base
    this.#packs = files
    // A loss that was noticed meanwhile needs a further base.
    for (const part of lost) this.#lost.delete(part)
    if (this.#repair !== null && this.#lost.size === 0) {
      this.#parts.say('the cluster has the whole volume again')
      this.#repair.resolve()
      this.#repair = null
    }
    this.#replace(this.#entries.filter(({ sequence }) => sequence > base.sequence))
    this.#checkedWeight = 0
    await this.#parts.term.removeFilesBut(() => [...files, ...this.#entries.flatMap(fileOf)])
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
    const merged = {
      sequence,
      file,
      bytes: batches.length,
      rawBytes: rawBytesOf(batches),
      first: first.sequence,
    }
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

const fileOf = (entry: LogEntry): string[] => ('file' in entry ? [entry.file] : [])

function rawBytesOf(batches: Buffer): number {
  return [...batchesIn(batches)].reduce((sum, { rawBytes }) => sum + rawBytes, 0)
}

function weightOf(entry: LogEntry): number {
  return 'batches' in entry
    ? Math.max(entry.batches.length, RAW_WEIGHT * rawBytesOf(entry.batches))
    : Math.max(entry.bytes, RAW_WEIGHT * entry.rawBytes)
}
