/** Requests that cost a careless server far more than their size. `scale` 1 is near the limits. */

import type { RawRequest } from '../../support/process/s3-cluster.ts'
import { BOUNDARY, FORM_TYPE, formOf } from '../../support/s3-forms.ts'

/**
 * The status of the answer, and the request. It is signed by a user of `bucket` unless it
 * `isAnonymous`.
 */
export type Costly = readonly [status: number, request: RawRequest & { isAnonymous?: true }]

const names = (count: number, make: (id: string) => string): string[] =>
  Array.from({ length: count }, (_, at) => make(at.toString(36)))

export const MANY_CORS_HEADERS: RawRequest = {
  method: 'PUT',
  path: '/bucket?cors',
  body: `<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>${[...names(999, (id) => `x-${id}*`), '*'].map((one) => `<AllowedHeader>${one}</AllowedHeader>`).join('')}</CORSRule></CORSConfiguration>`,
}

export function costlyRequests(scale: number): Record<string, Costly> {
  const many = (piece: string, bytes: number): string =>
    piece.repeat((scale * bytes) / Buffer.byteLength(piece))
  const batch = (inner: string) => ({
    method: 'POST',
    path: '/bucket?delete',
    body: `<Delete>${inner}<Object><Key>k</Key></Object></Delete>`,
  })
  const form = (body: string | Buffer) => ({
    method: 'POST',
    path: '/bucket',
    headers: { 'content-type': FORM_TYPE },
    body,
    isAnonymous: true as const,
  })
  const preflight = (list: string) => ({
    method: 'OPTIONS',
    path: '/bucket/k',
    headers: {
      origin: 'o',
      'access-control-request-method': 'PUT',
      'access-control-request-headers': list,
    },
    isAnonymous: true as const,
  })
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '')
  const padded = batch(many(' ', 3e6))
  const authorization = `AWS4-HMAC-SHA256 Credential=tester/${time.slice(0, 8)}/r/s3/aws4_request, SignedHeaders=${many('a;', 8000)}host;x-amz-date, Signature=0`
  return {
    'one header signed 4,000 times': [
      400,
      {
        path: '/bucket',
        isAnonymous: true,
        headers: {
          authorization,
          a: many('a ', 8000),
          'x-amz-date': time,
          'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
        },
      },
    ],
    'aws-chunked pieces of one byte': [
      200,
      {
        ...padded,
        body: `${padded.body.replace(/./g, '1\r\n$&\r\n')}0\r\n\r\n`,
        headers: { 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' },
      },
    ],
    'XML of line breaks': [200, batch(many('\r\n', 3e6))],
    'XML of references': [200, batch(many('&#32;', 3e6))],
    'XML with a long comment': [200, batch(`<!--😀${many('- ', 3e6)}-->`)],
    'XML with a long attribute': [400, batch(`<Quiet a="${many('\t', 3e6)}"/>`)],
    'XML of attributes': [
      400,
      batch(`<Quiet ${names(scale * 3e5, (id) => `a${id}=""`).join(' ')}>`),
    ],
    'XML that is nested': [400, batch(many('<a>', 2.9e5))],
    'XML with an open doctype': [
      400,
      { ...padded, body: `<!DOCTYPE a [${many(' ', 1.5e6)}${many('] ', 1.5e6)}` },
    ],
    'a delete of long keys outside ASCII': [
      200,
      batch(
        names(scale * 999, (id) => `<Object><Key>${id}${'é'.repeat(500)}</Key></Object>`).join(''),
      ),
    ],
    'a preflight that repeats a header': [200, preflight(many('a,', 14_000))],
    'a preflight of many headers': [403, preflight(`${names(scale * 4000, String)}`)],
    'a link of many parameters': [
      403,
      {
        path: `/bucket?AWSAccessKeyId=tester&Expires=4102444800&${names(scale * 7000, String).join('&')}`,
        isAnonymous: true,
      },
    ],
    'a form of empty parts': [400, form(many(`\r\n--${BOUNDARY}`, 3e6))],
    'a form with a long header': [403, form(formOf({ [many('a"; b="', 60_000)]: '', file: '' }))],
  }
}
