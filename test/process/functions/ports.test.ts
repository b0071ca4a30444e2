// timeout: 300 s
// long
/**
 * What callers see on a function's own port and on the shared port: both must behave alike.
 * `FUNCTIONS_ON=deno` chooses the node's runtime.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { randomTopic } from '../../../options/topic.ts'
import { freePort } from '../../support/free-port.ts'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  LOCAL_CERTIFICATE,
} from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  http,
  NodeProcess,
  type RuntimeName,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { childrenOf, FunctionNode } from './function-node.ts'

const APP = `let left = 0
const text = (value) => new TextEncoder().encode(value)
export default {
  async fetch(request) {
    const { pathname } = new URL(request.url)
    const { headers } = request
    switch (pathname.split('/').pop()) {
      case 'caller':
        return new Response([request.url, headers.get('cf-connecting-ip'), headers.get('x-raft-p2p-peer')].join(' '))
      case 'refuse': return new Response('no', { status: 401 })
      case 'hash': return new Response(Buffer.from(await crypto.subtle.digest('SHA-256', await request.arrayBuffer())).toString('hex'))
      case 'cookie': return new Response('set', { headers: { 'set-cookie': headers.get('cookie') } })
      case 'huge': return new Response('', { headers: { huge: 'h'.repeat(140000) } })
      case 'name': return new Response('file', { headers: { 'content-disposition': headers.get('name') } })
      case 'quiet':
        request.signal.addEventListener('abort', () => left++)
        return new Response(new ReadableStream(), { headers: { name: headers.get('name') ?? '' } })
      case 'fetch': return fetch(headers.get('url')).catch(() => new Response('not trusted'))
      case 'left': return new Response('left ' + left)
      case 'stream': return new Response(new ReadableStream({ start(c) { c.enqueue(text('one ')); setTimeout(() => { c.enqueue(text('two')); c.close() }, 20) } }))
      case 'broken': return new Response(new ReadableStream({ start(c) { c.enqueue(text('half')); setTimeout(() => c.error(new Error('on purpose')), 20) } }))
      case 'socket': {
        const [client, server] = Object.values(new WebSocketPair())
        server.accept()
        server.addEventListener('message', ({ data }) => server.send(data + ' from ' + headers.get('cf-connecting-ip')))
        return new Response(null, { status: 101, webSocket: client })
      }
      default: return new Response('at ' + pathname)
    }
  },
}`
const UPLOAD = Buffer.alloc(5_000_000, 'u')
/** The proxy that the node trusts. macOS has no second loopback address. */
const PROXY = process.platform === 'linux' ? '127.0.0.2' : null

/** Speaks HTTP byte by byte, since clients hide what these tests are about. */
class Caller {
  received = ''
  readonly socket: Socket

  constructor(port: number, localAddress = '127.0.0.1') {
    this.socket = connect({ port, host: '127.0.0.1', localAddress }).setEncoding('latin1')
    this.socket.on('error', () => {})
    this.socket.on('data', (text) => {
      this.received += text
    })
  }

  send(line: string, ...headers: string[]): this {
    const host = headers.some((one) => one.startsWith('host:')) ? [] : ['host: app.example']
    this.received = ''
    this.socket.write([`${line} HTTP/1.1`, ...host, ...headers, '', ''].join('\r\n'), 'latin1')
    return this
  }

  until(wanted: string): Promise<string> {
    const what = (): string =>
      `${JSON.stringify(wanted.slice(0, 99))} in ${this.received.slice(0, 999)}`
    return eventually(what, () => this.received.includes(wanted) && this.received)
  }

  async closed(): Promise<string> {
    await eventually(`the close after ${this.received}`, () => this.socket.closed)
    return this.received
  }
}

const ports = suite('ports of functions')
let host: FunctionNode
const where = { own: 0, shared: 0 }
const callers: Caller[] = []

function call(port: number, from?: string): Caller {
  callers.push(new Caller(port, from))
  return callers.at(-1) as Caller
}

function onBoth(name: string, test: (port: number) => Promise<void>): void {
  for (const kind of ['own', 'shared'] as const) ports(`${kind}: ${name}`, () => test(where[kind]))
}

ports.before(async () => {
  const runtime = (process.env.FUNCTIONS_ON ?? 'node') as RuntimeName
  const args = ['--functions-trust-proxy', '127.0.0.2,10.0.0.0/8']
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, 'ca.pem'), AUTHORITY)
  const env = { NODE_EXTRA_CA_CERTS: 'ca.pem', DENO_CERT: undefined }
  host = await new FunctionNode({ runtime, args, cwd, env }).ready()
  where.shared = Number(new URL(host.url).port)
  where.own = await freePort()
  const { urls } = await host.deploy('app', APP, { port: where.own, hosts: ['app.example'] })
  assert.equal(urls, [
    `http://127.0.0.1:${where.own}/`,
    `http://app.example:${where.shared}/`,
    `http://app.localhost:${where.shared}/`,
    `${host.url}/fn/app/`,
  ])
})

ports.after(async () => {
  for (const { socket } of callers) socket.destroy()
  await host.stop()
  await cleanUp()
})

ports('a host name owns every path, and each request of a connection is routed', async () => {
  await host.deploy('other', `export default { fetch: () => new Response('the other') }`)
  const caller = call(where.shared)
  await caller.send('GET /fn/other/', 'host: App.Example.:8080').until('at /fn/other/')
  await caller.send('GET /fn/other/', 'host: node.example').until('the other')
  await caller.send('GET /', 'host: other.localhost').until('the other')
  await caller.send('GET /fn/app/a%2Fb', 'host: node.example').until('at /fn/app/a%2Fb')
  assert.match(await caller.send('GET /', 'host: node.example').until('no function'), ' 404 ')
  await call(where.own).send('GET /fn/other/', 'host: other.localhost').until('at /fn/other/')
})

onBoth('keep-alive, lengths, HEAD and pipelining', async (port) => {
  const caller = call(port)
  const first = await caller.send('GET /a').until('at /a')
  assert.match(first, /content-length: 5\r\n/i)
  assert.not.match(first, /connection: close|chunked/i)
  caller.send('HEAD /head').send('POST /stream').send('GET /b')
  const all = await caller.until('at /b')
  assert.match(all, /^HTTP.+?\r\n\r\nHTTP.+one .*two.+HTTP.+at \/b$/s, all)
})

onBoth('HTTP/1.0 without a Host gets no chunks', async (port) => {
  const caller = call(port)
  caller.socket.write('GET /fn/app/stream HTTP/1.0\r\n\r\n')
  assert.match(await caller.closed(), /^HTTP\/1.1 200 .+\r\n\r\none two$/s)
})

onBoth('uploads: with Expect, in chunks, and with an offer of h2c', async (port) => {
  const caller = call(port)
  const hash = createHash('sha256').update(UPLOAD).digest('hex')
  const length = `content-length: ${UPLOAD.length}`
  await caller.send('PUT /hash', length, 'expect: 100-continue').until('100 Continue')
  caller.socket.write(UPLOAD)
  assert.is((await caller.until(hash)).match(/100 Continue/g)?.length, 1)
  caller.send('DELETE /hash', 'transfer-encoding: chunked')
  caller.socket.write(`${UPLOAD.length.toString(16)}\r\n${UPLOAD}\r\n0\r\n\r\n`)
  await caller.until(hash)
  caller.send('POST /hash', length, 'connection: upgrade', 'upgrade: h2c').socket.write(UPLOAD)
  await caller.until(hash)
})

onBoth('an answer before the upload is read arrives, and the connection goes on', async (port) => {
  const length = `content-length: ${UPLOAD.length}`
  const caller = call(port)
  for (let round = 0; round < 3; round++) {
    caller.send('POST /refuse', length).socket.write(UPLOAD)
    await caller.until(' 401 ')
    await caller.send('GET /next').until('at /next')
  }
  await caller.send('POST /refuse', length).until(' 401 ')
  caller.socket.write(UPLOAD)
  await caller.send('GET /next').until('at /next')
  // As Python's urllib does: it reads only when it has sent all.
  const closing = call(port).send('POST /refuse', length, 'connection: close')
  closing.socket.pause()
  assert.not.ok(await new Promise((resolve) => closing.socket.write(UPLOAD, resolve)))
  closing.socket.resume()
  assert.match(await closing.closed(), ' 401 ')
})

onBoth('a stream sends its headers at once, and learns that its caller has left', async (port) => {
  const other = call(port)
  const left = async () =>
    Number(/left (\d)/.exec(await other.send('GET /left').until('left '))?.[1])
  const before = await left()
  const caller = call(port).send('GET /quiet')
  await caller.until('\r\n\r\n')
  caller.socket.destroy()
  await eventually('the abort', async () => (await left()) === before + 1)
})

onBoth('a stream that breaks off does not look complete', async (port) => {
  assert.not.match(await call(port).send('GET /broken').closed(), /\r\n0\r\n\r\n$/)
})

onBoth('large headers and bytes beyond ASCII pass; a refusal names the limit', async (port) => {
  const cookie = `a=${'c'.repeat(20_000)}`
  await call(port).send('GET /cookie', `cookie: ${cookie}`).until(cookie)
  const name = Buffer.from('grüße 世界').toString('latin1')
  for (const path of ['name', 'quiet']) {
    await call(port).send(`GET /${path}`, `name: ${name}`).until(name)
  }
  const refusal = await call(port)
    .send('GET /', `cookie: ${'c'.repeat(1_000_000)}`)
    .closed()
  assert.match(refusal, /^HTTP\/1.1 431 .+at most 131072 bytes/s)
  assert.match(await call(port).send('GET /a b').closed(), /^HTTP\/1.1 400 /)
})

ports('shared: oversized headers of a response name the limit', async () => {
  assert.match(await call(where.shared).send('GET /huge').until('131072 bytes'), ' 502 ')
})

onBoth('WebSockets', async (port) => {
  const open = (path: string) =>
    new WebSocket(`ws://127.0.0.1:${port}/${path}`, { headers: { host: 'app.example' } })
  const socket = open('socket')
  await once(socket, 'open')
  socket.send('hello')
  assert.is(`${await once(socket, 'message')}`, 'hello from 127.0.0.1,false')
  socket.close()
  await once(socket, 'close')
  assert.match(`${await once(open('refuse'), 'error')}`, '401')
})

onBoth('only a trusted proxy can name the caller and the scheme', async (port) => {
  const claims = [
    'cf-connecting-ip: 192.0.2.1',
    'x-raft-p2p-peer: guess 127.0.0.2',
    'x-forwarded-for: 192.0.2.2, 198.51.100.7, 10.1.1.1',
    'x-forwarded-proto: https',
  ]
  const seen = async (target: string, from?: string) =>
    (
      await call(port, from)
        .send(`GET ${target}`, ...claims)
        .until('/caller ')
    )
      .split('\n')
      .at(-1)
  assert.is(await seen('/caller'), 'http://app.example/caller 127.0.0.1 ')
  assert.is(await seen('https://app.example/caller'), 'http://app.example/caller 127.0.0.1 ')
  if (PROXY === null) return
  assert.is(await seen('/caller', PROXY), 'https://app.example/caller 198.51.100.7 ')
  assert.is(await seen('/caller', '127.0.0.3'), 'http://app.example/caller 127.0.0.3 ')
})

ports("a function trusts the node's extra certificate authority, and no other", async () => {
  const unknown = { cert: CERTIFICATE, key: CERTIFICATE_KEY }
  for (const [keys, wanted] of [
    [LOCAL_CERTIFICATE, 'over TLS'],
    [unknown, 'not trusted'],
  ] as const) {
    const server = createTlsServer(keys, (_, response) => response.end('over TLS'))
    await once(server.listen(0, '127.0.0.1').unref(), 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    await host.deploy('app', APP, { port: where.own, hosts: ['app.example'], allowed: [address] })
    const url = `url: https://${address}/`
    await call(where.own).send('GET /fetch', url).until(wanted)
    server.close().closeAllConnections()
  }
})

ports('an address that is taken is reported, and served once it is free', async () => {
  const squatter = createServer().listen(0, '127.0.0.1')
  await once(squatter, 'listening')
  const { port } = squatter.address() as AddressInfo
  const code = `export default { fetch: () => new Response('the late one') }`
  const taken = await host.deploy('late', code, { port, hosts: ['app.example'] })
  squatter.close()
  assert.equal(taken.problems, [
    `port ${port} is in use on this machine, by another program or another node`,
    'the host name app.example belongs to the function app',
  ])
  await host.statusOf('late', ({ problems }) => problems.length === 1)
  await call(port).send('GET /').until('the late one')
  const twice = await host.deploy('late', code, { port: where.own })
  assert.equal(twice.problems, [`port ${where.own} belongs to the function app`])
  assert.match(`${await once(connect(port, '127.0.0.1'), 'error')}`, 'ECONNREFUSED')
})

ports('the port before stays open until the new one is', async () => {
  const squatter = createServer().listen(0, '127.0.0.1')
  await once(squatter, 'listening')
  const before = await freePort()
  const { port } = squatter.address() as AddressInfo
  const saying = (text: string) => `export default { fetch: () => new Response('${text}') }`
  await host.deploy('moving', saying('first'), { port: before })
  await host.deploy('moving', saying('second'), { port })
  await call(before).send('GET /').until('second')
  squatter.close()
  await host.statusOf('moving', ({ problems }) => problems.length === 0)
  await call(port).send('GET /').until('second')
  assert.match(`${await once(connect(before, '127.0.0.1'), 'error')}`, 'ECONNREFUSED')
})

ports('colours are left out of the log', async () => {
  await host.deploy(
    'loud',
    `console.log('status \\x1b[32m200\\x1b[0m'); export default { fetch() {} }`,
  )
  await host.node.running.waitForEvent('functions', ({ text }) => text === 'loud: status 200')
})

ports('a node does not start with a malformed proxy', async () => {
  const start = ['join', TOPIC, '--listen', '127.0.0.1:0', '--functions', '127.0.0.1:0']
  const proxy = await raft([...start, '--functions-trust-proxy', '10.0.0.0/33'])
  assert.is(proxy.code, 2)
  assert.match(proxy.stderr, /--functions-trust-proxy takes .+10.0.0.0\/33/)
})

const onLinux = process.platform === 'linux' ? ports : ports.skip
for (const runtime of ['bun', 'deno'] as const) {
  onLinux(`on ${runtime} a node is ready once the shared port is open, or cannot be`, async () => {
    const port = await freePort()
    const own = runtime === 'bun' ? ['--functions-unconfined'] : []
    const args = ['--expect', '1', '--functions', `127.0.0.1:${port}`, ...own]
    const start = (): NodeProcess =>
      new NodeProcess({ runtime, data: temporaryDirectory(), topic: randomTopic(), args })
    const first = start()
    const url = await first.url()
    const hostPid = await eventually('the host', () => childrenOf(first.pid)[0])
    process.kill(hostPid, 'SIGSTOP')
    try {
      await eventually('only the port is missing', async () => {
        const { status, text } = await http(url, '/readyz')
        return status === 200 || text.includes('port of its apps')
      })
      assert.is((await http(url, '/readyz')).status, 503)
    } finally {
      process.kill(hostPid, 'SIGCONT')
    }
    await first.ready()
    assert.is((await http(`http://127.0.0.1:${port}`, '/fn/none/')).status, 404)
    // The first node has taken the port.
    const second = start()
    await second.ready()
    await Promise.all([first.stop(), second.stop()])
  })
}

ports.run()
