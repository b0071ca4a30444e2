/** Tells how a new version pauses an app whose database is large. */

import { sizeText } from '../../base/pure/amounts.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import type { FunctionRecord } from '../store/record.ts'
import { isStateful } from '../store/workerd-bindings.ts'
import { bucketOf } from '../workerd/account.ts'

/**
 * The instances of a new version upload each database to the app's bucket again. Below this size,
 * that takes about as long as the deploy itself.
 */
const LARGE_BYTES_MIN = 16 * 2 ** 20
/**
 * An app with very many Durable Objects must not slow each deploy, so only the first pages of its
 * bucket's listing are read.
 */
const PAGES_MAX = 5

export async function pauseWarning(
  client: Client,
  present: FunctionRecord,
): Promise<string | null> {
  if (!isStateful(present.bindings.workerd)) return null
  const wanted = { bucket: bucketOf(present.name), prefix: 'v1/do/', delimiter: '' }
  let largestBytes = 0
  for (let page = 0, after = ''; page < PAGES_MAX; page++) {
    const listed = await askFiles(client, 'list', { ...wanted, after }).catch(() => null)
    const files = listed?.head.files ?? []
    if (files.length === 0) break
    largestBytes = Math.max(largestBytes, ...files.map(({ size }) => size))
    after = files.at(-1)?.key ?? ''
  }
  if (largestBytes < LARGE_BYTES_MIN) return null
  return `${present.name} has a database of at least ${sizeText(largestBytes)}, which a new version stores anew. Its queries wait for some seconds, and between homes until its changed parts are uploaded`
}
