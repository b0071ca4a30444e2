/** The operations that read one object. */
import { rangeIn } from '../../../base/byte-range.ts'
import type { StoredObject } from '../../../node/state/catalog/catalog.ts'
import { matchesEtag } from '../../../node/state/catalog/conditions.ts'
import { type Checksum, PARTS_MAX } from '../../../node/state/catalog/records.ts'
import { errorOfOutcome, found, invalid, ObjectError } from '../../errors.ts'
import type { ByteRange } from '../../host.ts'
import { ANONYMOUS } from '../../host.ts'
import { checksumFields, checksumHeaders } from '../checksums.ts'
import { type AnswerHeaders, headerValueOf, STORED_HEADERS, xmlAnswer } from '../request.ts'
import { parseEtags, parseInteger, unquoted } from '../values.ts'
import { tagsAnswer } from './attributes.ts'
import { type Operation, openObject, type S3Call } from './call.ts'

/** This is GetObject and HeadObject. */
export const getObject: Operation = async (call) => {
  const { object, read } = await openObject(call)
  const headers: AnswerHeaders = {
    'content-type': 'binary/octet-stream',
    ...Object.fromEntries(object.attributes.headers),
    etag: `"${object.etag}"`,
    'last-modified': new Date(object.modifiedMs).toUTCString(),
    'accept-ranges': 'bytes',
    'x-amz-tagging-count': object.attributes.tags?.length || undefined,
  }
  for (const name of STORED_HEADERS) {
    const value = call.query.get(`response-${name}`)
    if (value === undefined) continue
    if (call.caller === ANONYMOUS)
      throw new ObjectError(
        'InvalidRequest',
        `a request with response-${name} must be signed, but is not`,
      )
    headers[name] = headerValueOf(name, value)
  }
  if (!isModified(call, '', object)) return { status: 304, headers }
  const range = rangeOfPart(call, object) ?? rangeOfHeader(call, object)
  if (call.query.has('partNumber') && isMultipart(object))
    headers['x-amz-mp-parts-count'] = object.extents.length
  if (range !== undefined)
    headers['content-range'] = `bytes ${range.start}-${range.end - 1}/${object.size}`
  const checksum =
    range === undefined
      ? object.checksum
      : checksumOfPart(object, Number(call.query.get('partNumber')))
  if (call.headers.get('x-amz-checksum-mode')?.toUpperCase() === 'ENABLED')
    Object.assign(headers, checksumHeaders(checksum, object.checksum))
  headers['content-length'] = range === undefined ? object.size : range.end - range.start
  return {
    status: range === undefined ? 200 : 206,
    headers,
    body: call.method === 'HEAD' ? undefined : read(range),
  }
}

export const getObjectTagging: Operation = async (call) =>
  tagsAnswer((await describe(call)).attributes.tags)

export const getObjectAttributes: Operation = async (call) => {
  const object = await describe(call)
  const after =
    parseInteger('x-amz-part-number-marker', call.headers.get('x-amz-part-number-marker')) ?? 0
  const limit = Math.min(
    1000,
    parseInteger('x-amz-max-parts', call.headers.get('x-amz-max-parts')) ?? 1000,
  )
  const Part = object.extents.slice(after, after + limit).map(({ size }, at) => ({
    PartNumber: after + at + 1,
    Size: size,
    ...checksumFields(checksumOfPart(object, after + at + 1), { hasType: false }),
  }))
  const PartsCount = object.extents.length
  const NextPartNumberMarker = after + Part.length
  const all = {
    ETag: object.etag,
    Checksum: object.checksum && checksumFields(object.checksum),
    ObjectParts: isMultipart(object)
      ? {
          PartsCount,
          PartNumberMarker: after,
          NextPartNumberMarker,
          MaxParts: limit,
          IsTruncated: NextPartNumberMarker < PartsCount,
          Part,
        }
      : null,
    StorageClass: 'STANDARD',
    ObjectSize: object.size,
  }
  const wanted = call.headers
    .get('x-amz-object-attributes')
    ?.split(',')
    .map((name) => name.trim())
  if (!wanted?.every((name) => Object.hasOwn(all, name)))
    throw invalid('x-amz-object-attributes', `a list of ${Object.keys(all).join(', ')}`, wanted)
  const fields = Object.fromEntries(Object.entries(all).filter(([name]) => wanted.includes(name)))
  return xmlAnswer('GetObjectAttributesResponse', fields, {
    'last-modified': new Date(object.modifiedMs).toUTCString(),
  })
}

export function describe({ store, caller, bucket, key }: S3Call): Promise<StoredObject> {
  return store.read(caller, 'read', { bucket, key }, (catalog) =>
    found(catalog.object(bucket, key), 'NoSuchKey'),
  )
}

function checksumOfPart(
  { checksum, attributes }: StoredObject,
  number: number,
): Checksum | undefined {
  const value = attributes.partChecksums?.[number - 1]
  return checksum && value ? { ...checksum, value } : undefined
}

function isMultipart({ etag }: StoredObject): boolean {
  return etag.includes('-')
}

/**
 * Evaluates the conditions of a read in the order of RFC 9110, 13.2.2. Their headers begin with
 * `prefix`. Throws if the object must match and does not.
 */
export function isModified(
  { headers }: S3Call,
  prefix: string,
  { etag, modifiedMs }: StoredObject,
): boolean {
  const dateOf = (name: string): number => Date.parse(headers.get(prefix + name) ?? '')
  const match = parseEtags(headers.get(`${prefix}if-match`))
  if (match === undefined ? modifiedMs > dateOf('if-unmodified-since') : !matchesEtag(match, etag))
    throw errorOfOutcome('PreconditionFailed')
  const noneMatch = parseEtags(headers.get(`${prefix}if-none-match`)?.replaceAll('W/', ''))
  return !(noneMatch === undefined
    ? modifiedMs <= dateOf('if-modified-since')
    : matchesEtag(noneMatch, etag))
}

function rangeOfPart({ query, headers }: S3Call, object: StoredObject): ByteRange | undefined {
  const number = parseInteger('partNumber', query.get('partNumber'), 1, PARTS_MAX)
  if (number === undefined) return undefined
  if (headers.has('range'))
    throw new ObjectError(
      'InvalidRequest',
      'a request may have a Range or a partNumber, but has both',
    )
  const parts = isMultipart(object) ? object.extents : [object]
  const part = parts[number - 1]
  if (part === undefined)
    throw invalid('partNumber', `at most ${parts.length}`, number, 'InvalidPartNumber')
  const start = parts.slice(0, number - 1).reduce((sum, { size }) => sum + size, 0)
  return object.size === 0 ? undefined : { start, end: start + part.size }
}

/** As in S3, a malformed Range, or one with several ranges, gets the whole object. */
function rangeOfHeader(
  { headers }: S3Call,
  { size, etag, modifiedMs }: StoredObject,
): ByteRange | undefined {
  const range = rangeIn(headers.get('range') ?? '', size)
  if (range === null) return undefined
  const validator = headers.get('if-range')
  if (
    validator !== undefined &&
    unquoted(validator) !== etag &&
    validator !== new Date(modifiedMs).toUTCString()
  )
    return undefined
  const [start, end] = range
  if (start >= size) {
    const error = invalid(
      'the range',
      `within the object's ${size} bytes`,
      headers.get('range'),
      'InvalidRange',
    )
    error.headers['content-range'] = `bytes */${size}`
    throw error
  }
  return { start, end }
}
