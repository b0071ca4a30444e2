/**
 * Static assets from their folder to the response. The statuses and redirects are those of
 * miniflare 4.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StaticAssets } from '../../../../functions/bindings/assets.ts'
import { planOf } from '../../../../functions/build/project/plan.ts'
import { codeFor, projectOf } from '../../../../functions/build/project/project.ts'
import type { Assets } from '../../../../functions/store/record.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

const assets = suite('static assets')
const root = mkdtempSync(join(tmpdir(), 'rp2p-'))
assets.after(() => rmSync(root, { recursive: true, force: true }))

const NAMES = ['index.html', 'a.html', 'b/index.html', 'b/404.html', 'é 1.txt', 'app.js', 'raw']

/** Each file holds its own name. */
async function siteOf(options: object, files: ProjectFiles = {}) {
  const path = writeFiles(mkdtempSync(join(root, 'site')), {
    'wrangler.json': { name: 'site', assets: { directory: '.', ...options } },
    '.assetsignore': 'wrangler.json',
    ...Object.fromEntries(NAMES.map((name) => [name, name])),
    ...files,
  })
  const request = { path, name: null, environment: null, mode: 'production', touch() {} } as const
  const plan = await planOf(request)
  const { stored, blobs, warnings } = projectOf(plan, await codeFor(plan, 'built-in'))
  const site = new StaticAssets(stored.bindings.assets as Assets, async ({ hash }) => {
    return blobs.find((blob) => blob.hash === hash)?.bytes() as Uint8Array
  })
  const get = (at: string, init?: RequestInit) =>
    site.route(new Request(`http://site.test${at}`, init), () => new Response('app'))
  /** As `/path -> status text`, where the text is the body or the location. */
  const check = async (lines: string, init?: RequestInit): Promise<void> => {
    for (const line of lines.split(/\s*;\s*/)) {
      const [at = ''] = line.split(' -> ')
      const response = await get(at, init)
      const text = response.headers.get('location') ?? (await response.text())
      assert.is(`${at} -> ${response.status} ${text}`.trim(), line)
    }
  }
  return { get, check, warnings }
}

assets('each html_handling has one path for a page', async () => {
  const cases = {
    'auto-trailing-slash': `/ -> 200 index.html; /index.html -> 307 /; /a -> 200 a.html; /a/ -> 307 /a;
      /a.html?x=1 -> 307 /a?x=1; /b -> 307 /b/; /b/ -> 200 b/index.html; /b/index -> 307 /b/; /b.html -> 307 /b/;
      //a -> 307 /a; /%C3%A9%201.txt -> 200 é 1.txt; /%zz -> 200 app; /constructor -> 200 app`,
    'force-trailing-slash':
      '/a -> 307 /a/; /a/ -> 200 a.html; /b/index.html -> 307 /b/; /raw -> 200 raw',
    'drop-trailing-slash':
      '/ -> 200 index.html; /b -> 200 b/index.html; /b/ -> 307 /b; /a.html -> 307 /a',
    none: '/ -> 200 app; /a -> 200 app; /a.html -> 200 a.html',
  }
  for (const [html_handling, lines] of Object.entries(cases)) {
    await (await siteOf({ html_handling })).check(lines)
  }
})

assets('a missing file goes to the app, unless a browser navigates or rules route', async () => {
  const navigation = { headers: { 'sec-fetch-mode': 'navigate' } }
  const pages = await siteOf({ not_found_handling: '404-page' })
  await pages.check('/b/c/d -> 200 app')
  await pages.check('/b/c/d -> 404 b/404.html; /c -> 200 app', navigation)
  await pages.check('/a -> 405; /c -> 200 app', { method: 'POST' })
  const run_worker_first = ['/a*', '!/app.*']
  const routed = await siteOf({ not_found_handling: 'single-page-application', run_worker_first })
  await routed.check(
    '/a -> 200 app; /api/x -> 200 app; /app.js -> 200 app.js; /c/d -> 200 index.html',
  )
  await (await siteOf({ run_worker_first: true })).check('/raw -> 200 app')
})

assets('a file has its type and an ETag, and answers conditional and HEAD requests', async () => {
  const { get, check } = await siteOf({})
  const { headers } = await get('/app.js')
  assert.is(headers.get('content-type'), 'text/javascript; charset=utf-8')
  assert.is(headers.get('cache-control'), 'public, max-age=0, must-revalidate')
  assert.is((await get('/raw')).headers.get('content-type'), null)
  const conditional = { headers: { 'if-none-match': `"a", W/${headers.get('etag')}` } }
  await check('/app.js -> 304; /raw -> 200 raw', conditional)
  const head = await get('/app.js', { method: 'HEAD' })
  assert.equal([head.body, head.headers.get('content-length')], [null, '6'])
})

assets('ignored files and local secrets are not served', async () => {
  const files = {
    '.assetsignore': 'b/\r\n*.js',
    '.dev.vars': 'A=1',
    '.git/config': '',
    '.well-known/a': 'a',
  }
  await (
    await siteOf({}, files)
  ).check(`/b/ -> 200 app; /app.js -> 200 app; /.assetsignore -> 200 app;
    /.dev.vars -> 200 app; /.git/config -> 200 app; /.well-known/a -> 200 a`)
})

assets('_redirects and _headers apply, and an invalid line is reported', async () => {
  const { get, check, warnings } = await siteOf(
    {},
    {
      _redirects:
        '/old /a 301\n/go/* /:splat\n/u/:id https://example.com/?u=:id\n/same /raw 200\n/x /y 404',
      _headers: '/*\n  X-A: 1\n/:file\n  X-A: :file\n  ! Cache-Control',
    },
  )
  await check(`/old?q -> 301 /a?q; /go//example.com -> 302 /example.com; /same -> 200 raw;
    /u/7 -> 302 https://example.com/?u=7; /_headers -> 200 app`)
  const { headers } = await get('/raw')
  assert.equal([headers.get('x-a'), headers.get('cache-control')], ['1, raw', null])
  assert.match(warnings.join(), '_redirects:5 is skipped')
})

assets('.assetsignore may have CR line ends', async () => {
  const { check } = await siteOf({}, { '.assetsignore': '# private\rraw\r*.js\r' })
  await check('/raw -> 200 app; /app.js -> 200 app; /a -> 200 a.html')
})

assets('_redirects and _headers may have CR line ends', async () => {
  const files = { _redirects: '# moved\r/x /a 301\r/y /b/\r', _headers: '# all\r/*\r  X-A: 1\r' }
  const { get, check, warnings } = await siteOf({}, files)
  await check('/x -> 301 /a; /y -> 302 /b/')
  assert.equal([(await get('/a')).headers.get('x-a'), warnings], ['1', []])
})

assets.run()
