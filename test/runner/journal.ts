/**
 * Notes each file's result as it ends, so that `--resume` can go on after an interruption. A result
 * counts only for the same source and the same settings. The journals lie in git's own folder,
 * because `npm ci` removes node_modules.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import type { Result } from './report.ts'

const KEPT_MS = 14 * 24 * 3_600_000

export interface Journal {
  /** Returns the last noted result of the file with that seed, also if it is a failure. */
  readonly find: (path: string, seed: number) => Result | undefined
  readonly note: (result: Result) => void
}

/** Returns null outside a git checkout. `settings` is whatever else decides a file's result. */
export function openJournal(root: string, settings: object): Journal | null {
  if (!existsSync(join(root, '.git'))) return null
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 1 << 28 }).trim()
  const hash = createHash('sha256').update(JSON.stringify(settings))
  let folder: string
  try {
    hash.update(git('rev-parse', 'HEAD')).update(git('diff', '--binary', 'HEAD'))
    for (const path of git('ls-files', '-z', '--others', '--exclude-standard').split('\0')) {
      if (path !== '') hash.update(path).update(readFileSync(join(root, path)))
    }
    folder = resolve(root, git('rev-parse', '--git-path', 'test-results'))
    mkdirSync(folder, { recursive: true })
    removeOld(folder)
  } catch {
    // The tests themselves need neither git nor a checkout that they may write to.
    return null
  }
  const file = join(folder, hash.digest('hex').slice(0, 32))
  const noted = readResults(file)
  return {
    find: (path, seed) => noted.findLast((one) => one.plan.path === path && one.seed === seed),
    note: (result) => {
      const output = result.verdict.problems.length > 0 ? result.finished.output : ''
      const finished = { ...result.finished, output }
      // The line break comes first, so that a line which a crash has cut spoils no other.
      appendFileSync(file, `\n${JSON.stringify({ ...result, finished })}`)
    },
  }
}

function removeOld(folder: string): void {
  for (const name of readdirSync(folder)) {
    const path = join(folder, name)
    const changedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
    if (Date.now() - changedMs > KEPT_MS) rmSync(path, { force: true })
  }
}

function readResults(file: string): Result[] {
  return (existsSync(file) ? readFileSync(file, 'utf8') : '').split('\n').flatMap((line) => {
    try {
      return JSON.parse(line) as Result
    } catch {
      return []
    }
  })
}
