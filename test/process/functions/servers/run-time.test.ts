// timeout: 400 s
// long
/** What the adapter adds to a server: a log of its uncaught errors, and compression. */
import { once } from 'node:events'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually, http } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'
import { deployed, folderWith } from './control.ts'
import { FAULTS, faultyProgram } from './faults.ts'
import { startPeer } from './peer.ts'

/** The runtime or the program catches these errors, and prints them. */
const ONLY_LOGGED = /answer|printed/

let app: AppNode
let peerPort: number
test.before(async () => {
  ;[app] = (await startApps([{ ...BUILD }])) as [AppNode]
  peerPort = await startPeer()
})
test.after(cleanUp)

async function provoke(url: string, name: string): Promise<void> {
  if (!name.startsWith('ws'))
    return void (await http(url, `/${name}`, { method: 'POST', body: 'a' }))
  const socket = new WebSocket(`${url}/${name}`).on('open', () => {
    socket.send('a')
    socket.close(1000)
  })
  await once(socket, 'close').catch(() => {})
}

async function untilEmpty(lacking: () => Promise<string[]> | string[]): Promise<void> {
  let last: string[] = []
  await eventually(
    () => `${last}`,
    async () => {
      last = await lacking()
      return last.length === 0
    },
  )
}

for (const runtime of ['Node', 'Deno', 'Bun', 'Worker'] as const) {
  test(`${runtime}: an uncaught error is logged once, with its line`, async () => {
    const code = faultyProgram(runtime, peerPort)
    const name = runtime.toLowerCase()
    const folder = runtime === 'Worker' ? projectOf(name, code) : folderWith({ 'index.js': code })
    const { url } = await deployed(app, name, folder)
    await app.raft('functions', 'allow', name, `127.0.0.1:${peerPort}`)
    const faults = Object.keys(FAULTS[runtime])
    for (const fault of faults) await provoke(url, fault)
    const unlogged = (): string[] =>
      faults.filter((fault, at) => {
        const entry = `Error: <${runtime} ${fault}>\n.* at .*index.js:${at + 2}:`
        if (ONLY_LOGGED.test(fault)) return !new RegExp(entry).test(app.log)
        return app.log.match(new RegExp(`Uncaught.* ${entry}`, 'g'))?.length !== 1
      })
    await untilEmpty(unlogged)
    if (runtime === 'Worker') return

    await provoke(url, 'listen')
    const heard = faults.filter((fault) => !ONLY_LOGGED.test(fault))
    for (const fault of heard) await provoke(url, fault)
    await untilEmpty(async () => {
      const { text } = await http(url, '/heard')
      return heard.filter((fault) => {
        const event = /promise|async|after|crypto/.test(fault)
          ? 'unhandledRejection'
          : 'uncaughtException'
        return text.split(`${event} <${runtime} ${fault}>`).length !== 2
      })
    })
    assert.equal(unlogged(), [], 'an error that the program has taken is not logged')

    await provoke(url, 'exit')
    await eventually('a new run', async () => (await http(url, '/heard')).text === '[]')
    await provoke(url, faults[0] as string)
    await eventually('a line, since the old listeners are gone', () => unlogged().length === 1)
  })
}

test('an old service worker logs a rejection, but none that it catches', async () => {
  const code = `const fail = async (text) => Promise.reject(new Error(text))
  addEventListener('fetch', (event) => event.respondWith((async () => {
    const early = fail('<caught>')
    for (let turn = 0; turn < 9; turn++) await null
    await early.catch(() => {})
    return fail('<left>'), new Response('1')
  })()))`
  await app.raft('deploy', projectOf('old', code, { compatibility_date: '2022-01-01' }))
  await app.ask('', 'old')
  await eventually(
    () => app.log,
    () => app.log.includes('Uncaught (in promise) Error: <left>'),
  )
  assert.not.match(app.log, '<caught>')
})

test('answers are compressed, and streams, ranges and ETags still work', async () => {
  const code = `let more
  require('http').createServer((req, res) => {
    const { size = 3000, status = 200, open, ...headers } = Object.fromEntries(new URLSearchParams(req.url.slice(1)))
    more?.end('last'), (more = null)
    if (req.headers['if-none-match'] === (headers.etag ?? 0)) return res.writeHead(304, headers).end()
    if ((req.headers['if-match'] ?? headers.etag) !== headers.etag) return res.writeHead(412).end()
    res.writeHead(+status, { 'content-type': 'text/html', ...headers }).write(Array.from({ length: size }, (_, at) => at).join('').slice(0, size))
    res.on('close', () => res.writableEnded || console.log('<abandoned>'))
    open ? (more = res) : res.end()
  }).listen(80)`
  const { url } = await deployed(app, 'packed', folderWith({ 'index.js': code }))
  for (const [query, asked, coding, size = 3000] of [
    ['', {}, 'gzip'],
    ['content-length=3000', { 'accept-encoding': 'gzip, br' }, 'br'],
    ['status=404', {}, 'gzip', 1_000_000],
    ['', { 'accept-encoding': 'identity' }, null],
    ['', {}, null, 100],
    ['', {}, null, 0],
    ['content-type=image/png', {}, null],
    ['cache-control=no-transform', {}, null],
    ['', { 'cache-control': 'no-transform' }, null],
    ['status=206&content-range=bytes 0-2999/4000', {}, null],
  ] as const) {
    const { headers, text } = await http(url, `/?size=${size}&${query}`, { headers: asked })
    const sent = Array.from({ length: size }, (_, at) => at)
      .join('')
      .slice(0, size)
    assert.equal([query, headers.get('content-encoding'), text === sent], [query, coding, true])
    if (coding !== null) assert.is(headers.get('vary'), 'Accept-Encoding')
  }
  const plain = { headers: { 'accept-encoding': 'identity' } }
  assert.is((await http(url, '/?content-length=3000', plain)).headers.get('content-length'), '3000')
  for (const own of ['"a"', 'W/"a"']) {
    const path = `/?etag=${own}`
    const etag = `${(await http(url, path)).headers.get('etag')}`
    assert.is.not(etag, '"a"', 'If-Range must not take compressed bytes for plain ones')
    const { status, headers } = await http(url, path, { headers: { 'if-none-match': etag } })
    assert.equal([status, headers.get('etag')], [304, etag])
    assert.is((await http(url, path, { method: 'PUT', headers: { 'if-match': etag } })).status, 200)
  }
  for (const query of ['content-type=text/event-stream', '']) {
    for (const coding of ['br', 'gzip']) {
      const init = { headers: { 'accept-encoding': coding }, signal: AbortSignal.timeout(30_000) }
      const { body } = await fetch(`${url}/?open=1&size=2&${query}`, init)
      const reader = body?.pipeThrough(new TextDecoderStream()).getReader()
      assert.is((await reader?.read())?.value, '01')
      await http(url, '/')
      assert.is((await reader?.read())?.value, 'last')
    }
  }
  await (await fetch(`${url}/?open=1`)).body?.cancel()
  await eventually('the end of the abandoned stream', () => app.log.includes('<abandoned>'))
})

test('a stream that reuses its buffer is compressed intact', async () => {
  const code = `Deno.serve((request) => {
    const bytes = new Uint8Array(+new URL(request.url).pathname.slice(1)), letters = [97, 98, 99, 100]
    const pull = (out) => letters.length ? out.enqueue(bytes.fill(letters.shift())) : out.close()
    return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), { headers: { 'content-type': 'text/plain' } })
  })`
  const { url } = await deployed(app, 'reused', folderWith({ 'index.js': code }))
  for (const size of [10, 1000, 40_000]) {
    const { text } = await http(url, `/${size}`)
    assert.ok(text === 'abcd'.replace(/./g, (one) => one.repeat(size)), `pieces of ${size} bytes`)
  }
})

test.run()
