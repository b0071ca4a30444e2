// long
/**
 * Proves that the runner sees every way in which uvu, or a test file, can look as if it had passed.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../support/free-port.ts'
import { openJournal } from './journal.ts'
import { ROOT, readOptions } from './options.ts'
import { parsePlan } from './plan.ts'
import { canIsolate, TYPESCRIPT } from './run-file.ts'
import { judge } from './verdict.ts'

function run(names: readonly string[], env: NodeJS.ProcessEnv = {}, flags: string[] = []) {
  const files = names.map((name) => `test/runner/fixtures/${name}.fixture.ts`)
  const outer = { ...process.env, CI: '', TEST_SEED: '', ...env }
  const { status, stdout } = spawnSync(
    process.execPath,
    [...process.execArgv, 'test/run.ts', '--no-build', ...flags, ...files],
    { cwd: ROOT, env: outer, encoding: 'utf8' },
  )
  return { status, stdout, lastLine: stdout.trimEnd().split('\n').at(-1) ?? '' }
}

/** Finds processes by a variable that they inherit, because their ids differ between namespaces. */
function processesWith(text: string): string[] {
  return (existsSync('/proc') ? readdirSync('/proc') : []).filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/environ`, 'utf8').includes(text)
    } catch {
      return false
    }
  })
}

const whole = suite('the runner on whole files')

whole('a passing file passes', () => {
  const { status, lastLine } = run(['passes'])
  assert.is(status, 0)
  assert.is(lastLine, '2 passed, 0 failed')
})

const SILENT: readonly (readonly [string, RegExp])[] = [
  ['assertion-fails', /1 of 2 tests passed/],
  ['before-throws', /0 of 1 tests passed/],
  ['after-each-throws', /0 of 1 tests passed/],
  ['rejects-undefined', /0 of 1 tests passed/],
  ['run-forgotten', /suite "test" is declared but never run/],
  ['suite-forgotten', /suite "second" is declared but never run/],
  ['never-resolves', /never ran its tests to the end/],
  ['exits-early', /never ran its tests to the end/],
  ['throws-at-import', /never ran its tests to the end/],
  ['only', /uses \.only/],
  ['skipped-silently', /ran no test/],
  ['server-leaks', /did not end within \d+ s/],
  ['hangs-with-child', /did not end within \d+ s/],
  ['process-leaks', /left processes behind; killed \S+ -e setTimeout/],
]

whole('every silent pass is caught, and what passed beside it still counts', () => {
  const MARK = randomUUID()
  const { status, stdout, lastLine } = run(['passes', ...SILENT.map(([name]) => name)], { MARK })
  assert.is(status, 1)
  for (const [name, problem] of SILENT) {
    const lines = stdout.split('\n').filter((line) => line.startsWith('FAILED '))
    const mine = lines.filter((line) => line.includes(`/${name}.fixture.ts: `))
    assert.ok(
      mine.some((line) => problem.test(line)),
      `${name}: expected ${problem}, got ${JSON.stringify(mine)}`,
    )
  }
  assert.match(stdout, /^FAILED .*assertion-fails.*\n {4}"does not hold"\n {6}Expected values/m)
  assert.match(stdout, /^FAILED .*before-throws.*\n {4}"before"\n {6}Error: /m)
  assert.match(stdout, /^ok {3}test\/runner\/fixtures\/passes\.fixture\.ts {2}2 passed/m)
  assert.match(lastLine, /^\d+ passed, 14 failed, 2 skipped$/)
  assert.equal(processesWith(MARK), [])
})

whole('without namespaces a process that is left behind is found and killed too', () => {
  const env = { MARK: randomUUID(), TEST_PATIENCE: '1' }
  const { stdout, lastLine } = run(['passes', 'process-leaks'], env, ['--no-namespaces'])
  assert.match(stdout, /^FAILED .*process-leaks.*left processes behind; killed \S+ -e setTimeout/m)
  assert.is(lastLine, '3 passed, 1 failed')
  assert.equal(processesWith(env.MARK), [])
})

whole('a file sees no port and no process of another, and has no route out', async () => {
  if (!canIsolate()) return console.log('SKIP network namespaces: not permitted here')
  const port = await freePort()
  const server = createServer()
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const { stdout, lastLine } = run(['isolated'], { TAKEN_PORT: String(port) })
  server.close()
  assert.is(lastLine, '3 passed, 0 failed', stdout)
})

whole('a skip needs a printed reason, and in CI an allowed one', () => {
  const lenient = run(['skipped'])
  assert.is(lenient.status, 0)
  assert.match(lenient.stdout, /SKIPPED .*skipped\.fixture\.ts: the moon is not full/)
  assert.is(lenient.lastLine, '0 passed, 0 failed, 1 skipped')
  const strict = run(['skipped'], { CI: 'true' })
  assert.is(strict.status, 1)
  assert.match(strict.stdout, /not allowed in CI: the moon is not full/)
})

whole('--without leaves files out', () => {
  const { status, lastLine } = run(['passes', 'before-throws', 'only'], {}, [
    '--without=before,only',
  ])
  assert.is(status, 0)
  assert.is(lastLine, '2 passed, 0 failed')
})

whole('a property gets the fixed seed, and then the seeds that its file lists', () => {
  const seedsOf = (env: NodeJS.ProcessEnv) =>
    [...new Set(run(['property'], env).stdout.match(/(?<=\{ seed: )-?\d+/g))].sort()
  assert.equal(seedsOf({}), ['1', '77'])
  assert.equal(seedsOf({ TEST_SEED: '5' }), ['5', '77'])
})

whole('--test runs only the matching tests, and --repeat runs them again', () => {
  assert.is(run(['ordered'], {}, ['--test=writes', '--repeat', '3']).lastLine, '3 passed, 0 failed')
  assert.match(run(['ordered'], {}, ['--test=no such name']).stdout, /^FAILED .*ran no test/m)
})

whole('--reverse finds a test that needs the one before it', () => {
  assert.is(run(['ordered'], {}, ['--test=value']).lastLine, '2 passed, 0 failed')
  assert.is(run(['ordered'], {}, ['--reverse']).lastLine, '1 passed, 1 failed')
})

whole('the short run leaves out long files and repeats less, and prints both', () => {
  const short = run(['passes', 'long', 'repeats'], {}, ['--short'])
  assert.is(short.status, 0)
  assert.is(short.lastLine, '4 passed, 0 failed')
  assert.match(short.stdout, /^ {2}not run: test\/runner\/fixtures\/long\.fixture\.ts$/m)
  assert.match(short.stdout, /^ {2}2 of 4 sums: test\/runner\/fixtures\/repeats\.fixture\.ts$/m)
  assert.is(run(['long', 'repeats'], {}, ['--short', '--with-long']).lastLine, '3 passed, 0 failed')
  const long = run(['passes', 'long', 'repeats'])
  assert.is(long.lastLine, '7 passed, 0 failed')
  assert.not.match(long.stdout, /short run/)
})

whole('after Ctrl-C no file starts, and the last line counts what had ended', async () => {
  const names = ['passes', 'long', 'waits']
  const files = names.map((name) => `test/runner/fixtures/${name}.fixture.ts`)
  const directory = mkdtempSync(join(tmpdir(), 'rp-waits-'))
  const WAITED = join(directory, 'waited')
  const child = spawn(
    process.execPath,
    [...process.execArgv, 'test/run.ts', '--no-build', ...files],
    {
      cwd: ROOT,
      env: { ...process.env, TEST_SEED: '', WAITED },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  let stdout = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text
    // Most of the files that wait have not started.
    if (/^ok .*passes/m.test(stdout) && /^ok .*long/m.test(stdout)) child.kill('SIGINT')
  })
  const status = await new Promise((resolve) => child.once('close', resolve))
  assert.is(status, 1)
  assert.match(
    stdout,
    /\n3 passed, 0 failed; interrupted by SIGINT when 2 of 22 files had ended\n$/,
  )
  assert.not.ok(existsSync(WAITED), 'a file that started after Ctrl-C ran to its end')
  rmSync(directory, { recursive: true })
})

whole('--resume runs only the files without a result, and a failure stays one', () => {
  if (openJournal(ROOT, {}) === null) return console.log('SKIP this is no git checkout')
  // Results count only for their seed, so those of earlier runs of this test do not.
  const env = { TEST_SEED: `${randomInt(1e9)}` }
  assert.is(run(['passes', 'assertion-fails'], env).lastLine, '3 passed, 1 failed')
  const { status, stdout, lastLine } = run(['passes', 'assertion-fails', 'long'], env, ['--resume'])
  assert.match(stdout, /^2 of 3 files have a result already$/m)
  assert.match(stdout, /^FAILED .*assertion-fails.*\n {4}"does not hold"/m)
  assert.equal([status, lastLine], [1, '4 passed, 1 failed'])
  assert.match(run(['long'], env, ['--resume']).stdout, /^1 of 1 files have a result/m)
})

whole('a filter that matches nothing fails', () => {
  const { status, stdout } = spawnSync(
    process.execPath,
    [...process.execArgv, 'test/run.ts', '--no-build', 'no-such-test-anywhere'],
    { cwd: ROOT, encoding: 'utf8' },
  )
  assert.is(status, 1)
  assert.match(stdout, /\n0 passed, 1 failed\n$/)
})

const parts = suite('reading files and output')

parts('the head of a file gives its time limit and whether it runs alone', () => {
  assert.equal(parsePlan('// timeout: 90 s\n// alone\n'), {
    timeoutMs: 90_000,
    alone: true,
    long: false,
    packed: false,
    registry: false,
    seeds: [],
    needsRelease: false,
    forgottenSuites: [],
  })
  assert.is(parsePlan('const a = 1\n').timeoutMs, 180_000)
  assert.is(parsePlan(`${'\n'.repeat(30)}// alone\n`).alone, false)
})

parts('a file that changes is compiled again', () => {
  const directory = mkdtempSync(join(tmpdir(), 'rp-ts-'))
  const file = join(directory, 'changes.ts')
  const printed = ['first', 'first', 'second'].map((text, i) => {
    writeFileSync(file, `const text: string = '${text}'\nconsole.log(text)\n`)
    utimesSync(file, 1000, i < 2 ? 1000 : 1001)
    return spawnSync(process.execPath, ['--import', TYPESCRIPT, file], { encoding: 'utf8' }).stdout
  })
  assert.equal(printed, ['first\n', 'first\n', 'second\n'])
  rmSync(directory, { recursive: true })
})

parts('a skipped part of a passing file is counted and listed', () => {
  const output =
    ' a • • SKIP tmpfs mount: not permitted here\n•\n  Total:     3\n  Passed:    3\n  Skipped:   0\n'
  const verdict = judge(
    { path: 'x', ...parsePlan('') },
    {
      exitCode: 0,
      timedOut: false,
      leftovers: [],
      wallMs: 1,
      cpuMs: 1,
      output,
    },
    { ci: true, strict: true },
  )
  assert.equal(verdict, {
    passed: 3,
    failed: 0,
    skipped: 1,
    skipReasons: ['tmpfs mount: not permitted here'],
    shortened: [],
    problems: [],
    reasons: [],
  })
})

parts('a missing program fails only with --strict', () => {
  const output = 'SKIP etcd is not installed here\n  Total:     0\n  Passed:    0\n  Skipped:   1\n'
  const finished = { exitCode: 0, timedOut: false, leftovers: [], wallMs: 1, cpuMs: 1, output }
  const problems = (strict: boolean) =>
    judge({ path: 'x', ...parsePlan('') }, finished, { ci: true, strict }).problems
  assert.equal(problems(false), [])
  assert.equal(problems(true), ['--strict needs every program, but etcd is not installed here'])
})

parts('an unknown flag, a bad count and one filter without a file are refused', () => {
  assert.throws(() => readOptions(['--shrot']), /Unknown option '--shrot'/)
  assert.throws(() => readOptions(['--repeat=0']), /at least 1, but is "0"/)
  assert.throws(() => readOptions(['tidy', 'tydi']), /no test file has "tydi"/)
})

whole.run()
parts.run()
