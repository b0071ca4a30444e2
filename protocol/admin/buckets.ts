/** The operations on buckets and on the layout. */
import { isInteger } from '../../base/pure/shapes.ts'
import { CORS_PATTERN } from '../object-names.ts'
import {
  type BucketInfo,
  type BucketLimits,
  type LayoutPlan,
  type MemberSettings,
  parseZone,
} from '../objects.ts'
import type { DiskStatus } from '../status.ts'
import {
  described,
  type Field,
  FLAG,
  field,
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
import { BUCKET, KEY, KEY_PART, READING } from './object-fields.ts'
import { ADMIN_READ, ADMIN_WRITE, type Rows } from './row.ts'

const CHANGING = { role: 'write', effect: 'write', result: NOTHING } as const
const PUBLISHING = {
  ...CHANGING,
  // Making many objects private takes a change for each one that has a public ACL.
  timeoutMs: 600_000,
  result: object({ closed: described(WHOLE, 'how many objects have lost the ACL public-read') }),
} as const
const LIMITS = {
  quotaBytes: optional(WHOLE),
  quotaObjects: optional(WHOLE),
  zonesMin: optional(WHOLE),
  staleReads: optional(FLAG),
}
const BUCKET_INFO: Field<BucketInfo> = object<BucketInfo>({
  appPart: optional(words(['state', 'assets', 'volume'])),
  name: TEXT,
  createdMs: WHOLE,
  isPublic: FLAG,
  publicPrefixes: optional(list(TEXT)),
  hasPublicAcls: optional(FLAG),
  objects: orNull(WHOLE),
  bytes: orNull(WHOLE),
  grants: optional(object({ read: list(TEXT), write: list(TEXT) })),
  ...LIMITS,
})
const ORIGIN = textThat('an origin', (one) => one.length <= 300 && CORS_PATTERN.test(one))

/** objects/native/file-session.ts runs these operations. */
export const BUCKET_OPERATIONS = {
  'buckets.list': {
    role: 'read',
    effect: 'read',
    summary: 'the buckets that the caller may read',
    command: 'bucket list',
    filesType: 'buckets',
    args: { listsGrants: optional(FLAG, 'add the prefixes that the caller may use'), ...READING },
    result: list(BUCKET_INFO),
  },
  'buckets.create': {
    ...CHANGING,
    summary: 'create a bucket',
    command: 'bucket create',
    filesType: 'createBucket',
    args: { bucket: BUCKET, isPublic: withDefault(FLAG, false) },
  },
  'buckets.public': {
    ...PUBLISHING,
    summary: 'make a bucket public or private',
    command: 'bucket public',
    filesType: 'setPublic',
    args: { bucket: BUCKET, isPublic: FLAG },
  },
  'buckets.public-prefix': {
    ...PUBLISHING,
    summary: 'make the objects that begin with `key` public or private',
    command: 'bucket public',
    filesType: 'setPublicPrefix',
    args: { bucket: BUCKET, key: described(KEY, 'the prefix'), isPublic: FLAG },
  },
  'buckets.cors': {
    ...CHANGING,
    summary:
      'allow these origins for CORS, or remove them if `isAllowed` is false, and return all allowed ones',
    command: 'bucket cors',
    filesType: 'origins',
    args: {
      bucket: BUCKET,
      origins: list(ORIGIN, 'a list of at most 100 origins, each with at most one *', 100),
      isAllowed: withDefault(FLAG, true),
    },
    result: list(TEXT),
  },
  'buckets.set': {
    ...ADMIN_WRITE,
    summary:
      'change the given limits of a bucket, and return all that are set. The value null removes a limit',
    command: 'bucket set',
    filesType: 'limitBucket',
    args: {
      bucket: BUCKET,
      quotaBytes: optional(orNull(WHOLE)),
      quotaObjects: optional(orNull(WHOLE)),
      zonesMin: optional(orNull(whole('1 or 2', 1, 2))),
      staleReads: optional(orNull(FLAG)),
    },
    result: object<BucketLimits>(LIMITS) as Field<BucketLimits>,
  },
  'buckets.remove': {
    ...CHANGING,
    summary: 'remove an empty bucket',
    command: 'bucket remove',
    filesType: 'deleteBucket',
    hasPlan: true,
    args: { bucket: BUCKET },
  },
  // Returns S3 keys. A named user may ask for its own without the admin role.
  'buckets.credentials': {
    ...ADMIN_READ,
    summary: "a user's S3 keys, and the S3 addresses of the reachable members",
    command: null,
    filesType: 'credentials',
    args: { user: KEY_PART },
    result: object({ accessKey: TEXT, secretKey: TEXT, endpoints: list(TEXT) }),
  },
} as const satisfies Rows

const MEMBER = textThat(
  'the number, name or key of a member, as a string',
  ({ length }) => length <= 128,
)
const SETTING_FIELDS = {
  zone: optional(textThat('a zone', (zone) => zone === '' || parseZone(zone) === zone)),
  capacity: optional(
    field<number | 'disk'>('a capacity', (value) => value === 'disk' || isInteger(value, 0), {
      anyOf: [WHOLE.schema, { const: 'disk' }],
    }),
  ),
  isDraining: optional(FLAG),
}
const SETTINGS = object<MemberSettings>(SETTING_FIELDS)
const LAYOUT_CHANGE = {
  members: list(MEMBER, 'a list of at most 64 strings with numbers, names or keys of members', 64),
  settings: field<MemberSettings>(
    'an object with a "zone" in lower case, a "capacity" or "isDraining"',
    (value) =>
      SETTINGS.fits(value) &&
      Object.keys(value).every((name) => Object.hasOwn(SETTING_FIELDS, name)),
    SETTINGS.schema,
  ),
}
const DISK: Field<DiskStatus> = object<DiskStatus>({
  memberId: WHOLE,
  bytes: WHOLE,
  soleBytes: optional(WHOLE),
  isFull: FLAG,
  capacityBytes: optional(WHOLE),
  roomBytes: optional(WHOLE),
  isDraining: optional(FLAG),
  fault: optional(TEXT),
})

/** objects/native/file-session.ts runs these operations. */
export const LAYOUT_OPERATIONS = {
  // Unlike the status, this operation also answers before the first bucket exists.
  'layout.disks': {
    ...ADMIN_READ,
    summary: "the members' disks for files",
    command: 'layout show',
    filesType: 'disks',
    args: {},
    result: list(DISK),
  },
  'layout.plan': {
    ...ADMIN_READ,
    summary: 'what a change of the layout would do, for one page of the chunks',
    command: null,
    filesType: 'planLayout',
    args: { ...LAYOUT_CHANGE, after: KEY_PART },
    result: unchecked<LayoutPlan & { readonly next: string | null }>(),
  },
  'layout.set': {
    ...ADMIN_WRITE,
    summary: 'set the `zone`, `capacity` or `isDraining` of members',
    command: 'layout set',
    filesType: 'setLayout',
    hasPlan: true,
    args: LAYOUT_CHANGE,
    result: NOTHING,
  },
  'layout.accept-disk': {
    ...ADMIN_WRITE,
    summary: 'let a member store chunks on the disk that has replaced its failed one',
    command: 'layout accept-disk',
    filesType: 'acceptDisk',
    hasPlan: true,
    args: { member: MEMBER },
    result: object({ wasFailed: FLAG }),
  },
} as const satisfies Rows
