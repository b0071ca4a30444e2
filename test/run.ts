/**
 * The only runner. `npm test` is the short run and `npm run test:all` the long one; after `--` either takes substrings of paths or
 * whole paths of files, and `--without=a,b` leaves out files whose path contains one of these. `--with=a,b` keeps such long files in the short run.
 * With `--start-within=SECONDS` the long files come first, and the files that have not started by then are listed as skipped.
 * Every test file is a process of its own; a file counts as passed only when uvu's own figures prove that it ran to its
 * end (runner/verdict.ts says why an exit code of 0 is not enough). The last line always begins with `N passed, N failed`.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { availableParallelism, cpus, tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundle } from './runner/bundle.ts'
import { topicEnvironment } from './runner/lane-topic.ts'
import { type Plan, readPlan } from './runner/plan.ts'
import { type Finished, killAll, runFile } from './runner/run-file.ts'
import { judge, type Verdict } from './runner/verdict.ts'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
/** Files that run at a time. Many wait for a founding or an election most of their time, so more are started while a processor is idle. */
const JOBS = Math.min(8, availableParallelism())
const JOBS_MORE = 3 * JOBS
const IDLE_WATCH_MS = 100
/** A file that computed for this share of its time had a processor to itself. */
const BUSY_SHARE = 0.7
const IS_SHORT_RUN = process.argv.includes('--short')
const START_WITHIN = process.argv
  .findLast((arg) => arg.startsWith('--start-within='))
  ?.split('=')[1]
/** No file starts after this time, which counts from the start of this process. */
const LAST_START_MS = 1000 * Number(START_WITHIN ?? Number.POSITIVE_INFINITY)
/** Compiled into dist, so that a change of one of them makes dist stale. */
const SOURCES = [
  'base',
  'options',
  'directory',
  'locate',
  'diagnosis',
  'functions',
  'node',
  'objects',
  'discovery',
  'client',
  'protocol',
  'cli',
  'web',
  'scripts',
  'tsconfig.build.json',
  'tsconfig.base.json',
]
const BUILT = 'dist/node/cli.cjs'
/** Below the packages, where the bundles of the test files find them. */
const CACHE = join(ROOT, 'node_modules/.cache')

interface Result {
  readonly plan: Plan
  readonly finished: Finished
  readonly verdict: Verdict
}

function filesUnder(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name)
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : filesUnder(path)
    return [path]
  })
}

/** An argument that is a file is that file, whatever its name (the runner's own fixtures); else it is a filter. */
function select(args: readonly string[]): string[] {
  const named = args.filter((arg) => arg.endsWith('.ts') && existsSync(resolve(ROOT, arg)))
  const filters = args.filter((arg) => !named.includes(arg))
  const exact = named.map((arg) => relative(ROOT, resolve(ROOT, arg)))
  if (args.length > 0 && filters.length === 0) return exact
  const found = filesUnder(join(ROOT, 'test'))
    .map((path) => relative(ROOT, path))
    .filter((path) => path.endsWith('.test.ts'))
    .filter((path) => filters.length === 0 || filters.some((filter) => path.includes(filter)))
  return [...new Set([...exact, ...found])].sort()
}

function newestMs(path: string): number {
  const stat = statSync(path)
  if (!stat.isDirectory()) return stat.mtimeMs
  return Math.max(0, ...filesUnder(path).map((file) => statSync(file).mtimeMs))
}

function buildIfNeeded(): boolean {
  const built = join(ROOT, BUILT)
  const sourceMs = Math.max(...SOURCES.map((path) => newestMs(join(ROOT, path))))
  if (existsSync(built) && statSync(built).mtimeMs > sourceMs) return true
  console.log('building dist')
  const build = spawnSync('npm', ['run', '--silent', 'build'], { cwd: ROOT, stdio: 'inherit' })
  return build.status === 0
}

/** Installs the package once for all `// packed` files, and returns the folder. */
async function installIfNeeded(
  plans: readonly Plan[],
  scratch: string,
): Promise<string | undefined> {
  if (IS_SHORT_RUN || !plans.some((plan) => plan.packed)) return undefined
  console.log('packing and installing')
  const folder = join(scratch, 'installed')
  mkdirSync(folder)
  const { install } = await import('./support/process/installed.ts')
  await install(folder)
  return folder
}

function describe({ plan, finished, verdict }: Result): string {
  const seconds = (finished.durationMs / 1000).toFixed(1)
  const processor = (finished.processorMs / 1000).toFixed(1)
  const mark = verdict.problems.length > 0 ? 'FAIL' : verdict.passed === 0 ? 'skip' : 'ok  '
  return `${mark} ${plan.path}  ${verdict.passed} passed  ${seconds} s  processor ${processor} s`
}

/** Set by Ctrl-C: files that still run are killed and not counted, and no other file starts. */
let interruptedBy: string | null = null

interface Places {
  readonly scratch: string
  readonly bundles: ReadonlyMap<string, string> | null
  readonly installed: string | undefined
}

async function runOne(
  plan: Plan,
  { bundles, ...places }: Places,
  env: NodeJS.ProcessEnv,
): Promise<Result | null> {
  const script = bundles?.get(plan.path) ?? plan.path
  const finished = await runFile(plan, {
    ...places,
    root: ROOT,
    isShortRun: IS_SHORT_RUN,
    script,
    env,
  })
  if (interruptedBy !== null) return null
  const verdict = judge(plan, finished, { ci: process.env.CI === 'true' })
  const result = { plan, finished, verdict }
  console.log(describe(result))
  if (verdict.problems.length > 0) {
    console.log(finished.output.trimEnd().replace(/^/gm, '    '))
    for (const problem of verdict.problems) console.log(`  -> ${plan.path}: ${problem}`)
  }
  return result
}

const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)

/** Waits until half a processor had nothing to do, or `queue` is empty. */
async function processorIsIdle(queue: readonly Plan[]): Promise<void> {
  while (queue.length > 0 && interruptedBy === null) {
    const beforeMs = idleMs()
    await new Promise((resolve) => setTimeout(resolve, IDLE_WATCH_MS))
    if (idleMs() - beforeMs > IDLE_WATCH_MS / 2) return
  }
}

/** Several files at a time, those with the longest allowance first; then the ones that must be alone. */
async function runAll(plans: readonly Plan[], places: Places): Promise<Result[]> {
  const results: Result[] = []
  // Lanes wait one behind the other, so that one idle processor starts one file.
  let lastWait = Promise.resolve()
  let lanes = 0
  const runInTurn = async (queue: Plan[], mayStart?: typeof processorIsIdle): Promise<void> => {
    const lane = ++lanes
    let topic: NodeJS.ProcessEnv | null = null
    let leftProcessor = false
    while (interruptedBy === null) {
      if (mayStart !== undefined && !leftProcessor) {
        lastWait = lastWait.then(() => mayStart(queue))
        await lastWait
      }
      if (interruptedBy !== null) return
      if (performance.now() > LAST_START_MS) queue.length = 0
      const plan = queue.shift()
      if (plan === undefined) return
      if (plan.path.startsWith('test/process/')) topic ??= await topicEnvironment(lane)
      if (interruptedBy !== null) return
      const result = await runOne(plan, places, topic ?? {})
      if (result === null) return
      results.push(result)
      leftProcessor = result.finished.processorMs > BUSY_SHARE * result.finished.durationMs
    }
  }
  // When time may run out, the files that the short run covers come last.
  const isLimited = START_WITHIN !== undefined
  const rank = (plan: Plan): number => Number(isLimited && !plan.long)
  const alone = plans.filter((plan) => plan.alone)
  const shared = plans
    .filter((plan) => !plan.alone)
    .sort((a, b) => rank(a) - rank(b) || b.timeoutMs - a.timeoutMs || (a.path < b.path ? -1 : 1))
  if (isLimited) await runInTurn(alone)
  await Promise.all([
    ...Array.from({ length: JOBS }, () => runInTurn(shared)),
    ...Array.from({ length: JOBS_MORE }, () => runInTurn(shared, processorIsIdle)),
  ])
  await runInTurn(alone)
  return results
}

interface Outcome {
  readonly plans: readonly Plan[]
  readonly leftOut: readonly Plan[]
  readonly results: readonly Result[]
  readonly durationMs: number
}

function report({ plans, leftOut, results, durationMs }: Outcome): number {
  let passed = 0
  let failed = 0
  let skipped = 0
  let processorMs = 0
  for (const { finished, verdict } of results) {
    processorMs += finished.processorMs
    passed += verdict.passed
    failed += verdict.failed
    skipped += verdict.skipped
  }
  const [seconds, processor] = [durationMs, processorMs].map((ms) => (ms / 1000).toFixed(0))
  console.log(`\n${results.length} files in ${seconds} s, processor ${processor} s`)
  reportShortRun(leftOut, results)
  for (const { plan, verdict } of results) {
    for (const reason of verdict.skipReasons) console.log(`SKIPPED ${plan.path}: ${reason}`)
  }
  const late = plans.filter((plan) => !results.some((result) => result.plan === plan))
  if (interruptedBy === null && late.length > 0) {
    skipped += late.length
    const long = late.filter((plan) => plan.long).map(({ path }) => path)
    console.log(`Not started within ${START_WITHIN} s: ${late.map(({ path }) => path).join(' ')}`)
    console.log(
      `SKIPPED ${late.length} files for lack of time; of these the short run leaves out: ${long.join(' ') || 'none'}`,
    )
  }
  for (const { plan, verdict } of results) {
    if (verdict.problems.length === 0) continue
    console.log(`FAILED ${plan.path}: ${verdict.problems.join('; ')}`)
    for (const line of verdict.reasons) console.log(`    ${line}`)
  }
  const counts = `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`
  if (interruptedBy !== null) {
    const ended = `${results.length} of ${plans.length} files had ended`
    console.log(`${counts}; interrupted by ${interruptedBy} when ${ended}`)
    return 1
  }
  console.log(counts)
  return failed === 0 && results.length > 0 ? 0 : 1
}

function reportShortRun(leftOut: readonly Plan[], results: readonly Result[]): void {
  const shortened = results.filter(({ verdict }) => verdict.shortened.length > 0)
  if (leftOut.length + shortened.length === 0) return
  console.log('This was the short run; `npm run test:all` leaves nothing out. Not run, or shorter:')
  const files = new Map<string, string[]>()
  const add = (what: string, path: string): void => {
    files.set(what, [...(files.get(what) ?? []), path])
  }
  for (const { path } of leftOut) add('not run', path)
  for (const { plan, verdict } of shortened) {
    for (const what of verdict.shortened) add(what, plan.path)
  }
  for (const [what, paths] of files) console.log(`  ${what}: ${paths.join(' ')}`)
}

async function main(): Promise<number> {
  const startedMs = Date.now()
  const args = process.argv.slice(2)
  if (!(LAST_START_MS >= 0)) {
    console.log(`--start-within must be a number of seconds, but is "${START_WITHIN}"`)
    console.log('0 passed, 1 failed')
    return 1
  }
  const isNamedBy = (flag: string, path: string): boolean =>
    args
      .flatMap((arg) => new RegExp(`^${flag}=(.+)$`).exec(arg)?.[1]?.split(',') ?? [])
      .some((part) => path.includes(part.trim()))
  const selected = select(args.filter((arg) => !arg.startsWith('--')))
    .filter((path) => !isNamedBy('--without', path))
    .map((path) => readPlan(ROOT, path))
  const leftOut = IS_SHORT_RUN
    ? selected.filter(({ long, path }) => long && !isNamedBy('--with', path))
    : []
  const plans = selected.filter((plan) => !leftOut.includes(plan))
  if (plans.length === 0) {
    for (const { path } of leftOut) console.log(`${path} runs only in \`npm run test:all\``)
    console.log('no test file matches\n0 passed, 1 failed')
    return 1
  }
  if (!args.includes('--no-build') && !buildIfNeeded()) {
    console.log('the build failed\n0 passed, 1 failed')
    return 1
  }
  const scratch = mkdtempSync(join(tmpdir(), 'rp-'))
  mkdirSync(CACHE, { recursive: true })
  const directory = mkdtempSync(join(CACHE, 'tests-'))
  try {
    const paths = plans.map((plan) => plan.path)
    const [bundles, installed] = await Promise.all([
      bundle(paths, { root: ROOT, directory }),
      installIfNeeded(plans, scratch),
    ])
    const results = await runAll(plans, { scratch, bundles, installed })
    return report({ plans, leftOut, results, durationMs: Date.now() - startedMs })
  } catch (error) {
    console.log(error)
    console.log('0 passed, 1 failed')
    return 1
  } finally {
    for (const path of [scratch, directory]) rmSync(path, { recursive: true, force: true })
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    interruptedBy = signal
    killAll()
  })
}
process.exitCode = await main()
