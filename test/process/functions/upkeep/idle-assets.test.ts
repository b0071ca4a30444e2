// timeout: 400 s
// long
/** The host serves the assets of a function that has no process, and answers as workerd does. */
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { types } from 'mime-types'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const APP = `export default { fetch: () => new Response('log in', { status: 401 }) }`
const NAMES =
  `index.html 404.html a.html b/index.html b/404.html both.html both/index.html a.txt A.PNG
  bare ä.txt a@b.js [id].js admin/index.html admin/key.txt admin/open.css geschützt/key.txt`.split(
    /\s+/,
  )
const FILES = {
  ...Object.fromEntries(NAMES.map((name) => [`public/${name}`, `this is ${name}`])),
  'public/empty.txt': '',
  'public/large.txt': 'large'.repeat(60_000),
  'public/_redirects': `/old /a 301\n/old /b\n/away https://example.com/x#y\n/shown /a.txt 200
    /void /none 200\n/query /a?b=c 308\n/home https://spa.localhost:8443/a\n/go/:id/* /b/:splat?id=:id`,
  'public/_headers': `/*\n X-All: 1\n Set-Cookie: a=1\n/a.txt\n X-All: 2\n Set-Cookie: b=2
    ! Cache-Control\n/b/:page\n X-Page: :page\n/bare\n Content-Type: text/x-bare\n ETag: "own"
    Set-Cookie: c=3\nhttps://:app.localhost/a\n X-App: :app`,
}
const PATHS = [
  ...NAMES.map((name) => `/${encodeURI(name)}`),
  ...`/ /index /a /a/ /a/index /a/index.html /a.html?x=1 /b /b/ /b.html /b/index /b/none /both /both/ /both/index
    /none /a.txt/ /a.txt?v=1 /%61.txt /a%40b.js /empty.txt /large.txt /old /old?x=1 /away /shown /void /home
    /query?x=1 /go/1/c/d /_headers /admin /admin/`.split(/\s+/),
]
const EVASIONS =
  `/admin/key.txt //admin/key.txt /%61dmin/key.txt /admin%2Fkey.txt /b/../admin/key.txt
  /admin\\key.txt /admin/open.css/../key.txt /admin/key.txt?.css /admin/key.txt#.css /%ff`.split(
    /\s+/,
  )
const SETTINGS = {
  plain: {},
  spa: { not_found_handling: 'single-page-application', html_handling: 'drop-trailing-slash' },
  pages: { not_found_handling: '404-page', html_handling: 'force-trailing-slash' },
  literal: { not_found_handling: '404-page', html_handling: 'none' },
  guarded: { not_found_handling: '404-page', run_worker_first: ['/admin/*', '!/admin/*.css'] },
  closed: { run_worker_first: true },
}

type Question = readonly [name: string, path: string, method?: string, headers?: object]
type Reply = { status: number | undefined; headers: Record<string, unknown>; body: string }

function ask({ url }: AppNode, [name, path, method, more]: Question): Promise<Reply> {
  return new Promise((resolve, reject) => {
    request(url, { path, method, headers: { host: `${name}.localhost`, ...more } }, (answer) => {
      const { date: _, ...headers } = answer.headers
      resolve(text(answer).then((body) => ({ status: answer.statusCode, headers, body })))
    })
      .on('error', reject)
      .end()
  })
}

const deploy = (app: AppNode, name: string, settings: object, files: object, more = {}) =>
  app.raft(
    ...['deploy', '--engine', 'workerd'],
    projectOf(name, APP, { assets: { directory: 'public', ...settings }, ...more }, { ...files }),
  )
const asleep = (app: AppNode) =>
  eventually('no instance', () => app.instancePids.length === 0 || pause(200, false), 120_000)
const start = async () => (await startApps([{ args: ['--functions-idle', '2s'] }]))[0] as AppNode
test.after.each(cleanUp)

test('without a process the answers are the same, and a Worker that runs first still does', async () => {
  let app = await start()
  const awake = new Map<Question, Reply>()
  const note = async (...question: Question) => {
    awake.set(question, await ask(app, question))
    return awake.get(question) as Reply
  }
  for (const [name, settings] of Object.entries(SETTINGS)) {
    await deploy(app, name, settings, FILES)
    await ask(app, [name, '/wake', 'POST'])
    for (const path of PATHS) {
      const { etag = '"none"' } = (await note(name, path)).headers
      await note(name, path, 'HEAD', { range: 'bytes=0-1' })
      await note(name, path, 'GET', { 'sec-fetch-mode': 'navigate', authorization: 'a' })
      for (const tag of [etag, `W/${etag}`, `"other", ${etag}`])
        await note(name, path, 'GET', { 'if-none-match': tag })
    }
  }
  // workerd skips this rule, so the host must leave the app's assets to it.
  await deploy(app, 'odd', {}, { 'public/_redirects': '/away http://example.com/' })
  // Two apps share the extensions, so that neither has enough traffic to be woken.
  for (const half of [0, 1]) {
    const paths = Object.keys(types).flatMap((one, at) => (at % 2 === half ? `/a.${one}` : []))
    await deploy(
      app,
      `types${half}`,
      {},
      Object.fromEntries(paths.map((one) => [`public${one}`, 'a'])),
    )
    await ask(app, [`types${half}`, '/wake', 'POST'])
    for (const path of paths) await note(`types${half}`, path, 'HEAD')
  }
  await app.killAll()
  app = app.with({})
  await eventually('the host', async () => (await app.send('', 'none')).status === 404, 60_000)
  const differences: string[] = []
  for (const [question, reply] of awake) {
    const found = reply.status === 401 ? reply : await ask(app, question)
    if (!isDeepStrictEqual(found, reply)) differences.push(JSON.stringify([question, reply, found]))
  }
  assert.is(differences.length, 0, differences.slice(0, 5).join('\n'))
  assert.equal(app.instancePids, [])

  // Together these reach the host before the process that the first one starts.
  const evasions = EVASIONS.map((path): Question => ['guarded', path])
  const guarded = [...awake].flatMap(([one, { status }]) =>
    status === 401 && !one[2] ? [one] : [],
  )
  for (const name of Object.keys(SETTINGS)) {
    const questions = [...evasions, ...guarded].filter((one) => one[0] === name)
    const askAll = () => Promise.all(questions.map((one) => ask(app, one)))
    assert.equal(await askAll(), await askAll())
  }
  assert.is((await ask(app, ['odd', '/away'])).status, 401)
  assert.is((await ask(app, ['guarded', '/admin/key.txt'])).status, 401)
})

test('a stateful app sleeps on, with the assets of its last deploy, until they are in demand', async () => {
  const app = await start()
  const replies: Reply[] = []
  for (const content of ['old', 'new']) {
    const database = { d1_databases: [{ binding: 'DB', database_name: 'main' }] }
    await deploy(app, 'shop', {}, { 'public/a.txt': content }, database)
    replies.push(await ask(app, ['shop', '/a.txt']))
  }
  await asleep(app)
  const outdated = { 'if-none-match': replies[0]?.headers.etag }
  assert.equal(await ask(app, ['shop', '/a.txt', 'GET', outdated]), { ...replies[1], body: 'new' })
  await pause(1000)
  assert.equal(app.instancePids, [])
  await eventually(
    'a process',
    async () => {
      await Promise.all(Array.from({ length: 100 }, () => ask(app, ['shop', '/a.txt', 'HEAD'])))
      return app.instancePids.length === 1
    },
    60_000,
  )
})

test.run()
