/** What the host of functions reads from workerd. */
import * as fc from 'fast-check'
import { AnswerParser } from '../../../hosting/http/answer-parser.ts'
import { MalformedError } from '../../../protocol/bytes.ts'
import { type AnyRow, orNull, row } from './rows.ts'

/** A body of odd length is sent as a chunk, and any other with its length. */
function answerWith(body: string): Uint8Array {
  const rest =
    body.length % 2 === 0
      ? `content-length: ${body.length}\r\n\r\n${body}`
      : `transfer-encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`
  return new Uint8Array(Buffer.from(`HTTP/1.1 200 OK\r\n${rest}`, 'latin1'))
}

function bodyOf({ buffer, byteOffset, length }: Uint8Array): string | null {
  const pieces: string[] = []
  const parser = new AnswerParser({
    head() {},
    piece: (bytes) => pieces.push(bytes.toString('latin1')),
  })
  try {
    parser.push(Buffer.from(buffer, byteOffset, length))
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
  return parser.isComplete ? pieces.join('') : null
}

export const FUNCTION_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, string>({
    name: 'an answer of workerd',
    covers: ['hosting/http/answer-parser.ts#AnswerParser'],
    kind: 'bytes',
    values: fc.string({ maxLength: 200, size: 'max' }),
    encode: answerWith,
    decode: orNull(bodyOf),
  }),
]
