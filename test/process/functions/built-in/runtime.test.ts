// timeout: 300 s
// long
/**
 * The built-in engine, where workerd cannot be the reference: stack traces, ticks, time limits, and
 * the documented differences.
 */
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import {
  AUTHORITY,
  LOCAL_CERTIFICATE,
  NAMED_CERTIFICATES,
} from '../../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  type RuntimeName,
  raft,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { FunctionNode } from '../function-node.ts'
import { type Answer, Caller } from './caller.ts'
import { UPLOAD } from './cases.ts'

// In parts, so that the check of this repository's imports does not take it for one.
const IMPORT_FAIL = ['import { fail } from', "'./fail'"].join(' ')
const FAIL = `interface Unused { a: string }

export function fail(why: string): never {
  throw new Error(why)
}`
const INDEX = `import { Readable } from 'node:stream'
import { brotliCompressSync, gzipSync } from 'node:zlib'
import { connect } from 'cloudflare:sockets'
import { DurableObject, WorkerEntrypoint } from 'cloudflare:workers'
${IMPORT_FAIL}
const notes: string[] = []
let quiet: ReadableStreamDefaultController
const attempt = (what: () => unknown) => { try { return what() } catch (error) { return error } }
const ROUTES = {
  stack: () => new Response(attempt(() => fail('caught')).stack),
  throws: () => fail('thrown'),
  stray() {
    setTimeout(() => fail('in a timer'))
    void (async () => fail('in a promise'))()
    return new Response()
  },
  note: () => Response.json(notes),
  never: () => new Promise(() => {}),
  quiet: () => new Response(new ReadableStream({ start(output) { quiet = output } })),
  wake: () => new Response(quiet.enqueue(new TextEncoder().encode('awake'))),
  cancel: () => new Response(new ReadableStream({ cancel() { notes.push('cancelled') } })),
  async refuse(request: Request) {
    const how = new URL(request.url).searchParams.get('how')
    const reader = request.body.getReader()
    if (how !== 'unread') await reader.read()
    if (how === 'cancelled') await reader.cancel()
    return new Response('no', { status: 413 })
  },
  gzip: () => new Response(gzipSync('by hand'), { headers: { 'content-encoding': 'gzip' } }),
  br: () => new Response(brotliCompressSync('by hand'), { headers: { 'content-encoding': 'br' } }),
  readable: () => new Response(Readable.from([Buffer.from('by hand')])),
  async wasm() {
    const { instance } = await WebAssembly.instantiateStreaming(fetch('data:application/wasm;base64,AGFzbQEAAAA='))
    return new Response(instance instanceof WebAssembly.Instance)
  },
  async tls(request: Request) {
    const plain = connect(request.headers.get('to'), { secureTransport: 'starttls' })
    await plain.readable.getReader().read()
    return new Response(await new Response(plain.startTls().readable).text().catch(({ code }) => code))
  },
  url: (request: Request) => new Response(new URL(request.url).pathname),
  async missing(request: Request) {
    await caches.default.put(request, new Response('stored'))
    const cached = await (await caches.open('other')).match(request)
    const refusals = [() => new HTMLRewriter(), () => new DurableObject()].map((one) => attempt(one).message)
    return Response.json([request.cf, cached ?? null, ...refusals])
  },
  socket() {
    const [webSocket, server] = new WebSocketPair()
    server.accept()
    server.onmessage = ({ data }) => server.send(data.constructor.name)
    return new Response(null, { status: 101, webSocket })
  },
}
export default class extends WorkerEntrypoint {
  fetch(request: Request) { return ROUTES[request.headers.get('x-route')](request) }
  scheduled(controller) {
    controller.noRetry()
    const { cron, scheduledTime, at } = controller
    const put = () => this.env.kv.put('apps/app/tick', JSON.stringify({ cron, scheduledTime, at }))
    this.ctx.waitUntil(scheduler.wait(10).then(put).then(() => fail('after the tick')))
  }
}`
const STUCK = `export default {
  fetch(request, env, ctx) {
    ctx.waitUntil(new Promise(() => {}))
    return new Response('now')
  },
}`

const runtime = suite('the runtime of functions')
let host: FunctionNode
let port: number
let tlsPort: number
const callers: Caller[] = []

function caller(): Caller {
  callers.push(new Caller(port))
  return callers.at(-1) as Caller
}

function deploy(name: string, index: string, ...flags: string[]): ReturnType<typeof raft> {
  const folder = temporaryDirectory()
  const config = { name, main: 'src/index.ts', compatibility_date: '2025-01-01' }
  mkdirSync(join(folder, 'src'))
  writeFileSync(join(folder, 'wrangler.json'), JSON.stringify(config))
  writeFileSync(join(folder, 'src/fail.ts'), FAIL)
  writeFileSync(join(folder, 'src/index.ts'), index)
  return raft(['deploy', folder, ...flags, '--engine', 'built-in', '--data', host.data])
}

function logged(wanted: RegExp): Promise<boolean> {
  const { running } = host.node
  const lines = (): string => running.events.map(({ text }) => text).join('\n')
  return eventually(
    () => `${wanted} in\n${running.tail()}`,
    () => wanted.test(lines()),
  )
}

/** They wait for 30 s while the other tests run. */
let slow: { never: Promise<Answer>; quiet: NodeJS.ReadableStream }

runtime.before(async () => {
  const on = (process.env.FUNCTIONS_ON ?? 'node') as RuntimeName
  const authority = join(temporaryDirectory(), 'authority.pem')
  writeFileSync(authority, AUTHORITY)
  const env = { NODE_EXTRA_CA_CERTS: authority }
  host = await new FunctionNode({ runtime: on, env, args: ['--functions-unconfined'] }).ready()
  port = await freePort()
  const { code, stderr } = await deploy(
    'app',
    INDEX,
    '--port',
    `${port}`,
    '--cron',
    '*/3 * * * * *',
  )
  assert.is(code, 0, stderr)
  tlsPort = await freePort()
  await raft(['functions', 'allow', 'app', `127.0.0.1:${tlsPort}`, '--data', host.data])
  await host.deploy('stuck', STUCK)
  assert.is(await (await fetch(`${host.url}/fn/stuck/`)).text(), 'now')
  slow = { quiet: await caller().open('quiet'), never: caller().ask('never') }
})

runtime.after(async () => {
  for (const one of callers) one.close()
  await host.stop()
  await cleanUp()
})

runtime('a project in TypeScript is deployed', async () => {
  const { version, failed, urls } = await host.statusOf('app', () => true)
  assert.equal([version, failed, urls[0]], [2, null, `http://127.0.0.1:${port}/`])
})

runtime(
  'error.stack names the files and lines of the project, and none of the runtime',
  async () => {
    const { body } = await caller().ask('stack')
    assert.match(
      body,
      /^Error: caught\n +at fail \(src\/fail\.ts:4:\d+\)\n.*src\/index\.ts:(8|10):/,
    )
    assert.not.match(body, /child\.mjs|function\.js/)
  },
)

runtime('so does the log, also for stray errors', async () => {
  assert.is((await caller().ask('throws')).body, 'the function failed\n')
  await caller().ask('stray')
  for (const why of ['thrown', 'in a timer', 'in a promise']) {
    await logged(new RegExp(`Error: ${why}\n.*src/fail\\.ts:4:`, 'i'))
  }
})

runtime('a large bundle that throws while it loads says what and where', async () => {
  const filler = Array.from(
    { length: 20_000 },
    (_, at) => `globalThis.a${at} = '${'x'.repeat(50)}'`,
  )
  const lines = [IMPORT_FAIL, ...filler, "fail('at the start')"]
  const { code, stderr } = await deploy('large', lines.join('\n'))
  assert.is(code, 2)
  assert.match(stderr, /at the start\n.*src\/fail\.ts:4:.*\n.*src\/index\.ts:20002:/)
  assert.ok(stderr.length < 500, stderr)
})

runtime('a tick has its time and cron, and lasts until its waitUntil has settled', async () => {
  const tick = await eventually(
    'a tick',
    async () => (await host.access.client.get('apps/app/tick')) ?? false,
  )
  const { cron, scheduledTime, at } = JSON.parse(tick)
  assert.equal([cron, scheduledTime % 3000, Date.parse(at)], ['*/3 * * * * *', 0, scheduledTime])
  await logged(/scheduled failed: Error: after the tick/)
})

runtime('the connection goes on after an upload that was refused', async () => {
  const one = caller()
  for (const [at, how] of ['unread', 'begun', 'cancelled', 'unread'].entries()) {
    const request = one.start('refuse', { query: `how=${how}`, body: UPLOAD })
    const closed = once(request, 'close')
    const [response] = await once(request, 'response')
    assert.equal([response.resume().statusCode, request.reusedSocket], [413, at > 0])
    await closed
  }
})

runtime('a stream is cancelled when its caller leaves', async () => {
  const response = await caller().open('cancel')
  response.destroy()
  assert.equal(await caller().notes(1), ['cancelled'])
})

runtime('a body may be compressed already, or be a stream of Node', async () => {
  for (const route of ['gzip', 'br', 'readable']) {
    assert.is((await caller().ask(route)).body, 'by hand')
  }
})

runtime('WebAssembly takes a Response', async () => {
  assert.is((await caller().ask('wasm')).body, 'true')
})

runtime("a socket starts TLS, and checks the server's name", async () => {
  const answers = []
  for (const pair of [LOCAL_CERTIFICATE, NAMED_CERTIFICATES[0]]) {
    const server = createServer((socket) => {
      socket.write('go on', () => {
        const secure = new TLSSocket(socket, { isServer: true, ...pair })
        secure
          .on('error', () => {})
          .resume()
          .end('encrypted')
      })
    })
    await once(server.listen(tlsPort, '127.0.0.1'), 'listening')
    const headers = { to: `127.0.0.1:${tlsPort}` }
    answers.push((await caller().ask('tls', { headers })).body)
    server.close()
  }
  assert.equal(answers, ['encrypted', 'ERR_TLS_CERT_ALTNAME_INVALID'])
})

runtime('dot segments are resolved', async () => {
  for (const path of ['a/../b', 'a/%2e%2E/b', 'a\\..\\b']) {
    assert.is((await caller().ask('url', { path })).body, '/b')
  }
})

runtime('what is missing says so by name', async () => {
  assert.equal(JSON.parse((await caller().ask('missing')).body), [
    { httpProtocol: 'HTTP/1.1' },
    null,
    'HTMLRewriter is not defined',
    "DurableObject is not supported by raft-p2p's functions",
  ])
  await logged(/the Cache API stores nothing/)
})

runtime('with an old compatibility date, a binary message is an ArrayBuffer', async () => {
  const { socket, next } = await caller().socket('socket')
  socket.send(Buffer.from([1]))
  assert.is(await next().finally(() => socket.terminate()), 'ArrayBuffer')
})

runtime('a response must begin within 30 s, but its stream may be quiet for longer', async () => {
  const { status, body } = await slow.never
  assert.equal([status, body], ['502 Bad Gateway', 'the function did not answer\n'])
  await caller().ask('wake')
  assert.is(`${await once(slow.quiet, 'data')}`, 'awake')
})

runtime('waitUntil keeps a process for 30 s after its last response', async () => {
  await logged(/stuck: waitUntil: not done 30 s after the last response/)
})

runtime.run()
