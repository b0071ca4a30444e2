/**
 * Draws changes of the catalog. Most fit the model's state, and some name what is gone or has
 * changed.
 */

import type { Change, ChangeType, NewBlob } from '../../../node/state/catalog/changes.ts'
import type { Condition } from '../../../node/state/catalog/conditions.ts'
import {
  type BucketSettings,
  blobOf,
  CHUNK_BYTES,
  type Content,
  chunkName,
  MARKS,
} from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { bytesOf, type CatalogModel } from './catalog-model.ts'

/** One name begins with the other. */
export const BUCKETS = ['abc', 'abc-d']
/** In UTF-16 the emoji sorts before U+FFFD, and in UTF-8 after it. */
const LETTERS = ['a', 'a', 'b', '/', '/', '0', '\x01', 'é', '\ufffd', '😀']
const MEMBERS = [1, 2, 3, 10]
const OFTEN: readonly Drawn[] = [
  'putInline',
  'putBlob',
  'copy',
  'putPart',
  'beginBlob',
  'beginBlob',
]

/**
 * points.test.ts and points-year.test.ts have the models of these, and the simulator that of
 * fallbacks.
 */
export const POINT_CHANGES = [
  'beginPoint',
  'renewPoint',
  'storePoint',
  'storeSegment',
  'shareSegments',
  'removePoint',
  'releaseKept',
  'revive',
  'releaseFallbacks',
] as const
type Drawn = Exclude<ChangeType, (typeof POINT_CHANGES)[number]>

export function drawText(dice: Dice, lettersMin: number, lettersMax: number): string {
  return Array.from({ length: dice.between(lettersMin, lettersMax) }, () =>
    dice.pick(LETTERS),
  ).join('')
}

function drawSettings(dice: Dice): Required<BucketSettings> {
  const text = drawText(dice, 0, 3)
  return {
    isPublic: dice.below(2) === 0,
    isListable: dice.below(2) === 0,
    publicPrefixes: [text],
    listablePrefixes: [text],
    policy: text,
    staleReads: text === '',
    // limits.test.ts has the limits that bind. These make the parts count.
    ...{ quotaBytes: 2 ** 50, quotaObjects: 2 ** 50, zonesMin: 1 },
    tags: [['tag', text]],
    cors: [{ origins: [text], methods: ['GET'], headers: [], exposed: [] }],
    lifecycle: { rules: [{ prefix: text, tags: [], days: 1 }], xml: text },
  }
}

export function drawChange(dice: Dice, model: CatalogModel): Change {
  const mostly = <T>(fitting: readonly T[], other: T): T =>
    fitting.length > 0 && dice.below(8) > 0 ? dice.pick(fitting) : other
  const some = <T>(items: readonly T[]): T[] =>
    dice.shuffle(items).slice(dice.below(items.length + 1))
  const id = dice.hex(ID_DIGITS)
  const fresh = { bucket: dice.pick(BUCKETS), key: drawText(dice, 1, 4) }
  const { bucket, key } = dice.below(2) === 0 ? fresh : mostly(model.objects, fresh)
  const before = model.find({ bucket, key })
  const condition = dice.pick<Condition>([
    ...[{}, {}, {}, {}, { match: ['*'] }, { noneMatch: ['*'] }],
    { match: ['x', mostly([before?.etag ?? 'y'], 'y')] },
    { noneMatch: [dice.pick([before?.etag ?? 'y', 'y'])] },
    { size: dice.pick([before?.size ?? 0, 0]) },
    { modifiedMs: dice.pick([before?.modifiedMs ?? 0, 0]) },
    { version: dice.pick([before?.version ?? 0, 0]) },
  ])
  const contentOf = (size: number): Content => ({
    size,
    etag: dice.hex(2),
    modifiedMs: dice.below(100),
  })
  const attributes = { headers: some([['content-type', drawText(dice, 0, 3)] as const]) }
  const put = { bucket, key, condition, attributes }
  // Many chunks with different holders are the densest rows for their length in the log.
  const size = dice.pick([0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, dice.magnitude(1, 70 * CHUNK_BYTES)])
  const newBlob = (): NewBlob => ({
    id: mostly([...model.pending], mostly([...model.blobs.keys()], id)),
    chunks: Array.from({ length: Math.ceil(size / CHUNK_BYTES) }, () => ({
      crc: dice.below(10),
      holders: [dice.pick(MEMBERS), dice.pick(MEMBERS), dice.magnitude(1, 9)],
    })),
  })
  const ofApp = dice.pick([{}, {}, { isOfApp: true }])
  const upload = mostly(model.uploads, { ...fresh, id, attributes, parts: new Map(), activeMs: 0 })
  const inUpload = { bucket: upload.bucket, key: upload.key, upload: upload.id }
  const blobs = some([...model.pending, ...model.blobs.keys()])
  const someSettings = (): BucketSettings =>
    Object.fromEntries(some(Object.entries(drawSettings(dice))))
  const makers: { readonly [Type in Drawn]: () => Omit<Change<Type>, 'type'> } = {
    createBucket: () => ({
      bucket: fresh.bucket,
      store: id,
      createdMs: 0,
      settings: someSettings(),
    }),
    configureBucket: () => ({
      bucket,
      settings: someSettings(),
      ...dice.pick([{}, { remove: Object.keys(someSettings()) as (keyof BucketSettings)[] }]),
    }),
    setPublicPrefix: () => ({ bucket, prefix: drawText(dice, 1, 2), isPublic: dice.below(3) > 0 }),
    deleteBucket: () => ({ bucket: fresh.bucket }),
    putInline: () => ({
      ...put,
      content: contentOf(dice.pick([0, 5, 5, 900])),
      shareBytes: dice.pick([0, 1000, 5000]),
    }),
    putBlob: () => ({ ...put, content: contentOf(size), blob: newBlob(), ...ofApp }),
    copy: () => {
      const chunked = model.objects.filter(({ isInline }) => !isInline)
      const from =
        chunked.length > 0 ? dice.pick(chunked) : { ...fresh, size: 0, extents: [], version: 0 }
      const source = { bucket: from.bucket, key: from.key, version: mostly([from.version], 0) }
      return { ...put, content: contentOf(from.size), source, extents: from.extents }
    },
    tag: () => ({ bucket, key, tags: [['tag', drawText(dice, 0, 3)]] }),
    setAcl: () => ({ bucket, key, isPublic: dice.below(2) === 0 }),
    delete: () => ({
      bucket,
      objects: [
        { key, condition },
        ...some(some(model.objects)).map(({ key }) => ({ key, condition: {} })),
      ],
    }),
    createUpload: () => ({
      ...dice.pick([fresh, inUpload]),
      ...{ upload: id, attributes, summary: { createdMs: 0, activeMs: 0 } },
    }),
    putPart: () => ({
      ...inUpload,
      number: dice.pick([1, 2, 10, 10_000]),
      content: contentOf(size),
      blob: newBlob(),
      ...ofApp,
    }),
    completeUpload: () => {
      const parts = some<{ blob: string; size: number }>([...upload.parts.values()])
      const extents = mostly([parts], [...parts, parts[0] ?? { blob: id, size: 1 }])
      return { ...inUpload, condition, extents, content: contentOf(bytesOf(extents)) }
    },
    abortUpload: () => ({
      ...inUpload,
      ...dice.pick([{}, { activeMs: upload.activeMs }, { activeMs: 0 }]),
    }),
    beginBlob: () => ({
      blob: mostly([id], blobOf(model.chunks[0]?.name ?? id)),
      writer: dice.pick(MEMBERS),
    }),
    abandonBlobs: () => ({ blobs: blobs.slice(0, 3) }),
    freeBlobs: () => ({ blobs }),
    setHolders: () => {
      const chunk = mostly<{ name: string; version: number }>(model.chunks, {
        name: chunkName(id, 0),
        version: 0,
      })
      return {
        chunk: chunk.name,
        version: mostly([chunk.version], chunk.version + 1),
        holders: some(MEMBERS),
      }
    },
    mark: () => ({
      member: dice.pick(MEMBERS),
      mark: dice.pick(MARKS),
      isSet: dice.below(3) === 0,
    }),
    leave: () => ({ member: dice.pick(MEMBERS), confirmed: some(MEMBERS) }),
    resumeCollection: () => ({}),
    describeMembers: () => ({
      members: [dice.pick(MEMBERS)],
      fields: dice.pick([{ zone: dice.hex(2) }, { capacity: dice.below(3), isDraining: true }]),
      isInitial: dice.below(2) === 0,
    }),
  }
  const type = dice.pick([...(Object.keys(makers) as Drawn[]), ...OFTEN, ...OFTEN])
  return { type, ...makers[type]() } as Change
}
