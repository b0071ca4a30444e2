// timeout: 240 s
// long
/** `--machine-exec`: programs that crash, hang and change, and the examples. */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { connect } from '../../../client/node.ts'
import { Program } from '../../../node/machines/program.ts'
import { ProgramMachine } from '../../../node/machines/program-machine.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import { logInto } from '../../../options/log.ts'
import { encodeCall, readResult } from '../../../protocol/calls.ts'
import { patience } from '../../support/patience.ts'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  NodeProcess,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const test = suite('--machine-exec')
const programs: Program[] = []
test.after.each(async () => {
  for (const program of programs.splice(0)) program.close()
  await cleanUp()
})

const log = logInto(() => {}, 'error')
const PATIENT = ['--machine-timeout', `${DEADLINE_MS}`, ...QUICK_ELECTIONS]

function failing(): { command: string; mark: (name: string) => void } {
  const folder = temporaryDirectory()
  return {
    command: `exec '${process.execPath}' '${ROOT}/test/fixtures/failing-machine.js' '${folder}'`,
    mark: (name) => writeFileSync(join(folder, name), ''),
  }
}

function programOf(command: string, timeoutMs = DEADLINE_MS): Program {
  const program = new Program({ command, timeoutMs, log })
  programs.push(program)
  return program
}

function call(machine: StateMachine, name: string, ...args: unknown[]): unknown {
  return readResult(machine.apply(encodeCall(name, args)))
}

function ask(machine: StateMachine, name: string, ...args: unknown[]): unknown {
  return readResult(machine.query(encodeCall(name, args)))
}

function restored(machine: StateMachine): StateMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece)
  return restorer.finish()
}

test('no command counts twice, and a failed one leaves nothing', () => {
  const { command, mark } = failing()
  const machine = new ProgramMachine(programOf(command))
  assert.is(call(machine, 'add'), 1)
  const copy = restored(machine)
  assert.is(call(machine, 'add'), 2)
  mark('crash')
  assert.is(call(machine, 'crashOnce'), 3)
  assert.is.not(copy.hash(), machine.hash())
  assert.equal([call(copy, 'add'), call(copy, 'crashOnce')], [2, 3])
  assert.is(copy.hash(), machine.hash())
  assert.throws(() => call(machine, 'undo'), /half done at 4/)
  assert.is(ask(machine, 'count'), 3)
  assert.match(Buffer.from(machine.query(encodeCall('crash', []))).toString(), 'it ended')
  assert.throws(() => readResult(machine.apply(Buffer.from('\n\n'))), /no call/)
  assert.is(call(machine, 'add'), 4)
  assert.throws(() => call(machine, 'chatter'), /neither "value" nor "error": "hello"/)
  mark('newer')
  assert.throws(() => call(machine, 'add'), /calls itself "failing@2" after a restart/)
})

test('a program that answers differently after a restart is noticed', () => {
  const program = programOf(failing().command)
  const journal = { snapshot: program.initial, commands: [] }
  program.apply(journal, encodeAsciiJson({ type: 'apply', name: 'pid', args: [] }), 'pid')
  program.close()
  assert.throws(() => program.compact(journal), /not deterministic/)
})

test('a command that hangs is named, and not skipped', () => {
  const answer = `case $line in *apply*) read never;; esac; echo '{"value":0}'`
  const command = `echo '{"name":"sh"}'; while read line; do ${answer}; done`
  const machine = new ProgramMachine(programOf(command, 1000 * patience()))
  assert.throws(() => machine.apply(encodeCall('spin', [])), /command "spin": it printed no line/)
})

test('Node, Bun and Deno in one cluster: programs are killed, a late node catches up', async () => {
  const args = ['--machine-exec', failing().command, '--snapshot-entries', '100', ...PATIENT]
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const runtimes = ['node', 'bun', 'deno'] as const
  const nodes = runtimes.map((runtime) => new NodeProcess({ runtime, args, env }))
  await agreed(nodes)
  const large = 'tea ☕ '.repeat(30_000)
  let count = 0
  for (const node of nodes) {
    const db = await connect(await node.url(), { followLeader: false, timeoutMs: DEADLINE_MS })
    assert.ok((await db.call('swap', [large])) === (count === 0 ? '' : large))
    process.kill((await db.ask('pid')) as number, 'SIGKILL')
    for (let i = 0; i < 40; i++) assert.is(await db.call('add'), ++count)
    await node.running.waitForEvent('machine.restarting')
    await db.close()
  }
  nodes.push(new NodeProcess({ args, env }))
  await eventually('one hash', async () => {
    return new Set((await agreed(nodes)).map(({ stateHash }) => stateHash?.hash)).size === 1
  })
  const newer = failing()
  newer.mark('newer')
  const odd = new NodeProcess({ args: ['--machine-exec', newer.command, ...PATIENT], env })
  assert.is((await odd.running.waitForEvent('node.failed')).code, 'wrong-machine')
  await odd.running.ended()
})

test('a repeated crash stops the node; then repair, recover, and a new version', async () => {
  const { command, mark } = failing()
  const machine = ['--machine-exec', command]
  const data = temporaryDirectory()
  const next = temporaryDirectory()
  const args = [...machine, '--expect', '1', ...PATIENT]
  const node = new NodeProcess({ args, data })
  const db = await connect(await node.ready())
  await db.call('add')
  const confirm = `${(await node.status()).clusterId}`.slice(0, 8)
  db.call('crash').catch(() => {})
  assert.is((await node.running.ended()).code, 1)
  await db.close()
  const { code, reason } = await node.running.waitForEvent('node.failed')
  assert.match(`${code} ${reason}`, /^machine .* failed at the command "crash": it ended/)

  mark('repaired')
  const recover = ['recover', '--data', data, '--confirm', confirm]
  assert.match((await raft(recover)).stderr, 'data of the state machine "failing@1"')
  assert.is((await raft([...recover, ...machine])).code, 0)
  node.restart()
  await node.ready()
  const backup = join(temporaryDirectory(), 'old.raft')
  assert.is((await raft(['snapshot', 'save', backup, '--data', data])).code, 0)
  await node.stop()

  mark('newer')
  assert.is((await raft(['snapshot', 'restore', backup, '--data', next, ...machine])).code, 0)
  const url = await new NodeProcess({ args, data: next }).ready()
  assert.is((await raft(['call', 'add', '--connect', url])).stdout, '2\n')
})

test('the counter in Python', () => {
  if (spawnSync('python3', ['-V']).status !== 0) {
    return console.log('SKIP python3 is not installed here')
  }
  const machine = new ProgramMachine(programOf(`python3 '${ROOT}/examples/machines/counter.py'`))
  assert.is(call(machine, 'add', 5), 5)
  for (const args of [[], ['tea'], [null]]) {
    assert.throws(() => call(machine, 'add', ...args), /whole number/)
  }
  const copy = restored(machine)
  assert.is(call(machine, 'add', 1), 6)
  assert.is(ask(copy, 'count'), 5)
})

test('SQLite: random() is the same after a restart, and a query changes nothing', async () => {
  const command = `exec '${process.execPath}' '${ROOT}/examples/sqlite/machine.js'`
  const args = ['--machine-exec', command, '--expect', '1', ...PATIENT]
  const node = new NodeProcess({ args, data: temporaryDirectory() })
  const sql = async (statement: string): Promise<string> => {
    const running = new Running({
      command: [process.execPath, `${ROOT}/examples/sqlite/sql.js`, statement],
      env: { RAFT_P2P_CONNECT: await node.ready() },
    })
    assert.is((await running.ended()).code, 0, running.tail())
    return running.stdout
  }
  const insert = 'INSERT INTO notes (text) VALUES (random()) RETURNING *'
  const rows = (await Promise.all([sql(insert), sql(insert)])).sort().join('')
  assert.match(rows, /^\{"id":1,"text":"-?\d+"\}\n\{"id":2,/)
  const db = await connect(await node.url())
  await db.ask('try', ['DELETE FROM notes'])
  assert.match(`${await db.ask('try', ['COMMIT']).catch(String)}`, 'only SELECT')
  assert.match(`${await db.call('commit', [2, 'AAAA']).catch(String)}`, 'does not fit')
  await db.close()
  await raft(['snapshot', 'save', join(temporaryDirectory(), 'a'), '--connect', await node.url()])
  await node.kill()
  node.restart()
  assert.is(await sql('SELECT * FROM notes'), rows)
})

test.run()
