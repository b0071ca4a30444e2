/**
 * The object store: the changes of its catalog, its rows, and the heads, values and XML of S3
 * requests.
 */
import * as fc from 'fast-check'
import { packUtf8, unpackUtf8, utf8Length } from '../../../base/pure/utf8.ts'
import { parseRetention, type Tier } from '../../../base/retention.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import {
  type Change,
  decodeChange,
  decodeOutcomes,
  encodeChange,
  encodeOutcomes,
  isChange,
  OUTCOMES,
} from '../../../node/state/catalog/changes.ts'
import {
  chunkName,
  decodeChunk,
  decodeExtents,
  encodeChunk,
  encodeExtents,
} from '../../../node/state/catalog/records.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { ObjectError } from '../../../objects/errors.ts'
import { checkPolicy } from '../../../objects/s3/form-policy.ts'
import { parsePolicy, policyOf } from '../../../objects/s3/operations/policy.ts'
import { effectiveHeaders, parseHead } from '../../../objects/s3/request.ts'
import { operationOf } from '../../../objects/s3/routes.ts'
import { claimOf, Verifier } from '../../../objects/s3/signature.ts'
import {
  encodePath,
  isoDate,
  parseDateMs,
  parseEtags,
  parseInteger,
  percentEncode,
} from '../../../objects/s3/values.ts'
import { Element, xmlDocument } from '../../../objects/s3/xml.ts'
import {
  decodeIndex,
  encodeIndex,
  type SegmentIndex,
} from '../../../objects/segments/segment-index.ts'
import { MalformedError } from '../../../protocol/bytes.ts'
import { parseZone } from '../../../protocol/objects.ts'
import { type AnyRow, always, guard, orNull, row, throwing } from './rows.ts'

const BLOB = 'a'.repeat(24)
const UPLOAD = 'b'.repeat(24)
const PATH = { bucket: 'bucket', key: 'k' }
const content = { size: 3, etag: 'e', modifiedMs: 1000 }
const attributes = { headers: [['content-type', 'text/plain']], tags: [['a', 'b']] } as const
const blob = { id: BLOB, chunks: [{ crc: 7, holders: [1, 2] }] }
const extents = [{ blob: BLOB, size: 3 }]
const summary = { createdMs: 0, activeMs: 0 }
const rules = [{ prefix: 'é', tags: [], days: 1 }]

/** These changes make a state in which the others have something to act on. */
const SET_UP: readonly Change[] = [
  { type: 'createBucket', bucket: 'bucket', store: BLOB, createdMs: 0, settings: {} },
  { type: 'beginBlob', blob: BLOB, writer: 1 },
  { type: 'beginPoint', point: BLOB },
  { type: 'createUpload', ...PATH, upload: UPLOAD, summary, attributes },
]
const change = fc.constantFrom<Change>(
  ...SET_UP,
  { type: 'configureBucket', bucket: 'bucket', settings: { lifecycle: { rules, xml: '' } } },
  { type: 'putInline', ...PATH, content, attributes, condition: {}, shareBytes: 9 },
  { type: 'putBlob', ...PATH, content, attributes, condition: { noneMatch: ['*'] }, blob },
  { type: 'putPart', ...PATH, upload: UPLOAD, number: 1, content, blob },
  { type: 'completeUpload', ...PATH, upload: UPLOAD, content, condition: {}, extents },
  { type: 'delete', bucket: 'bucket', objects: [{ key: 'k', condition: { size: 3 } }] },
  { type: 'setHolders', chunk: chunkName(BLOB, 0), version: 0, holders: [3] },
  { type: 'leave', member: 1, confirmed: [2] },
  { type: 'configureBucket', bucket: 'bucket', settings: { quotaBytes: 1, zonesMin: 2 } },
  { type: 'describeMembers', members: [1], fields: { zone: 'a', capacity: 0 } },
  { type: 'renewPoint', point: BLOB, isTaken: true },
  {
    type: 'storePoint',
    blob,
    summary: { atMs: 0, reason: '', objects: 0, size: 3, fingerprint: '' },
  },
  { type: 'storeSegment', point: BLOB, blob, size: 3 },
  { type: 'shareSegments', point: BLOB, blobs: [BLOB] },
  { type: 'removePoint', point: BLOB, renewals: 0, evictedMs: 1 },
  { type: 'setAcl', ...PATH, isPublic: true },
  { type: 'releaseKept', blobs: [BLOB] },
  { type: 'revive', ...PATH, content, attributes, condition: {}, extents },
)

/** A change that made the state machine throw would stop every member. */
function apply(operation: Uint8Array): void {
  const machine = new KvMachine()
  machine.useLevel(FEATURE_LEVEL)
  for (const one of SET_UP) machine.apply(encodeChange(one))
  machine.growth(operation)
  machine.apply(operation)
  machine.hash()
}

const key = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 8 })
const u32 = fc.nat(0xffff_ffff)
const SIGNED_MS = Date.UTC(2026, 11, 31)
const PRESIGNED = [
  'X-Amz-Algorithm=AWS4-HMAC-SHA256',
  'X-Amz-Credential=user%2F20261231%2Fus-east-1%2Fs3%2Faws4_request',
  'X-Amz-Date=20261231T000000Z',
  'X-Amz-Expires=60',
  'X-Amz-SignedHeaders=host',
  `X-Amz-Signature=${'0'.repeat(64)}`,
].join('&')

/** Takes a request as far as the front end does before it knows the caller, and returns its key. */
function keyOfRequest(url: string): string {
  // HTTP's parser gives one character for each byte.
  const sent = Buffer.from(url).toString('latin1')
  const head = parseHead({ method: 'GET', url: sent, rawHeaders: ['Host', 'h'] })
  const claim = claimOf(head, SIGNED_MS)
  if (claim !== null) new Verifier(claim, 'secret').matchesHead(head)
  operationOf(head)
  effectiveHeaders(head)
  return head.key
}

export const OBJECT_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, Change>({
    name: 'a change of the object catalog',
    covers: ['node/state/catalog/changes.ts#decodeChange', 'protocol/objects.ts#decodeMessage'],
    kind: 'bytes',
    values: change,
    encode: (one) => encodeChange(one, Uint8Array.of(1, 2, 3)),
    decode: orNull((operation) => decodeChange(operation)?.head ?? null),
    sound: (_, operation) => apply(operation),
  }),
  row<unknown, unknown>({
    name: 'the fields of a change of the object catalog',
    covers: [
      'node/state/catalog/changes.ts#isChange',
      'node/state/catalog/conditions.ts#isCondition',
      'protocol/objects.ts#isBucketName',
      ...['isId', 'isObjectKey', 'isChunkName'].map((name) => `protocol/object-names.ts#${name}`),
      ...[
        ...['isPairs', 'isAttributes', 'isContent', 'isUploadSummary'],
        ...['isBucketSettings', 'isExtent'],
        ...['isBucketLimits', 'isMemberSettings', 'isMemberRecord', 'isPointSummary'],
      ].map((name) => `node/state/catalog/records.ts#${name}`),
    ],
    kind: 'json',
    values: change,
    encode: (one) => one,
    decode: guard(isChange),
    sound: (one) => apply(encodeChange(one as Change, Uint8Array.of(1, 2, 3))),
  }),
  row({
    name: 'the outcomes of a change of the object catalog',
    covers: ['node/state/catalog/changes.ts#decodeOutcomes'],
    kind: 'bytes',
    values: fc.array(fc.constantFrom(...OUTCOMES), { maxLength: 4 }),
    encode: encodeOutcomes,
    decode: always(decodeOutcomes),
  }),
  row<Uint8Array, SegmentIndex>({
    name: 'the index of segments',
    covers: ['objects/segments/segment-index.ts#decodeIndex'],
    kind: 'bytes',
    values: fc.record({
      cutting: fc.record({ unit: u32, seed: fc.constant(UPLOAD) }),
      segments: fc.array(
        fc.record({
          id: fc.constant(BLOB),
          hash: fc.constant('ab'.repeat(32)),
          size: u32,
          framing: fc.uint8Array(),
        }),
        { maxLength: 3 },
      ),
    }),
    encode: encodeIndex,
    decode: throwing(decodeIndex, MalformedError),
    again: 'bytes',
  }),
  row({
    name: 'the extents of an object',
    covers: ['node/state/catalog/records.ts#decodeExtents'],
    kind: 'bytes',
    values: fc.array(fc.record({ blob: fc.constantFrom(BLOB, UPLOAD), size: u32 })),
    encode: encodeExtents,
    decode: throwing(decodeExtents, MalformedError),
    again: 'bytes',
  }),
  row<Uint8Array, ReturnType<typeof decodeChunk>>({
    name: 'the row of a chunk',
    covers: ['node/state/catalog/records.ts#decodeChunk'],
    kind: 'bytes',
    values: fc.record(
      {
        ...{ name: fc.constant('c'), size: u32, crc: u32, version: u32 },
        holders: fc.array(u32, { maxLength: 4 }),
        isOfApp: fc.constant(true),
        born: fc.integer({ min: 1, max: 0xffff_ffff }),
      },
      { requiredKeys: ['name', 'size', 'crc', 'version', 'holders'] },
    ),
    encode: encodeChunk,
    decode: throwing((bytes) => decodeChunk('c', bytes), MalformedError),
    again: 'bytes',
  }),
  row<string, string>({
    name: 'the name of a zone',
    covers: ['protocol/objects.ts#parseZone'],
    kind: 'text',
    values: fc.constantFrom('', 'home', 'büro-2'),
    encode: (zone) => zone || 'none',
    decode: orNull(parseZone),
  }),
  row<string, Tier[]>({
    name: 'a retention',
    covers: ['base/retention.ts#parseRetention'],
    kind: 'text',
    values: fc.array(
      fc.record({
        everyMs: fc.constantFrom(1000, 3_600_000),
        count: fc.integer({ min: 1, max: 99 }),
      }),
      { minLength: 1, maxLength: 3 },
    ),
    encode: (tiers) => `${tiers.map(({ everyMs, count }) => `${everyMs}ms:${everyMs * count}ms`)}`,
    decode: orNull(parseRetention),
    again: 'no',
  }),
  row<string, readonly string[] | undefined>({
    name: 'the policy of a bucket',
    covers: ['objects/s3/operations/policy.ts#parsePolicy'],
    kind: 'text',
    inner: 'json',
    values: fc.subarray(['a/', 'b', 'é'], { minLength: 1 }),
    encode: (publicPrefixes = []) =>
      policyOf('bucket', { publicPrefixes, listablePrefixes: publicPrefixes }),
    decode: throwing(
      (text) => parsePolicy('bucket', Buffer.from(text)).publicPrefixes,
      ObjectError,
    ),
    again: 'no',
  }),
  row<string, number>({
    name: 'the policy of a form',
    covers: ['objects/s3/form-policy.ts#checkPolicy'],
    kind: 'text',
    inner: 'json',
    values: u32,
    encode: (max) =>
      JSON.stringify({
        expiration: isoDate(SIGNED_MS),
        conditions: [{ key: 'k' }, ['starts-with', '$a', ''], ['content-length-range', 0, max]],
      }),
    decode: throwing(
      (text) =>
        checkPolicy(
          new Map([
            ['key', 'k'],
            ['policy', Buffer.from(text).toString('base64')],
          ]),
          0,
        ).max,
      ObjectError,
    ),
  }),
  row<string, string>({
    name: 'packed UTF-8',
    covers: ['base/pure/utf8.ts#unpackUtf8'],
    kind: 'text',
    values: key,
    encode: (text) => Buffer.from(text).toString('latin1'),
    decode: throwing(
      (packed) => unpackUtf8(Buffer.from(packed, 'latin1').toString('latin1')),
      URIError,
    ),
    sound: (text) => {
      if (utf8Length(text) !== Buffer.byteLength(text))
        throw new Error('utf8Length differs from the runtime')
      if (packUtf8(text) !== Buffer.from(text).toString('latin1'))
        throw new Error('packUtf8 differs from the runtime')
    },
  }),
  row<string, string>({
    name: 'the URL of an S3 request',
    covers: ['objects/s3/request.ts#parseHead', 'objects/s3/values.ts#parseQuery'],
    kind: 'text',
    values: key,
    encode: (one) => `/bucket/${encodePath(one)}?x-amz-meta-a=${percentEncode('é')}&${PRESIGNED}`,
    decode: throwing(keyOfRequest, ObjectError),
  }),
  row<string, number | undefined>({
    name: 'an integer of an S3 request',
    covers: ['objects/s3/values.ts#parseInteger'],
    kind: 'text',
    values: fc.maxSafeNat(),
    encode: String,
    decode: throwing((text) => parseInteger('n', text), ObjectError),
  }),
  row<string, number | undefined>({
    name: 'a date of an S3 request',
    covers: ['objects/s3/values.ts#parseDateMs'],
    kind: 'text',
    values: u32.map((seconds) => 1000 * seconds),
    encode: (ms) => isoDate(ms as number),
    decode: throwing((text) => parseDateMs('d', text), ObjectError),
  }),
  row<string, string[] | undefined>({
    name: 'the ETags of an S3 request',
    covers: ['objects/s3/values.ts#parseEtags', 'objects/s3/values.ts#unquoted'],
    kind: 'text',
    values: fc.array(fc.stringMatching(/^[0-9a-f]{1,8}(-\d)?$/), { minLength: 1, maxLength: 3 }),
    encode: (etags = []) => etags.map((one) => `"${one}"`).join(', '),
    decode: always(parseEtags),
    again: 'no',
  }),
  row<Uint8Array, string[]>({
    name: 'the XML of an S3 request',
    covers: ['objects/s3/xml.ts#Element'],
    kind: 'bytes',
    values: fc.array(fc.oneof(key, fc.constantFrom(' 007 ', '<&">', 'a\r\nb')), { maxLength: 3 }),
    encode: (Key) => Buffer.from(xmlDocument('Delete', { Key })),
    decode: throwing(
      (bytes) => Element.parse(bytes, 'Delete').only('Key').texts('Key'),
      ObjectError,
    ),
  }),
]
