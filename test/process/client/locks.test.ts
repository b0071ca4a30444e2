// timeout: 240 s
// long
/**
 * Locks and `once` with real nodes and processes, some of them killed or frozen. What happened is
 * counted from outside.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  CLI,
  cleanUp,
  eventually,
  leaderOf,
  type NodeProcess,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  startCluster,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const CALLERS = 3
const ROUNDS = 10
const RUNTIMES: readonly RuntimeName[] = ['node', 'bun', 'deno']
const CALLER = join(ROOT, 'test/fixtures/lock-caller.js')

const test = suite('locks of processes')
test.after(cleanUp)

let nodes: NodeProcess[] = []
let urls = ''
const directory = temporaryDirectory()

test.before(async () => {
  nodes = startCluster(3, { args: QUICK_ELECTIONS })
  await agreed(nodes)
  urls = (await Promise.all(nodes.map((node) => node.url()))).join(',')
})

function caller(mode: string, runtime: RuntimeName = 'node'): Running {
  const command = runtimeCommand(runtime).map((part) => (part === CLI ? CALLER : part))
  return new Running({ command: [...command, mode, urls, directory], cwd: ROOT })
}

function linesOf(name: string): string[] {
  const path = join(directory, name)
  return existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : []
}

/** Kills the node that leads, and starts it again. */
async function failOver(): Promise<void> {
  const leader = await leaderOf(nodes)
  await leader.kill()
  await agreed(nodes.filter((node) => node !== leader))
  leader.restart()
}

async function succeeded(running: Running): Promise<string> {
  const { code } = await running.ended()
  assert.is(code, 0, running.tail())
  return running.stdout
}

test('three processes fight for a lock while the leader is killed', async () => {
  const callers = Array.from({ length: CALLERS }, () => caller('fight'))
  await eventually('the first rounds', () => linesOf('tokens').length > CALLERS)
  await failOver()
  for (const running of callers) await succeeded(running)
  const tokens = linesOf('tokens').map(Number)
  assert.is(tokens.length, CALLERS * ROUNDS)
  assert.equal(
    tokens,
    [...new Set(tokens)].sort((a, b) => a - b),
  )
})

function tokenOf(running: Running): Promise<number> {
  return eventually(
    () => running.tail(),
    () => Number(/token (\d+)/.exec(running.stdout)?.[1]) || false,
  )
}

test('a frozen holder finds its signal aborted, and its late write is refused', async () => {
  const frozen = caller('hold')
  const first = await tokenOf(frozen)
  const other = caller('hold')
  frozen.signal('SIGSTOP')
  assert.ok((await tokenOf(other)) > first)
  frozen.signal('SIGCONT')
  assert.is(await succeeded(frozen), `token ${first}\naborted\nrefused\nlock-lost\n`)
  await other.kill()
})

test('the lock of a killed process is free at once, for each runtime', async () => {
  if (process.platform !== 'linux') return
  let last = 0
  for (const runtime of RUNTIMES) {
    // Its lease has ten minutes.
    const holder = caller('keep', runtime)
    const token = await tokenOf(holder)
    assert.ok(token > last)
    last = token
    await holder.kill()
  }
})

test('a process that the node cannot see keeps its lease when it is killed', async () => {
  const apart = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
  if (spawnSync(apart[0] ?? '', [...apart.slice(1), 'true']).status !== 0) {
    console.log('SKIP namespaces of process ids: not permitted here')
    return
  }
  const holder = new Running({
    command: [...apart, process.execPath, CALLER, 'hold', urls, directory],
    cwd: ROOT,
  })
  const token = await tokenOf(holder)
  const ended = () =>
    nodes.flatMap(({ running }) => running.events).filter(({ event }) => event === 'lease.ended')
  const before = ended().length
  await holder.kill()
  const other = caller('hold')
  assert.ok((await tokenOf(other)) > token)
  assert.is(ended().length, before, 'only its time to live has ended the lease')
  await other.kill()
})

test('a run whose process was killed is unfinished at once', async () => {
  if (process.platform !== 'linux') return
  const runner = caller('unfinished')
  await eventually(
    () => runner.tail(),
    () => runner.stdout === 'runs\n',
  )
  const other = caller('unfinished')
  await runner.kill()
  assert.is(await succeeded(other), 'unfinished\n')
})

test('`once` runs once for Node, Bun and Deno, although the leader is killed during the run', async () => {
  const callers = RUNTIMES.map((runtime) => caller('once', runtime))
  await eventually('a run', () => linesOf('runs').length > 0)
  await failOver()
  writeFileSync(join(directory, 'go'), '')
  for (const running of callers) assert.is(await succeeded(running), 'done\n')
  assert.is(linesOf('runs').length, 1)
})

test('the command gives its token to another one, and ends as that does', async () => {
  const connect = ['--connect', urls]
  const script = 'console.log(Number(process.env.RAFT_P2P_LOCK_TOKEN) > 0); process.exit(7)'
  const lock = ['lock', 'command', ...connect]
  const { code, stdout } = await raft([...lock, '--', process.execPath, '-e', script])
  assert.equal([code, stdout], [7, 'true\n'])
  const missing = await raft([...lock, '--', join(directory, 'missing')])
  assert.is(missing.code, 1)
  assert.match(missing.stderr, /did not start/)
  assert.is((await raft([...lock, '--ttl', '10ms', '--', 'true'])).code, 2)
})

test('the command waits, gives up, and passes signals on', async () => {
  const lock = [CLI, 'lock', 'busy', '--connect', urls]
  const script = 'console.log("inside"); setInterval(() => {}, 1000)'
  const holder = new Running({
    command: [process.execPath, ...lock, '--', process.execPath, '-e', script],
  })
  await eventually(
    () => holder.tail(),
    () => holder.stdout === 'inside\n',
  )
  const late = await raft([...lock.slice(1), '--wait', '0', '--', 'true'])
  assert.is(late.code, 4, late.stderr)
  assert.is((await holder.stop()).code, 143)
  assert.is((await raft([...lock.slice(1), '--wait', '0', '--', 'true'])).code, 0)
})

test('a command that this user may not signal, such as sudo, keeps the lock until it ends', async () => {
  const refusing = `import { ChildProcess } from 'node:child_process'
    ChildProcess.prototype.kill = function () { return !this.emit('error', new Error('kill EPERM')) }`
  const end = join(directory, 'end')
  const script = `console.log('inside')
    setInterval(() => require('fs').existsSync(${JSON.stringify(end)}) && process.exit(7), 50)`
  const lock = ['lock', 'sudo', '--connect', urls]
  const node = [
    process.execPath,
    '--import',
    `data:text/javascript,${encodeURIComponent(refusing)}`,
  ]
  const holder = new Running({
    command: [...node, CLI, ...lock, '--', process.execPath, '-e', script],
  })
  await eventually(
    () => holder.tail(),
    () => holder.stdout === 'inside\n',
  )
  holder.signal('SIGTERM')
  const late = await raft([...lock, '--wait', '0', '--', 'true'])
  writeFileSync(end, '')
  assert.is(late.code, 4, late.stderr)
  assert.is((await holder.ended()).code, 7)
})

test('the lock of a killed command is free when its job is gone, long before its TTL', async () => {
  if (process.platform !== 'linux') return
  const script =
    'process.on("SIGTERM", () => {}); console.log(process.pid); setInterval(() => {}, 1000)'
  const lock = [CLI, 'lock', 'both', '--ttl', '10m', '--connect', urls]
  const holder = new Running({
    command: [process.execPath, ...lock, '--', process.execPath, '-e', script],
  })
  const pid = await eventually(
    () => holder.tail(),
    () => Number(holder.stdout) || false,
  )
  holder.signal('SIGKILL')
  const early = await raft([...lock.slice(1), '--wait', '1s', '--', 'true'])
  process.kill(pid, 'SIGKILL')
  assert.is(early.code, 4, early.stderr)
  const late = await raft([...lock.slice(1), '--', 'true'])
  assert.is(late.code, 0, late.stderr)
})

for (const words of [
  ['lock', 'lost'],
  ['elect', 'lost', 'value'],
]) {
  test(`${words[0]} ends its command when the lease is lost`, async () => {
    const script = 'console.log("inside"); setInterval(() => {}, 1000)'
    const args = [...words, '--ttl', '2s', '--connect', urls]
    const holder = new Running({
      command: [process.execPath, CLI, ...args, '--', process.execPath, '-e', script],
    })
    await eventually(
      () => holder.tail(),
      () => holder.stdout === 'inside\n',
    )
    holder.signal('SIGSTOP')
    const next = await raft([...args, '--', 'true'])
    assert.is(next.code, 0, next.stderr)
    holder.signal('SIGCONT')
    const { code } = await holder.ended()
    assert.is(code, 1)
    assert.match(holder.stderr, /the lease may have ended/)
  })
}

test.run()
