// long
/**
 * `raft-p2p lock` and `elect` with a command: all that it starts has ended before the release, and
 * a terminal works as without them.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { processTable, tableOfPs } from '../../../cli/locks/process-table.ts'
import {
  agreed,
  CLI,
  cleanUp,
  eventually,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  startCluster,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const test = suite('a command under a lock')
const cwd = temporaryDirectory()
const seen: number[] = []
let url = ''
let count = 0

test.before(async () => {
  const nodes = startCluster(1, { args: ['--expect', '1'] })
  await agreed(nodes)
  url = (await nodes[0]?.url()) ?? ''
  // Says its pid, and then lives until it is killed, or until the file in its argument exists.
  writeFileSync(join(cwd, 'live'), 'echo "pid $$" >&2; until [ -e "$1" ]; do sleep 0.2; done')
})
test.after(async () => {
  for (const pid of seen.filter(isAlive)) process.kill(pid, 'SIGKILL')
  await cleanUp()
})

function isAlive(pid: number): boolean {
  return processTable().some((row) => row.pid === pid)
}

interface Hold {
  readonly words?: readonly string[]
  readonly runtime?: RuntimeName
}

function hold(script: string, { words = ['lock', `l${count++}`], runtime = 'node' }: Hold = {}) {
  const args = [...words, '--connect', url, '--', 'sh', '-c', `ulimit -c 0; ${script}`]
  return new Running({ command: [...runtimeCommand(runtime), ...args], cwd })
}

async function pidsOf(running: Running, wanted: number): Promise<number[]> {
  const pids = () => (running.stderr + running.stdout).match(/(?<=^pid )\d+/gm)?.map(Number) ?? []
  await eventually(
    () => running.tail(),
    () => pids().length === wanted,
  )
  seen.push(...pids())
  return pids()
}

/** Not `ended`, which also waits for what still has the output open. */
async function exitOf({ child }: Running): Promise<number | string> {
  return eventually('the exit', () => child.exitCode ?? child.signalCode ?? undefined)
}

test('each signal that can be caught ends a pipeline, and frees the lock', async () => {
  const names = 'HUP INT QUIT TERM USR1 USR2 ALRM VTALRM PROF XCPU ABRT TRAP SYS'.split(' ')
  // In the foreground of a terminal, these two are taken for keys that the command got as well.
  const isOnTerminal = processTable().some((row) => row.pid === process.pid && row.isForeground)
  const check = async (name: string): Promise<void> => {
    const signal = `SIG${name}` as NodeJS.Signals
    const holder = hold('sh live & sh live | sh live', { words: ['lock', name] })
    const pids = await pidsOf(holder, 3)
    holder.signal(signal)
    assert.is(await exitOf(holder), 128 + constants.signals[signal], signal)
    assert.equal(pids.filter(isAlive), [], signal)
  }
  await Promise.all(names.filter((one) => !isOnTerminal || !/INT|QUIT/.test(one)).map(check))
  assert.is((await raft(['list', 'lock/', '--connect', url])).stdout, '')
})

test('also with elect, on Bun and Deno, and when the environment is cleared', async () => {
  for (const runtime of ['node', 'bun', 'deno'] as const) {
    const script = 'exec env -i sh -c "sh live | sh live"'
    const holder = hold(script, { words: ['elect', 'chief', runtime], runtime })
    const pids = await pidsOf(holder, 2)
    holder.signal('SIGHUP')
    assert.is(await exitOf(holder), 129, runtime)
    assert.equal(pids.filter(isAlive), [], runtime)
  }
})

test('an orphan may clean up under the lock, and one that ignores the signal is killed', async () => {
  const tidy = `(sh -c 'trap "sleep 1; touch tidy; exit" TERM; . ./live' &)`
  const holder = hold(`${tidy}; (trap '' TERM; sh live &); sh live`)
  const pids = await pidsOf(holder, 3)
  holder.signal('SIGTERM')
  assert.is(await exitOf(holder), 143)
  assert.equal([pids.filter(isAlive), existsSync(join(cwd, 'tidy'))], [[], true])
})

test('the lock lasts for as long as what the command left running', async () => {
  const holder = hold('sh live left & exit 7', { words: ['lock', 'left'] })
  const [pid] = await pidsOf(holder, 1)
  await eventually('the note', () => holder.stderr.includes(`left running (pid ${pid}`))
  assert.is((await raft(['lock', 'left', '--connect', url, '--wait', '0', '--', 'true'])).code, 4)
  writeFileSync(join(cwd, 'left'), '')
  assert.is(await exitOf(holder), 7)
})

test('a lost lock kills all of the job', async () => {
  const holder = hold("trap '' TERM; (sh live &); sh live | sh live", { words: ['lock', 'lost'] })
  const pids = await pidsOf(holder, 3)
  const { stdout } = await raft(['list', 'lock/lost/', '--keys-only', '--connect', url])
  await raft(['lease', 'revoke', stdout.trim().split('/').at(-1) ?? '', '--connect', url])
  assert.is(await exitOf(holder), 1)
  assert.equal(pids.filter(isAlive), [])
})

test('a daemon and a stranger in the process group are left alone', async () => {
  if (process.platform !== 'linux') return
  const holder = hold('setsid sh live daemon & sh live daemon')
  const pids = await pidsOf(holder, 2)
  const stranger = new Running({ command: ['sh', '-c', '(sh live daemon &)'], cwd })
  pids.push(...(await pidsOf(stranger, 1)))
  holder.signal('SIGTERM')
  assert.is(await exitOf(holder), 143)
  assert.is(pids.filter(isAlive).length, 2)
  writeFileSync(join(cwd, 'daemon'), '')
})

test('on a terminal: prompts, Ctrl-Z, and one SIGINT for one Ctrl-C', async () => {
  if (process.platform !== 'linux') return
  writeFileSync(
    join(cwd, 'asks'),
    `sh live &
    trap 'echo interrupted >>keys' INT
    read first; read second </dev/tty; echo "got $first $second"
    until [ -e done ]; do sleep 0.2; done; exit 5`,
  )
  const command = ['script', '--quiet', '--command', 'bash --norc', '/dev/null']
  const terminal = new Running({ command, cwd, stdin: true, env: { TERM: 'dumb', HISTFILE: '' } })
  const shows = (text: string) =>
    eventually(
      () => terminal.tail(),
      () => terminal.stdout.includes(text),
    )
  terminal.write(`'${process.execPath}' '${CLI}' lock keys --ttl 1h --connect ${url} -- sh asks\r`)
  const [pid = 0] = await pidsOf(terminal, 1)
  const isStopped = () => /\) T /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'))
  terminal.write('\x1a')
  await shows('Stopped')
  await eventually('the job stops', isStopped)
  terminal.write('fg; echo "code $?"\r')
  await eventually('the job continues', () => !isStopped())
  terminal.write('one\rtwo\r')
  await shows('got one two')
  terminal.write('\x03')
  await eventually('the trap', () => existsSync(join(cwd, 'keys')))
  writeFileSync(join(cwd, 'done'), '')
  await shows('code 5')
  assert.equal([readFileSync(join(cwd, 'keys'), 'utf8'), isAlive(pid)], ['interrupted\n', false])
  terminal.write('exit\r')
  await terminal.ended()
})

test('ps shows the parent and the environment, as needed without /proc', async () => {
  const child = new Running({ command: ['sleep', '60'], env: { MARK: 'here' } })
  const row = tableOfPs().find(({ pid }) => pid === child.pid)
  assert.is(row?.parent, process.pid)
  assert.match(row?.environment() ?? '', 'MARK=here')
  await child.kill()
})

test('the job of a killed `lock` ends before the next holder begins, but its daemon does not', async () => {
  const words = ['lock', 'killed']
  const first = hold(
    'trap "" TERM; (sh live no &); setsid sh live no 2>daemon >/dev/null & env -i sh live no',
    { words },
  )
  const job = await pidsOf(first, 2)
  const next = hold(
    `for pid in ${job.join(' ')}; do grep -s State /proc/$pid/status; done; echo next`,
    { words },
  )
  const daemon = await eventually('the daemon', () =>
    Number(/\d+/.exec(readFileSync(join(cwd, 'daemon'), 'utf8'))),
  )
  seen.push(daemon)
  first.signal('SIGKILL')
  await next.ended()
  assert.match(next.stdout, /^(State:\tZ.*\n)*next\n$/)
  assert.equal([...job, daemon].filter(isAlive), [daemon])
})

test.run()
