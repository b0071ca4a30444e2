// timeout: 300 s
// long
/** What stands in for a missing asset, and the types of assets: on each engine, awake and idle. */
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import * as assert from 'uvu/assert'
import { browserSuite, openPage } from '../../../support/browser.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { TESTED_BUILD } from '../../nat/traffic.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const test = browserSuite('missing assets')
const INDEX = '<!doctype html><title>index</title>'
const FOREVER = 'public, max-age=31536000, immutable'
const TYPES = {
  'a.vtt': 'text/vtt; charset=utf-8',
  'b.HEIC': 'image/heic',
  'c.cjs': 'text/javascript; charset=utf-8',
  'd.flac': 'audio/flac',
  'e.unknown': undefined,
}
const filesOf = (more = {}, rules = '') => ({
  'public/index.html': INDEX,
  'public/assets/new-2.js': 'export default 2',
  'public/_headers': `/assets/*\n Cache-Control: ${FOREVER}\n${rules}`,
  ...Object.fromEntries(Object.keys(TYPES).map((name) => [`public/${name}`, name])),
  ...more,
})
const PASS_ON = `export default { fetch: (request, env) => env.ASSETS.fetch(request.url.replace('/via/', '/'), request) }`
const worker = (name: string, settings: object, files = filesOf()): string =>
  projectOf(
    name,
    PASS_ON,
    { assets: { directory: 'public', binding: 'ASSETS', ...settings } },
    files,
  )
const SPA = { not_found_handling: 'single-page-application' }
const MIDDLEWARE = { 'functions/_middleware.js': 'export const onRequest = ({ next }) => next()' }
const KINDS = {
  site: () => `${writeFiles(temporaryDirectory(), filesOf())}/public`,
  pages: (name: string) =>
    writeFiles(temporaryDirectory(), {
      ...filesOf(MIDDLEWARE),
      'wrangler.json': { name, pages_build_output_dir: 'public', compatibility_date: '2026-12-01' },
    }),
  worker: (name: string) => worker(name, SPA),
  rewrite: (name: string) =>
    worker(
      name,
      {},
      filesOf({
        'public/_redirects':
          '/assets/old* / 200\n/users/* / 200\n/docs/* / 200\n/assets/page / 200',
      }),
    ),
  untagged: (name: string) =>
    worker(name, { ...SPA, run_worker_first: true }, filesOf({}, ' ! ETag\n')),
}
let app: AppNode

function ask(name: string, path: string, given: object = {}) {
  return new Promise<{ status?: number; body: string; headers: Record<string, unknown> }>(
    (resolve, reject) => {
      const headers = { host: `${name}.localhost`, ...given }
      request(app.url, { path, headers }, async (answer) =>
        resolve({
          status: answer.statusCode ?? 0,
          headers: answer.headers,
          body: await text(answer),
        }),
      )
        .on('error', reject)
        .end()
    },
  )
}

async function checkAnswers(name: string): Promise<void> {
  const { etag } = (await ask(name, '/')).headers
  for (const [path, headers] of [
    ['/assets/old-1.js?v=1', {}],
    ['/assets/old-1.CSS', { 'accept-encoding': 'gzip', range: 'bytes=0-1' }],
    ['/assets/old', { 'sec-fetch-dest': 'script' }],
    ['/assets/old', { accept: 'text/css,*/*;q=0.1' }],
    ['/assets/old-1.mjs', name.startsWith('untagged') ? {} : { 'if-none-match': etag }],
  ] as const) {
    const answer = await ask(name, path, headers)
    assert.equal(
      [answer.status, answer.body, answer.headers['cache-control']],
      [404, '', 'no-store'],
      `${name} ${path}`,
    )
  }
  for (const [path, headers] of [
    ['/users/jane.doe', {}],
    ['/docs/node.js', { accept: 'text/html,*/*' }],
    ['/assets/page', {}],
  ] as const) {
    const answer = await ask(name, path, headers)
    assert.equal(
      [answer.status, answer.body, answer.headers['cache-control']],
      [200, INDEX, 'public, max-age=0, must-revalidate'],
      `${name} ${path}`,
    )
  }
  assert.is((await ask(name, '/assets/new-2.js')).headers['cache-control'], FOREVER, name)
  for (const [file, type] of Object.entries(TYPES))
    for (const path of name.startsWith('worker') ? [`/${file}`, `/via/${file}`] : [`/${file}`])
      assert.is((await ask(name, path)).headers['content-type'], type, `${name} ${path}`)
}

/** Chromium sends `Sec-Fetch-Dest` to localhost, but not over plain HTTP to another name. */
async function checkTab(name: string): Promise<void> {
  for (const domain of ['localhost', 'test']) {
    const origin = `http://${name}.${domain}:${new URL(app.url).port}`
    const { page } = await openPage(`${origin}/docs/node.js`)
    assert.is(await page.title(), 'index', origin)
    const statuses: Record<string, number> = {}
    page.on('response', (one) =>
      Object.assign(statuses, { [one.url().slice(origin.length)]: one.status() }),
    )
    await page.evaluate(`Promise.allSettled([import('/assets/old-1.js'), import('/assets/new-2.js'),
      new Promise((end) => document.head.append(Object.assign(document.createElement('link'),
        { rel: 'stylesheet', href: '/assets/old-1.css', onload: end, onerror: end })))])`)
    const wanted = { '/assets/old-1.js': 404, '/assets/old-1.css': 404, '/assets/new-2.js': 200 }
    for (const [path, status] of Object.entries(wanted))
      assert.is(statuses[path], status, origin + path)
    await page.close()
  }
}

test.before(async () => {
  app = (await startApps([TESTED_BUILD]))[0] as AppNode
})
test.after(cleanUp)

for (const engine of ['workerd', 'built-in']) {
  for (const [kind, make] of Object.entries(KINDS))
    test(`${kind} on ${engine}: a missing script gets 404, and a route the index`, async () => {
      const name = `${kind}-${engine}`
      await app.raft('deploy', name, make(name), '--engine', engine, '--host', `${name}.test`)
      await checkAnswers(name)
      await checkTab(name)
    })

  test(`on ${engine} a 404 page does not get the lifetime of the missing file`, async () => {
    const files = filesOf({ 'public/404.html': 'none' })
    await app.raft(
      'deploy',
      worker(`page-${engine}`, { not_found_handling: '404-page' }, files),
      '--engine',
      engine,
    )
    const { status, body, headers } = await ask(`page-${engine}`, '/assets/old-1.js')
    assert.equal(
      [status, body, headers['cache-control']],
      [404, 'none', 'public, max-age=0, must-revalidate'],
    )
  })
}

test('a process of workerd and an idle host answer alike', async () => {
  await app.raft('deploy', 'quiet', KINDS.site(), '--engine', 'workerd')
  await app.send('', 'quiet', { method: 'POST' })
  await checkAnswers('quiet')
  await app.killAll()
  app = app.with({})
  await eventually('the host', async () => (await ask('quiet', '/')).status === 200)
  await checkAnswers('quiet')
})

test.run()
