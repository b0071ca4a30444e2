/** `bucket cors`: lists, adds and removes the origins whose pages may use a bucket. */

import { callAdmin } from '../../client/admin/call.ts'
import { mayBeOfApp } from '../../protocol/app-storage.ts'
import { type Run, report, switchFlag, UsageError } from '../command.ts'
import { bucketOf } from './paths.ts'
import { withFiles } from './requests.ts'

export const cors: Run = async (invocation) => {
  const bucket = bucketOf(invocation.args[0])
  const given = invocation.args.slice(1).map(originOf)
  const isAllowed = !switchFlag(invocation, 'remove')
  if (!isAllowed && given.length === 0)
    throw new UsageError('--remove needs an origin, but none was given')
  const origins = await withFiles(
    invocation,
    'write',
    (client) => callAdmin(client, 'buckets.cors', { bucket, origins: given, isAllowed }),
    mayBeOfApp(bucket),
  )
  return report(invocation, { bucket, origins }, [
    origins.length === 0
      ? `No page of another origin may use ${bucket}.`
      : `Pages of ${origins.join(', ')} may use ${bucket}, with signed links and forms.`,
  ])
}

/**
 * Returns the origin as a browser sends it: in lower case, and without a slash or a default port.
 */
function originOf(text: string): string {
  if (text === '*') return text
  const url = URL.canParse(text) ? new URL(text) : null
  const origin = `${url?.protocol}//${url?.host}`
  if (url?.host && url.href.replace(/\/$/, '') === origin) return origin.replace('%2A', '*')
  throw new UsageError(
    `an origin must be like https://app.example.org, without a path, or be '*', but is ${JSON.stringify(text)}`,
  )
}
