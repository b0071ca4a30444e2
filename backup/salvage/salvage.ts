/**
 * Builds a valid snapshot from the intact parts of a backup that has lost both copies of a part of
 * its snapshot, and reports what is missing (docs/internals/backups.md).
 */

import { CommandError } from '../../base/command-error.ts'
import { decodeJsonObject } from '../../base/json.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { FEATURE_LEVEL } from '../../node/members/feature-level.ts'
import { INVITE_ONLY_ACCESS } from '../../node/members/member-secret.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
} from '../../node/raft/configuration.ts'
import { AppliedState, MACHINE } from '../../node/state/applied-state.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import { HISTORY_BYTES_MAX } from '../../node/state/kv/history/history.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { Leases } from '../../node/state/kv/leases.ts'
import {
  END,
  ETCD,
  ITEMS,
  LEASE_ATTRIBUTES,
  LEASES,
  OBJECTS,
  USERS,
} from '../../node/state/kv/snapshot-codec.ts'
import { cutIntoPieces } from '../../node/state/pieces.ts'
import { maxStateOf } from '../../node/state/state-limits.ts'
import {
  decodeSnapshotHeader,
  encodePieceHeader,
  encodeSnapshotHeader,
  encodeSnapshotTrailer,
  refuseNewerSnapshot,
  SNAPSHOT_TRAILER_BYTES,
} from '../../node/storage/snapshots/snapshot-format.ts'
import type { SnapshotMeta } from '../../node/storage/snapshots/snapshots.ts'
import { framed } from '../../objects/segments/segment-index.ts'
import { ByteReader, ByteWriter } from '../../protocol/bytes.ts'
import { isSharedLease, itemFrom } from '../../protocol/protocol.ts'
import { nullIfDamaged } from '../damage.ts'
import { PATHS, type Repository, SALVAGED, type StoredBackup } from '../repository.ts'
import { isKnown, itemsIn, LOST, type PartialBytes, piecesIn, recordsIn } from './intact-records.ts'
import { rebuildCatalog } from './rebuilt-catalog.ts'

/** All rows of the table between these two keys are lost. Null means its start or its end. */
export interface Gap {
  readonly table: 'keys' | 'catalog'
  readonly after: Uint8Array | null
  before: Uint8Array | null
}

export interface Salvaged {
  readonly snapshot: () => Iterable<Uint8Array>
  readonly gaps: readonly Gap[]
  /** Sentences that describe the other losses. */
  readonly losses: readonly Text[]
}

/**
 * The member id in a made-up configuration. No real member had it, so no row of the catalog refers
 * to it.
 */
const UNUSED_MEMBER_ID = 10_000

/** Salvages a backup. The whole damaged snapshot is loaded into memory. */
export async function salvage(repository: Repository, backup: StoredBackup): Promise<Salvaged> {
  const file = await partialSnapshot(repository, backup)
  const [head, losses] = await headFor(repository, backup, file)
  const record = decodeConfigurationRecord(head.meta.configuration.payload)
  // Only the backups of the key-value store have admin tokens in their manifest, so a backup
  // without any is of a custom state machine.
  if (record === null || record.settings.machine !== undefined || backup.tokens.length === 0)
    throw new CommandError(
      'unsupported',
      `only the key-value store can be salvaged, but backup ${backup.id} is of another state machine`,
      'Name another backup with --at',
    )
  const { records, gaps, counts, ...found } = intactIn(file)
  if (counts.keys + counts.catalog === 0)
    throw new CommandError(
      'bad-file',
      `backup ${backup.id} has no intact key or file`,
      'Name another backup with --at. `backup verify` on this target says which are whole',
    )
  const restorer = AppliedState.restorer({
    machine: new KvMachine(),
    hashEveryEntries: 1,
    hashesKept: 1,
  })
  const meta = {
    index: head.meta.index,
    logTimeMs: head.logTimeMs,
    moves: 0,
    movedMs: 0,
    maxStateBytes: maxStateOf(record.settings),
    featureLevel: record.featureLevel,
    // Hash version 0 does not exist, so the restored state is not checked against a hash.
    hashVersion: 0,
    hash: '0'.repeat(16),
    hashes: [],
    sessions: 0,
    keys: 0,
  }
  restorer.write(Buffer.concat([Uint8Array.of(0), encodeAsciiJson(meta)]))
  for (const piece of cutIntoPieces(MACHINE, records)) restorer.write(piece)
  const state = restorer.finish()
  const hasLostRows = gaps.some(({ table }) => table === 'catalog')
  const reset = hasLostRows
    ? await rebuildCatalog(state.changes?.catalog as Catalog, (name) =>
        repository.chunkOrNull(name),
      )
    : []
  const lines = [
    ...losses,
    found.droppedKeys > 0 && `The leases are lost, and with them ${found.droppedKeys} keys.`,
    found.mayLackUsers &&
      advice`Named users may be lost. Check them with: ${onCluster('user list')}`,
    hasLostRows && 'Unfinished uploads are dropped.',
    reset.length > 0 &&
      `The settings of these buckets are lost, so they are private: ${reset.join(', ')}.`,
  ]
  return {
    snapshot: () => snapshotBytes(head.meta, state.capture().pieces()),
    gaps,
    losses: lines.filter((one) => one !== false),
  }
}

/**
 * Reads the snapshot, and marks which bytes are known. The framing of a lost segment (the headers
 * within it) is still known, because the backup's index stores it.
 */
async function partialSnapshot(
  repository: Repository,
  backup: StoredBackup,
  partsMax = Infinity,
): Promise<PartialBytes> {
  const { name, stateBytes, isSegmented } = backup
  const parts = isSegmented
    ? (await repository.indexOf(backup)).state.map((one) => ({
        path: PATHS.segment(one.id),
        size: one.size,
        frame: (content: Uint8Array) => framed(one, content),
      }))
    : chunksOfExtent({ blob: name, size: stateBytes }).map(({ size }, at) => ({
        path: PATHS.state(name, at),
        size,
        frame: (content: Uint8Array) => content,
      }))
  const file = { bytes: Buffer.alloc(stateBytes), known: Buffer.alloc(stateBytes) }
  let start = 0
  for (const { path, size, frame } of parts.slice(0, partsMax)) {
    const content = await repository.read(path).catch(nullIfDamaged)
    const bytes = frame(content ?? Buffer.alloc(size))
    file.bytes.set(bytes, start)
    if (content !== null) file.known.fill(1, start, start + bytes.length)
    else
      file.known.set(
        frame(Buffer.alloc(size, 1)).map((one, at) => Number(one === bytes[at])),
        start,
      )
    start += bytes.length
  }
  return file
}

interface Head {
  readonly meta: SnapshotMeta
  readonly logTimeMs: number
}

function headOf(file: PartialBytes): Head | null {
  refuseNewerSnapshot(file.bytes, 'The snapshot')
  const header = decodeSnapshotHeader(file.bytes)
  if (typeof header === 'string') return null
  const [first] = piecesIn(file)
  const meta = first && isKnown(first) ? decodeJsonObject(first.bytes.subarray(1)) : null
  return { meta: header.meta, logTimeMs: Number(meta?.logTimeMs ?? 0) }
}

/**
 * Returns the snapshot's header. If its configuration is lost, that is taken from the nearest
 * backup of the same cluster, or else made up.
 */
async function headFor(
  repository: Repository,
  backup: StoredBackup,
  file: PartialBytes,
): Promise<[Head, losses: Text[]]> {
  const own = headOf(file)
  if (own !== null) return [own, []]
  const { id, clusterId, index } = backup
  const lost = "The cluster's settings, secret, domains and schedule are lost"
  const rotate = 'If you have revoked a token, do so again'
  const others = (await repository.backups(await repository.names()))
    .filter((one) => one.clusterId === clusterId && one.name !== backup.name)
    .sort((a, b) => Math.abs(a.id - id) - Math.abs(b.id - id) || b.id - a.id)
  for (const other of others) {
    const start = await partialSnapshot(repository, other, HEAD_PARTS).catch(nullIfDamaged)
    const head = start && headOf(start)
    if (head !== null)
      return [
        { ...head, meta: { ...head.meta, index: Math.max(index, head.meta.index) } },
        [`${lost}, and are taken from backup ${other.id}. ${rotate}.`],
      ]
  }
  const member = { nodeKey: '0'.repeat(64), storageId: '0'.repeat(32), name: 'lost', urls: [] }
  const payload = encodeConfigurationRecord({
    clusterId,
    foundingSet: [member.nodeKey],
    featureLevel: FEATURE_LEVEL,
    settings: {},
    reason: SALVAGED,
    // The topic may be known from old invitations, which must not turn into the admin secret.
    access: INVITE_ONLY_ACCESS,
    configuration: {
      voters: [UNUSED_MEMBER_ID],
      votersOutgoing: [],
      learners: [],
      members: [{ ...member, memberId: UNUSED_MEMBER_ID }],
      nextMemberId: UNUSED_MEMBER_ID + 1,
    },
  })
  const meta = { clusterId, index, term: 1, configuration: { index, payload } }
  const lines = [
    `${lost}, so set them again. The cluster gets a new secret, so new nodes need an invitation, and clients a new token.`,
  ]
  return [{ meta, logTimeMs: 0 }, lines]
}

/** Even at the minimum segment size, this many segments hold the largest possible configuration. */
const HEAD_PARTS = 65

interface Intact {
  /** The records of a key-value state without a history. */
  readonly records: readonly Uint8Array[]
  readonly gaps: readonly Gap[]
  readonly counts: Readonly<Record<Gap['table'], number>>
  readonly droppedKeys: number
  readonly mayLackUsers: boolean
}

function intactIn(file: PartialBytes): Intact {
  const tables = { keys: new Table('keys'), catalog: new Table('catalog') }
  const small: Uint8Array[] = []
  /** For each loss, the types of the intact records before and after it. */
  const lost: [from: number, to: number][] = []
  let last = LEASES
  let isLost = false
  const loseUpTo = (type: number): void => {
    lost.push([last, type])
    if (last <= ITEMS && type >= ITEMS) tables.keys.lose()
    if (type >= OBJECTS) tables.catalog.lose()
  }
  for (const record of recordsIn(piecesIn(file))) {
    const type = Number(record?.bytes[0])
    const table = type === ITEMS ? tables.keys : type === OBJECTS ? tables.catalog : null
    if (record === LOST || (table === null && !isKnown(record))) {
      isLost = true
      continue
    }
    if (isLost) loseUpTo(type)
    ;[last, isLost] = [type, false]
    if (table === null) small.push(record.bytes)
    else table.read(record)
  }
  if (isLost) loseUpTo(OBJECTS)

  const ofType = (...types: number[]): Uint8Array[] =>
    small.filter((one) => types.includes(Number(one[0])))
  const mayLack = (type: number): boolean => lost.some(([from, to]) => from <= type && type <= to)
  const hasLeases = ofType(LEASES).length > 0
  const keys = tables.keys.items.filter((bytes) => {
    const { lease } = itemFrom(new ByteReader(bytes))
    return hasLeases || lease === 0 || isSharedLease(lease)
  })
  const [end] = ofType(END)
  const revision = keys.reduce(
    (highest, bytes) => Math.max(highest, new ByteReader(bytes).u64()),
    end ? new ByteReader(end, 1 + 8).u64() : 0,
  )
  const recordsOf = (type: number, items: readonly Uint8Array[]): Uint8Array[] =>
    items.map((bytes) => Buffer.concat([Uint8Array.of(type), bytes]))
  return {
    records: [
      ...(hasLeases ? ofType(LEASES) : recordsOf(LEASES, [new Leases().encode()])),
      ...recordsOf(ITEMS, keys),
      new ByteWriter()
        .u8(END)
        .u64(keys.length)
        .u64(revision)
        .u64(HISTORY_BYTES_MAX)
        .u64(revision + 1)
        .finish(),
      ...(hasLeases && end ? ofType(ETCD, LEASE_ATTRIBUTES) : []),
      ...ofType(USERS),
      ...recordsOf(OBJECTS, tables.catalog.items),
    ],
    gaps: [...tables.keys.gaps, ...tables.catalog.gaps],
    counts: { keys: keys.length, catalog: tables.catalog.items.length },
    droppedKeys: tables.keys.items.length - keys.length,
    mayLackUsers: mayLack(USERS),
  }
}

/** Collects the intact items of the keys or of the catalog, and the gaps between them. */
class Table {
  readonly items: Uint8Array[] = []
  readonly gaps: Gap[] = []
  readonly #name: Gap['table']
  #last: Uint8Array | null = null

  constructor(name: Gap['table']) {
    this.#name = name
  }

  read(record: PartialBytes): void {
    for (const item of itemsIn(record, this.#last ?? new Uint8Array(0))) {
      if (item === LOST) this.lose()
      if (item === LOST) continue
      const gap = this.gaps.at(-1)
      if (gap) gap.before ??= item.key
      this.items.push(item.bytes)
      this.#last = item.key
    }
  }

  lose(): void {
    if (this.gaps.at(-1)?.before !== null)
      this.gaps.push({ table: this.#name, after: this.#last, before: null })
  }
}

function* snapshotBytes(meta: SnapshotMeta, pieces: Iterable<Uint8Array>): Generator<Uint8Array> {
  const header = encodeSnapshotHeader(meta)
  const trailer = {
    pieces: 0,
    sizeBytes: header.bytes.length + SNAPSHOT_TRAILER_BYTES,
    previous: header.checksum,
  }
  yield header.bytes
  for (const piece of pieces) {
    const { bytes, checksum } = encodePieceHeader(piece, trailer.previous)
    trailer.pieces++
    trailer.sizeBytes += bytes.length + piece.length
    trailer.previous = checksum
    yield Buffer.concat([bytes, piece])
  }
  yield encodeSnapshotTrailer(trailer)
}
