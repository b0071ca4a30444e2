/**
 * What the cluster holds of a volume (docs/internals/volumes.md). The keys say what counts, and
 * only the primary changes them. The files in the bucket never change, and count only once a key
 * names them.
 */

import { CommandError } from '../base/command-error.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { isSharedLease, type KvItem } from '../protocol/protocol.ts'
import {
  type BaseRecord,
  decodeBase,
  type PrimaryRecord,
  primaryOf,
  type RunnerRecord,
  runnersOf,
  VolumeFinder,
} from '../protocol/volume-records.ts'
import {
  isVolumeFile,
  SEEDS_PREFIX,
  SEQUENCE_DIGITS,
  type VolumeKeys,
  volumeBucketOf,
  volumeKeyOf,
  volumeKeysOf,
  volumePrefixOf,
} from '../protocol/volumes.ts'

export type { BaseRecord }

export const FORMAT = 2
const IN_FILE = 1
const INLINE = 0

export interface LogFile {
  readonly file: string
  readonly bytes: number
  /** The size of the changes before compression. */
  readonly rawBytes: number
  /** The number of its first batch, which 0.7.0 does not store. */
  readonly first?: number | undefined
  /** Whether it has one batch, which can be decompressed without any other. */
  readonly isAlone?: boolean | undefined
}

/** A key of the log. It holds batches, or names a file with them. `sequence` is of the last one. */
export type LogEntry = { readonly sequence: number } & (LogFile | { readonly batches: Buffer })

/** A file or a batch is gone, as after the primary has stored a newer base. */
export class Outdated extends Error {}

export function requireFormat(name: string, base: BaseRecord): BaseRecord {
  if (base.format <= FORMAT) return base
  throw new CommandError(
    'unsupported',
    `the volume ${name} must have at most format ${FORMAT}, but has ${base.format}`,
    'Upgrade raft-p2p on this machine',
  )
}

interface StoreOptions {
  readonly generation?: number | undefined
  /** Reads the base, the log and the files as the connected member has them. */
  readonly isStale?: boolean
}

export class VolumeStore {
  readonly client: Client
  readonly name: string
  readonly bucket: string
  readonly prefix: string
  readonly generation: number
  readonly keys: VolumeKeys
  /** The range that holds the logs of all generations. */
  readonly allLogs: Readonly<Record<'from' | 'to', string>>
  readonly #consistency: 'stale' | 'linearizable'

  constructor(client: Client, name: string, { generation = 0, isStale }: StoreOptions = {}) {
    this.client = client
    this.name = name
    this.bucket = volumeBucketOf(name)
    this.prefix = volumePrefixOf(name)
    this.generation = generation
    this.keys = volumeKeysOf(name, generation)
    this.allLogs = { from: `${this.prefix}log-`, to: `${this.prefix}log0` }
    this.#consistency = isStale ? 'stale' : 'linearizable'
  }

  /** Returns the store whose log is that of this generation. */
  at(generation: number | undefined): VolumeStore {
    const isStale = this.#consistency === 'stale'
    return new VolumeStore(this.client, this.name, { generation, isStale })
  }

  async base(signal: AbortSignal): Promise<BaseRecord | null> {
    const item = await this.client.getItem(this.keys.base, this.#reading(signal))
    const base = item && decodeBase(item.value)
    if (item === null || base !== null) return base && requireFormat(this.name, base)
    throw new CommandError(
      'not-empty',
      `a volume needs the keys under ${this.prefix} for itself, but ${this.keys.base} has another value`,
      'Give the volume another name',
    )
  }

  async primary(signal: AbortSignal): Promise<PrimaryRecord | null> {
    const item = await this.client.getItem(this.keys.primary, { signal })
    return item && primaryOf(item)
  }

  async runners(): Promise<Map<string, RunnerRecord>> {
    return runnersOf((await this.client.listBytes(this.keys.runners)).items)
  }

  logKey(sequence: number): string {
    return this.keys.log + `${sequence}`.padStart(SEQUENCE_DIGITS, '0')
  }

  /** Returns the first entries from this batch on, and the revision that they show. */
  async logPage(
    sequence: number,
    signal: AbortSignal,
  ): Promise<{ entries: LogEntry[]; more: boolean; revision: number }> {
    const page = await this.client.listBytes(this.keys.log, { from: this.logKey(sequence), signal })
    return { entries: page.items.map(decodeEntry), more: page.more, revision: page.revision ?? 0 }
  }

  async log(signal: AbortSignal): Promise<LogEntry[]> {
    const entries: LogEntry[] = []
    for await (const item of this.client.listBytes(this.keys.log, this.#reading(signal)))
      entries.push(decodeEntry(item))
    return entries
  }

  async read(file: string, signal: AbortSignal): Promise<Buffer> {
    const content = await this.client.files.get(this.bucket, file, this.#reading(signal))
    if (content === null) throw new Outdated(`the file ${this.bucket}/${file} is missing`)
    const { buffer, byteOffset, length } = await content.bytes()
    return Buffer.from(buffer, byteOffset, length)
  }

  /**
   * Throws if a volume that does not exist yet would overwrite or delete another program's keys, or
   * would take the log of an earlier volume for its own. `replacesLog` is for an undo of this same
   * volume, whose base may be all that is gone.
   */
  async requireFreeKeys(signal: AbortSignal, replacesLog = false): Promise<void> {
    const { client, name, prefix, keys } = this
    // Another machine may have created the volume meanwhile.
    const volumes = new VolumeFinder()
    for await (const item of client.listBytes(prefix, { signal })) {
      const key = `${Buffer.from(item.key)}`
      if (key === keys.importing || volumes.take(item) !== null || volumes.names.has(name)) continue
      if (replacesLog && (key === keys.stopped || key.startsWith(keys.output))) continue
      if (item.lease !== 0 && !isSharedLease(item.lease)) continue
      const isLog = volumeKeyOf(item.key)?.role === 'log'
      // An interrupted undo leaves a log of a later generation, which no new volume reads.
      if (isLog && (replacesLog || !key.startsWith(volumeKeysOf(name).log))) continue
      throw new CommandError(
        'not-empty',
        `a new volume needs the keys under ${prefix} for itself, but there is ${key}`,
        isLog
          ? advice`Give the volume another name. Or, if an earlier one has lost its other keys, see how to get it back: ${onCluster(`undo volume ${name} --dry-run`)}`
          : 'Give the volume another name',
      )
    }
  }

  /** Throws if the bucket has other files than a volume's. Returns whether it exists. */
  async requireFreeBucket(signal: AbortSignal): Promise<boolean> {
    const { client, bucket } = this
    try {
      for await (const { key } of client.files.list(bucket, { signal })) {
        if (isVolumeFile(key) || key.startsWith(SEEDS_PREFIX)) continue
        throw new CommandError(
          'not-empty',
          `a new volume needs the bucket ${bucket} for itself, but that has the file ${key}`,
          'Give the volume another name',
        )
      }
      return true
    } catch (error) {
      if ((error as CommandError).code !== 'not-found') throw error
      return false
    }
  }

  async createBucket(signal: AbortSignal): Promise<void> {
    const { client, bucket } = this
    if (await this.requireFreeBucket(signal)) return
    try {
      await askFiles(client, 'createBucket', { bucket, isPublic: false }, { signal })
    } catch (error) {
      // Another machine may have been faster.
      if (!(await this.requireFreeBucket(signal))) throw error
    }
  }

  /** Creates the bucket of an existing volume again, if someone has removed it. */
  async renewBucket(signal: AbortSignal): Promise<void> {
    try {
      await this.client.files.list(this.bucket, { prefix: 'manifests/', signal }).next()
    } catch (error) {
      if ((error as CommandError).code !== 'not-found') throw error
      await this.createBucket(signal)
    }
  }

  #reading(signal: AbortSignal): { signal: AbortSignal; consistency: 'stale' | 'linearizable' } {
    return { signal, consistency: this.#consistency }
  }
}

export function decodeEntry(item: KvItem): LogEntry {
  const sequence = Number(`${Buffer.from(item.key.subarray(-SEQUENCE_DIGITS))}`)
  const rest = Buffer.from(item.value.subarray(1))
  if (item.value[0] === INLINE) return { sequence, batches: rest }
  const { file, bytes, rawBytes, first, isAlone } = JSON.parse(`${rest}`)
  return { sequence, file, bytes, rawBytes, ...(first && { first }), ...(isAlone && { isAlone }) }
}

export function encodeEntry(entry: LogEntry): Buffer {
  if ('batches' in entry) return Buffer.concat([Uint8Array.of(INLINE), entry.batches])
  const { file, bytes, rawBytes, first, isAlone } = entry
  return Buffer.concat([
    Uint8Array.of(IN_FILE),
    Buffer.from(JSON.stringify({ file, bytes, rawBytes, first, isAlone })),
  ])
}

export type FileKind = 'log' | 'packs' | 'manifests'
