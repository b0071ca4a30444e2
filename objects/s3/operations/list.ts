/** The listings of a bucket. Each page is read at one point in time. */
import {
  type ListRequest,
  listUploads,
  PAGE_ENTRIES_MAX,
  type Page,
} from '../../../node/state/catalog/listing.ts'
import type { ObjectSummary } from '../../../node/state/catalog/records.ts'
import { askedKeyOf, storedKeyOf } from '../../../protocol/alarm-index.ts'
import { invalid } from '../../errors.ts'
import { xmlAnswer } from '../request.ts'
import { encodePath, isoDate, OWNER, parseInteger } from '../values.ts'
import type { Fields } from '../xml.ts'
import type { Operation, S3Call } from './call.ts'

/** Prints a key as the request's `encoding-type` asks. */
type Encode = (key: string | undefined) => string | undefined

export function limitIn({ query }: S3Call, name: string): number {
  return Math.min(PAGE_ENTRIES_MAX, parseInteger(name, query.get(name)) ?? PAGE_ENTRIES_MAX)
}

export const listObjects: Operation = async (call) => {
  const { request, encode, common } = listingOf(call, call.query.get('marker'), 'max-keys')
  const page = await call.store.list(call.caller, request)
  return xmlAnswer('ListBucketResult', {
    Name: call.bucket,
    Marker: encode(request.after),
    NextMarker: encode(page.next?.key),
    MaxKeys: request.limit,
    ...common(page),
    Contents: page.entries.map((one) => ({ ...entryOf(one, encode), Owner: OWNER })),
  })
}

export const listObjectsV2: Operation = async (call) => {
  const { query } = call
  if (query.get('list-type') !== '2') throw invalid('list-type', '2', query.get('list-type'))
  const token = query.get('continuation-token')
  const after = token ? Buffer.from(token, 'base64url').toString() : query.get('start-after')
  if (token && tokenOf(after ?? '') !== token)
    throw invalid('continuation-token', 'the NextContinuationToken of a page', token)
  const { request, encode, common } = listingOf(call, after, 'max-keys')
  const page = await call.store.list(call.caller, request)
  const Owner = query.get('fetch-owner')?.toLowerCase() === 'true' ? OWNER : null
  return xmlAnswer('ListBucketResult', {
    Name: call.bucket,
    StartAfter: encode(query.get('start-after')),
    ContinuationToken: token,
    NextContinuationToken: page.next && tokenOf(page.next.key),
    KeyCount: page.entries.length + page.prefixes.length,
    MaxKeys: request.limit,
    ...common(page),
    Contents: page.entries.map((one) => ({ ...entryOf(one, encode), Owner })),
  })
}

export const listObjectVersions: Operation = async (call) => {
  const { request, encode, common } = listingOf(call, call.query.get('key-marker'), 'max-keys')
  const page = await call.store.list(call.caller, request)
  return xmlAnswer('ListVersionsResult', {
    Name: call.bucket,
    KeyMarker: encode(request.after),
    VersionIdMarker: call.query.get('version-id-marker') ?? '',
    NextKeyMarker: encode(page.next?.key),
    NextVersionIdMarker: page.next && 'null',
    MaxKeys: request.limit,
    ...common(page),
    Version: page.entries.map((one) => ({
      ...entryOf(one, encode),
      VersionId: 'null',
      IsLatest: true,
      Owner: OWNER,
    })),
  })
}

export const listMultipartUploads: Operation = async (call) => {
  const { store, caller, bucket, query } = call
  const { request, encode, common } = listingOf(call, query.get('key-marker'), 'max-uploads')
  const afterId = query.get('upload-id-marker') ?? ''
  const page = await store.read(caller, 'read', { bucket, key: request.prefix }, (catalog) =>
    listUploads(catalog, request, afterId),
  )
  return xmlAnswer('ListMultipartUploadsResult', {
    Bucket: bucket,
    KeyMarker: encode(request.after),
    UploadIdMarker: afterId,
    NextKeyMarker: encode(page.next?.key),
    NextUploadIdMarker: page.next?.id,
    MaxUploads: request.limit,
    ...common(page),
    Upload: page.entries.map(({ key, id, createdMs }) => ({
      Key: encode(key),
      UploadId: id,
      Initiator: OWNER,
      Owner: OWNER,
      StorageClass: 'STANDARD',
      Initiated: isoDate(createdMs),
    })),
  })
}

/**
 * Reads the parameters that all listings take. `common` prints the fields that all their answers
 * have.
 */
function listingOf(
  call: S3Call,
  after: string | undefined,
  limitName: string,
): { request: ListRequest; encode: Encode; common: (page: Page<unknown>) => Fields } {
  const { bucket, query, systemPrefix } = call
  const stored = (key = ''): string => (systemPrefix ? storedKeyOf(key, systemPrefix) : key)
  const prefix = stored(query.get('prefix'))
  const delimiter = query.get('delimiter') ?? ''
  const encoding = query.get('encoding-type')
  if (encoding && encoding !== 'url') throw invalid('encoding-type', 'url', encoding)
  const encode: Encode = (key) => {
    const asked = systemPrefix && key ? askedKeyOf(key, systemPrefix) : key
    return encoding && asked ? encodePath(asked) : asked
  }
  return {
    request: { bucket, prefix, delimiter, after: stored(after), limit: limitIn(call, limitName) },
    encode,
    common: ({ prefixes, next }) => ({
      Prefix: encode(prefix),
      Delimiter: encode(delimiter) || null,
      EncodingType: encoding || null,
      IsTruncated: next !== null,
      CommonPrefixes: prefixes.map((one) => ({ Prefix: encode(one) })),
    }),
  }
}

function entryOf(
  { key, modifiedMs, etag, size, checksum }: Page<ObjectSummary>['entries'][number],
  encode: Encode,
): Fields {
  return {
    Key: encode(key),
    LastModified: isoDate(modifiedMs),
    ETag: `"${etag}"`,
    ChecksumAlgorithm: checksum?.algorithm,
    Size: size,
    StorageClass: 'STANDARD',
  }
}

function tokenOf(key: string): string {
  return Buffer.from(key).toString('base64url')
}
