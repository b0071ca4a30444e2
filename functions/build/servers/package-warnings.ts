/** Finds what a server's bundled packages use that cannot work on workerd. */
import { resolve } from 'node:path'
import { gapUsesIn } from '../../workerd/server-gaps.ts'
import type { Compiled } from '../project/compile.ts'
import { packageOf, type Sources, withoutComments } from './sources.ts'
import { NO_WRITES, WRITE } from './unsupported.ts'

/**
 * These common packages, and those that only they import, make such calls only for options that are
 * off by default. So they get no warning. unsupported.ts looks for those options in the project's
 * own code.
 */
const ONLY_ON_REQUEST = new Set(
  `fastify fastify-cli pino pino-pretty winston multer formidable @fastify/multipart
  commander yargs opener jade pug uglify-js graceful-fs fs-extra mz mongodb axios consolidate
  node-cron got superagent http-proxy-middleware`.split(/\s+/),
)
/**
 * The missing modules that get a warning. Packages use the other missing calls mostly behind a
 * feature test, or in a signal handler.
 */
const ESSENTIAL = /^(child_process|cluster|dgram|http2|vm|worker_threads)$/
const USES_FILES = /['"](node:)?(fs|fs\/promises|graceful-fs|fs-extra|mz\/fs)['"]/

/** Each warning names the package that the project itself imports or starts. */
export function packageWarnings(root: string, { inputs }: Compiled, sources: Sources): string[] {
  const warnings = new Map<string, string>()
  const own = Object.keys(inputs).filter((input) => packageOf(input) === '')
  // A Map's iterator also visits the entries that are added meanwhile.
  const reached = new Map(own.sort().map((input) => [input, '']))
  for (const [input, above] of reached) {
    const name = packageOf(input)
    if (ONLY_ON_REQUEST.has(name)) continue
    const direct = above || name
    for (const { path } of inputs[input]?.imports ?? []) {
      if (!reached.has(path)) reached.set(path, direct)
    }
    const subject = `the package ${direct}${name === direct ? '' : ` (through ${name})`}`
    for (const [kind, problem] of problemsIn(sources.ofPackages.get(resolve(root, input)) ?? '')) {
      const key = `${direct} ${kind}`
      if (!warnings.has(key)) warnings.set(key, `${subject} ${problem}`)
    }
  }
  return [...warnings.values()]
}

function problemsIn(text: string): (readonly [kind: string, problem: string])[] {
  const code = withoutComments(text)
  const writes = USES_FILES.test(code) && code.search(WRITE) !== -1
  return [
    ...(writes ? [['write', `writes files, but a server ${NO_WRITES}`] as const] : []),
    ...gapUsesIn(code)
      .filter(({ gap }) => gap.kind === 'missing' && ESSENTIAL.test(gap.owner))
      .map(({ gap, warning }) => [gap.owner, `may fail, because ${warning}`] as const),
  ]
}
