/**
 * Corrects the answer when a fallback page, such as index.html, is served for a missing file. After
 * a deploy, an open tab may ask for a hashed script that is gone. It must not get index.html as
 * that script, nor cache any answer for the year that `_headers` gives to such scripts.
 */

export type HeaderOf = (name: string) => string | undefined

export interface Correction {
  /** If true, the whole answer is replaced by NOT_FOUND. */
  readonly isMissing?: true
  /** The headers to replace. Null removes one. */
  readonly headers: Readonly<Record<string, string | null>>
}

export const NOT_FOUND: Correction = {
  isMissing: true,
  headers: { 'cache-control': 'no-store', 'content-length': '0' },
}

const PAGE_DESTINATIONS = ['document', 'iframe', 'frame', 'fencedframe', 'embed', 'object']
const CODE_PATH = /\.([cm]?js|css|wasm|(js|css)\.map)$/i
const LIFETIME = /^(immutable|(s-maxage|max-age|stale-while-revalidate)=(?!0$).*)$/i

/**
 * Whether a request is for a part of a page, such as a script, and not for a page. Browsers send
 * `Sec-Fetch-Dest` only over HTTPS and to localhost. Without it the `Accept` header decides: a
 * navigation lists text/html, and a script does not. That tells a visit to the page /docs/node.js
 * from a script of that name.
 */
export function wantsNoPage(path: string, asked: HeaderOf): boolean {
  const destination = asked('sec-fetch-dest') ?? 'empty'
  if (destination !== 'empty') return !PAGE_DESTINATIONS.includes(destination)
  const accepted = asked('accept') ?? ''
  if (asked('sec-fetch-mode') === 'navigate' || /text\/html/i.test(accepted)) return false
  return /^text\/css/i.test(accepted) || CODE_PATH.test(path)
}

/** Removes the cache lifetime from an answer, and keeps other directives such as `private`. */
export function revalidated(answered: HeaderOf): Correction | null {
  const directives = answered('cache-control')?.split(/\s*,\s*/) ?? []
  if (!directives.some((one) => LIFETIME.test(one))) return null
  const kept = directives.filter((one) => !LIFETIME.test(one))
  const all = new Set([...kept, 'max-age=0', 'must-revalidate'])
  return { headers: { 'cache-control': [...all].join(', '), 'cdn-cache-control': null } }
}
