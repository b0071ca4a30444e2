/** Prints each file's result, and the summary of a run. `.ci/run` reads both. */
import type { Plan } from './plan.ts'
import type { Finished } from './run-file.ts'
import { seconds, type Time } from './times.ts'
import type { Verdict } from './verdict.ts'

const SLOWEST = 10

export interface Result {
  readonly plan: Plan
  readonly seed: number
  readonly finished: Finished
  readonly verdict: Verdict
}

const describe = ({ wallMs, cpuMs }: Time): string =>
  `${seconds(wallMs)} s  CPU ${seconds(cpuMs)} s`

export function reportFile({ plan, finished, verdict }: Result): void {
  const mark = verdict.problems.length > 0 ? 'FAIL' : verdict.passed === 0 ? 'skip' : 'ok  '
  console.log(`${mark} ${plan.path}  ${verdict.passed} passed  ${describe(finished)}`)
  if (verdict.problems.length === 0) return
  console.log(finished.output.trimEnd().replace(/^/gm, '    '))
  for (const problem of verdict.problems) console.log(`  -> ${plan.path}: ${problem}`)
}

/** Prints all but the last line, and returns the counts for that line. */
export function reportRun(results: readonly Result[], leftOut: readonly Plan[]): string {
  const sum = (of: (result: Result) => number): number =>
    results.reduce((total, result) => total + of(result), 0)
  const cpuMs = sum(({ finished }) => finished.cpuMs)
  console.log(`\n${results.length} files in ${describe({ wallMs: performance.now(), cpuMs })}`)
  if (results.length > SLOWEST) {
    console.log('The slowest files:')
    const slowest = results.toSorted((a, b) => b.finished.wallMs - a.finished.wallMs)
    for (const { plan, finished } of slowest.slice(0, SLOWEST)) {
      console.log(`  ${plan.path}  ${describe(finished)}`)
    }
  }
  reportShortRun(leftOut, results)
  for (const { plan, verdict } of results) {
    for (const reason of verdict.skipReasons) console.log(`SKIPPED ${plan.path}: ${reason}`)
  }
  for (const { plan, seed, verdict } of results) {
    if (verdict.problems.length === 0) continue
    console.log(`FAILED ${plan.path}: ${verdict.problems.join('; ')} (TEST_SEED=${seed})`)
    for (const line of verdict.reasons) console.log(`    ${line}`)
  }
  const [passed, failed, skipped] = (['passed', 'failed', 'skipped'] as const).map((count) =>
    sum(({ verdict }) => verdict[count]),
  )
  return `${passed} passed, ${failed} failed${skipped === 0 ? '' : `, ${skipped} skipped`}`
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
