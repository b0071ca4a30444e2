/**
 * Finds the S3 operation that a request means. An unknown one is refused, and never taken for a
 * plain read or write of its bucket or object.
 */
import { ObjectError } from '../errors.ts'
import { getBucketAcl, getObjectAcl, putBucketAcl, putObjectAcl } from './operations/acl.ts'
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
import { deleteBucketPolicy, getBucketPolicy, putBucketPolicy } from './operations/policy.ts'
import { postObject } from './operations/post.ts'
import {
  deleteObject,
  deleteObjects,
  deleteObjectTagging,
  putObject,
  putObjectTagging,
} from './operations/put.ts'
import { unconfigured } from './operations/unconfigured.ts'
import { type RequestHead, xmlAnswer } from './request.ts'
import { selectorsOf } from './selectors.ts'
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
  'POST /bucket': postObject,
  'POST /bucket?delete': deleteObjects,
  // The empty elements mean us-east-1, and that versioning was never turned on.
  'GET /bucket?location': describingBucket(xmlAnswer('LocationConstraint', {})),
  'GET /bucket?versioning': describingBucket(xmlAnswer('VersioningConfiguration', {})),
  'GET /bucket?acl': getBucketAcl,
  'PUT /bucket?acl': putBucketAcl,
  'GET /bucket?policy': getBucketPolicy,
  'PUT /bucket?policy': putBucketPolicy,
  'DELETE /bucket?policy': deleteBucketPolicy,
  'GET /bucket?cors': getBucketCors,
  'PUT /bucket?cors': putBucketCors,
  'DELETE /bucket?cors': (call) => configure(call, { cors: [] }),
  'GET /bucket?lifecycle': getBucketLifecycle,
  'PUT /bucket?lifecycle': putBucketLifecycle,
  'DELETE /bucket?lifecycle': (call) => configure(call, { lifecycle: { rules: [], xml: '' } }),
  'GET /bucket?tagging': getBucketTagging,
  'PUT /bucket?tagging': putBucketTagging,
  'DELETE /bucket?tagging': (call) => configure(call, { tags: [] }),
  'GET /bucket?object-lock': unconfigured('Object Lock', 'ObjectLockConfigurationNotFoundError'),
  'GET /bucket?encryption': unconfigured(
    'encryption',
    'ServerSideEncryptionConfigurationNotFoundError',
  ),
  'GET /bucket?replication': unconfigured(
    'replication to another store',
    'ReplicationConfigurationNotFoundError',
  ),
  'GET /bucket?website': unconfigured('a website', 'NoSuchWebsiteConfiguration'),
  'GET /bucket/key?legal-hold': unconfigured('Object Lock', 'InvalidRequest'),
  'GET /bucket/key?retention': unconfigured('Object Lock', 'InvalidRequest'),
  'GET /bucket/key': getObject,
  'HEAD /bucket/key': getObject,
  'PUT /bucket/key': putObject,
  'DELETE /bucket/key': deleteObject,
  'GET /bucket/key?acl': getObjectAcl,
  'PUT /bucket/key?acl': putObjectAcl,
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

export function operationOf(head: RequestHead): Operation {
  const { method, bucket, key, query } = head
  const selectors = selectorsOf(head)
  const route = `${method} /${bucket && 'bucket'}${key && '/key'}${selectors.length > 0 ? `?${selectors.join('&')}` : ''}`
  const operation = ROUTES[route]
  requireNullVersion(query.get('versionId'))
  if (operation !== undefined) return operation
  throw new ObjectError(
    selectors.length > 0 ? 'NotImplemented' : 'MethodNotAllowed',
    `${route.slice(0, 100)} is not supported; docs/reference/s3.md lists the operations`,
  )
}
