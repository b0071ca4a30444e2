/** The fast path for keys against node:http: it reads the same requests, gives the same answers, and hands a connection over whole. */
import { createServer } from 'node:http'
import { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readSimpleRequest } from '../../../../node/gateway/http/simple-request.ts'
import { closeLabs, eventually, openLab, Wire } from '../../../support/gateway-lab.ts'

function requestOf(line: string, headers: readonly string[] = [], body = ''): string {
  const length = body === '' ? [] : [`Content-Length: ${body.length}`]
  return [`${line} HTTP/1.1`, 'Host: localhost', ...headers, ...length, '', body].join('\r\n')
}

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')
const HEALTH = requestOf('GET /healthz')
const statusesOf = ({ text }: Wire): string[] => text.match(/(?<=HTTP\/1\.1 )\d{3}/g) ?? []

/** Sends the request, and returns its whole answer. */
async function ask(wire: Wire, request: string): Promise<string> {
  wire.text = ''
  wire.socket.write(bytesOf(request))
  return eventually('a whole answer', () => {
    const bodyStart = wire.text.indexOf('\r\n\r\n') + 4
    const length = Number(/content-length: (\d+)/.exec(wire.text)?.[1] ?? 0)
    return bodyStart >= 4 && wire.text.length >= bodyStart + length && wire.text
  })
}

/** Every request that node:http finds in the bytes, and every error. */
async function readByNode(bytes: Buffer): Promise<unknown[]> {
  const found: unknown[] = []
  const server = createServer((request, { shouldKeepAlive }) => {
    const { method, url, headers } = request
    const read = { method, url, headers: { ...headers }, body: '', shouldKeepAlive }
    request.on('data', (chunk: Buffer) => {
      read.body += chunk.toString('latin1')
    })
    request.on('end', () => found.push(read)).on('error', () => {})
  })
  server.on('clientError', (error) => found.push(error))
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  server.emit('connection', socket)
  socket.push(bytes)
  await nextTurn()
  socket.destroy()
  return found
}

const fast = suite('the fast path')
fast.after.each(closeLabs)

fast('accepts only what node:http reads in the same way', async () => {
  const header = fc.constantFrom(
    ...['Accept: */*', 'accept: a', 'X-A:   b c  ', 'X-B: ', 'X-C:d', 'X-D : e', ' folded'],
    ...['Connection: Keep-Alive', 'Connection: close', 'Proxy-Connection: close', 'Host: b'],
    ...['Transfer-Encoding: chunked', 'Content-Length: 0', 'Content-Length: +0', 'Upgrade: a'],
    ...[
      'Expect: a',
      'Set-Cookie: a',
      'Constructor: a',
      '__proto__: a',
      'X-E: \ta\t',
      'X-F: \xe9\xa0',
    ],
  )
  const damage = fc.record({
    at: fc.nat(120),
    removed: fc.nat(2),
    added: fc.oneof(
      fc.constantFrom('', '\r', '\n', '\r\n', '\0', '\x7f', '\xff', '\t', ' ', ':', '0'),
      fc.string({ maxLength: 1 }),
    ),
  })
  const requests = fc.record({
    method: fc.constantFrom('GET', 'PUT', 'DELETE'),
    key: fc.string({ maxLength: 4 }),
    headers: fc.array(header, { maxLength: 2 }),
    body: fc.constantFrom('', 'a', '\xff\r\n\r\n', '0\r\n\r\n', HEALTH),
    damages: fc.array(damage, { maxLength: 2 }),
  })
  let accepted = 0
  const property = fc.asyncProperty(requests, async ({ method, key, headers, body, damages }) => {
    const text = damages.reduce(
      (all, { at, removed, added }) => all.slice(0, at) + added + all.slice(at + removed),
      requestOf(`${method} /v1/kv/${key}`, headers, body),
    )
    const read = readSimpleRequest(bytesOf(text))
    if (read === null) return
    accepted++
    const expected = { ...read, body: Buffer.from(read.body).toString('latin1') }
    assert.equal(await readByNode(bytesOf(text)), [{ ...expected, shouldKeepAlive: true }])
  })
  await fc.assert(property, { seed: 29, numRuns: 2000 * Number(process.env.FUZZ_RUNS ?? 1) })
  assert.ok(accepted > 200, `${accepted} were accepted`)
})

fast('answers with the bytes of node:http', async () => {
  const allBytes = String.fromCharCode(...Array.from({ length: 256 }, (_, at) => at))
  const requests = [
    requestOf('PUT /v1/kv/a%ff', ['Content-Type: image/png'], allBytes),
    requestOf('GET /v1/kv/a%ff?consistency=stale', ['Origin: http://localhost']),
    requestOf('GET /v1/kv/a%ff', ['If-None-Match: "1"']),
    requestOf('POST /v1/kv/a%ff', [], allBytes.repeat(20)),
    requestOf('GET /v1/kv/a%ff'),
    requestOf('PATCH /v1/kv/count', [], '5'),
    requestOf('DELETE /v1/kv/a%ff', ['If-Match: "9"']),
    requestOf('DELETE /v1/kv/a%ff?dryRun'),
    requestOf('GET /v1/kv/absent'),
    requestOf('GET /v1/kv/a', ['Authorization: Bearer wrong']),
    requestOf('GET /v1/kv/a', ['Via: proxy']),
    requestOf('GET /v1/kv/a', ['Origin: http://example.com']),
    requestOf('GET /v1/kv/a').replace('localhost', 'example.com'),
  ]
  const [direct, handed] = [new Wire((await openLab()).port), new Wire((await openLab()).port)]
  await ask(handed, HEALTH)
  const statuses: string[] = []
  for (const request of requests) {
    assert.ok(readSimpleRequest(bytesOf(request)), request)
    const [own, other] = [await ask(direct, request), await ask(handed, request)]
    const DATE = /Date: \w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT/
    assert.is(own.replace(DATE, 'Date'), other.replace(DATE, 'Date'))
    statuses.push(...statusesOf(direct))
  }
  assert.is(statuses.join(' '), '200 200 304 200 200 200 412 400 404 401 401 403 403')
})

fast('requests that come during a write wait for it, on either path', async () => {
  const { service, port } = await openLab()
  const wire = new Wire(port)
  wire.socket.setNoDelay()
  await ask(wire, requestOf('PUT /v1/kv/a', [], 'first'))
  const read = requestOf('GET /v1/kv/a')
  for (const [value, behind] of Object.entries({ second: read, third: read + read })) {
    service.holding = true
    wire.text = ''
    wire.send(requestOf('PUT /v1/kv/a', [], value))
    await eventually('the write', () => service.held.length > 0)
    await new Promise((sent) => wire.socket.write(behind, sent))
    await nextTurn()
    await nextTurn()
    assert.is(service.held.length, 1)
    service.release()
    await wire.shows(new RegExp(`revision(.*${value}){${behind.length / read.length}}$`, 's'))
  }
})

fast('a request in two pieces goes to node:http, wherever it is cut', async () => {
  const { port } = await openLab()
  const put = requestOf('PUT /v1/kv/a', [], 'value')
  for (const cut of [1, 20, put.length - 6, put.length - 5, put.length - 1]) {
    const wire = new Wire(port)
    await ask(wire, requestOf('DELETE /v1/kv/a'))
    await new Promise((sent) => wire.socket.write(put.slice(0, cut), sent))
    await nextTurn()
    await nextTurn()
    assert.match(await ask(wire, put.slice(cut)), '{"revision"')
    assert.match(await ask(wire, requestOf('GET /v1/kv/a')), /value$/)
  }
})

fast('a client that goes gives up its request', async () => {
  const { service, port } = await openLab()
  service.holding = true
  for (const [before, leave] of (['end', 'resetAndDestroy'] as const).entries()) {
    const wire = new Wire(port)
    wire.send(requestOf('GET /v1/kv/a'))
    await eventually('the read', () => service.held.length > before)
    wire.socket[leave]()
    await eventually('its end', () => service.cancelled > before && wire.closed)
  }
})

fast('a node that stops answers, and closes the connection', async () => {
  const { service, gateway, port } = await openLab()
  service.holding = true
  const wire = new Wire(port)
  wire.send(requestOf('GET /v1/kv/a'))
  await eventually('the read', () => service.held.length > 0)
  await Promise.all([gateway.close(), wire.ended()])
  assert.match(wire.text, /^HTTP\/1.1 503 .*connection: close.*"closing"/s)
  assert.not.match(wire.text, /keep-alive/i)
})

fast(
  'an idle connection is closed, but not one that waits for an answer or was handed over',
  async () => {
    const { service, port } = await openLab({ limits: { keepAliveMs: 1 } })
    const [waiting, watching, idle] = [new Wire(port), new Wire(port), new Wire(port)]
    const read = requestOf('GET /v1/kv/a')
    await ask(watching, read)
    await ask(watching, requestOf('GET /v1/watch?key=a'))
    await ask(waiting, read)
    service.holding = true
    const answer = ask(waiting, read)
    await eventually('the read', () => service.held.length > 0)
    await ask(idle, requestOf('GET /v1/kv/%'))
    await idle.ended()
    service.release()
    assert.match(await answer, '404')
    assert.not.ok(watching.closed)
  },
)

fast.run()
