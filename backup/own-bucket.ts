/**
 * Detects that a backup target is a bucket of the cluster itself, even behind another host name or
 * a proxy.
 */

import { createHash, randomBytes } from 'node:crypto'
import { CommandError } from '../base/command-error.ts'
import { currentStatus, persistently } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { foldersOf, type Target } from './target.ts'
import { kindOf } from './targets/kinds.ts'

export const PROBE_FILE = 'raft-p2p-backup.probe'

/**
 * Returns the cluster's buckets whose name appears in the target's URL, as its first path segment
 * or in its host name. Each comes with the prefix that the target would have in it. Nothing is
 * written.
 */
export async function sameBuckets(
  client: Client,
  location: string,
): Promise<{ bucket: string; prefix: string }[]> {
  if (kindOf(location).name !== 's3' || (await currentStatus(client)).machine !== null) return []
  const { hostname } = new URL(location)
  const folders = foldersOf(location)
  const buckets = await persistently(() => askFiles(client, 'buckets', {}))
  return buckets.head.flatMap(({ name: bucket }) => [
    ...(folders.startsWith(`${bucket}/`)
      ? [{ bucket, prefix: folders.slice(bucket.length + 1) }]
      : []),
    ...(hostname.startsWith(`${bucket}.`) ? [{ bucket, prefix: folders }] : []),
  ])
}

/**
 * Throws if the target is the cluster's own bucket. If the cluster has a bucket of that name, this
 * writes a probe file to the target, and looks for it in that bucket.
 */
export async function refuseOwnBucket(
  client: Client,
  { location, target }: { readonly location: string; readonly target: Target },
): Promise<void> {
  const places = await sameBuckets(client, location)
  if (places.length === 0) return
  const content = randomBytes(16)
  await target.write(PROBE_FILE, [content])
  let own: string | undefined
  for (const { bucket, prefix } of places) {
    const query = { bucket, prefix: prefix + PROBE_FILE, delimiter: '', after: '' }
    const { files } = (await persistently(() => askFiles(client, 'list', query))).head
    if (files[0]?.etag.includes(createHash('md5').update(content).digest('hex'))) own = bucket
  }
  // If the S3 keys may not delete, the probe file stays, which is harmless.
  await target.remove(PROBE_FILE).catch(() => {})
  if (own === undefined) return
  throw new CommandError(
    'unsafe',
    `a target must be outside the cluster, but ${location} is its own bucket ${own}`,
    'Backups there would be lost with the cluster, and each would contain the last. Choose a folder or another S3 server',
  )
}
