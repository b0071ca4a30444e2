/** The operations of a multipart upload. */
import { hash } from 'node:crypto'
import type { Upload } from '../../../node/state/catalog/catalog.ts'
import type { BlobFields } from '../../../node/state/catalog/changes.ts'
import { type Content, PARTS_MAX, type Part } from '../../../node/state/catalog/records.ts'
import type { UploadPath } from '../../../node/state/catalog/uploads.ts'
import { isId } from '../../../protocol/object-names.ts'
import { shareOf } from '../../chunks/shares.ts'
import { errorOfOutcome, found, invalid } from '../../errors.ts'
import type { Payload } from '../../store.ts'
import {
  ALGORITHMS,
  checksumFields,
  checksumIn,
  combineChecksums,
  parseAlgorithm,
  typeName,
  uploadChecksum,
} from '../checksums.ts'
import { digested, PUT_BYTES_MAX, requireSame } from '../payload.ts'
import { type Answer, urlOf, xmlAnswer } from '../request.ts'
import { defined, isoDate, OWNER, parseInteger, unquoted } from '../values.ts'
import { attributesIn, conditionIn } from './attributes.ts'
import { LIST_BYTES_MAX, NO_CONTENT, type Operation, readXml, type S3Call } from './call.ts'
import { limitIn } from './list.ts'
import { copiedAnswer, dataOf, openSource, storedAnswer } from './put.ts'

const PART_BYTES_MIN = 5 * 1024 * 1024
/** This many parts are handled in one turn. */
const SLICE_PARTS = 500

/** A part as the request for completion names it. */
interface ListedPart {
  readonly number: number
  readonly etag: string
  readonly checksums: readonly string[]
}

export const createMultipartUpload: Operation = async ({ store, caller, bucket, key, headers }) => {
  const checksum = uploadChecksum(
    parseAlgorithm(headers.get('x-amz-checksum-algorithm')),
    headers.get('x-amz-checksum-type'),
  )
  const createdMs = store.timestamp()
  // The id begins with the time, because S3 lists the uploads of one key in the order of their
  // creation.
  const time = (createdMs / 1000).toString(16).padStart(8, '0')
  const upload = time + store.host.randomId().slice(time.length)
  const summary = { createdMs, activeMs: createdMs, ...defined({ checksum }) }
  await store.change(caller, {
    type: 'createUpload',
    bucket,
    key,
    upload,
    summary,
    attributes: attributesIn(headers),
  })
  return xmlAnswer(
    'InitiateMultipartUploadResult',
    { Bucket: bucket, Key: key, UploadId: upload },
    {
      'x-amz-checksum-algorithm': checksum?.algorithm,
      'x-amz-checksum-type': checksum && typeName(checksum.isComposite),
    },
  )
}

/** This is UploadPart and UploadPartCopy. */
export const uploadPart: Operation = async (call) => {
  const { store, caller } = call
  const number = parseInteger(
    'partNumber',
    call.query.get('partNumber') ?? '',
    1,
    PARTS_MAX,
  ) as number
  const algorithm = (await findUpload(call)).checksum?.algorithm
  const isCopy = call.headers.has('x-amz-copy-source')
  const payload = isCopy ? await copiedRange(call, algorithm) : dataOf(call, algorithm)
  const commit = async (written: BlobFields): Promise<Answer> => {
    const content = { ...payload.digest(), modifiedMs: store.timestamp() }
    await store.change(caller, { type: 'putPart', ...pathOf(call), number, content, ...written })
    return isCopy ? copiedAnswer('CopyPartResult', content) : storedAnswer(content)
  }
  return store.transfers.write(
    { ...pathOf(call), number },
    payload.bytes,
    commit,
    shareOf(caller, call),
  )
}

async function copiedRange(call: S3Call, algorithm: string | undefined): Promise<Payload> {
  const { object, read } = await openSource(call)
  const name = 'x-amz-copy-source-range'
  const given = call.headers.get(name)
  const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(given ?? '') ?? []
  const range =
    given === undefined
      ? { start: 0, end: object.size }
      : { start: Number(first), end: Number(last) + 1 }
  const size = range.end - range.start
  if (given !== undefined && !(size > 0)) throw invalid(name, 'bytes=FIRST-LAST', given)
  if (range.end > object.size)
    throw invalid(name, `within the source's ${object.size} bytes`, given, 'InvalidRange')
  if (size > PUT_BYTES_MAX)
    throw invalid('the size of a part', `at most ${PUT_BYTES_MAX} bytes`, size, 'EntityTooLarge')
  return digested(read(range), { size, algorithm })
}

export const completeMultipartUpload: Operation = async (call) => {
  const { store, caller, bucket, key } = call
  await store.read(caller, 'write', call, () => {})
  const path = pathOf(call)
  const listed = await readPartList(call)
  const etag = `${hash('md5', Buffer.concat(listed.map((one) => Buffer.from(one.etag, 'hex'))))}-${listed.length}`
  const content = await complete(call, listed, etag).catch(async (error) => {
    if (!['NoSuchUpload', 'InvalidPart'].includes(error.code)) throw error
    // A client repeats a completion whose answer it has missed.
    const object = await store.read(caller, 'write', path, (catalog) =>
      catalog.summary(bucket, key),
    )
    if (object?.upload !== path.upload || object.etag !== etag) throw error
    return object
  })
  const fields = {
    Location: urlOf(call, key),
    Bucket: bucket,
    Key: key,
    ETag: `"${etag}"`,
  }
  return xmlAnswer('CompleteMultipartUploadResult', {
    ...fields,
    ...checksumFields(content.checksum),
  })
}

async function readPartList(call: S3Call): Promise<ListedPart[]> {
  // Here a checksum in the headers is that of the object, not of the body.
  const headers = new Map([...call.headers].filter(([name]) => !name.startsWith('x-amz-checksum-')))
  const root = await readXml({ ...call, headers }, 'CompleteMultipartUpload', LIST_BYTES_MAX)
  const listed: ListedPart[] = []
  for (const part of root.only('Part').all('Part', { min: 1, max: PARTS_MAX })) {
    const number = parseInteger(
      'PartNumber',
      part.required('PartNumber').trim(),
      1,
      PARTS_MAX,
    ) as number
    const before = listed.at(-1)?.number ?? 0
    if (number <= before)
      throw invalid('the next PartNumber', `above ${before}`, number, 'InvalidPartOrder')
    const checksums = ALGORITHMS.flatMap((name) => part.text(`Checksum${name}`) || [])
    if (
      listed.push({ number, etag: unquoted(part.required('ETag')), checksums }) % SLICE_PARTS ===
      0
    )
      await call.store.host.sleep(0)
  }
  return listed
}

async function complete(
  call: S3Call,
  listed: readonly ListedPart[],
  etag: string,
): Promise<Content> {
  const { store, caller, headers } = call
  const path = pathOf(call)
  const upload = await findUpload(call)
  const parts: Part[] = []
  for (const wanted of listed) {
    const part = await store.host.read((catalog) => catalog.part(path.upload, wanted.number))
    if (part?.etag !== wanted.etag || wanted.checksums.some((one) => one !== part.checksum?.value))
      throw errorOfOutcome('InvalidPart')
    if (parts.push(part) % SLICE_PARTS === 0) await store.host.sleep(0)
  }
  const small = parts.slice(0, -1).find(({ size }) => size < PART_BYTES_MIN)
  if (small !== undefined)
    throw invalid(
      `the size of part ${small.number}, which is not the last,`,
      `at least ${PART_BYTES_MIN} bytes`,
      small.size,
      'EntityTooSmall',
    )
  const size = parts.reduce((sum, part) => sum + part.size, 0)
  requireSame('size', headers.get('x-amz-mp-object-size') ?? `${size}`, `${size}`, 'InvalidRequest')
  const content = {
    size,
    etag,
    modifiedMs: store.timestamp(),
    ...defined({ checksum: await checksumOf(call, upload, parts) }),
  }
  const extents = parts.map((part) => ({ blob: part.blob, size: part.size }))
  await store.change(caller, {
    type: 'completeUpload',
    ...path,
    content,
    extents,
    ...(content.checksum && {
      partChecksums: parts.map(({ checksum }) => checksum?.value ?? ''),
    }),
    condition: conditionIn(headers),
  })
  return content
}

/** Returns the checksum of the object, after comparing it with the one that the request gives. */
async function checksumOf(
  { headers }: S3Call,
  upload: Upload,
  parts: readonly Part[],
): Promise<Content['checksum']> {
  const given = checksumIn(headers)
  const method =
    upload.checksum ??
    (given && uploadChecksum(given.algorithm, headers.get('x-amz-checksum-type')))
  if (method === undefined) return undefined
  const algorithm = given?.algorithm ?? method.algorithm
  const other = parts.find(({ checksum }) => checksum?.algorithm !== algorithm)
  if (other !== undefined)
    throw invalid(
      `the checksum algorithm of part ${other.number}`,
      algorithm,
      other.checksum?.algorithm,
      'InvalidRequest',
    )
  const checksum = await combineChecksums(method, parts)
  // A composite checksum ends in `-N`, the number of parts, which the request may leave out.
  if (given !== undefined && `${given.value}-${parts.length}` !== checksum.value)
    requireSame(algorithm, given.value, checksum.value)
  return checksum
}

export const abortMultipartUpload: Operation = async (call) => {
  await findUpload(call)
  await call.store.change(call.caller, { type: 'abortUpload', ...pathOf(call) })
  return NO_CONTENT
}

export const listParts: Operation = (call) => {
  const { store, caller, bucket, key, query } = call
  const after = Math.min(
    PARTS_MAX,
    parseInteger('part-number-marker', query.get('part-number-marker') || undefined) ?? 0,
  )
  const limit = limitIn(call, 'max-parts')
  return store.read(caller, 'read', call, (catalog): Answer => {
    const { upload } = pathOf(call)
    const { checksum } = found(catalog.upload(bucket, key, upload), 'NoSuchUpload')
    const parts = catalog.parts(upload, after, limit + 1)
    const IsTruncated = parts.splice(limit).length > 0
    return xmlAnswer('ListPartsResult', {
      Bucket: bucket,
      Key: key,
      UploadId: upload,
      Initiator: OWNER,
      Owner: OWNER,
      StorageClass: 'STANDARD',
      ChecksumAlgorithm: checksum?.algorithm,
      ChecksumType: checksum && typeName(checksum.isComposite),
      PartNumberMarker: after,
      NextPartNumberMarker: parts.at(-1)?.number ?? after,
      MaxParts: limit,
      IsTruncated,
      Part: parts.map((part) => ({
        PartNumber: part.number,
        LastModified: isoDate(part.modifiedMs),
        ETag: `"${part.etag}"`,
        Size: part.size,
        ...checksumFields(part.checksum, { hasType: false }),
      })),
    })
  })
}

function pathOf({ bucket, key, query }: S3Call): UploadPath {
  const upload = query.get('uploadId')
  if (!isId(upload)) throw errorOfOutcome('NoSuchUpload')
  return { bucket, key, upload }
}

function findUpload(call: S3Call): Promise<Upload> {
  return call.store.read(call.caller, 'write', call, (catalog) =>
    found(catalog.upload(call.bucket, call.key, pathOf(call).upload), 'NoSuchUpload'),
  )
}
