/**
 * Decodes the `aws-chunked` framing of a payload. Each chunk is
 * `SIZE[;chunk-signature=HEX] CRLF data CRLF`, and the last has the size 0. Trailers may follow it,
 * one `name:value` on each line.
 */
import { createHash, hash } from 'node:crypto'
import type { Bytes } from '../chunks/transfers.ts'
import { invalid, ObjectError } from '../errors.ts'
import type { Verifier } from './signature.ts'
import { splitAt } from './values.ts'

const LINE_BYTES_MAX = 256
const APART_MAX = 16
const TRAILER_BYTES_MAX = 2048
const TRAILER_SIGNATURE = 'x-amz-trailer-signature'

/**
 * Yields the data, and fills `trailers`. A chunk's signature is checked after its data, so nothing
 * may be committed before the end.
 */
export async function* decodeAwsChunked(
  source: Bytes,
  verifier: Verifier | null,
  trailers: Map<string, string>,
): AsyncGenerator<Uint8Array> {
  let state: 'size' | 'data' | 'data end' | 'trailers' = 'size'
  let text = ''
  let signature = ''
  let left = 0
  let digest = verifier && createHash('sha256')
  const endChunk = (): void => {
    if (digest !== null) verifier?.requireNext('PAYLOAD', digest.digest('hex'), signature)
    digest &&= createHash('sha256')
  }
  for await (const piece of source) {
    const found: Uint8Array[] = []
    for (let at = 0; at < piece.length;) {
      if (state === 'data') {
        const data = piece.subarray(at, at + left)
        at += data.length
        left -= data.length
        digest?.update(data)
        if (left === 0) state = 'data end'
        found.push(data)
        continue
      }
      text += String.fromCharCode(piece[at++] as number)
      if (text.length > (state === 'trailers' ? TRAILER_BYTES_MAX : LINE_BYTES_MAX))
        throw malformed('short', text)
      if (state === 'trailers' || piece[at - 1] !== 0x0a) continue
      if (state === 'size') {
        const match = /^([0-9a-f]{1,10})(?:;chunk-signature=(\w+))?\r\n$/i.exec(text)
        if (match === null) throw malformed('the size of a chunk in hex', text)
        left = Number.parseInt(match[1] as string, 16)
        signature = match[2] ?? ''
        state = left === 0 ? 'trailers' : 'data'
      } else if (text === '\r\n') state = 'size'
      else throw malformed("empty after a chunk's data", text)
      if (state !== 'data') endChunk()
      text = ''
    }
    // Each piece that is yielded costs several promises, so tiny chunks are joined.
    yield* found.length > APART_MAX ? [Buffer.concat(found)] : found
  }
  if (state !== 'trailers')
    throw new ObjectError(
      'IncompleteBody',
      'an aws-chunked body must end with a chunk of the size 0, but ends before it',
    )
  readTrailers(text, verifier, trailers)
}

function readTrailers(
  text: string,
  verifier: Verifier | null,
  trailers: Map<string, string>,
): void {
  // minio-go ends a trailer with a bare line feed, and puts an empty line before the signature.
  for (const line of text.split(/\r?\n/).filter(Boolean)) {
    if (!line.includes(':')) throw malformed('a trailer after the last chunk', line)
    const [name, value] = splitAt(line, ':')
    trailers.set(name.trim().toLowerCase(), value.trim())
  }
  const signature = trailers.get(TRAILER_SIGNATURE) ?? ''
  trailers.delete(TRAILER_SIGNATURE)
  if (trailers.size > 0)
    verifier?.requireNext(
      'TRAILER',
      hash('sha256', [...trailers].map((pair) => `${pair.join(':')}\n`).join('')),
      signature,
    )
}

function malformed(required: string, line: string): ObjectError {
  return invalid('a line of an aws-chunked body', required, line, 'IncompleteBody')
}
