/** Finds what a server's own code uses that cannot work on workerd, and names the alternative. */
import { relative } from 'node:path'
import { PROVIDED } from '../../../functions/workerd/server-program.ts'

const STORE = 'keep data in env.kv, D1 or R2 (docs/guide/servers.md), or in a database server'
const ALTERNATIVES: readonly (readonly [RegExp, string])[] = [
  [/sqlite|libsql|level|lmdb|openKv|write|mkdir|remove|rename|create|copyFile|makeTemp/i, STORE],
  [/bcrypt|argon2|password/, 'use bcryptjs, or scrypt of node:crypto'],
  [/hash|sha\d|uuid/i, 'use node:crypto'],
  [/cron/, 'deploy a function with a "scheduled" handler and --cron'],
  [/spawn|Command|\.run|\$|child_process|dlopen|ffi/, 'run that work elsewhere, and fetch() it'],
  [/cluster|worker_threads/, 'start the server in the main thread'],
  [/listen|serveHttp|udp|dgram/, 'serve HTTP or WebSockets, with serve() or node:http'],
  [/connect|sockets/, 'use node:net or node:tls'],
  [/sql|redis|s3/i, 'use a client from npm'],
  [/BroadcastChannel/, 'all sockets are in one program, so send to them directly'],
  [/cookie/i, 'use the headers Cookie and Set-Cookie'],
  [/^(Deno|Bun)\./, 'use a web API or a module of Node'],
]
const PROBLEMS: readonly (readonly [RegExp, (found: string) => string])[] = [
  [
    /(?<!Deno\.)\b((write|append)File(Sync)?|createWriteStream|diskStorage|multer(?=\(\{\s*dest))(?=\()/g,
    (found) => `${found} can write only to /tmp, which does not last: ${STORE}`,
  ],
  [
    /(?<=(from |require\()['"](node:)?)(child_process|cluster|worker_threads|dgram)(?=['"])|(?<=new )BroadcastChannel|\b(req|request)\.cookies\.(get|set)\b/g,
    missingText,
  ],
  [
    /(?<![.\w])(require|import)(?=\(\s*[\w$])/g,
    (found) => `${found}() of a computed name finds no module: begin the name with a literal './'`,
  ],
]
const COMMENT_LINES = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm
/** A name with a capital is a type, unless it is called. */
const MEMBER = /\b(Deno|Bun)\.([a-z$][\w$]*|[A-Z]\w*(?=[(.]))/g
const FROM_BUN = /\bimport \{([^}]*)\} from ['"]bun['"]/g

export function alternativeTo(name: string): string {
  const found = ALTERNATIVES.find(([pattern]) => pattern.test(name))
  return found?.[1] ?? 'use a package in JavaScript or WebAssembly'
}

function missingText(name: string): string {
  return `${name} is not available: ${alternativeTo(name)}`
}

/**
 * Adds to `warnings`, because the code may never run. Returns the error for each member of `Deno`
 * and `Bun` that is missing.
 */
export function findUnsupported(
  sources: ReadonlyMap<string, string>,
  warnings: Set<string>,
): Record<string, string> {
  // Older libraries for Deno open their port with this call.
  const missing: Record<string, string> = { listen: missingText('listen() for TCP') }
  const said = new Set<string>()
  for (const [path, text] of [...sources].sort()) {
    const code = text.replace(COMMENT_LINES, (comment) => comment.replace(/.+/g, ''))
    const warn = (at: number, problem: string): void => {
      if (said.has(problem)) return
      said.add(problem)
      warnings.add(`${relative('', path)}:${code.slice(0, at).split('\n').length}: ${problem}`)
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
    for (const [pattern, problemOf] of PROBLEMS) {
      for (const { index, 0: found } of code.matchAll(pattern)) warn(index, problemOf(found))
    }
  }
  return missing
}
