/**
 * `--machine-exec`: a query that changes the program's state is named, and its member does not
 * diverge.
 */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Program } from '../../../../node/machines/program.ts'
import { ProgramMachine } from '../../../../node/machines/program-machine.ts'
import { logInto } from '../../../../options/log.ts'
import { encodeCall, readResult } from '../../../../protocol/calls.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const FILE = fileURLToPath(new URL('../../../fixtures/peeking-machine.js', import.meta.url))
const LARGE = 1_000_000
const PEEK = /the query "peek" changed the state/

const guard = suite('queries of a program')
const programs: Program[] = []
guard.after.each(() => {
  for (const program of programs.splice(0)) program.close()
})

// The guard spends a share of the time on checks. On this clock only snapshots take long.
let nowMs = 0
performance.now = () => nowMs++

function start(padding: number, quirk = '') {
  const logged: string[] = []
  const log = logInto((_, event, fields) => logged.push(`${event} ${fields?.what}`), 'warn')
  const command = `exec '${process.execPath}' '${FILE}' ${padding} ${quirk}`
  const program = new Program({ command, timeoutMs: 30_000, log })
  const compact = program.compact.bind(program)
  program.compact = (journal) => {
    nowMs += 10
    compact(journal)
  }
  programs.push(program)
  const machine = new ProgramMachine(program)
  return {
    logged,
    add: () => readResult(machine.apply(encodeCall('add', []))),
    ask: (name: string, ...args: unknown[]) => readResult(machine.query(encodeCall(name, args))),
    snapshot: () => Buffer.concat([...machine.clone().pieces()]).toString(),
  }
}

for (const padding of [0, LARGE]) {
  guard(`a change is named and undone, with ${padding} bytes of state`, () => {
    const { logged, add, ask, snapshot } = start(padding)
    assert.equal([add(), ask('count'), add(), ask('count')], [1, 1, 2, 2])
    assert.throws(() => ask('peek'), PEEK)
    assert.equal(logged, ['machine.query-changed-state the query "peek"'])
    assert.equal([ask('count'), add()], [2, 3])
    assert.throws(() => ask('peek'), PEEK)
    assert.ok(snapshot().includes('"count":3,'))
    assert.equal([add(), ask('count')], [4, 4])
  })
}

guard(
  'with a large state most queries take no snapshot, and an unchecked change is harmless',
  () => {
    const { logged, add, ask } = start(LARGE)
    ask('maybe', false)
    const before = Number(ask('snapshots'))
    for (let count = 1; count <= 100; count++) assert.equal([add(), ask('count')], [count, count])
    assert.ok(Number(ask('snapshots')) - before < 20)
    try {
      ask('maybe', true)
    } catch (error) {
      assert.match(`${error}`, '"maybe" changed', 'a routine check was due')
    }
    assert.equal([add(), ask('count')], [101, 101])
    assert.match(`${logged}`, /^machine.query-changed-state .*"maybe"/)
    assert.throws(() => ask('maybe', true), /"maybe" changed the state/)
  },
)

guard('snapshots that differ by themselves blame no query, and still undo a change', () => {
  const { logged, add, ask } = start(0, 'unstable')
  assert.equal([add(), ask('count'), ask('peek'), add()], [1, 1, 2, 2])
  assert.equal(logged, [])
})

guard('a program that cannot run twice has each query checked', () => {
  const { logged, add, ask } = start(LARGE, join(temporaryDirectory(), 'lock'))
  assert.equal([add(), ask('maybe', false)], [1, 1])
  assert.match(`${logged}`, 'machine.no-second-process')
  assert.throws(() => ask('maybe', true), /"maybe" changed the state/)
  assert.is(add(), 2)
})

guard.run()
