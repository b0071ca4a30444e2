/** Reads the directives of a test file, and finds suites that it never runs. Never imports it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const TIMEOUT_DEFAULT_MS = 180_000
/** Directives stand in the head of the file, one a line (docs/internals/testing.md). */
const HEAD_LINES = 20

export interface Plan {
  /** Relative to the project's root. */
  readonly path: string
  readonly timeoutMs: number
  readonly alone: boolean
  /** Left out of the short run, which another file of the same kind represents. */
  readonly long: boolean
  /** In the long run it starts the packed and installed package, not dist/. */
  readonly packed: boolean
  /** It installs packages, and so keeps the machine's network. */
  readonly registry: boolean
  /** It runs once more with each of these seeds, which have shown a bug. */
  readonly seeds: readonly number[]
  readonly needsRelease: boolean
  /** Names of suites that are declared but never run: uvu passes them silently. */
  readonly forgottenSuites: readonly string[]
}

export function readPlan(root: string, path: string): Plan {
  return { path, ...parsePlan(readFileSync(join(root, path), 'utf8')) }
}

export function parsePlan(source: string): Omit<Plan, 'path'> {
  const head = source.split('\n', HEAD_LINES).join('\n')
  const timeout = /^\/\/ timeout: (\d+) s$/m.exec(head)
  return {
    timeoutMs: timeout?.[1] === undefined ? TIMEOUT_DEFAULT_MS : Number(timeout[1]) * 1000,
    alone: /^\/\/ alone$/m.test(head),
    long: /^\/\/ long$/m.test(head),
    packed: /^\/\/ packed$/m.test(head),
    registry: /^\/\/ registry$/m.test(head),
    seeds: /^\/\/ seeds: (.*)$/m.exec(head)?.[1]?.split(/[ ,]+/).map(Number) ?? [],
    needsRelease: /\bhaveRelease\b/.test(source),
    forgottenSuites: forgottenSuites(source),
  }
}

function forgottenSuites(source: string): string[] {
  const names = [...source.matchAll(/^(?:export )?const (\w+) = suite(?:<[^>]*>)?\(/gm)].map(
    (match) => match[1] ?? '',
  )
  const imported = /^import \{([^}]*)\} from 'uvu'/m.exec(source)?.[1] ?? ''
  if (/(?:^|[\s,])test(?:$|[\s,])/.test(imported)) names.push('test')
  return names.filter((name) => !new RegExp(`\\b${name}\\.run\\(\\)`).test(source))
}
