/**
 * What the cluster holds of a volume (docs/internals/volumes.md). The keys say what counts, and
 * only the primary changes them. The files in the bucket never change, and count only once a key
 * names them.
 */
import { CommandError } from '../base/command-error.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import type { KvItem } from '../protocol/protocol.ts'
import { volumeBucketOf, volumePrefixOf } from '../protocol/volumes.ts'

export const FORMAT = 1
const SEQUENCE_DIGITS = 15
const IN_FILE = 1
const INLINE = 0

/** The value of the key `base`. The volume exists from the moment that this key does. */
export interface BaseRecord {
  readonly format: number
  /** It is random, and tells this volume from an earlier one of the same name. */
  readonly volumeId: string
  /** The base holds the batches up to this one. */
  readonly sequence: number
  /** The file of the manifest, and its size. */
  readonly file: string
  readonly bytes: number
}

/** The value of the key `primary`, with the revision at which it was created. */
export interface PrimaryRecord {
  readonly term: number
  readonly machine: string
  /** The node through which the primary takes connections. */
  readonly nodeKey?: string | undefined
}

export interface LogFile {
  readonly file: string
  readonly bytes: number
  /** The size of the changes before compression. */
  readonly rawBytes: number
}

/** A key of the log. It holds batches, or names a file with them. `sequence` is of the last one. */
export type LogEntry = { readonly sequence: number } & (LogFile | { readonly batches: Buffer })

/** A file or a batch is gone, as after the primary has stored a newer base. */
export class Outdated extends Error {}

export class VolumeStore {
  readonly client: Client
  readonly name: string
  readonly bucket: string
  readonly prefix: string
  readonly keys: Readonly<Record<'base' | 'primary' | 'step' | 'log', string>>

  constructor(client: Client, name: string) {
    const prefix = volumePrefixOf(name)
    this.client = client
    this.name = name
    this.bucket = volumeBucketOf(name)
    this.prefix = prefix
    this.keys = {
      base: `${prefix}base`,
      primary: `${prefix}primary`,
      step: `${prefix}step`,
      log: `${prefix}log/`,
    }
  }

  async base(signal: AbortSignal): Promise<BaseRecord | null> {
    const text = await this.client.get(this.keys.base, { signal })
    const base: BaseRecord | null = text === null ? null : JSON.parse(text)
    if (base === null || base.format === FORMAT) return base
    throw new CommandError(
      'unsupported',
      `the volume ${this.name} must have format ${FORMAT}, but has ${base.format}`,
      'Upgrade raft-p2p on this machine',
    )
  }

  async primary(signal: AbortSignal): Promise<PrimaryRecord | null> {
    const item = await this.client.getItem(this.keys.primary, { signal })
    return item && primaryOf(item)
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
    for await (const item of this.client.listBytes(this.keys.log, { signal }))
      entries.push(decodeEntry(item))
    return entries
  }

  async read(file: string, signal: AbortSignal): Promise<Buffer> {
    const content = await this.client.files.get(this.bucket, file, { signal })
    if (content === null) throw new Outdated(`the file ${this.bucket}/${file} is missing`)
    const { buffer, byteOffset, length } = await content.bytes()
    return Buffer.from(buffer, byteOffset, length)
  }

  /**
   * A primary removes the files that the volume does not need, so the bucket must have no others.
   */
  async createBucket(signal: AbortSignal): Promise<void> {
    const { client, bucket } = this
    try {
      for await (const { key } of client.files.list(bucket, { signal })) {
        if (termOfFile(key) !== null) continue
        throw new CommandError(
          'not-empty',
          `a new volume needs the bucket ${bucket} for itself, but that has the file ${key}`,
          'Give the volume another name',
        )
      }
    } catch (error) {
      if ((error as CommandError).code !== 'not-found') throw error
      // If another machine has been faster, the listing now succeeds.
      await askFiles(client, 'createBucket', { bucket, isPublic: false }, { signal }).catch((why) =>
        client.files
          .list(bucket, { signal })
          .next()
          .catch(() => Promise.reject(why)),
      )
    }
  }
}

export const baseOf = ({ value }: KvItem): BaseRecord => JSON.parse(`${Buffer.from(value)}`)

export function primaryOf({ value, createRevision }: KvItem): PrimaryRecord {
  return { ...JSON.parse(`${Buffer.from(value)}`), term: createRevision }
}

export function decodeEntry(item: KvItem): LogEntry {
  const sequence = Number(`${Buffer.from(item.key.subarray(-SEQUENCE_DIGITS))}`)
  const rest = Buffer.from(item.value.subarray(1))
  if (item.value[0] === INLINE) return { sequence, batches: rest }
  const { file, bytes, rawBytes } = JSON.parse(`${rest}`)
  return { sequence, file, bytes, rawBytes }
}

export function encodeEntry(entry: LogEntry): Buffer {
  if ('batches' in entry) return Buffer.concat([Uint8Array.of(INLINE), entry.batches])
  const { file, bytes, rawBytes } = entry
  return Buffer.concat([
    Uint8Array.of(IN_FILE),
    Buffer.from(JSON.stringify({ file, bytes, rawBytes })),
  ])
}

export type FileKind = 'log' | 'packs' | 'manifests'

/** Returns the term of the primary that wrote the file, or null if it is not a volume's file. */
export function termOfFile(file: string): number | null {
  const [, term] = /^(?:log|packs|manifests)\/(\d+)-[0-9a-f]{12}$/.exec(file) ?? []
  return term === undefined ? null : Number(term)
}
