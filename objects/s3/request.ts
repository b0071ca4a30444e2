/**
 * The head of an S3 request, and the shape of an answer. Addresses are in path style, and a path is
 * never normalised.
 */
import type { IncomingMessage } from 'node:http'
import type { Pair } from '../catalog/records.ts'
import type { Bytes } from '../chunks/transfers.ts'
import { invalid } from '../errors.ts'
import { checkedKey, parseQuery, percentDecode, splitAt } from './values.ts'
import { type Fields, xmlDocument } from './xml.ts'

export interface RequestHead {
  readonly method: string
  /** The path as it was sent. */
  readonly rawPath: string
  /** It is '' in a request for the list of buckets, and `key` is '' in a request for a bucket. */
  readonly bucket: string
  readonly key: string
  readonly query: ReadonlyMap<string, string>
  /**
   * The names are in lower case, and repeated headers are joined by commas. A value has one
   * character for each byte.
   */
  readonly headers: ReadonlyMap<string, string>
}

export type AnswerHeaders = Record<string, string | number | undefined>

export interface Answer {
  readonly status?: number
  readonly headers?: AnswerHeaders
  /** A string is XML. For bytes the headers must give the length. */
  readonly body?: string | Bytes | undefined
}

export function xmlAnswer(root: string, fields: Fields, headers: AnswerHeaders = {}): Answer {
  return { headers, body: xmlDocument(root, fields) }
}

export function parseHead({
  method = '',
  url = '',
  rawHeaders,
}: Pick<IncomingMessage, 'method' | 'url' | 'rawHeaders'>): RequestHead {
  const [rawPath, rawQuery] = splitAt(url.replace(/^https?:\/\/[^/]*/i, ''), '?')
  const [bucket, key] = splitAt(percentDecode(rawPath).slice(1), '/')
  if (!rawPath.startsWith('/') || (bucket === '' && key !== ''))
    throw invalid('the path', '/BUCKET/KEY', rawPath, 'InvalidURI')
  const parameters = parseQuery(rawQuery)
  const query = new Map(parameters)
  if (query.size < parameters.length)
    throw invalid('the query', 'free of repeated parameters', rawQuery)
  const headers = new Map<string, string>()
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const [name, value] = [(rawHeaders[at] as string).toLowerCase(), rawHeaders[at + 1] as string]
    headers.set(name, headers.has(name) ? `${headers.get(name)},${value}` : value)
  }
  return { method, rawPath, bucket, key: checkedKey(key), query, headers }
}

/**
 * The AWS SDKs put the checksum of an empty body into a presigned URL, because they do not know the
 * body.
 */
const PLACEHOLDER_CHECKSUM = 'x-amz-checksum-crc32=AAAAAA=='

/** Returns the headers together with those that a presigned URL carries in its query. */
export function effectiveHeaders({ headers, query }: RequestHead): RequestHead['headers'] {
  const hoisted = [...query]
    .filter(([name, value]) => /^x-amz-/i.test(name) && `${name}=${value}` !== PLACEHOLDER_CHECKSUM)
    .map(([name, value]): Pair => [name.toLowerCase(), headerValueOf(name, value)])
  return hoisted.length === 0 ? headers : new Map([...headers, ...hoisted])
}

/** Converts the text of a parameter into the value of a header. */
export function headerValueOf(name: string, text: string): string {
  if (/\p{Cc}/u.test(text) || !/^[\w!#$%&'*+.^`|~-]+$/.test(name))
    throw invalid('a header in the query', 'a token and printable text', `${name}=${text}`)
  return Buffer.from(text).toString('latin1')
}
