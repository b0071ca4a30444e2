/**
 * Finds the S3 operation that a request means. An unknown one is refused, and never taken for a
 * plain read or write of its bucket or object.
 */
import { ObjectError } from '../errors.ts'
import {
  configure,
  createBucket,
  deleteBucket,
  describingBucket,
  getBucketTagging,
  listBuckets,
  putBucketTagging,
} from './operations/buckets.ts'
import type { Operation } from './operations/call.ts'
import { getBucketCors, putBucketCors } from './operations/cors.ts'
import { getObject, getObjectAttributes, getObjectTagging } from './operations/get.ts'
import { getBucketLifecycle, putBucketLifecycle } from './operations/lifecycle.ts'
import {
  listMultipartUploads,
  listObjects,
  listObjectsV2,
  listObjectVersions,
} from './operations/list.ts'
import {
  abortMultipartUpload,
  completeMultipartUpload,
  createMultipartUpload,
  listParts,
  uploadPart,
} from './operations/multipart.ts'
import {
  deleteObject,
  deleteObjects,
  deleteObjectTagging,
  putObject,
  putObjectTagging,
} from './operations/put.ts'
import { type RequestHead, xmlAnswer } from './request.ts'
import { requireNullVersion } from './values.ts'

/**
 * The operations, by method, kind of path, and the parameters that select one, in alphabetical
 * order.
 */
export const ROUTES: Readonly<Record<string, Operation>> = {
  'GET /': listBuckets,
  'PUT /bucket': createBucket,
  'HEAD /bucket': describingBucket({}),
  'DELETE /bucket': deleteBucket,
  'GET /bucket': listObjects,
  'GET /bucket?list-type': listObjectsV2,
  'GET /bucket?versions': listObjectVersions,
  'GET /bucket?uploads': listMultipartUploads,
  'POST /bucket?delete': deleteObjects,
  // The empty elements mean us-east-1, and that versioning was never turned on.
  'GET /bucket?location': describingBucket(xmlAnswer('LocationConstraint', {})),
  'GET /bucket?versioning': describingBucket(xmlAnswer('VersioningConfiguration', {})),
  'GET /bucket?cors': getBucketCors,
  'PUT /bucket?cors': putBucketCors,
  'DELETE /bucket?cors': (call) => configure(call, { cors: [] }),
  'GET /bucket?lifecycle': getBucketLifecycle,
  'PUT /bucket?lifecycle': putBucketLifecycle,
  'DELETE /bucket?lifecycle': (call) => configure(call, { lifecycle: { rules: [], xml: '' } }),
  'GET /bucket?tagging': getBucketTagging,
  'PUT /bucket?tagging': putBucketTagging,
  'DELETE /bucket?tagging': (call) => configure(call, { tags: [] }),
  'GET /bucket/key': getObject,
  'HEAD /bucket/key': getObject,
  'PUT /bucket/key': putObject,
  'DELETE /bucket/key': deleteObject,
  'GET /bucket/key?attributes': getObjectAttributes,
  'GET /bucket/key?tagging': getObjectTagging,
  'PUT /bucket/key?tagging': putObjectTagging,
  'DELETE /bucket/key?tagging': deleteObjectTagging,
  'POST /bucket/key?uploads': createMultipartUpload,
  'PUT /bucket/key?partNumber&uploadId': uploadPart,
  'GET /bucket/key?uploadId': listParts,
  'POST /bucket/key?uploadId': completeMultipartUpload,
  'DELETE /bucket/key?uploadId': abortMultipartUpload,
}

const IN_ANY_REQUEST = /^(x-amz-.*|x-id|versionId)$/i
const IN_LISTINGS =
  /^(prefix|delimiter|encoding-type|((key|version-id|upload-id)-)?marker|max-(keys|uploads|buckets)|continuation-token|start-after|fetch-owner|bucket-region|metadata)$/
/**
 * A link to an object may carry any parameter, as for a cache. So in a read only these select an
 * operation.
 */
const SELECTING_READS = /^(acl|attributes|legal-hold|retention|tagging|torrent|uploadId|uploads)$/

export function operationOf({ method, bucket, key, query }: RequestHead): Operation {
  const isRead = method === 'GET' || method === 'HEAD'
  const selects = (name: string): boolean =>
    isRead && key !== ''
      ? SELECTING_READS.test(name)
      : !IN_ANY_REQUEST.test(name) && !(isRead && IN_LISTINGS.test(name))
  const selectors = [...query.keys()].filter(selects).sort()
  const route = `${method} /${bucket && 'bucket'}${key && '/key'}${selectors.length > 0 ? `?${selectors.join('&')}` : ''}`
  const operation = ROUTES[route]
  requireNullVersion(query.get('versionId'))
  if (operation !== undefined) return operation
  if (route === 'POST /bucket')
    throw new ObjectError(
      'InvalidRequest',
      'uploads from an HTML form are not supported; use a presigned PUT',
    )
  throw new ObjectError(
    selectors.length > 0 ? 'NotImplemented' : 'MethodNotAllowed',
    `${route.slice(0, 100)} is not supported; docs/reference/s3.md lists the operations, which take addresses in path style`,
  )
}
