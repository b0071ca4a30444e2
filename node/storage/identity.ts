/**
 * The identity of this node and what it must remember besides the log: `identity.json` in the data
 * directory, replaced as a whole at each change. A new identity must never be made beside an
 * existing log. A damaged one is refused, never repaired: the node could forget its pledge (F3), or
 * its boot counter could fall (rule 39).
 */

import { randomBytes } from 'node:crypto'
import { decodeJsonObject } from '../../base/json.ts'
import { advice, onNode } from '../../base/pure/advice.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  optional,
  orNull,
  text,
} from '../../base/pure/shapes.ts'
import type { Disk } from '../../directory/disk.ts'
import {
  IDENTITY_FILE,
  LOG_FOLDER,
  RESEEDED_FOLDER,
  RESEEDING_FOLDER,
} from '../../directory/file-names.ts'
import { checksumOf, IDENTITY_BYTES_MAX } from '../../directory/identity-file.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { blankRecord, type FoundingRecord, parseFoundingRecord } from '../founding/record.ts'
import { FEATURE_LEVEL } from '../members/feature-level.ts'
import { isFeatureLevel, isMember, MEMBERS_MAX, NAME_CHARS_MAX } from '../raft/configuration.ts'
import { refuseNewerData } from './data-level.ts'

const ENCODER = new TextEncoder()

const FIELDS = {
  /**
   * The Ed25519 public key, which identifies the node (`nodeKey` in the code, nodeId for users).
   */
  publicKey: hex(64),
  /** libsodium's layout: the seed, then the public key. */
  secretKey: hex(128),
  /** The random id that is made with the directory. The header of every log segment repeats it. */
  storageId: hex(32),
  name: (value: unknown): value is string => text(NAME_CHARS_MAX)(value) && value !== '',
  /**
   * How often this identity was opened, from 1. Invariant: it never falls, and it is durable before
   * any peer is told.
   */
  bootCounter: integer(0),
  // parseFoundingRecord validates this field.
  founding: (value: unknown): value is FoundingRecord => value !== null,
  /** The last known members, so that a formed cluster restarts without any discovery. */
  members: listOf(isMember, MEMBERS_MAX),
  /** Null until the node is bound to a cluster. */
  clusterId: orNull(hex(32)),
  memberId: orNull(integer(1)),
  /**
   * Whether this node has created its log after joining. If so, a missing log means that the log
   * was lost.
   */
  logCreated: flag,
  /** The cluster has removed this node. */
  removed: flag,
  /** This node has asked to leave. Once it is removed, its next start is blank. */
  leaving: flag,
  /**
   * A majority of the voters has refused this directory as a copy of another data directory
   * (own-copy.ts).
   */
  isCopy: optional(flag),
  /**
   * The cluster that has replaced this node's, if that is why it is `removed` (own-successor.ts).
   */
  successor: optional(hex(32)),
  /**
   * The highest feature level that log and snapshots may hold; 1 when absent. The file stores it as
   * `format`.
   */
  featureLevel: optional(isFeatureLevel),
}
const isIdentity = objectOf(FIELDS)
export type IdentityRecord = Checked<typeof isIdentity>

export type IdentityChange = Partial<
  Omit<IdentityRecord, 'publicKey' | 'secretKey' | 'storageId' | 'bootCounter'>
>

export interface Identity {
  readonly record: IdentityRecord
  /**
   * Whether a full disk kept the new boot counter from being saved. The next `update` saves it;
   * until then no peer may be told (rule 39).
   */
  readonly isStartPending?: boolean
  /**
   * Saves the change durably before it returns. On failure it throws StorageError and leaves
   * `record` as it was.
   */
  update(change: IdentityChange): void
}

export interface OpenIdentityOptions {
  /** Returns a public key of 32 bytes and a secret key of 64 bytes. */
  readonly makeKeyPair: () => { readonly publicKey: Uint8Array; readonly secretKey: Uint8Array }
  /**
   * The node's name, which replaces the stored one. By default the stored name stays, and a new
   * identity is named after `host`.
   */
  readonly name?: string
  /** The host name. Digits of the key are added, because many machines have the same one. */
  readonly host?: string
  /** Returns 16 random bytes, by default from node:crypto. The simulator passes a seeded source. */
  readonly makeStorageId?: () => Uint8Array
}

/**
 * Creates the identity when there is none, and increments the boot counter durably. The caller
 * holds the directory's lock. Throws StorageError `storage-lost` when the file is damaged, or
 * missing beside a log.
 */
export function openIdentity(
  disk: Disk,
  directory: string,
  options: OpenIdentityOptions,
): Identity {
  const found = readIdentity(disk, directory)
  refuseUnfinished(disk, directory, found !== null)
  const base = found ?? blankIdentity(disk, directory, options)
  const identity = new IdentityOnDisk(disk, directory, base)
  // On a full disk the node may start anyway, and opens no links until the new boot counter is
  // saved. The start fails instead during an unfinished `recover`, which compares the boot
  // counters, and on a blank node, which without links might form a cluster without first looking
  // for one.
  const mayWait = base.clusterId !== null && disk.stat(`${directory}/${RESEEDING_FOLDER}`) === null
  identity.boot(options.name ?? base.name, mayWait)
  return identity
}

/**
 * Returns null when there is no identity file. It only reads, so it needs no lock. Throws
 * StorageError `storage-lost` or `version`.
 */
export function readIdentity(disk: Disk, directory: string): IdentityRecord | null {
  const path = `${directory}/${IDENTITY_FILE}`
  const bytes = disk.read(path)
  if (bytes === null) return null
  const record = bytes.length > IDENTITY_BYTES_MAX ? 'it is too large' : parseIdentity(bytes)
  if (typeof record === 'object') return record
  if (typeof record === 'number') refuseNewerData(record, `The data in ${directory}`)
  throw new StorageError(
    'storage-lost',
    `The identity in ${path} cannot be used: ${record}. Restore the file from a backup of the same directory if you can.`,
    { path },
  )
}

/**
 * Raises the stored feature level durably. Call it before anything of this level enters the log.
 * Throws StorageError.
 */
export function noteFeatureLevel(identity: Identity, featureLevel: number): void {
  if (featureLevel > (identity.record.featureLevel ?? 1)) identity.update({ featureLevel })
}

class IdentityOnDisk implements Identity {
  isStartPending = false
  readonly #disk: Disk
  readonly #path: string
  /**
   * Invariant: it equals the file, except for the name and the boot counter while `isStartPending`.
   */
  #record: IdentityRecord

  constructor(disk: Disk, directory: string, record: IdentityRecord) {
    this.#disk = disk
    this.#path = `${directory}/${IDENTITY_FILE}`
    this.#record = record
  }

  get record(): IdentityRecord {
    return this.#record
  }

  update(change: IdentityChange): void {
    this.#write({ ...this.#record, ...change })
  }

  boot(name: string, mayWait: boolean): void {
    this.#record = { ...this.#record, name, bootCounter: this.#record.bootCounter + 1 }
    this.isStartPending = true
    try {
      this.update({})
    } catch (error) {
      if (!mayWait || (error as StorageError).code !== 'disk-full') throw error
    }
  }

  #write(record: IdentityRecord): void {
    this.#disk.replace(this.#path, encodeIdentity(record))
    this.#record = record
    this.isStartPending = false
  }
}

/**
 * Writes `record` as the identity of a stopped node, without incrementing the boot counter: the
 * next start does that. Throws StorageError.
 */
export function writeIdentity(disk: Disk, directory: string, record: IdentityRecord): void {
  new IdentityOnDisk(disk, directory, record).update({})
}

/**
 * Refuses a directory in which `recover` was interrupted. This check comes before those for a
 * missing identity or log, because their remedy is `rejoin`, which would archive the new cluster.
 */
function refuseUnfinished(disk: Disk, directory: string, hasIdentity: boolean): void {
  const isThere = (name: string): boolean => disk.stat(`${directory}/${name}`) !== null
  // `recover` archives the old log first and the old identity last. If a log and an identity exist,
  // they are both old or both new.
  if (hasIdentity && isThere(LOG_FOLDER)) return
  const isWritten = isThere(`${RESEEDING_FOLDER}/${IDENTITY_FILE}`)
  if (!isWritten && (hasIdentity || !isThere(RESEEDED_FOLDER))) return
  throw new StorageError(
    'storage-lost',
    advice`\`${onNode('recover')}\` was interrupted in ${directory}: run it again to complete the recovery.`,
    { path: directory },
  )
}

function blankIdentity(
  disk: Disk,
  directory: string,
  options: OpenIdentityOptions,
): IdentityRecord {
  const log = `${directory}/${LOG_FOLDER}`
  if (disk.list(log).length > 0) {
    throw new StorageError(
      'storage-lost',
      `There is a log in ${log}, but no ${IDENTITY_FILE} beside it. A new identity must not take it over. Restore the file if you can.`,
      { path: `${directory}/${IDENTITY_FILE}` },
    )
  }
  disk.makeDirectory(directory)
  return newIdentity(options)
}

/** Returns a new identity without writing it to disk. */
export function newIdentity(options: OpenIdentityOptions): IdentityRecord {
  const { publicKey, secretKey } = options.makeKeyPair()
  const key = publicKey.toHex()
  const [host] = /^[a-z0-9][\w-]{0,31}/i.exec(options.host ?? '') ?? []
  return {
    publicKey: key,
    secretKey: secretKey.toHex(),
    storageId: (options.makeStorageId?.() ?? randomBytes(16)).toHex(),
    name: host ? `${host}-${key.slice(0, 4)}` : `n-${key.slice(0, 6)}`,
    bootCounter: 0,
    founding: blankRecord,
    members: [],
    clusterId: null,
    memberId: null,
    logCreated: false,
    removed: false,
    leaving: false,
  }
}

/**
 * Encodes the file with a checksum over all other fields, because a flipped bit in a number would
 * pass every other check. Throws rather than encode a record that could not be read back.
 */
function encodeIdentity(record: IdentityRecord): Uint8Array {
  const content = {
    format: record.featureLevel ?? 1,
    ...record,
    featureLevel: undefined,
    // These flags are omitted when false.
    logCreated: record.logCreated || undefined,
    removed: record.removed || undefined,
    leaving: record.leaving || undefined,
  }
  const json = JSON.stringify(content)
  const fault = parseContent(JSON.parse(json))
  if (typeof fault === 'string')
    throw new Error(`bug: an identity that could not be read back: ${fault}`)
  const shown = JSON.stringify(Object.assign(content, { checksum: checksumOf(content) }), null, 2)
  return ENCODER.encode(`${shown}\n`)
}

/**
 * Returns the record, or the file's feature level if this build does not support it, or a sentence
 * fragment that says what is wrong.
 */
function parseIdentity(bytes: Uint8Array): IdentityRecord | number | string {
  const value = decodeJsonObject(bytes)
  if (value === null) return 'it is not a JSON object'
  const { checksum, ...content } = value
  const { format } = content
  if (!isFeatureLevel(format)) return 'its format field is missing or not a valid feature level'
  if (checksum !== checksumOf(content)) return 'its checksum does not match its contents'
  return format > FEATURE_LEVEL ? format : parseContent(content)
}

function parseContent(content: Record<string, unknown>): IdentityRecord | string {
  const founding = parseFoundingRecord(content.founding)
  const featureLevel = content.format === 1 ? undefined : content.format
  const flags = { logCreated: false, removed: false, leaving: false }
  const all = { ...flags, ...content, founding, featureLevel }
  const wrong = Object.entries(FIELDS).find(([name, fits]) => !fits(all[name as keyof typeof all]))
  if (wrong !== undefined) return `its ${wrong[0]} is malformed`
  const identity = isIdentity.pick(all as unknown as IdentityRecord)
  const { publicKey, secretKey } = identity
  return secretKey.endsWith(publicKey) ? identity : 'its secretKey does not belong to its publicKey'
}
