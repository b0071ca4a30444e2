/** The operations on restore points, and those by which undo and backups read and write. */
import { BATCH_MAX, isChunkName, isId } from '../object-names.ts'
import {
  type Cutting,
  type DeletePoint,
  type PointInfo,
  type Revival,
  WHAT_CHARS_MAX,
} from '../points.ts'
import {
  described,
  type Field,
  FLAG,
  list,
  NOTHING,
  object,
  optional,
  orNull,
  TEXT,
  textThat,
  unchecked,
  WHOLE,
  whole,
  withDefault,
  words,
} from './fields.ts'
import { BUCKET, BYTES, KEY_PART, KEYS, PATH, VERSIONS } from './object-fields.ts'
import { ADMIN_READ, ADMIN_WRITE, type Rows } from './row.ts'

const READ = { ...ADMIN_READ, command: null } as const
const WRITE = { ...ADMIN_WRITE, command: null, result: NOTHING } as const
/**
 * The timeout for taking a restore point. A large state takes this long on slow disks and networks.
 */
const TAKING_MS = 1_800_000
const BLOB = textThat('24 hex digits', isId)
const CHUNK = textThat('the name of a chunk', isChunkName)
const POINT: Field<PointInfo> = object<PointInfo>({
  id: WHOLE,
  atMs: WHOLE,
  reason: TEXT,
  objects: WHOLE,
  blob: TEXT,
  size: WHOLE,
  snapshotBytes: optional(WHOLE),
  fingerprint: optional(TEXT),
})

/** objects/points/requests.ts runs these operations. */
export const POINT_OPERATIONS = {
  'points.list': {
    ...READ,
    summary: 'the restore points, the oldest first',
    command: 'points list',
    filesType: 'points',
    args: {},
    result: list(POINT),
  },
  'points.take': {
    ...WRITE,
    summary: 'take a restore point',
    command: 'points take',
    filesType: 'takePoint',
    timeoutMs: TAKING_MS,
    args: {
      reason: withDefault(
        textThat('text of 1 to 200 characters', ({ length }) => length >= 1 && length <= 200),
        'on request',
      ),
    },
    result: POINT,
  },
  'points.remove': {
    ...WRITE,
    summary: 'remove the restore point that has this `blob`, if there is one',
    command: 'points remove',
    filesType: 'removePoint',
    hasPlan: true,
    args: { blob: described(BLOB, 'the `blob` of the point in the result of `points.list`') },
  },
  'points.acknowledge': {
    ...WRITE,
    summary: 'end the warning that a restore point was removed early to free space',
    command: 'points acknowledge',
    filesType: 'acknowledgeEviction',
    args: {},
  },
  'points.holds': {
    ...READ,
    summary: 'the ids of the points that only hold chunks',
    filesType: 'holds',
    args: {},
    result: list(TEXT),
  },
  'points.plan': {
    ...READ,
    summary: 'the points that other settings would remove: at once, or when they are a week old',
    filesType: 'planPoints',
    args: {
      schedule: optional(textThat('a value of restore-points', ({ length }) => length <= 200)),
      percent: optional(whole('a whole number from 1 to 100', 1, 100)),
    },
    result: object({ atOnce: list(WHOLE), later: list(WHOLE) }),
  },
  // A backup sends `begin` with a random id, which makes a restore point that stores no snapshot,
  // and `taken` once it has read a snapshot of its own. A backup or an undo sends `renew` while it
  // uses a restore point, so that it does not expire.
  'points.hold': {
    ...WRITE,
    summary: 'keep chunks from being collected',
    filesType: 'holdPoint',
    args: { blob: BLOB, step: words(['begin', 'taken', 'renew']) },
  },
  'points.revive-bucket': {
    ...WRITE,
    summary: "create a bucket unless it exists; the request's body is its row in a point",
    filesType: 'reviveBucket',
    args: { bucket: BUCKET },
  },
  // For each key, the request's body has the length of the object's row in the restore point as
  // u32, and then the row. `versions` has the version that each object must have, or 0 if it must
  // be absent. An object with another version is reported as `kept`.
  'points.revive-files': {
    ...WRITE,
    summary: 'restore objects from a point',
    filesType: 'reviveFiles',
    args: { bucket: BUCKET, keys: KEYS, isDryRun: FLAG, isMissingOnly: FLAG, versions: VERSIONS },
    result: unchecked<readonly (Revival | 'kept')[]>(),
  },
  // The request's body has a prefix with its length as u32, and then the lowest key to return.
  // `table` is the type byte of the snapshot records to read, those of keys or of the catalog
  // (node/state/kv/snapshot-codec.ts). The restore point must be stored in segments.
  'points.read-rows': {
    ...READ,
    summary: 'one page of the keys or catalog rows of a point, which is the body of the answer',
    filesType: 'readRows',
    args: { blob: BLOB, table: WHOLE },
    result: NOTHING,
  },
  // `write` and `commit` follow, as after `create`. `version` is a condition, like the `versions`
  // of `points.revive-files`.
  'points.import-file': {
    ...READ,
    summary: "begin the upload of an object of a backup, whose row is the request's body",
    filesType: 'importFile',
    args: { ...PATH, isMissingOnly: FLAG, version: optional(WHOLE) },
    result: NOTHING,
  },
  'chunks.used': {
    ...READ,
    summary: 'those of the blobs that a file has, or can get back by an undo',
    filesType: 'usedBlobs',
    args: { blobs: list(BLOB, `a list of at most ${BATCH_MAX} ids of 24 hex digits`, BATCH_MAX) },
    result: list(TEXT),
  },
  'chunks.read': {
    ...READ,
    summary: 'read a whole chunk, which is the body of the answer',
    filesType: 'readChunk',
    args: { chunk: CHUNK },
    result: NOTHING,
  },
  'chunks.lost': {
    ...READ,
    summary: 'one page of the chunks without a reachable copy',
    filesType: 'lostChunks',
    args: { after: KEY_PART },
    result: object({ chunks: list(TEXT), next: orNull(TEXT) }),
  },
  'chunks.refill': {
    ...WRITE,
    summary: 'send the piece of a lost chunk from `start` on as the body; the last one stores it',
    filesType: 'refillChunk',
    args: { chunk: CHUNK, start: BYTES },
  },
} as const satisfies Rows

/** objects/points/before-delete.ts runs it. */
export const DELETE_OPERATIONS = {
  'points.before-delete': {
    role: 'write',
    effect: 'write',
    summary: 'take a restore point before a bulk delete, unless many have just been taken',
    command: null,
    filesType: 'pointBeforeDelete',
    timeoutMs: TAKING_MS,
    args: {
      what: textThat(
        `text of at most ${WHAT_CHARS_MAX} characters`,
        ({ length }) => length <= WHAT_CHARS_MAX,
      ),
      kind: words(['confirmed', 'script']),
      isDryRun: FLAG,
    },
    result: unchecked<DeletePoint>(),
  },
} as const satisfies Rows

const STEP = { role: 'admin', effect: 'step', command: null, result: NOTHING } as const

/**
 * With these operations a backup downloads the parts of the state that have changed. They are tied
 * to their connection, and objects/in-node/state-download.ts checks and runs them.
 */
export const STATE_OPERATIONS = {
  // `cutting` says how the state was last cut into segments (`Cutting` in protocol/points.ts), and
  // the node cuts it the same way if that still fits. The answer null asks the client to use a
  // snapshot file. `readsLevel` is the highest feature level that the client reads.
  'state.open': {
    ...ADMIN_READ,
    summary: 'clone the state',
    command: null,
    filesType: 'openState',
    args: {
      cutting: optional(unchecked<Cutting>()),
      readsLevel: WHOLE,
    },
    result: orNull(object({ clusterId: TEXT, index: WHOLE, cutting: unchecked<Cutting>() })),
  },
  'state.next': {
    ...STEP,
    summary: 'read the index of the next batch as the body, which has no segments at the end',
    filesType: 'nextSegments',
    args: {},
  },
  'state.segment': {
    ...STEP,
    summary: 'read a segment of that batch as the body',
    filesType: 'readSegment',
    args: { segment: TEXT },
  },
} as const satisfies Rows
