/**
 * Before the host passes an HTTP request to workerd, it refuses those that would harm the instance.
 */
import type { IncomingMessage } from 'node:http'
import type { Assets } from '../store/record.ts'

type Refusal = readonly [status: number, text: string]

/**
 * workerd joins `Host` and the request's path into a URL without checking them. A delimiter in
 * `Host` would change the path. With spaces, `Host` could hold words such as "No such file or
 * directory". workerd would quote them in an error, which output.ts may take for a failure of the
 * instance's files.
 */
const NOT_IN_HOST = /[/\\?# \t]/
/**
 * workerd's search for an asset blocks the instance for a time that is quadratic in the depth of
 * the path, and cubic if it also searches each folder for a 404 page.
 */
const SEGMENTS_MAX = { none: 1024, 'single-page-application': 1024, '404-page': 128 }
const SEPARATORS = /(?:[/\\]|%2f)+/gi

export function refusalOf(
  { rawHeaders, url = '' }: IncomingMessage,
  assets: Assets | null,
): Refusal | null {
  for (let at = 0; at < rawHeaders.length; at += 2) {
    if (rawHeaders[at]?.toLowerCase() !== 'host') continue
    const found = NOT_IN_HOST.exec(rawHeaders[at + 1] as string)
    if (found !== null)
      return [400, `Host must be a name or an address, but contains ${JSON.stringify(found[0])}`]
  }
  if (assets === null) return null
  const segments = url.split('?', 1)[0]?.match(SEPARATORS)?.length ?? 0
  const limit = SEGMENTS_MAX[assets.notFoundHandling]
  return segments > limit
    ? [414, `the path may have at most ${limit} segments, but has ${segments}`]
    : null
}
