/** Finds what a server's own code uses that cannot work on workerd, and names the alternative. */
import type { Text } from '../../../base/pure/advice.ts'
import { gapUsesIn } from '../../workerd/server-gaps.ts'
import { PROVIDED } from '../../workerd/server-program.ts'
import { AUTOLOADER, COMPUTED_LOAD, modulesLoadedBy } from './computed-modules.ts'
import { placeOf, withoutComments } from './sources.ts'

const OR_RUN =
  'Or deploy the unchanged program with a Dockerfile (docs/guide/projects.md), or start it with the command `run`'
const STORE = `keep data in env.kv, D1 or R2 (docs/guide/servers.md), or in a database server. ${OR_RUN}`
const ALTERNATIVES: readonly (readonly [RegExp, string])[] = [
  [/sqlite|libsql|level|lmdb|openKv|write|mkdir|remove|rename|create|copyFile|makeTemp/i, STORE],
  [/bcrypt|argon2|password/, 'use bcryptjs, or scrypt of node:crypto'],
  [/hash|sha\d|uuid/i, 'use node:crypto'],
  [/cron/, 'deploy a function with a "scheduled" handler and --cron'],
  [/spawn|Command|\.run|\$|dlopen|ffi/, `run that work elsewhere, and fetch() it. ${OR_RUN}`],
  [/listen|serveHttp|udp/, 'serve HTTP or WebSockets, with serve() or node:http'],
  [/connect|sockets/, 'use node:net or node:tls'],
  [/sql|redis|s3/i, 'use a client from npm'],
  [/cookie/i, 'use the headers Cookie and Set-Cookie'],
  [/^(Deno|Bun)\./, 'use a web API or a module of Node'],
]
export const NO_WRITES = `can write only to /tmp, which does not last: ${STORE}`
/** TypeScript's output calls an import as `(0, fs.writeFile)(...)`. */
export const WRITE =
  /\b(?<!Deno\.)((write|append|output|copy)(File|Json|JSON)(Sync)?|createWriteStream|open(Sync)?(?=\)?\([^\n]{1,80}, ?['"][wa]x?\+?['"]))(?=\)?\(|\))/g
/**
 * These options make a package write files. package-warnings.ts does not warn of those packages,
 * because they write nothing by default.
 */
const WRITING_OPTION =
  /\b(diskStorage|uploadDir|logger(?=: ?\{[^{}]*\bfile:)|transports\.File|pino\.destination(?=\(['"])|(multer|MulterModule)(?=[\w.)]*\(\{\s*dest))\b/g
const PINO_TRANSPORT = /\bpino\.transport\(|\btransport: ?\{\s*targets?:/g
/** node-cron forks for a task that is given as a path. */
const TASK_FILE =
  /\b(schedule|createTask)\(\s*(['"`][^'"`\n]*['"`]|[\w$.]+),\s*(['"`]|(path\.)?(join|resolve)\(|__dirname\b)/g
const HTTP2_OPTION = /\bhttp2: ?true\b|\.http2\((true)?\)/g
const DEFAULT_METRICS = /\bcollectDefaultMetrics(?=\)?\()/g
/** A name with a capital is a type, unless it is called. */
const MEMBER = /\b(Deno|Bun)\.([a-z$][\w$]*|[A-Z]\w*(?=[(.]))/g
const FROM_BUN = /\bimport \{([^}]*)\} from ['"]bun['"]/g

export function alternativeTo(name: string): string {
  const found = ALTERNATIVES.find(([pattern]) => pattern.test(name))
  return found?.[1] ?? `use a package in JavaScript or WebAssembly. ${OR_RUN}`
}

function missingText(name: string): string {
  return `${name} is not available: ${alternativeTo(name)}`
}

/**
 * Adds to `warnings`, because the code may never run. Returns the error for each member of `Deno`
 * and `Bun` that is missing.
 */
export function findUnsupported(
  root: string,
  sources: ReadonlyMap<string, string>,
  warnings: Set<Text>,
): Record<string, string> {
  // Older libraries for Deno open their port with this call.
  const missing: Record<string, string> = { listen: missingText('listen() for TCP') }
  const said = new Set<string>()
  for (const [path, text] of [...sources].sort()) {
    const code = withoutComments(text)
    const warn = (at: number, problem: string): void => {
      if (said.has(problem)) return
      said.add(problem)
      warnings.add(`${placeOf(path, code, at)}: ${problem}`)
    }
    const check = (at: number, owner: keyof typeof PROVIDED, name: string): void => {
      if (PROVIDED[owner].some((one) => one === name)) return
      missing[name] = missingText(`${owner}.${name}`)
      warn(at, missing[name])
    }
    for (const { index, 1: owner, 2: name = '' } of code.matchAll(MEMBER))
      check(index, owner as keyof typeof PROVIDED, name)
    for (const { index, 1: names = '' } of code.matchAll(FROM_BUN)) {
      for (const name of names.match(/(?<=(^|,)\s*)(?!type )[\w$]+/g) ?? []) {
        if (!/^[A-Z]/.test(name) || code.includes(`new ${name}(`)) check(index, 'Bun', name)
      }
    }
    const search = (patterns: readonly RegExp[], problemOf: (found: string) => string): void => {
      for (const found of patterns.flatMap((one) => [...code.matchAll(one)]))
        warn(found.index, problemOf(found[0]))
    }
    for (const { at, warning } of gapUsesIn(code)) warn(at, warning)
    search([WRITE, WRITING_OPTION], (found) => `${found} ${NO_WRITES}`)
    search([PINO_TRANSPORT], () => 'a transport of pino needs a worker thread: log to stdout')
    if (/['"]node-cron['"]/.test(code))
      search(
        [TASK_FILE],
        () => "node-cron needs a child process for a task's file: pass a function",
      )
    if (/['"](got|superagent)['"]/.test(code))
      search([HTTP2_OPTION], () => 'HTTP/2 is not available: leave out the option http2')
    search(
      [DEFAULT_METRICS],
      (found) => `${found} reports 0 or nothing for CPU time, memory and handles`,
    )
    if (modulesLoadedBy(root, path, text).length > 0) continue
    search(
      [COMPUTED_LOAD],
      (found) =>
        `${found}() of a computed name may find no module: begin the name with a literal './'`,
    )
    search(
      [AUTOLOADER],
      (found) => `${found} finds no module: name its folder as join(__dirname, 'routes')`,
    )
  }
  return missing
}
