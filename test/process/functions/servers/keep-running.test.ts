// timeout: 400 s
// long
/** A server that is kept running needs no visit, and its timers run once in the cluster. */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  ROOT,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, signalAll, startApps } from '../workerd/app-cluster.ts'

const TIMERS = `const run = crypto.randomUUID()
setInterval(() => console.log('tick', run, Date.now()), 100)
require('node-cron').schedule('* * * * * *', () => console.log('cron', run))
require('http').createServer((_, answer) => { console.log('visited'); answer.end('1') }).listen(8080)`
const EXITING = `console.log('began', Date.now())
setTimeout(() => process.exit(3), 50)
require('http').createServer().listen(8080)`

test.after.each(cleanUp)

function serverOf(code: string): string {
  const folder = writeFiles(temporaryDirectory(), { 'package.json': {}, 'server.js': code })
  const cron = 'node_modules/node-cron'
  cpSync(join(ROOT, cron), join(folder, cron), { recursive: true })
  return folder
}

/** Waits until both kinds of timer fire in a run that is not in `seen`, and returns its node. */
function nextRun(apps: readonly AppNode[], seen: Set<string>): Promise<AppNode> {
  const hasNew = ({ log }: AppNode): boolean => {
    const run = log.match(/(?<=cron )[\w-]{36}/g)?.find((one) => !seen.has(one))
    return run !== undefined && log.includes(`tick ${run}`) && Boolean(seen.add(run))
  }
  const logs = (): string => apps.map(({ log }) => log.slice(-1500)).join('\n\n')
  return eventually(
    () => `run ${seen.size + 1}\n${logs()}`,
    () => apps.find(hasNew),
  )
}

test('the setting outlasts a deploy, a rollback, a crash and a restart, until it is turned off', async () => {
  let [app] = (await startApps([BUILD])) as [AppNode]
  const folder = serverOf(TIMERS)
  const seen = new Set<string>()
  for (const args of [[folder, '--keep-running'], [folder], ['--rollback']]) {
    const { code, stderr } = await app.attempt(['deploy', 'timers', ...args])
    assert.is(code, 0, stderr)
    assert.not.match(stderr, '--keep-running')
    await nextRun([app], seen)
  }
  assert.match(await app.raft('functions'), 'keeps running')
  signalAll(app.instancePids, 'SIGKILL')
  await nextRun([app], seen)
  await app.killAll()
  app = app.with({})
  await nextRun([app], seen)
  await app.raft('deploy', 'timers', folder, '--no-keep-running')
  assert.not.match(await app.raft('functions'), 'keeps running')
  // The deploy has started it to see it listen, but nothing starts it again.
  await nextRun([app], seen)
  signalAll(app.instancePids, 'SIGKILL')

  await app.raft('deploy', 'exits', serverOf(EXITING), '--keep-running')
  const starts = (): number[] => app.log.match(/(?<=began )\d+/g)?.map(Number) ?? []
  await eventually('five starts', () => starts().length >= 5)
  const [fourth = 0, fifth = 0] = starts().slice(3)
  assert.ok(fifth - fourth >= 4000, `${starts()}`)
  const [{ problem }] = JSON.parse(await app.raft('status', '--json')).findings
  assert.match(problem, /exits keeps failing: it exits .*exited with code 3/)
  assert.ok(app.log.match(/(?<=tick )\S+/g)?.every((run) => seen.has(run)))
  assert.not.match(app.log, 'visited')
})

test('an app that is kept running is not stopped as idle, on either engine', async () => {
  const [app] = (await startApps([{ ...BUILD, args: ['--functions-idle', '1s'] }])) as [AppNode]
  await app.raft('deploy', 'timers', serverOf(TIMERS), '--keep-running')
  for (const engine of ['built-in', 'workerd']) {
    const project = projectOf(engine, 'export default { fetch: () => new Response() }')
    await app.raft('deploy', project, '--engine', engine, '--keep-running')
  }
  const killed = app.instancePids
  signalAll(killed, 'SIGKILL')
  await eventually(
    'new processes',
    () => app.instancePids.filter((pid) => !killed.includes(pid)).length === 3,
  )
  const pids = app.instancePids
  // A stateful function would sleep after 30 s.
  await sleep(36_000)
  assert.equal(app.instancePids, pids)
})

test('by default a server starts without a request', async () => {
  const [app] = (await startApps([BUILD])) as [AppNode]
  await app.raft('deploy', 'timers', serverOf(TIMERS))
  await nextRun([app], new Set())
  assert.not.match(app.log, 'visited')
  assert.is(await app.ask('', 'timers'), 1)
})

test('a drill starts a server only for a request', async () => {
  const [app] = (await startApps([{}])) as [AppNode]
  await app.raft('deploy', 'timers', serverOf(TIMERS), '--keep-running')
  const target = [temporaryDirectory(), '--key-file', join(temporaryDirectory(), 'key')]
  for (const action of ['init', 'run']) await app.raft('backup', action, ...target)
  await app.killAll()
  const data = temporaryDirectory()
  const restored = await raft(['backup', 'restore', ...target, '--data', data, '--drill', '--json'])
  assert.is(restored.code, 0, restored.stdout + restored.stderr)
  const topic = readFileSync(JSON.parse(restored.stdout).invitationFile, 'utf8').trim()
  const [drill] = (await startApps([{ topic, data }])) as [AppNode]
  // A new version gets a process, whose host would start the server within a second.
  await drill.raft('functions', 'set', 'timers', 'A', '1')
  await sleep(4000)
  assert.not.match(drill.log, 'tick')
  assert.is(await drill.ask('', 'timers'), 1)
})

test('dev starts the timers', async () => {
  const dev = new Running({
    command: [...runtimeCommand('node'), 'dev', serverOf(TIMERS), '--port', '0'],
  })
  await eventually(
    () => `the timers: ${dev.stderr}`,
    () => /^cron /m.test(dev.stdout),
  )
  dev.child.kill('SIGINT')
  await dev.ended()
})

test('on three nodes, no two runs overlap through a deploy, a cut, a freeze and a kill', async () => {
  const apps = await startApps([BUILD, BUILD, BUILD])
  const seen = new Set<string>()
  await apps[0]?.raft('deploy', 'timers', serverOf(TIMERS), '--keep-running')
  await nextRun(apps, seen)
  await apps[1]?.raft('functions', 'set', 'timers', 'A', '1')
  let owner = await nextRun(apps, seen)
  // A host whose node is frozen is cut off. In both rounds workerd itself runs on.
  for (const count of [1, 2]) {
    const frozen = owner
    const pids = frozen.pids.slice(0, count)
    const [instance] = frozen.instancePids
    signalAll(pids, 'SIGSTOP')
    owner = await nextRun(apps, seen).finally(() => signalAll(pids, 'SIGCONT'))
    await eventually('the end of the old instance', () => frozen.instancePids[0] !== instance)
    await frozen.until('', undefined, 'timers')
  }
  await owner.killAll()
  await nextRun(apps, seen)
  const runs = apps
    .flatMap(({ log }) => [...log.matchAll(/tick (\S+) (\d+)/g)])
    .sort((a, b) => Number(a[2]) - Number(b[2]))
    .map(([, run]) => run)
    .filter((run, at, all) => run !== all[at - 1])
  assert.equal(runs, [...new Set(runs)])
})

test.run()
