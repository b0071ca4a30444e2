/**
 * Every way for an object into a bucket and out of it through the S3 port. aws4 signs the heads,
 * and this file signs the chunks.
 */
import { createHmac, hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import aws4 from 'aws4'
import { CHUNK_BYTES } from '../../../node/state/catalog/records.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { Credentials } from '../../support/process/s3-cluster.ts'
import { linkOf, postOf } from '../../support/s3-forms.ts'
import type { HttpClient, Request } from './http.ts'
import { PART_BYTES_MIN } from './values.ts'
import { chunksOf, type Item } from './ways.ts'

export interface S3Client {
  readonly http: HttpClient
  readonly credentials: Credentials
  readonly dice: Dice
}

/** A key is the path `/BUCKET/KEY`. A reader gets the items only for their keys and sizes. */
type Writer = (client: S3Client, items: readonly Item[]) => Promise<unknown>
type Reader = (client: S3Client, items: readonly Item[]) => Promise<Buffer[]>
type Headers = Record<string, string>
type Signed = Request & { readonly headers: Headers; readonly body?: Buffer }

const CHECKSUM = 'x-amz-checksum-crc32'
const FRAMINGS = {
  signed: 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'signed with a trailer': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
  unsigned: 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
}

/** The payload is unsigned unless the headers say otherwise. */
export function signed(
  { http, credentials }: S3Client,
  method: string,
  path: string,
  given: Headers = {},
): Signed {
  const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', ...given }
  const request = { method, path, headers, host: http.host, service: 's3', region: 'us-east-1' }
  return { method, path, headers: aws4.sign(request, credentials).headers as Headers }
}

function put(client: S3Client, { key, value }: Item, headers: Headers = {}): Signed {
  return { ...signed(client, 'PUT', key, headers), body: value }
}

function putAwsChunked(client: S3Client, { key, value }: Item, how: keyof typeof FRAMINGS): Signed {
  const request = signed(client, 'PUT', key, {
    'x-amz-content-sha256': FRAMINGS[how],
    'x-amz-decoded-content-length': `${value.length}`,
    'content-encoding': 'aws-chunked',
    ...(how !== 'signed' && { 'x-amz-trailer': CHECKSUM }),
  })
  const signNext = chainOf(request.headers, client.credentials)
  const chunks = [...chunksOf(value, client.dice).slice(1), Buffer.alloc(0)]
  const pieces = chunks.flatMap((chunk) => {
    const signature = signNext('PAYLOAD', `${hash('sha256', '')}\n${hash('sha256', chunk)}`)
    const extension = how === 'unsigned' ? '' : `;chunk-signature=${signature}`
    return [`${chunk.length.toString(16)}${extension}\r\n`, chunk, chunk.length > 0 ? '\r\n' : '']
  })
  const crc = Buffer.alloc(4)
  crc.writeUInt32BE(crc32(value))
  const trailer = `${CHECKSUM}:${crc.toString('base64')}`
  if (how !== 'signed') pieces.push(`${trailer}\r\n`)
  if (how === 'signed with a trailer')
    pieces.push(
      `x-amz-trailer-signature:${signNext('TRAILER', hash('sha256', `${trailer}\n`))}\r\n`,
    )
  return { ...request, body: Buffer.concat([...pieces, '\r\n'].map((one) => Buffer.from(one))) }
}

/**
 * Returns a function that signs the chunks of a request in their order. Each signature covers the
 * one before.
 */
function chainOf(headers: Headers, { secretAccessKey }: Credentials) {
  const hmac = (key: Buffer, text: string): Buffer =>
    createHmac('sha256', key).update(text).digest()
  const [, scope = '', seed] = /\/([^,]+),.*Signature=(\w+)/.exec(`${headers.Authorization}`) ?? []
  const key = scope.split('/').reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`))
  let previous = seed
  return (kind: string, hashes: string): string => {
    const lines = [`AWS4-HMAC-SHA256-${kind}`, headers['X-Amz-Date'], scope, previous, hashes]
    previous = hmac(key, lines.join('\n')).toString('hex')
    return previous
  }
}

/** Sends the request with `Transfer-Encoding: chunked`. */
function inPieces({ dice }: S3Client, request: Signed): Request {
  return { ...request, body: chunksOf(request.body as Buffer, dice) }
}

function sendEach(requestOf: (client: S3Client, item: Item) => Request): Reader {
  return (client, items) =>
    Promise.all(items.map((one) => client.http.send(requestOf(client, one))))
}

/** A value that is too small for two parts has one. */
async function uploadParts(client: S3Client, { key, value }: Item): Promise<void> {
  const { http, dice } = client
  const created = await http.send(signed(client, 'POST', `${key}?uploads`))
  const path = `${key}?uploadId=${/<UploadId>(\w+)/.exec(`${created}`)?.[1]}`
  const cut = value.length > PART_BYTES_MIN && dice.between(PART_BYTES_MIN, value.length - 1)
  const parts = cut ? [value.subarray(0, cut), value.subarray(cut)] : [value]
  const listed = parts.map(async (part, at) => {
    await http.send(put(client, { key: `${path}&partNumber=${at + 1}`, value: part }))
    return `<Part><PartNumber>${at + 1}</PartNumber><ETag>${hash('md5', part)}</ETag></Part>`
  })
  const xml = (await Promise.all(listed)).join('')
  const body = `<CompleteMultipartUpload>${xml}</CompleteMultipartUpload>`
  await http.send({ ...signed(client, 'POST', path), body })
}

/**
 * Returns requests for ranges of all three forms, which together cover the object. They are cut at
 * random, and next to the end of a chunk.
 */
function rangesOf(client: S3Client, { key, value: { length } }: Item): Signed[] {
  if (length === 0) return [signed(client, 'GET', key)]
  const { dice } = client
  const cuts = [dice.between(0, length), dice.between(0, length), CHUNK_BYTES + dice.between(-1, 1)]
  const starts = [...new Set([0, ...cuts])].filter((at) => at < length).sort((a, b) => a - b)
  return starts.map((start, at) => {
    const next = starts[at + 1]
    const range = next ? `${start}-${next - 1}` : dice.pick([`${start}-`, `-${length - start}`])
    return { ...signed(client, 'GET', key, { range: `bytes=${range}` }), status: 206 }
  })
}

export const S3_WRITERS: Readonly<Record<string, Writer>> = {
  PUT: sendEach(put),
  'PUT with a signed hash and no length': sendEach((client, item) =>
    inPieces(client, put(client, item, { 'x-amz-content-sha256': hash('sha256', item.value) })),
  ),
  'signed aws-chunked': sendEach((client, item) =>
    putAwsChunked(client, item, client.dice.pick(['signed', 'signed with a trailer'] as const)),
  ),
  'unsigned aws-chunked with a trailer': sendEach((client, item) =>
    inPieces(client, putAwsChunked(client, item, 'unsigned')),
  ),
  'pipelined PUTs': (client, items) =>
    client.http.pipeline(
      items.map((item, at) => (at % 2 ? put(client, item) : putAwsChunked(client, item, 'signed'))),
    ),
  form: sendEach((client, { key, value }) => ({
    ...inPieces(client, postOf(client.credentials, key, value)),
    status: 204,
  })),
  'a link of version 2 in host style': sendEach(({ credentials }, { key, value }) => ({
    method: 'PUT',
    path: linkOf(credentials, 'PUT', key).replace(/^\/[^/]+/, ''),
    headers: { Host: `${key.split('/')[1]}.localhost` },
    body: value,
  })),
  multipart: (client, items) => Promise.all(items.map((item) => uploadParts(client, item))),
}

export const S3_READERS: Readonly<Record<string, Reader>> = {
  GET: sendEach((client, { key }) => signed(client, 'GET', key)),
  'pipelined GETs': (client, items) =>
    client.http.pipeline(items.map(({ key }) => signed(client, 'GET', key))),
  'pipelined ranges': (client, items) =>
    Promise.all(
      items.map(async (item) => Buffer.concat(await client.http.pipeline(rangesOf(client, item)))),
    ),
}
