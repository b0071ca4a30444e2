// timeout: 400 s
// long
/** A server whose new code fails after the trial of `deploy` has ended, on two nodes. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import { cleanUp, eventually, ROOT } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import type { ProjectFiles } from '../../../support/project-files.ts'
import { startNodes } from '../databases/sql-app.ts'
import { type AppNode, projectOf } from '../workerd/app-cluster.ts'

const BINDINGS = {
  kv_namespaces: [{ binding: 'KV', id: 'notes' }],
  d1_databases: [{ binding: 'DB', database_name: 'notes' }],
  r2_buckets: [{ binding: 'R2', bucket_name: 'notes' }],
}

let app: AppNode
let other: AppNode

test.before(async () => {
  ;[app, other] = await startNodes({}, {})
})
test.after(cleanUp)

function server(name: string, text: string, start = '', files: ProjectFiles = {}): string {
  const code = `import { env } from 'cloudflare:workers'
import { createServer } from 'node:http'
globalThis.listen = () => createServer((_, response) => response.end('"${text}"')).listen(80)
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
${start || 'listen()'}`
  const d1_databases = [{ binding: 'DB', database_name: name }]
  const r2_buckets = [{ binding: 'R2', bucket_name: name }]
  return projectOf(name, code, { ...BINDINGS, d1_databases, r2_buckets }, files)
}

/** Returns the outcome of a deploy, and the distinct answers of both nodes during and after it. */
async function visitedDeploy(name: string, ...args: string[]) {
  const answers = new Set<string>()
  let isOver = false
  const visits = [app, other].map(async (one) => {
    for (let isLast = false; !isLast; await sleep(100)) {
      isLast = isOver
      const { status, text } = await one.send('', name, { signal: null })
      answers.add(`${status} ${text}`)
    }
  })
  const ended = await app.attempt(['deploy', ...args])
  isOver = true
  await Promise.all(visits)
  return { ...ended, answers: [...answers] }
}

for (const [name, start, expected, ...flags] of [
  [
    'throws',
    `await env.DB.prepare('SELECT 1').first(); throw new Error('boom')`,
    /boom\n.*index.js:5/,
  ],
  [
    'exits',
    `env.KV.get('a').then(() => env.R2.get('a')).then(() => sleep(300)).then(() => { console.error('no licence'); process.exit(3) })`,
    /no licence\n.*exited with code 3/,
    '--keep-running',
  ],
  [
    'rejects',
    `env.KV.get('a').then(() => { throw new Error('boom') }).then(listen)`,
    /boom(?!.*within 30 s)/s,
  ],
] as const) {
  test(`the old version answers every visit if the new one ${name}`, async () => {
    await app.raft('deploy', server(name, 'old'), ...flags)
    const port = `${await freePort()}`
    const ended = await visitedDeploy(name, server(name, 'new', start), '--port', port)
    assert.equal([ended.code, ended.stdout, ended.answers], [1, '', ['200 "old"']], ended.stderr)
    assert.match(ended.stderr, 'so the code of version 1 goes on, as version 3')
    assert.match(ended.stderr, expected)
    assert.not.match(await app.raft('functions'), port)
  })
}

test('the hint deploys the code anyway, and a program gets the error', async () => {
  const start = `if (!(await env.KV.get('licence'))) throw new Error('boom'); listen()`
  await app.raft('deploy', server('anyway', 'old'))
  const { Apps } = await import(join(ROOT, 'dist/server/admin.js'))
  const error = await asAdmin(app.node, (admin) =>
    new Apps(admin).deploy(server('anyway', 'new', start)).catch((thrown: Error) => thrown),
  )
  const { code, hint } = Object(error)
  assert.is(code, 'not-started')
  await app.raft(...hint.split('raft-p2p ')[1].split(' '))
  assert.is((await app.send('', 'anyway')).status, 500)
})

test('a first deploy that does not start says so, and stays for the setting that it lacks', async () => {
  const start = `if (!env.URL) await fetch('http://127.0.0.1:1/'); listen()`
  const { code, stdout, stderr } = await app.attempt(['deploy', server('first', 'up', start)])
  assert.equal([code, stdout.split('\n')[0]], [0, 'stored first, version 1'])
  assert.match(stderr, /the server does not start.*\n.*Error/)
  await app.raft('deploy', server('first', 'second', start))
  await app.raft('functions', 'set', 'first', 'URL', 'a')
  assert.is(await app.ask('', 'first'), 'second')
})

test('a server that needs its migrations is deployed before them', async () => {
  const start = `await env.DB.prepare('SELECT * FROM notes').all(); listen()`
  const files = { 'migrations/1.sql': 'CREATE TABLE notes (text TEXT);' }
  const project = server('migrated', 'up', start, files)
  const { code, stderr } = await app.attempt(['deploy', project])
  assert.is(code, 0, stderr)
  assert.match(stderr, /before its migrations are applied.*no such table.*d1 migrate/s)
  await app.raft('d1', 'migrate', project)
  assert.is(await app.ask('', 'migrated'), 'up')
})

test('a setting that comes during the start does not hide its failure', async () => {
  await app.raft('deploy', server('hidden', 'old'))
  const start = `await env.KV.get('a'); console.log('starting'); await sleep(4000); throw new Error('boom')`
  const deployed = app.attempt(['deploy', server('hidden', 'new', start)])
  await eventually('the start', () => `${app.log}${other.log}`.includes('hidden: starting'))
  await app.raft('functions', 'set', 'hidden', 'A', 'b')
  const { stdout, stderr } = await deployed
  assert.match(stderr, /does not start.*boom/s)
  assert.not.match(stdout, 'deployed')
})

test('a slow server is deployed, and starts once', async () => {
  const count = `console.log('start', (await env.kv.increment('apps/slow/starts')).value)`
  await app.raft('deploy', server('slow', 'old'))
  const start = `await sleep(11_000); ${count}; Promise.reject(new Error('stray')); await sleep(9); listen()`
  const { code, stderr, answers } = await visitedDeploy('slow', server('slow', 'new', start))
  assert.equal([code, answers], [0, ['200 "old"', '200 "new"']], stderr)
  assert.is((await app.raft('get', 'apps/slow/starts')).trim(), '1')
})

test.run()
