/** The operations that write, copy, tag and delete objects. */

import { touches } from '../../../node/state/catalog/grants.ts'
import type { ObjectPath } from '../../../node/state/catalog/objects.ts'
import type { Content } from '../../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../../protocol/object-names.ts'
import { putBatch } from '../../databases/batch-put.ts'
import { databaseFileOf } from '../../databases/format.ts'
import { isWorthPieces, SnapshotUpload } from '../../databases/snapshot-pieces.ts'
import { errorOfOutcome, invalid, ObjectError, OutdatedError, requireDone } from '../../errors.ts'
import type { OpenObject, Payload } from '../../store.ts'
import { checksumFields, checksumHeaders, parseAlgorithm } from '../checksums.ts'
import { digested, PUT_BYTES_MAX, payloadOf } from '../payload.ts'
import { type Answer, xmlAnswer } from '../request.ts'
import {
  checkedKey,
  defined,
  isoDate,
  parseDateMs,
  parseEtags,
  parseInteger,
  parseQuery,
  percentDecode,
  requireNullVersion,
  splitAt,
} from '../values.ts'
import { attributesIn, conditionIn, tagsIn } from './attributes.ts'
import {
  LIST_BYTES_MAX,
  NO_CONTENT,
  type Operation,
  openObject,
  readXml,
  type S3Call,
} from './call.ts'
import { isModified } from './get.ts'

const COPY_ATTEMPTS_MAX = 8

export const putObject: Operation = async (call) => {
  const { store, caller, bucket, key, headers } = call
  if (headers.has('x-amz-copy-source')) return copyObject(call)
  const request = {
    bucket,
    key,
    attributes: attributesIn(headers),
    condition: conditionIn(headers),
  }
  const payload = dataOf(call)
  if (call.workerdLogs && isWorthPieces(store.host, request, payload))
    return storedAnswer(await new SnapshotUpload(store, caller, request).put(payload.bytes))
  const content =
    call.workerdLogs && databaseFileOf(key)?.isSnapshot === false
      ? await putBatch(store, caller, request, payload)
      : await store.put(caller, request, payload)
  void call.workerdLogs?.stored(caller, request)
  return storedAnswer(content)
}

export function dataOf(call: S3Call, algorithm?: string): Payload {
  if (!call.headers.has('content-length') && !call.headers.has('transfer-encoding'))
    throw invalid('Content-Length', 'the length of the body', undefined, 'MissingContentLength')
  return payloadOf(call, PUT_BYTES_MAX, algorithm)
}

export function storedAnswer({ etag, checksum }: Content): Answer {
  return { headers: { etag: `"${etag}"`, ...checksumHeaders(checksum) } }
}

export function copiedAnswer(root: string, { etag, modifiedMs, checksum }: Content): Answer {
  return xmlAnswer(root, {
    LastModified: isoDate(modifiedMs),
    ETag: `"${etag}"`,
    ...checksumFields(checksum),
  })
}

/** Opens the source of a copy, if it meets the request's conditions. */
export async function openSource(
  call: S3Call,
): Promise<OpenObject & { readonly path: ObjectPath }> {
  const given = call.headers.get('x-amz-copy-source') ?? ''
  const [rawPath, query] = splitAt(given, '?')
  const [bucket, key] = splitAt(percentDecode(rawPath).replace(/^\//, ''), '/')
  if (bucket === '' || key === '' || !/^(versionId=|$)/.test(query))
    throw invalid('x-amz-copy-source', 'BUCKET/KEY, percent-encoded', given)
  requireNullVersion(parseQuery(query)[0]?.[1])
  const path = { bucket, key: checkedKey(key) }
  const open = await openObject(call, path)
  if (!isModified(call, 'x-amz-copy-source-', open.object))
    throw errorOfOutcome('PreconditionFailed')
  return { ...open, path }
}

async function copyObject(call: S3Call, attempt = 1): Promise<Answer> {
  const { store, caller, bucket, key, headers } = call
  const replacesHeaders = isReplace(call, 'x-amz-metadata-directive')
  const replacesTags = isReplace(call, 'x-amz-tagging-directive')
  const algorithm = parseAlgorithm(headers.get('x-amz-checksum-algorithm'))
  const { object, read, path } = await openSource(call)
  if (
    path.bucket === bucket &&
    path.key === key &&
    !replacesHeaders &&
    !replacesTags &&
    !headers.get('x-amz-storage-class') &&
    algorithm === undefined
  )
    throw new ObjectError(
      'InvalidRequest',
      'a copy of an object onto itself must change something; set x-amz-metadata-directive to REPLACE',
    )
  const given = attributesIn(headers)
  const keepsChecksum = algorithm === undefined || algorithm === object.checksum?.algorithm
  const attributes = {
    ...given,
    ...(keepsChecksum && defined({ partChecksums: object.attributes.partChecksums })),
    headers: (replacesHeaders ? given : object.attributes).headers,
    tags: (replacesTags ? given : object.attributes).tags ?? [],
  }
  const request = {
    bucket,
    key,
    attributes,
    condition: conditionIn(headers),
    source: { ...path, version: object.version },
  }
  try {
    const copying = keepsChecksum
      ? store.copy(caller, request, object)
      : store.put(caller, request, digested(read(), { size: object.size, algorithm }))
    return copiedAnswer('CopyObjectResult', await copying)
  } catch (error) {
    if (!(error instanceof OutdatedError) || attempt === COPY_ATTEMPTS_MAX) throw error
    return copyObject(call, attempt + 1)
  }
}

function isReplace({ headers }: S3Call, name: string): boolean {
  const directive = headers.get(name) ?? 'COPY'
  if (directive !== 'COPY' && directive !== 'REPLACE')
    throw invalid(name, 'COPY or REPLACE', directive)
  return directive === 'REPLACE'
}

export const putObjectTagging: Operation = async (call) => {
  const tags = tagsIn((await readXml(call, 'Tagging')).only('TagSet').child('TagSet')?.only('Tag'))
  await call.store.change(call.caller, { type: 'tag', bucket: call.bucket, key: call.key, tags })
  return {}
}

export const deleteObjectTagging: Operation = async ({ store, caller, bucket, key }) => {
  await store.change(caller, { type: 'tag', bucket, key, tags: [] })
  return NO_CONTENT
}

export const deleteObject: Operation = async (call) => {
  const { store, caller, bucket, key, headers, workerdDeletes } = call
  const size = parseInteger('x-amz-if-match-size', headers.get('x-amz-if-match-size'))
  const modifiedMs = parseDateMs(
    'x-amz-if-match-last-modified-time',
    headers.get('x-amz-if-match-last-modified-time'),
  )
  const object = { key, condition: { ...conditionIn(headers), ...defined({ size, modifiedMs }) } }
  if (workerdDeletes && databaseFileOf(key)) await workerdDeletes.delete(caller, bucket, object)
  else await store.change(caller, { type: 'delete', bucket, objects: [object] })
  return NO_CONTENT
}

export const deleteObjects: Operation = async (call) => {
  const { store, caller, bucket } = call
  await store.requireBucket(caller, bucket)
  if (!touches(caller.rights().write, bucket)) throw errorOfOutcome('AccessDenied')
  const root = (await readXml(call, 'Delete', LIST_BYTES_MAX)).only('Object', 'Quiet')
  const isQuiet = root.text('Quiet')?.trim().toLowerCase() === 'true'
  const objects = root.all('Object', { min: 1, max: BATCH_MAX }).map((one) => {
    requireNullVersion(
      one.only('Key', 'VersionId', 'ETag', 'Size', 'LastModifiedTime').text('VersionId'),
    )
    const modifiedMs = parseDateMs('LastModifiedTime', one.text('LastModifiedTime'))
    return {
      key: checkedKey(one.required('Key')),
      condition: defined({
        match: parseEtags(one.text('ETag')),
        size: one.integer('Size'),
        modifiedMs,
      }),
    }
  })
  const outcomes = await store.attempt(caller, { type: 'delete', bucket, objects })
  if (outcomes.length < objects.length) outcomes.forEach(requireDone)
  const results = outcomes.map((outcome, at) => ({
    Key: objects[at]?.key,
    error: outcome === 'done' ? null : errorOfOutcome(outcome),
  }))
  return xmlAnswer('DeleteResult', {
    Deleted: results.map(({ Key, error }) => (isQuiet || error !== null ? null : { Key })),
    Error: results.map(
      ({ Key, error }) => error && { Key, Code: error.code, Message: error.message },
    ),
  })
}
