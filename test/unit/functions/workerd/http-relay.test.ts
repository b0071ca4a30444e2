/** The relay between a client and a server of `node:http`. */
import { once } from 'node:events'
import { Agent, createServer as createHttpServer, request } from 'node:http'
import { connect, createServer } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../../base/streams.ts'
import { relayHttp, type Verdict } from '../../../../functions/workerd/cluster/http-relay.ts'

const host = '127.0.0.1'
const agent = new Agent({ keepAlive: true, maxSockets: 1 })
const judged: string[] = []
const served: unknown[] = []
const ports = { relay: 0, server: 0 }
const server = createHttpServer(async (incoming, outgoing) => {
  served.push(incoming.url)
  const body = await buffer(incoming)
  outgoing.setHeader('etag', '"1"').write('grün ')
  outgoing.end(body)
})
const VERDICTS: Record<string, Verdict> = {
  '/edit': (body) => `${body}edited`,
  '/spared': { etag: '2' },
  '/hidden': { status: 404, text: 'none' },
}
const relay = createServer((near) =>
  relayHttp(near, connect(ports.server, host), async (_, url) => {
    judged.push(url)
    if (url === '/fail') throw new Error('failed')
    return VERDICTS[url] ?? 'pass'
  }),
)

test.before(async () => {
  ports.server = await listenOnLoopback(server)
  ports.relay = await listenOnLoopback(relay)
})
test.before.each(() => {
  judged.length = served.length = 0
})
test.after(() => {
  agent.destroy()
  server.close()
  relay.close()
})

async function send(path: string, body?: string, port = ports.relay): Promise<string> {
  const method = body === undefined ? 'GET' : 'PUT'
  const [answer] = await once(request({ host, port, path, method, agent }).end(body), 'response')
  return `${answer.statusCode} ${answer.headers.etag} ${await text(answer)}`
}

test('bodies pass unchanged, also if they look like requests, and only the chosen answers change', async () => {
  const counts = [0, 1, 3000, 200_000]
  for (const count of counts) {
    const body = 'GET /hidden HTTP/1.1\r\n\r\n'.repeat(count)
    assert.ok((await send('/a', body)) === (await send('/a', body, ports.server)))
    assert.is(await send('/edit'), '200 "1" grün edited')
  }
  assert.equal(
    judged,
    counts.flatMap(() => ['/a', '/edit']),
  )
})

test('an answer in place of the server leaves no connection that the server would time out', async () => {
  const put = request({ host, port: ports.relay, path: '/spared', method: 'PUT', agent })
  const [answer] = await once(put.end('a'), 'response')
  assert.equal([answer.resume().headers.etag, answer.headers.connection], ['"2"', 'close'])
  assert.equal([await send('/a'), served], ['200 "1" grün ', ['/a']])
})

test('a request may arrive byte by byte', async () => {
  const socket = connect({ host, port: ports.relay, noDelay: true })
  const answer = text(socket)
  for (const letter of 'PUT /a HTTP/1.0\r\nContent-Length: 2\r\n\r\nhi')
    await sleep(1, socket.write(letter))
  assert.match(await answer, /^HTTP\/1.1 200 .*grün hi$/s)
})

test('the server sees no request that is refused, or whose end is unclear', async () => {
  assert.is(await send('/hidden'), '404 undefined none\n')
  for (const rest of [
    'fail HTTP/1.1',
    'a HTTP/1.1\r\ntransfer-encoding: chunked',
    'a HTTP/1.0\r\n\r\nGET /hidden HTTP/1.0',
  ]) {
    const socket = connect(ports.relay, host)
    socket.write(`GET /${rest}\r\nhost: a\r\n\r\n`)
    assert.is(await text(socket), '')
  }
  assert.equal(served, [])
})

test.run()
