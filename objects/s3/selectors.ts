/**
 * Tells the parameters that select an operation from those that a client adds for its own reasons.
 */
import type { RequestHead } from './request.ts'

/**
 * A link to an object may carry any parameter, for example to bypass a cache. So in a read of an
 * object, only these parameters select an operation.
 */
const IN_READS = /^(acl|attributes|legal-hold|retention|tagging|torrent|uploadId|uploads)$/
/** These are the subresources of S3, and those that MinIO, Ceph and others have added. */
const SUBRESOURCES = new Set(
  `abac accelerate acl analytics annotation append attributes cors delete encryption events intelligent-tiering
  inventory legal-hold lifecycle list-type location logging metadataconfiguration metadatatable metrics
  notification object-lock ownershipcontrols partnumber policy policystatus publicaccessblock renameobject
  replication requestpayment restore retention select session tagging torrent uploadid uploads versioning
  versions website`.split(/\s+/),
)
const IN_ANY_REQUEST = /^((x-amz|response|content)-.*|cache-control|x-id|versionId)$/i
const IN_LISTINGS =
  /^(prefix|delimiter|encoding-type|((key|version-id|upload-id)-)?marker|max-(keys|uploads|buckets)|continuation-token|start-after|fetch-owner|bucket-region|metadata)$/

/**
 * Returns the query parameters that select a request's operation, in alphabetical order. An unknown
 * parameter without a value counts too, because that is how S3 names a new subresource, and
 * `DELETE /bucket?new` must not delete the bucket.
 */
export function selectorsOf({ method, key, query }: RequestHead): string[] {
  const isRead = method === 'GET' || method === 'HEAD'
  const selects = (name: string): boolean => {
    if (isRead && key !== '') return IN_READS.test(name)
    if (SUBRESOURCES.has(name.toLowerCase())) return true
    return (
      query.get(name) === '' && !IN_ANY_REQUEST.test(name) && !(isRead && IN_LISTINGS.test(name))
    )
  }
  return [...query.keys()].filter(selects).sort()
}
