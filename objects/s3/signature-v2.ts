/**
 * Verifies AWS Signature Version 2, which boto3 and other libraries still use for links and forms.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { invalid } from '../errors.ts'
import { effectiveHeaders, type RequestHead } from './request.ts'
import { selectorsOf } from './selectors.ts'
import { requireUnexpired } from './signature.ts'
import { encodePath, percentDecode } from './values.ts'

export function matchesV2(secret: string, signed: Uint8Array, signature: string): boolean {
  // A plus that a client has left unencoded arrives as a space.
  const given = Buffer.from(signature.replaceAll(' ', '+'))
  const wanted = Buffer.from(createHmac('sha1', secret).update(signed).digest('base64'))
  return given.length === wanted.length && timingSafeEqual(given, wanted)
}

/** Returns the texts that the maker of a link may have signed. Throws if it has expired. */
export function signedTextsOf(head: RequestHead, nowMs: number): Buffer[] {
  const { method, query, rawPath, bucket, key, isHostStyle } = head
  const expires = query.get('Expires') ?? ''
  if (!/^\d{1,12}$/.test(expires))
    throw invalid('Expires', 'a time in seconds since 1970', expires, 'AccessDenied')
  requireUnexpired(1000 * Number(expires), nowMs)
  const headers = effectiveHeaders(head)
  const amazon = [...headers.keys()].filter((name) => name.startsWith('x-amz-')).sort()
  const lines = [
    method,
    headers.get('content-md5'),
    headers.get('content-type'),
    expires,
    ...amazon.map((name) => `${name}:${headers.get(name)}`),
  ]
  // Each parameter that selects an operation must be signed, so a link allows no other.
  const selectors = new Set(selectorsOf(head))
  const parameters = [...query.keys()]
    .filter((name) => selectors.has(name) || /^(versionId$|partNumber$|response-)/.test(name))
    .sort()
    .map((name) => (query.get(name) ? `${name}=${query.get(name)}` : name))
  const sent = isHostStyle ? `/${bucket}${rawPath}` : rawPath
  return [
    sent,
    key === '' && bucket !== '' ? encodePath(`/${bucket}/`) : encodePath(percentDecode(sent)),
  ].map((path) =>
    Buffer.concat([
      Buffer.from([...lines, path].join('\n'), 'latin1'),
      Buffer.from(parameters.length > 0 ? `?${parameters.join('&')}` : ''),
    ]),
  )
}
