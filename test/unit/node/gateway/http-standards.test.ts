/**
 * The gateway against RFC 9110, RFC 9112 and the draft of Idempotency-Key. Each test names its
 * section.
 */
import { deflateSync, gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  closeLabs,
  type HttpCall,
  http,
  type Lab,
  openLab,
  TOKENS,
  Wire,
} from '../../../support/gateway-lab.ts'
import { seededBytes } from '../../../support/seeded-bytes.ts'

type Headers = NonNullable<HttpCall['headers']>

function put(lab: Lab, body: string | Uint8Array, headers: Headers = {}) {
  return http(lab, '/v1/kv/a', { method: 'PUT', body, headers })
}

async function stored(lab: Lab): Promise<string> {
  return (await http(lab, '/v1/kv/a')).text
}

/** All that the node answers before it closes the connection. */
async function sendRaw(lab: Lab, request: string): Promise<string> {
  const wire = new Wire(lab.port)
  wire.send(request)
  await wire.ended()
  return wire.text
}

const standards = suite('HTTP standards')
standards.after.each(closeLabs)

standards('9110, 7.8: an offer to upgrade to another protocol is ignored', async () => {
  const lab = await openLab()
  const h2c = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAEA' }
  const large = 'x'.repeat(200_000)
  assert.is((await put(lab, large, h2c)).status, 200)
  assert.is((await http(lab, '/v1/kv/a', { headers: h2c })).text, large)
  await put(lab, 'in chunks', { ...h2c, 'transfer-encoding': 'chunked' })
  const tls = { connection: 'upgrade', upgrade: 'TLS/1.2' }
  assert.is((await http(lab, '/v1/kv/a', { headers: tls })).text, 'in chunks')
})

standards('9110, 8.4: a compressed body is decoded, within the limit', async () => {
  const lab = await openLab({ limits: { valueBytesMax: 10_000 } })
  const gzip = { 'content-encoding': 'gzip' }
  await put(lab, gzipSync('{"a":1}'), { ...gzip, 'content-type': 'application/json' })
  assert.is(await stored(lab), '{"a":1}')
  const noise = seededBytes(10_000)
  await put(lab, gzipSync(noise), gzip)
  assert.equal((await http(lab, '/v1/kv/a')).bytes, noise)
  const body = deflateSync('{"then": [{"op": "put", "key": "a", "value": "kept"}]}')
  await http(lab, '/v1/txn', { method: 'POST', body, headers: { 'content-encoding': 'Deflate' } })
  const bomb = await put(lab, gzipSync(Buffer.alloc(10_001)), gzip)
  assert.equal([bomb.status, bomb.json.maybeApplied], [413, false])
  assert.match(bomb.json.detail, '10000')
  const whole = gzipSync('whole')
  for (const damaged of ['plain', whole.subarray(0, -4), Buffer.concat([whole, Buffer.of(0, 1)])]) {
    assert.is((await put(lab, damaged, gzip)).status, 400)
  }
  for (const coding of ['zstd', 'gzip, gzip', 'constructor']) {
    const { status, headers } = await put(lab, whole, { 'content-encoding': coding })
    assert.equal([status, headers['accept-encoding']], [415, 'gzip, deflate'])
  }
  assert.is((await put(lab, whole, { 'transfer-encoding': 'gzip, chunked' })).status, 501)
  assert.is(await stored(lab), 'kept')
  assert.is((await put(lab, 'x', { 'content-encoding': 'identity' })).status, 200)
})

standards('9110, 13.1: each pair of conditions, on an absent and on a present key', async () => {
  const lab = await openLab()
  // A longer key, which a lookup by prefix could take for the absent one.
  await http(lab, '/v1/kv/ab', { method: 'PUT' })
  const rows: readonly (readonly [match: string, none: string, absent: 0 | 1, present: 0 | 1])[] = [
    ['"999", "R"', '', 0, 1],
    ['"998","999"', '', 0, 0],
    ['W/"R"', '', 0, 0],
    ['"a,b", "R"', '', 0, 1],
    ['"0", "999"', '', 0, 0],
    ['', '"999"', 1, 1],
    ['', '"999", W/"R"', 1, 0],
    ['*', '"999"', 0, 1],
    ['*', '"R"', 0, 0],
    ['*', '*', 0, 0],
    ['"R", "998", "999"', '"R"', 0, 0],
  ]
  for (const [match, none, ...holds] of rows) {
    for (const [isPresent, wanted] of holds.entries()) {
      const { revision } = (await put(lab, 'old')).json
      if (!isPresent) await http(lab, '/v1/kv/a', { method: 'DELETE' })
      const given = Object.entries({ 'if-match': match, 'if-none-match': none })
        .filter(([, tags]) => tags !== '')
        .map(([name, tags]) => [name, tags.replace('R', revision)])
      const { status, headers } = await put(lab, 'new', Object.fromEntries(given))
      const after = await http(lab, '/v1/kv/a')
      assert.equal(
        [status, after.text === 'new', headers.etag],
        [wanted ? 200 : 412, wanted === 1, after.headers.etag],
        `${match} | ${none} | ${isPresent}`,
      )
    }
  }
})

standards('9110, 13.1.1: a list of tags guards every method, once and atomically', async () => {
  const lab = await openLab()
  await put(lab, '1', { 'content-type': 'text/x-count' })
  const send = (method: string, tags: string, more: HttpCall = {}) =>
    http(lab, '/v1/kv/a', { method, ...more, headers: { 'if-match': tags, ...more.headers } })
  const racing = await Promise.all(
    [1, 2, 3].map(() => send('PATCH', '"9", "1"', { body: '4\r\n' })),
  )
  assert.equal(racing.map(({ status }) => status).sort(), [200, 412, 412])
  assert.equal(racing.find(({ status }) => status === 200)?.json, { revision: 2, value: 5 })
  const once = { body: 'x', headers: { 'idempotency-key': 'k' } }
  for (const _ of [1, 2]) assert.is((await send('POST', '"2", "3"', once)).json.revision, 3)
  assert.is((await send('POST', '"2", "4"', once)).status, 422)
  assert.is(await stored(lab), '5x')
  const many = Array.from({ length: 129 }, (_, at) => `"${at + 1}"`)
  assert.match((await send('DELETE', many.join())).json.detail, '128')
  assert.equal((await send('DELETE', '"1", "3"')).json, { revision: 4, deleted: true })
})

standards(
  '9110, 13.1.1 and 13.2.1: If-Match on a read is strong, and 404 comes first',
  async () => {
    const lab = await openLab()
    const get = (tags: string) => http(lab, '/v1/kv/a', { headers: { 'if-match': tags } })
    assert.is((await get('"1"')).status, 404)
    await put(lab, 'x')
    assert.equal([(await get('W/"1"')).status, (await get('"2", "1"')).status], [412, 200])
  },
)

standards('9110, 9.3.2 and 10.1.1: HEAD of a watch, and Expect in HTTP/1.0', async () => {
  const lab = await openLab()
  const head = await http(lab, '/v1/watch', { method: 'HEAD' })
  assert.equal([head.status, head.headers['content-type']], [200, 'text/event-stream'])
  const fields = `Authorization: Bearer ${TOKENS.write}\r\nExpect: 100-continue\r\nContent-Length: 1`
  assert.match(await sendRaw(lab, `PUT /v1/kv/a HTTP/1.0\r\n${fields}\r\n\r\nx`), /^HTTP\/1.1 200/)
})

standards('9112, 3.2: an absolute target replaces Host, and OPTIONS takes *', async () => {
  const lab = await openLab()
  const foreign = { method: 'PUT', body: 'x', headers: { host: 'other.example' } }
  assert.is((await http(lab, `HTTP://localhost:${lab.port}/v1/kv/a`, foreign)).status, 200)
  assert.is((await http(lab, 'http://127.0.0.1/v1/kv?pref%69x=b')).json.items.length, 0)
  assert.is((await http(lab, 'http://other.example/v1/kv/a')).status, 403)
  assert.is((await http(lab, 'http://localhost@other.example/v1/kv/a')).status, 400)
  assert.is((await http(lab, '*', { method: 'OPTIONS' })).status, 204)
})

standards('a request that does not parse gets a problem, with the limit', async () => {
  const lab = await openLab()
  const long = await sendRaw(lab, `PUT /v1/kv/${'k'.repeat(35_000)} HTTP/1.1\r\n\r\n`)
  assert.match(long, /^HTTP\/1.1 431 .*"too-large".*34816 bytes.*"maybeApplied":false/s)
  assert.match(await sendRaw(lab, 'GET /v1/kv/café HTTP/1.1\r\n\r\n'), /400 .*percent-encoded/s)
  const write = 'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n'
  assert.not.match(await sendRaw(lab, `${write}garbage\r\n\r\n`), /^HTTP\/1.1 400/)
  const roomy = await openLab({ limits: { keyBytesMax: 8192 } })
  assert.is((await http(roomy, `/v1/kv/${'%FF'.repeat(8192)}`, { method: 'PUT' })).status, 200)
})

standards('an Idempotency-Key in quotes is the key without them', async () => {
  const lab = await openLab()
  const revisionWith = async (key: string) =>
    (await put(lab, 'x', { 'idempotency-key': key })).json.revision
  const keys = ['"a b"', '"a b";v=1', '"k"', 'k', '"q\\"\\\\"', 'q"\\', `"${'k'.repeat(255)}"`]
  const revisions = []
  for (const key of [...keys, '""', '"a", "b"']) revisions.push(await revisionWith(key))
  assert.equal(revisions, [1, 1, 2, 2, 3, 3, 4, undefined, undefined])
})

standards('a page can read a 401', async () => {
  const lab = await openLab({ requireToken: true })
  const origin = 'https://app.example'
  for (const more of [{}, { authorization: 'Bearer wrong' }]) {
    const { status, headers } = await http(lab, '/v1/kv/a', { headers: { origin, ...more } })
    assert.equal([status, headers['access-control-allow-origin']], [401, origin])
    assert.match(String(headers['access-control-expose-headers']), 'WWW-Authenticate')
  }
})

standards.run()
