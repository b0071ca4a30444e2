// timeout: 400 s
// long
/** Compression and ranges of assets, on each way that an asset can take to a visitor. */
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { brotliDecompressSync, gunzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const TEXT = Array.from({ length: 60_000 }, (_, at) => `line ${at}\n`).join('')
const SIZE = TEXT.length
const FILES = {
  'public/a.js': TEXT,
  'public/a.png': TEXT,
  'public/fixed.js': TEXT,
  'public/404.html': TEXT,
  'public/small.js': 'small',
  'public/_headers': '/fixed.js\n Cache-Control: no-transform\n/a.js\n Vary: Origin',
}
const APP = `export default { async fetch(request, env) {
  const [, way, name] = new URL(request.url).pathname.split('/')
  const asset = await env.ASSETS.fetch(new Request(new URL('/' + name, request.url), request))
  return new Response(way === 'via' ? asset.body : (await asset.text()).replace('line', way), asset)
} }`
const GZIP = { 'accept-encoding': 'gzip' }

async function ask(url: string, given: object, method = 'GET') {
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { host: 'site.localhost', ...given }
    request(url, { method, headers }, resolve).on('error', reject).end()
  })
  const { headers, statusCode: status } = answer
  const bytes = await buffer(answer)
  const coding = headers['content-encoding']
  const decode = coding === 'br' ? brotliDecompressSync : gunzipSync
  const text = `${coding && method === 'GET' ? decode(bytes) : bytes}`
  return { status, headers, coding, text, sentBytes: bytes.length }
}

async function checkCompression(base: string): Promise<void> {
  const url = `${base}/a.js`
  const { etag } = (await ask(url, {})).headers
  for (const [accepted, wanted] of [
    ['gzip, deflate, br, zstd', 'br'],
    ['br;q=0.5, GZIP ; q=0.8', 'gzip'],
    ['*, br;q=0', 'gzip'],
    ['gzip;q=0'],
    ['gzip;q=0.1, identity'],
    ['zstd'],
  ]) {
    for (const method of ['GET', 'HEAD']) {
      const { coding, headers, text, sentBytes } = await ask(
        url,
        { 'accept-encoding': accepted },
        method,
      )
      const expected = [wanted, 'Origin, Accept-Encoding', wanted ? `W/${etag}` : etag]
      assert.equal([coding, headers.vary, headers.etag], expected, `${method} ${url} ${accepted}`)
      assert.ok(text === (method === 'GET' ? TEXT : '') && (!wanted || sentBytes < SIZE / 3))
    }
  }
  for (const tags of [`W/${etag}`, `"other", W/${etag}`]) {
    const { status, headers } = await ask(url, {
      ...GZIP,
      'if-none-match': tags,
      range: 'bytes=1-',
    })
    assert.equal(
      [status, headers.etag, headers.vary],
      [304, `W/${etag}`, 'Origin, Accept-Encoding'],
    )
  }
  for (const name of ['a.png', 'fixed.js', 'small.js'])
    assert.is((await ask(`${base}/${name}`, GZIP)).coding, undefined, name)
  const missing = await ask(`${base}/none`, { ...GZIP, range: 'bytes=0-1' })
  assert.equal([missing.status, missing.coding, missing.text === TEXT], [404, 'gzip', true])
}

async function checkRanges(base: string): Promise<void> {
  const url = `${base}/a.js`
  const { etag, 'accept-ranges': unit } = (await ask(url, {})).headers
  assert.is(unit, 'bytes')
  for (const [range, start, end] of [
    ['0-0', 0, 1],
    ['70000-400000', 70_000, 400_001],
    ['5-', 5, SIZE],
    ['-7', SIZE - 7, SIZE],
    ['-99999999', 0, SIZE],
    ['9-99999999999999999999', 9, SIZE],
  ] as const) {
    const part = await ask(url, { ...GZIP, range: `bytes=${range}`, 'if-range': etag })
    assert.equal(
      [
        part.status,
        part.coding,
        part.headers['content-range'],
        part.text === TEXT.slice(start, end),
      ],
      [206, undefined, `bytes ${start}-${end - 1}/${SIZE}`, true],
    )
  }
  for (const range of [`bytes=${SIZE}-`, 'bytes=-0']) {
    const { status, headers, text } = await ask(url, { range })
    assert.equal([status, headers['content-range'], text], [416, `bytes */${SIZE}`, ''])
  }
  for (const headers of [
    ...['bytes=5-1', 'bytes=0-1,5-6', 'lines=1-2', 'bytes=-'].map((range) => ({ range })),
    ...['"old"', `W/${etag}`].map((tag) => ({ range: 'bytes=0-1', 'if-range': tag })),
  ]) {
    const { status, text } = await ask(url, headers)
    assert.ok(status === 200 && text === TEXT, JSON.stringify(headers))
  }
}

test.after.each(cleanUp)

for (const runtime of ['node', 'deno', 'bun'] as const) {
  test(`on ${runtime}, both engines, the binding and a sleeping app compress and serve ranges`, async () => {
    const args = [
      '--functions-idle',
      '2s',
      ...(runtime === 'bun' ? ['--functions-unconfined'] : []),
    ]
    const app = (await startApps([{ runtime, args }]))[0] as AppNode
    const port = await freePort()
    const assets = {
      directory: 'public',
      binding: 'ASSETS',
      not_found_handling: '404-page',
      run_worker_first: ['/*/*'],
    }
    const project = projectOf('site', APP, { assets }, FILES)
    for (const engine of ['built-in', 'workerd']) {
      await app.raft('deploy', project, '--engine', engine, '--port', `${port}`)
      for (const base of [`${app.url}/via`, app.url, `http://127.0.0.1:${port}`]) {
        await checkCompression(base)
        await checkRanges(base)
      }
      // Each visitor gets their own content, although the ETag and the length are the same.
      for (const word of ['mine', 'ours', 'longer'])
        assert.ok((await ask(`${app.url}/${word}/a.js`, GZIP)).text === TEXT.replace('line', word))
      // Together these exceed the budget, which each must therefore give back.
      for (let count = 0; count < 60; count++) {
        const headers = { host: 'site.localhost', ...GZIP }
        await new Promise((resolve) => {
          request(`${app.url}/a.js`, { headers }, (answer) => resolve(answer.destroy())).end()
        })
      }
      assert.is((await ask(`${app.url}/a.js`, GZIP)).coding, 'gzip')
    }
    await eventually('sleep', () => app.instancePids.length === 0 || pause(200, false), 60_000)
    await checkCompression(app.url)
    await checkRanges(app.url)
    assert.equal(app.instancePids, [])
  })
}

test.run()
