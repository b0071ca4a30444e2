// timeout: 400 s
// long
/**
 * A caller sends a request and closes its sending side, as `nc -N` does. At each port it gets its
 * answer, and what a caller has left behind by closing both sides ends.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import aws4 from 'aws4'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY, NAMED_CERTIFICATES } from '../../support/network/certificate.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  NodeProcess,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type ProxyUrls, startProxy } from '../../support/process/proxy.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  endpointOf,
  raw,
} from '../../support/process/s3-cluster.ts'
import { fileWith } from '../etcd/programs.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const APP = `let open = 0
const pause = () => new Promise((resolve) => setTimeout(resolve, 200))
const bytes = (text) => new TextEncoder().encode(text)
export default { async fetch(request) {
  const { pathname } = new URL(request.url)
  if (pathname === '/open') return new Response('open ' + open)
  if (pathname === '/idle')
    return new Response(new ReadableStream({
      start(out) { open++; out.enqueue(bytes('idle')) },
      cancel() { open-- },
    }))
  const body = await request.text()
  await pause()
  return new Response(new ReadableStream({
    async start(out) { out.enqueue(bytes('got ')); await pause(); out.enqueue(bytes(body)); out.close() },
  }))
} }`
const DOMAIN = 'node.example'

async function dial(url: string): Promise<Socket> {
  const { port, protocol } = new URL(url)
  const to = { host: '127.0.0.1', port: Number(port), allowHalfOpen: true }
  const isTls = protocol === 'https:'
  const socket = isTls ? connectTls({ ...to, servername: DOMAIN, ca: AUTHORITY }) : connect(to)
  await once(socket, isTls ? 'secureConnect' : 'connect')
  return socket.setTimeout(DEADLINE_MS, () => socket.destroy(new Error(`${url} is silent`)))
}

const halfClosed = async (url: string, request: string) => text((await dial(url)).end(request))

function requestOf(line: string, headers: object, body = ''): string {
  const lines = Object.entries({ 'Content-Length': body.length, ...headers })
  return `${line} HTTP/1.1\r\n${lines.map((one) => `${one.join(': ')}\r\n`).join('')}\r\n${body}`
}

for (const runtime of ['node', 'bun', 'deno'] as const) {
  const test = suite(`half-closed connections on ${runtime}`)
  let home: AppNode
  let proxy: ProxyUrls
  let apis: string[]
  let s3s: string[]
  let apps: [url: string, host: string][]
  let token: string
  let keys: Credentials
  const toApi = (line: string, body = '') =>
    requestOf(line, { host: 'localhost', authorization: `Bearer ${token}` }, body)
  const ask = (path: string, body?: object) =>
    http(apis[0] as string, path, {
      headers: { authorization: `Bearer ${token}` },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
  const toS3 = (url: string, path: string, body: string) => {
    const request = { method: 'PUT', host: new URL(url).host, path, body }
    const { headers = {} } = aws4.sign({ ...request, service: 's3', region: 'us-east-1' }, keys)
    return requestOf(`PUT ${path}`, headers, body)
  }
  const stored = async (path: string) => `${(await raw(s3s[0], keys, { path })).body}`

  test.before(async () => {
    const listen = `127.0.0.1:${await freePort()}`
    const args = ['--s3', `127.0.0.1:${await freePort()}`]
    ;[home] = (await startApps([{ runtime, listen, args }])) as [AppNode]
    const engine = runtime === 'node' ? 'built-in' : 'workerd'
    await home.raft('deploy', projectOf('app', APP), '--engine', engine, '--public')
    const front = new NodeProcess({
      ...home.node.options,
      listen: '127.0.0.1:0',
      data: temporaryDirectory(),
      args: ['--no-lan', '--https', '127.0.0.1:0', '--http-port', '0'],
    })
    const { httpsPort } = await front.running.waitForEvent('https.listening')
    const [{ cert, key }] = NAMED_CERTIFICATES
    const add = ['domain', 'add', DOMAIN, '--cert', fileWith(cert), '--key', fileWith(key)]
    await eventually('the domain', async () => (await home.attempt(add)).code === 0)
    token = (await home.raft('token')).trim()
    keys = await asAdmin(home.node, (admin) =>
      addUser(admin, 'tester', { write: [{ bucket: '*' }] }),
    )
    const url = await home.node.url()
    proxy = await startProxy(['--connect', url, '--topic', TOPIC], { runtime })
    apis = [url, proxy.api]
    s3s = [await endpointOf(home.node), proxy.s3]
    apps = [
      [proxy.apps, 'app.localhost'],
      [`https://${DOMAIN}:${httpsPort}`, DOMAIN],
    ]
    // Bun cannot probe a connection that its HTTP server has accepted itself.
    if (runtime !== 'bun') apps.push([home.url, 'app.localhost'])
    await raw(s3s[0], keys, { method: 'PUT', path: '/box' })
  })
  test.after(cleanUp)

  test('the HTTP API answers each of several pipelined requests, and no cut one is applied', async () => {
    for (const url of apis) {
      const answers = await halfClosed(url, toApi('PUT /v1/kv/a', url) + toApi('GET /v1/kv/a'))
      assert.match(answers, /^HTTP\/1\.1 20\d .*"revision".*HTTP\/1\.1 200 /s)
      assert.ok(answers.endsWith(`\r\n\r\n${url}`), answers)
      const cut = await halfClosed(url, toApi('PUT /v1/kv/a', 'newer').slice(0, -1))
      assert.match(cut, /^HTTP\/1\.1 400 /)
      assert.is((await ask('/v1/kv/a')).text, url)
    }
  })

  test('a caller waits for a lock, and one that has gone leaves the queue', async () => {
    for (const [at, url] of apis.entries()) {
      const name = `lock-${at}`
      const { lease } = JSON.parse((await ask('/v1/locks/acquire', { name })).text)
      const waiters = (count: number) =>
        eventually(`${count} waiters`, async () => {
          const { queues } = JSON.parse((await ask(`/v1/locks?name=${name}`)).text)
          return queues[0].waiters.length === count
        })
      const acquire = toApi('POST /v1/locks/acquire', JSON.stringify({ name }))
      const gone = await dial(url)
      gone.write(acquire)
      await waiters(1)
      const answer = halfClosed(url, acquire)
      await waiters(2)
      gone.destroy()
      await waiters(1)
      await ask('/v1/locks/release', { lease })
      assert.match(await answer, /^HTTP\/1\.1 200 OK\r\n.*"token"/s)
    }
  })

  test('S3 stores a whole upload, and not a cut one', async () => {
    for (const url of s3s) {
      assert.match(await halfClosed(url, toS3(url, '/box/a', url)), /^HTTP\/1\.1 200 OK\r\n/)
      const cut = await halfClosed(url, toS3(url, '/box/a', 'newer').slice(0, -1))
      assert.match(cut, /^HTTP\/1\.1 400 .*IncompleteBody/s)
      assert.is(await stored('/box/a'), url)
    }
  })

  test('an upload is not stored if its caller had gone before the node read it', async () => {
    for (const url of s3s) {
      await raw(url, keys, { method: 'PUT', path: '/box/b', body: 'kept' })
      const socket = await dial(url)
      await pause(200)
      home.node.running.signal('SIGSTOP')
      await new Promise((sent) => socket.write(toS3(url, '/box/b', 'abandoned'), sent))
      socket.destroy()
      await pause(100)
      home.node.running.signal('SIGCONT')
      await pause(1500)
      assert.is(await stored('/box/b'), 'kept', url)
    }
  })

  test('an app answers at its port, through the proxy and at its domain', async () => {
    for (const [url, host] of apps) {
      const request = requestOf('POST /', { host }, 'this')
      await eventually(url, async () => {
        const socket = await dial(url)
        socket.write(requestOf('GET /open', { host, connection: 'close' }))
        return (await text(socket).catch(String)).includes('open 0')
      })
      const chunked = /^HTTP\/1\.1 200 .*\r\n0*4\r\ngot \r\n0*4\r\nthis\r\n0+\r\n\r\n$/s
      assert.match(await halfClosed(url, request), chunked, url)
      const plain = await halfClosed(url, request.replace('HTTP/1.1', 'HTTP/1.0'))
      assert.match(plain, /^HTTP\/1\.1 200 .*\r\n\r\ngot this$/s, url)
    }
  })

  if (runtime === 'node')
    test('an idle stream of an app ends when its caller has gone', async () => {
      const isOpen = (count: number) => async () =>
        (await halfClosed(home.url, requestOf('GET /open', { host: 'app.localhost' }))).includes(
          `open ${count}`,
        )
      for (const [url, host] of apps) {
        const socket = await dial(url)
        socket.resume().write(requestOf('GET /idle', { host }))
        await eventually('the stream', isOpen(1))
        await pause(100)
        socket.destroy()
        await eventually(`its end at ${url}`, isOpen(0))
      }
    })

  test.run()
}
