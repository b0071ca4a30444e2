/**
 * Workers projects, deployed as they are into a cluster of three. One test file for each engine
 * runs this suite.
 */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../../client/node.ts'
import type { Engine } from '../../../../functions/store/workerd-bindings.ts'
import { closeBrowser, hasBrowser, openPage } from '../../../support/browser.ts'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  type NodeProcess,
  Running,
  raft,
  runtimeCommand,
  startCluster,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { story } from '../../../support/story.ts'
import { HONO_APP, ITTY_APP, projectOf } from './apps.ts'
import { KV_CASES, KV_WORKER } from './kv-cases.ts'

const deploys = suite('deploy')
const step = story(deploys)

const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
const hono = projectOf(HONO_APP)
let nodes: NodeProcess[] = []
/** The shared port of each node. */
let ports: number[] = []
let db: Client
let engine: Engine
/** The flags of a function's first deploy. Later ones must keep the engine without them. */
let first: string[] = []

async function run(args: readonly string[], input = ''): Promise<string> {
  const { code, stdout, stderr } = await raft(args, { env, input })
  return `${code}: ${stdout}${stderr}`.trim()
}

async function portOf({ running }: NodeProcess): Promise<number> {
  const served = /served at http:\S+:(\d+)\/fn\//
  return Number(await eventually('the port', () => served.exec(running.stderr)?.[1]))
}

/** `fetch` cannot set the header Host. */
async function ask(port: number | undefined, url: string, body?: string): Promise<string> {
  const { host, pathname: path } = new URL(`http://${url}`)
  const method = body === undefined ? 'GET' : 'PUT'
  const sent = request({ host: '127.0.0.1', port, path, method, headers: { host }, agent: false })
  const [answer] = await once(sent.end(body), 'response')
  return `${answer.statusCode} ${await text(answer)}`.trim()
}

async function blobCount(name: string): Promise<number> {
  return (await db.list(`functions/${name}/blobs/`, { keysOnly: true })).items.length
}

/**
 * While the deploy waits for the function's lock, its last asset becomes a pipe. So it stops there,
 * with the others uploaded.
 */
async function killInUpload(site: string): Promise<void> {
  const name = 'functions/site/deploy'
  const last = join(site, 'public/z')
  const before = await blobCount('site')
  const running = await db.lock(name, async () => {
    const started = new Running({ command: [...runtimeCommand('node'), 'deploy', site], env })
    await eventually('its wait', async () => (await db.queues({ name }))[0]?.count === 2)
    rmSync(last)
    execFileSync('mkfifo', [last])
    return started
  })
  await eventually('the upload', async () => (await blobCount('site')) > before)
  await running.kill()
  rmSync(last)
}

deploys.before(async () => {
  nodes = startCluster(3, { args: ['--functions', '127.0.0.1:0'], env })
  await agreed(nodes)
  ports = await Promise.all(nodes.map(portOf))
  const token = (await raft(['token', '--role', 'admin'], { env })).stdout.trim()
  db = await connect(await Promise.all(nodes.map((node) => node.url())), {
    token,
    timeoutMs: 60_000,
  })
  await eventually(
    'three hosts',
    async () => (await db.list('functions/.hosts/')).items.length === 3,
  )
})

deploys.after(async () => {
  db?.close()
  await closeBrowser()
  await cleanUp()
})

step('a secret is set before the first deploy, and every node serves when it returns', async () => {
  assert.match(await run(['deploy', hono]), /^2: .*not set: COOKIE_KEY/)
  assert.is(
    await run(['functions', 'secret', 'notes', 'COOKIE_KEY'], 'a long random key'),
    '0: notes has env.COOKIE_KEY, once it is deployed',
  )
  const { stdout, stderr } = await raft(
    ['deploy', hono, ...first, '--host', 'localhost', '--json'],
    {
      env,
    },
  )
  assert.is(stderr, '')
  const answers = await Promise.all(ports.map((port) => ask(port, 'localhost/theme')))
  assert.equal(answers, Array(3).fill(`200 ${HONO_APP['public/style.css']}`))
  const shown = JSON.parse(stdout)
  assert.is(shown.engine, engine)
  assert.equal([shown.version, shown.crons], [1, ['* * * * *', '0 3 * * 2-6']])
  assert.equal(
    shown.nodes.map(({ state }: { state: string }) => state),
    Array(3).fill('serving'),
  )
  assert.is(await db.get('functions/notes/pending'), null)
})

step('the Hono app works in a browser', async () => {
  if (!hasBrowser) return console.log('SKIP no browser is installed here')
  const { page, errors } = await openPage(`http://localhost:${ports[0]}/`)
  assert.is(page.url(), `http://localhost:${ports[0]}/login`)
  await page.fill('[name=user]', 'zoë')
  await page.click('button')
  await page.getByText('Notes of zoë').waitFor()
  const file = { name: 'a.bin', mimeType: 'application/octet-stream', buffer: randomBytes(300_000) }
  await page.setInputFiles('[name=file]', file)
  await page.click('button')
  await page.getByText('files/a.bin 300000').waitFor()
  await page.goto(`http://localhost:${ports[1]}/`)
  for (const shown of ['files/a.bin 300000', 'one two three', 'echo hello']) {
    await page.getByText(shown).waitFor()
  }
  const colour = await page.evaluate("getComputedStyle(document.querySelector('h1')).color")
  assert.equal([colour, errors], ['rgb(0, 128, 0)', []])
  await closeBrowser()
  const stored = await db.getBytes('kv/0f2ac74b498b48028cb68387c421e279/files/a.bin')
  assert.ok(stored !== null && file.buffer.equals(stored))
})

step('a stack trace names the source file and line', async () => {
  assert.match(await ask(ports[0], 'localhost/fail'), /^500 /)
  await eventually('the trace', () => nodes[0]?.running.stderr.includes('src/index.tsx:10:'))
})

deploys(
  'an itty-router app answers at the host name of its route, which no other gets',
  async () => {
    const itty = projectOf(ITTY_APP)
    const { stdout, stderr } = await raft(['deploy', ...first], { env, cwd: itty, runtime: 'deno' })
    assert.match(stdout, /^deployed todos, version 1/, stderr)
    assert.is(
      await ask(ports[0], 'todos.example.com/todos/7', '["milk"]'),
      '200 {"id":"7","limit":3}',
    )
    assert.is(await ask(ports[1], 'todos.example.com/todos/7'), '200 ["milk"]')
    assert.is(await db.get('kv/todos-TODOS/7'), '["milk"]')
    assert.match(
      await run(['deploy', 'copy', itty]),
      /^2: .*example.com belongs to the function todos/,
    )
  },
)

deploys("a KV binding answers as Cloudflare's, and its keys expire", async () => {
  const kv_namespaces = [
    { binding: 'KV', id: 'a' },
    { binding: 'OTHER', id: 'a.info' },
  ]
  const config = { name: 'cases', main: 'index.js', kv_namespaces }
  await run(['deploy', ...first, projectOf({ 'wrangler.json': config, 'index.js': KV_WORKER })])
  const answers: string[] = JSON.parse((await ask(ports[0], '127.0.0.1/fn/cases/')).slice(4))
  for (const [at, [code, answer]] of KV_CASES.entries()) assert.is(answers[at], answer, code)
  for (const key of ['kv/a/c/é', 'kv/a.info/c/é']) {
    assert.is(Math.round(((await db.ttl(key)) ?? 0) / 600_000), 6, key)
  }
})

deploys('a failed or killed deploy leaves the running version, and no files for long', async () => {
  const config = { name: 'site', assets: { directory: 'public' } }
  const site = projectOf({ 'wrangler.json': config })
  const deploy = (files: Record<string, string | Uint8Array>) =>
    run(['deploy', writeFiles(site, files), ...first, '--host', 'site.test'])
  assert.match(await deploy({ 'public/index.html': 'first' }), /^0: /)
  assert.is(await blobCount('site'), 3)

  const tooLarge = await deploy({
    'public/index.html': 'second',
    'public/a': Buffer.alloc(26 << 20),
  })
  assert.match(tooLarge, /^2: .*public\/a has 27262976 bytes; an asset has at most 25 MiB/)
  await killInUpload(writeFiles(site, { 'public/a': randomBytes(2 << 20), 'public/z': 'last' }))
  assert.is(await ask(ports[0], 'site.test/'), '200 first')

  assert.match(await deploy({ 'public/a': 'é'.repeat(200_000) }), /^0: deployed site, version 2/)
  assert.is(await ask(ports[1], 'site.test/a'), `200 ${'é'.repeat(200_000)}`)
  // The module, two manifests, two pages, and the two chunks of `a`.
  assert.is(await blobCount('site'), 7)
  assert.match(await run(['deploy', 'site', '--rollback']), /^0: /)
  assert.equal(
    [await ask(ports[2], 'site.test/'), await ask(ports[2], 'site.test/a')],
    ['200 first', '404'],
  )

  for (const version of [2, 1]) await db.delete(`functions/site/versions/${version}`)
  await deploy({ 'public/a': '' })
  assert.is(await blobCount('site'), 3, 'only those of kept versions stay')
  await run(['functions', 'remove', 'site'])
  assert.equal((await db.list('functions/site')).items, [])
})

deploys('--engine moves a function to the other engine, and a rollback moves it back', async () => {
  const other = engine === 'workerd' ? 'built-in' : 'workerd'
  const folder = projectOf({
    'wrangler.json': { vars: { ON: 'on ' } },
    'src/a.js': `export default {
      fetch: (_, env) => new Response(env.ON + ('HTMLRewriter' in self ? 'workerd' : 'built-in')),
    }`,
  })
  const file = join(folder, 'src/a.js')
  const steps = [
    [engine, file, ...first],
    [other, file, '--engine', other],
    [other, file],
    [other, '--rollback'],
    [engine, '--rollback'],
  ]
  for (const [wanted, ...args] of steps) {
    assert.match(await run(['deploy', 'moved', ...args]), /^0: /)
    assert.is(await ask(ports[0], '127.0.0.1/fn/moved/'), `200 on ${wanted}`)
  }
})

step('each of several schedules runs', async () => {
  const crons = ['0,30 * * * * *', '* * * * * *', '*/2 * * * * *']
  assert.match(await run(['deploy', ...crons.flatMap((one) => ['--cron', one]), hono]), /^0: /)
  assert.match(
    await run(['functions']),
    `notes  version 2  public  localhost  at ${crons.join('  at ')}`,
  )
  assert.match(await run(['functions']), new RegExp(`notes .* engine ${engine}$`, 'm'))
  for (const cron of crons.slice(1)) {
    const tick = async () =>
      await ask(ports[0], `localhost/notes/${encodeURIComponent(`tick ${cron}`)}`)
    await eventually(cron, async () => /^200 \d+000$/.test(await tick()))
  }
})

step('the others answer while the leader is killed, and deploy names it', async () => {
  const leader = await leaderOf(nodes)
  const { name } = await leader.status()
  const others = ports.filter((_, at) => nodes[at] !== leader)
  const killed = leader.kill()
  for (let i = 0; i < 10; i++) {
    assert.is(await ask(others[i % 2], 'localhost/notes/count', `${i}`), '204')
    assert.is(await ask(others[1 - (i % 2)], 'localhost/notes/count'), `200 ${i}`)
    assert.match(await ask(others[i % 2], 'localhost/style.css'), /^200 h1/)
  }
  await killed
  const said = await run(['deploy', hono])
  assert.match(said, /^0: deployed notes, version 3/)
  const isListed = (await db.get(`functions/.hosts/${name}`)) !== null
  if (isListed)
    assert.match(said, `${name} does not serve version 3 as deployed: the node is unreachable`)
})

export function runDeploys(on: Engine): void {
  engine = on
  first = on === 'workerd' ? [] : ['--engine', on]
  deploys.run()
}
