/** Tells a bucket of the cluster itself from a real target, behind whichever name or proxy. */

import { createHash, randomBytes } from 'node:crypto'
import { CommandError } from '../base/command-error.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { currentStatus, persistently } from './cluster-calls.ts'
import { bucketAndPrefixOf, type Target } from './target.ts'
import { kindOf } from './targets/kinds.ts'

export const PROBE_FILE = 'raft-p2p-backup.probe'

/** Whether the target is a bucket, and the cluster has one of that name. It writes nothing. */
export async function hasSameBucket(client: Client, location: string): Promise<boolean> {
  if (kindOf(location).name !== 's3' || (await currentStatus(client)).machine !== null) return false
  const [bucket] = bucketAndPrefixOf(location)
  const buckets = await persistently(() => askFiles(client, 'buckets', {}))
  return buckets.head.some(({ name }) => name === bucket)
}

/** If the cluster has a bucket of that name, it looks there for a file written to the target. */
export async function refuseOwnBucket(
  client: Client,
  { location, target }: { readonly location: string; readonly target: Target },
): Promise<void> {
  if (!(await hasSameBucket(client, location))) return
  const [bucket, prefix] = bucketAndPrefixOf(location)
  const content = randomBytes(16)
  await target.write(PROBE_FILE, [content])
  const query = { bucket, prefix: prefix + PROBE_FILE, delimiter: '', after: '' }
  const { files } = (await persistently(() => askFiles(client, 'list', query))).head
  // A key that may not delete leaves this one file.
  await target.remove(PROBE_FILE).catch(() => {})
  if (!files[0]?.etag.includes(createHash('md5').update(content).digest('hex'))) return
  throw new CommandError(
    'unsafe',
    `a target must be outside the cluster, but ${location} is its own bucket ${bucket}`,
    'Backups there would be lost with the cluster, and each would contain the last. Choose a folder or another S3 server',
  )
}
