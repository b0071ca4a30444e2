/**
 * The only runner: `npm test` is its short run, and `npm run test:all` its long one.
 * docs/internals/testing.md lists the flags. Every file is a process of its own, and passes only if
 * uvu's counts prove that it ran to its end (runner/verdict.ts). No file is retried. The last line
 * always begins with `N passed, N failed`.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { bundle } from './runner/bundle.ts'
import { type Journal, openJournal } from './runner/journal.ts'
import { topicEnvironment } from './runner/lane-topic.ts'
import { areCoresIdle, runOnLanes } from './runner/lanes.ts'
import { type Options, ROOT, readOptions } from './runner/options.ts'
import { type Plan, readPlan } from './runner/plan.ts'
import { buildIfStale, buildRelease, installPackage } from './runner/prepare.ts'
import { type Result, reportFile, reportRun } from './runner/report.ts'
import { canIsolate, killAll, runFile } from './runner/run-file.ts'
import { type Run, readTimes, recordTimes, TIMES } from './runner/times.ts'
import { judge } from './runner/verdict.ts'
import { SEED } from './support/seed.ts'

const CORES = Math.min(8, availableParallelism())
/** The bundles lie below the packages, so that they can import them. */
const CACHE = join(ROOT, 'node_modules/.cache')

/** After Ctrl-C, files that still run are killed and not counted, and no other file starts. */
let interruptedBy: string | null = null

type Job = Plan & { readonly seed: number }

/** Makes a folder that is removed when the runner exits. */
function scratchIn(parent: string): string {
  mkdirSync(parent, { recursive: true })
  const path = mkdtempSync(join(parent, 'rp-'))
  process.on('exit', () => rmSync(path, { recursive: true, force: true }))
  return path
}

const rulesOf = ({ strict }: Options) => ({ ci: process.env.CI === 'true', strict })
const runOf = ({ short }: Options): Run => (short ? 'short' : 'long')

async function runAll(
  jobs: readonly Job[],
  options: Options,
  journal: Journal | null,
): Promise<Result[]> {
  if (jobs.length === 0) return []
  if (!options['no-build']) buildIfStale()
  const isPacked = !options.short && jobs.some((job) => job.packed)
  const paths = jobs.map((job) => job.path)
  const [bundleOf, installed] = await Promise.all([
    bundle(paths, { root: ROOT, directory: scratchIn(CACHE) }),
    isPacked ? installPackage(scratchIn(tmpdir())) : undefined,
    jobs.some((job) => job.needsRelease) && buildRelease(),
  ])
  const isIsolated = !options['no-namespaces'] && canIsolate()
  if (!isIsolated) console.log('The files share one network and one process table.')
  const rules = rulesOf(options)
  const run = runOf(options)
  // Tests start thousands of short processes, which would each compile the product anew.
  const shared = { NODE_COMPILE_CACHE: scratchIn(CACHE), TEST_SCRYPT_CACHE: scratchIn(CACHE) }
  const results: Result[] = []
  // A file that has only a row of the other run is ordered by that.
  const times = new Map(
    (['long', 'short', run] as const).flatMap((one) => [...readTimes(TIMES, one)]),
  )
  await runOnLanes(jobs, { cores: CORES, times, isIdle: areCoresIdle }, async (plan, lane) => {
    const env = {
      ...(plan.path.startsWith('test/process/') && (await topicEnvironment(lane))),
      ...shared,
      TEST_RUN: run,
      TEST_SEED: String(plan.seed),
      TEST_NAME: options.test,
      TEST_REVERSE: options.reverse ? 'true' : undefined,
      TEST_INSTALLED: plan.packed ? installed?.folder : undefined,
      TEST_PACKED: installed?.file,
    }
    if (interruptedBy !== null) return
    const finished = await runFile(plan, { script: bundleOf(plan.path), isIsolated, env })
    if (interruptedBy !== null) return
    const result = { plan, seed: plan.seed, finished, verdict: judge(plan, finished, rules) }
    journal?.note(result)
    reportFile(result)
    results.push(result)
  })
  return results
}

/** With `--resume`, runs only the jobs that have no result yet. Returns the results of all. */
async function runRest(jobs: readonly Job[], options: Options): Promise<Result[]> {
  const { test, reverse } = options
  const settings = { ...rulesOf(options), run: runOf(options), test, reverse, on: process.version }
  const journal = openJournal(ROOT, settings)
  if (!options.resume) return runAll(jobs, options, journal)
  if (journal === null) throw new Error('--resume needs a git checkout that it may write to')
  const noted = jobs.flatMap(({ path, seed }) => journal.find(path, seed) ?? [])
  console.log(`${noted.length} of ${jobs.length} files have a result already`)
  for (const result of noted) reportFile(result)
  const rest = jobs.filter(({ path, seed }) => journal.find(path, seed) === undefined)
  return [...noted, ...(await runAll(rest, options, journal))]
}

async function main(): Promise<number> {
  const options = readOptions(process.argv.slice(2))
  const selected = options.paths.map((path) => readPlan(ROOT, path))
  const leftOut = selected.filter((plan) => plan.long && options.short && !options['with-long'])
  const once = selected
    .filter((plan) => !leftOut.includes(plan))
    .flatMap((plan) => [...new Set([SEED, ...plan.seeds])].map((seed) => ({ ...plan, seed })))
  for (const { path } of once.length === 0 ? leftOut : []) {
    console.log(`${path} runs only in \`npm run test:all\``)
  }
  if (once.length === 0) throw new Error('no test file is left to run')
  const jobs = Array.from({ length: options.repeat }, () => once).flat()
  const results = await runRest(jobs, options)
  if (options.record) {
    const passed = results.filter(({ verdict }) => verdict.failed === 0 && verdict.passed > 0)
    const measured = new Map(passed.map(({ plan, finished }) => [plan.path, finished]))
    recordTimes(TIMES, runOf(options), measured)
  }
  const counts = reportRun(results, leftOut)
  if (interruptedBy !== null) {
    const ended = `${results.length} of ${jobs.length} files had ended`
    console.log(`${counts}; interrupted by ${interruptedBy} when ${ended}`)
    return 1
  }
  console.log(counts)
  return results.some(({ verdict }) => verdict.failed > 0) ? 1 : 0
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    interruptedBy = signal
    killAll()
  })
}
process.exitCode = await main().catch((error: Error) => {
  console.log(`${error.message}\n0 passed, 1 failed`)
  return 1
})
