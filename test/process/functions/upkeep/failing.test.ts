// timeout: 400 s
// long
/**
 * `status` names an app that keeps failing, and `deploy` the migrations that would make one fail.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Finding } from '../../../../diagnosis/finding.ts'
import { freePort } from '../../../support/free-port.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  Running,
  raft,
  runtimeCommand,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, signalAll, startApps } from '../workerd/app-cluster.ts'

const CODE = `export default {
  fetch(request, env) {
    if (request.url.endsWith('bad')) throw new TypeError('no row for ' + env.KEY)
    return new Response('1')
  },
  scheduled() { throw new RangeError('a bad tick') },
}`
let app: AppNode

test.before(async () => {
  ;[app] = (await startApps([BUILD])) as [AppNode]
})
test.after(cleanUp)

async function untilProblem(wanted: RegExp): Promise<void> {
  let problem = ''
  await eventually(
    () => `${wanted} in "${problem}"\n${app.log.slice(-2000)}`,
    async () => {
      const findings: Finding[] = JSON.parse(await app.raft('status', '--json')).findings
      problem = findings.find(({ kind }) => kind === 'function-down')?.problem ?? ''
      return wanted.test(problem)
    },
  )
}

/** Runs the command in a shell that the text advises. */
async function paste(text: string, start: string): Promise<string> {
  const [, line] = new RegExp(`^ +raft-p2p (${start} .*)`, 'm').exec(text) ?? []
  assert.ok(line, text)
  const shell = new Running({
    command: ['sh', '-c', `"$@" ${line}`, '-', ...runtimeCommand('node')],
  })
  assert.is((await shell.ended()).code, 0, shell.stderr)
  return shell.stdout
}

for (const engine of ['built-in', 'workerd']) {
  test(`on ${engine}, an app that keeps throwing is a finding until it recovers`, async () => {
    const port = await freePort()
    const visit = async (path: string, count: number): Promise<void> => {
      for (let at = 0; at < count; at++)
        await (await fetch(`http://127.0.0.1:${port}/${path}`)).text()
    }
    const project = projectOf(engine, CODE)
    await app.setSecret('KEY', 'hunter22', engine)
    await app.raft('deploy', project, '--engine', engine, '--port', `${port}`)
    await visit('bad', 5)
    await untilProblem(
      /keeps failing: its requests get status 500.*TypeError: no row for \[secret\]/,
    )
    assert.match(await paste(await app.raft('status'), 'functions logs'), 'no row for')
    const token = (await app.raft('token', '--role', 'read')).trim()
    const { stdout } = await raft([
      'status',
      '--json',
      '--connect',
      await app.node.url(),
      '--token',
      token,
    ])
    assert.match(stdout, 'keeps failing')
    assert.not.match(stdout, 'no row')
    await visit('good', 20)
    await untilProblem(/^$/)
    await app.raft('deploy', project, '--cron', '* * * * * *')
    await untilProblem(/its handler "scheduled" throws.*a bad tick/)
    await app.raft('deploy', project, '--cron', 'none')
    await untilProblem(/^$/)
  })
}

test("a Worker's errors in the background count, and those that an RPC caller catches do not", async () => {
  const code = `import { WorkerEntrypoint } from 'cloudflare:workers'
    const fail = (name) => { throw new Error('bad ' + name) }
    export class Own extends WorkerEntrypoint { fail() { fail('call') } }
    export default { async fetch({ url }, _, ctx) {
      if (url.endsWith('call')) await ctx.exports.Own.fail().catch(() => {})
      if (url.endsWith('task')) ctx.waitUntil(Promise.resolve('task').then(fail))
      if (url.endsWith('timer')) setTimeout(fail, 0, 'timer')
      if (url.endsWith('promise')) Promise.resolve('promise').then(fail)
      if (url.endsWith('microtask')) queueMicrotask(() => fail('microtask'))
      return scheduler.wait(20).then(() => new Response('1'))
    } }`
  await app.raft('deploy', projectOf('behind', code))
  // Errors count at most once a second, and five are needed, so each kind must count.
  const provoke = async (kinds: readonly string[]): Promise<void> => {
    for (const kind of kinds) await app.ask(kind, 'behind').then(() => sleep(1500))
  }
  await provoke(['call', 'task', 'timer', 'promise', 'microtask', 'call'])
  assert.not.match(await app.raft('status', '--json'), 'uncaught')
  await provoke(['task'])
  await untilProblem(/it throws uncaught errors.*bad task/)
  assert.not.match(app.log, 'raft-p2p uncaught')
  await app.raft('functions', 'remove', 'behind', '--yes')
  await untilProblem(/^$/)
})

test('an app that no longer starts is a finding with its error', async () => {
  const code = `if (Date.now() > ${Date.now() + 8000}) throw new Error('expired')\n${CODE}`
  await app.raft('deploy', projectOf('late', code), '--engine', 'built-in')
  await eventually('a failed start', async () => {
    signalAll(app.instancePids, 'SIGKILL')
    await sleep(1000)
    return (await app.send('', 'late')).text.includes('does not run')
  })
  await untilProblem(/late does not run.*expired/)
  await app.raft('functions', 'remove', 'late', '--yes')
  await untilProblem(/^$/)
})

test('deploy names the unapplied migrations, with a command that works as pasted', async () => {
  const database = { binding: 'DB', database_name: 'shop', migrations_dir: 'sql' }
  const files = { 'sql/1.sql': 'CREATE TABLE a (a)', 'sql/2.sql': 'CREATE TABLE b (a)' }
  const d1_databases = [
    { ...database, migrations_dir: '../sql' },
    { binding: 'B', database_name: 'bare' },
  ]
  const config = {
    name: 'shop',
    main: '../index.js',
    compatibility_date: '2026-12-01',
    env: { live: { d1_databases } },
  }
  const folder = projectOf(
    'user',
    CODE,
    { d1_databases: [database] },
    { ...files, 'my conf/other.json': config },
  )
  const deploy = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await app.attempt(['deploy', ...args])
    assert.is(code, 0, stderr)
    // On a slow machine the database may be late.
    return stderr.includes('has not answered') ? deploy(...args) : stderr
  }
  const check = async (args: readonly string[], names: string): Promise<void> => {
    const text = await deploy(...args)
    assert.match(text, `shop has unapplied migrations: ${names}. `)
    assert.not.match(text, 'bare')
    assert.is((await paste(text, 'd1 migrate')).match(/\d\.sql/g)?.join(', '), names)
  }
  const live = [join(folder, 'my conf/other.json'), '--env', 'live']
  await check(live, '1.sql, 2.sql')
  writeFiles(folder, { 'sql/3.sql': 'CREATE TABLE c (a)' })
  await check(live, '3.sql')
  writeFiles(folder, { 'sql/4.sql': 'CREATE TABLE d (a)' })
  await check(['renamed', join(folder, 'index.js'), '--share-with', 'shop-live'], '4.sql')
  assert.not.match(await deploy(...live), 'migrat')
})

test.run()
