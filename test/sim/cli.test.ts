// long
// timeout: 240 s
/** What `npm run sim` prints and writes, and its exit codes. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readHistory } from './history.ts'
import { checkLinearizable } from './linear/linearizable.ts'
import { marksInCode } from './marks-in-code.ts'
import { drawOptions } from './options.ts'
import type { JsonReport } from './report.ts'
import { SimWorld } from './world.ts'

const CLI = fileURLToPath(new URL('./cli.ts', import.meta.url))
const SEEDS_AT_ONCE = 8
/**
 * For tests of what the command prints: the first worlds of a process cost several times as much as
 * later ones.
 */
const SMALL = ['--nodes', '3', '--preset', 'lite']

function simulate(...args: string[]) {
  return spawnSync(process.execPath, [...process.execArgv, CLI, '--no-record', ...args], {
    encoding: 'utf8',
  })
}

test('--seeds with --json is one object with all that was asked for', () => {
  const seeds = `1..${SEEDS_AT_ONCE}`
  const { status, stdout } = simulate('--seeds', seeds, '--nodes', '3', '--json', '--workers', '2')
  const report = JSON.parse(stdout) as JsonReport
  assert.is(status, 0)
  assert.is(report.seeds, SEEDS_AT_ONCE)
  assert.equal(report.findings, [])
  assert.ok(report.simulatedSeconds > 100 && report.wallSeconds > 0)
  assert.ok((report.faults.loss ?? 0) > 0)
  assert.equal(Object.keys(report.marks).sort(), marksInCode())
})

test('--trace tells the story of one seed, its options first', () => {
  const { status, stdout } = simulate('--seed', '5', ...SMALL, '--trace')
  assert.is(status, 0)
  assert.is(stdout.indexOf('"seed": 5'), stdout.indexOf('"seed"'))
  assert.match(stdout, /ms {2}n\d -> n\d append term \d+ after/)
  assert.match(stdout, /KIND from here on/)
  assert.match(stdout, /0 findings/)
})

test('what cannot be meant is exit code 2', () => {
  for (const args of [
    ['--preset', 'cosy'],
    ['--seeds', '5'],
    ['--minutes', '0'],
    ['--trace'],
    ['--x'],
  ]) {
    assert.is(simulate(...args).status, 2, args.join(' '))
  }
})

test('a history that clients saw is written down as it was judged', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'rp-sim-'))
  const file = join(directory, 'history.jsonl')
  const { status } = simulate('--seed', '4', ...SMALL, '--json', '--history', file)
  assert.is(status, 0)
  const history = readHistory(readFileSync(file, 'utf8'))
  assert.ok(history.length > 0)
  assert.equal(history, (await new SimWorld(drawOptions(4, 'lite', 3)).run()).history)
  assert.is(checkLinearizable(history).ok, true)
  rmSync(directory, { recursive: true })
})

test.run()
