/** The parser of workerd's answers, against the client of node:http. */
import { once } from 'node:events'
import { get } from 'node:http'
import { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AnswerParser } from '../../../hosting/http/answer-parser.ts'

const OK = 'HTTP/1.1 200 OK\r\n'
const CHUNKED = `${OK}transfer-encoding: chunked\r\n\r\n`

function parse(answer: string, sizes = [answer.length]) {
  const seen = { body: '' }
  const parser = new AnswerParser({
    head: (head) => Object.assign(seen, head),
    piece(bytes) {
      seen.body += bytes.toString('latin1')
    },
  })
  for (let at = 0, turn = 0; at < answer.length; turn++) {
    assert.not(parser.isComplete)
    const part = answer.slice(at, at + (sizes[turn % sizes.length] as number))
    parser.push(Buffer.from(part, 'latin1'))
    at += part.length
  }
  return { seen, parser }
}

async function parseWithNode(answer: string) {
  const socket = new Duplex({ read() {}, write: () => void socket.push(answer, 'latin1') })
  const [message] = await once(get({ createConnection: () => socket }), 'response')
  const { statusCode, statusMessage, rawHeaders } = message
  return { statusCode, statusMessage, rawHeaders, body: (await buffer(message)).toString('latin1') }
}

test('any answer, cut anywhere, reads as in node:http, and is complete with its last byte', async () => {
  const value = fc.string({
    unit: fc.constantFrom('a', ':', 'b c', 'd\te', '\xa0', '\x85', '\xff'),
  })
  const data = fc.string({
    unit: fc.constantFrom('\r\n', '0\r\n\r\n', '\0', '\xe9', OK),
    minLength: 1,
  })
  const parts = fc.record({
    before: fc.constantFrom('', 'HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n'),
    status: fc.constantFrom(200, 204, 205, 304, 404, 599),
    reason: value,
    headers: fc.array(fc.tuple(fc.constantFrom('Set-Cookie', 'x-content-length'), value)),
    pieces: fc.array(data),
    isChunked: fc.boolean(),
    trailer: fc.constantFrom('', 'x: y\r\n'),
    sizes: fc.array(fc.oneof(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: 900 })), {
      minLength: 1,
    }),
  })
  const agrees = fc.property(
    parts,
    async ({ before, status, reason, headers, pieces, isChunked, trailer, sizes }) => {
      const hasBody = status !== 204 && status !== 304
      const chunks = pieces.map(
        (piece) => `${piece.length.toString(16).toUpperCase()}\r\n${piece}\r\n`,
      )
      const body = isChunked ? `${chunks.join('')}0\r\n${trailer}\r\n` : pieces.join('')
      const framing = isChunked ? ['Transfer-Encoding', 'chunked'] : ['Content-Length', body.length]
      const lines = [...headers, framing].map((pair) => `${pair.join(': ')}\r\n`).join('')
      const answer = `${before}HTTP/1.1 ${status} ${reason}\r\n${lines}\r\n${hasBody ? body : ''}`
      const { seen, parser } = parse(answer, sizes)
      assert.equal(seen, await parseWithNode(answer))
      assert.ok(parser.isComplete && parser.keepsAlive)
    },
  )
  await fc.assert(agrees, { seed: 1, numRuns: 500 })
})

test('an answer whose end is in doubt is refused', () => {
  const lengths = [
    '-1',
    '1e3',
    '1, 1',
    '',
    '1\r\ncontent-length: 1',
    '1\r\ntransfer-encoding: chunked',
  ]
  for (const answer of [
    ...lengths.map((length) => `${OK}content-length: ${length}\r\n\r\n`),
    ...['-1\r\n', '0x1\r\n', '\r\n', '1\r\nab\r\n'].map((rest) => CHUNKED + rest),
    `${OK}\r\n`,
    `${OK}a: b\ncontent-length: 5\r\ncontent-length: 0\r\n\r\n`,
    `${OK}a: ${'b'.repeat(140_000)}`,
    'HTTP/1.1 101 Switching Protocols\r\n\r\n',
  ]) {
    assert.throws(() => parse(answer), /an answer must have/, answer.slice(0, 100))
  }
})

test('a connection is not kept after `close`, or after bytes beyond the answer', () => {
  for (const rest of ['Connection: Close\r\n\r\na', '\r\nab']) {
    const { seen, parser } = parse(`${OK}content-length: 1\r\n${rest}`)
    assert.equal([seen.body, parser.isComplete, parser.keepsAlive], ['a', true, false])
  }
})

test.run()
