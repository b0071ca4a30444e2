/**
 * Blocks the calls through which a function could reach files despite the runtime's permissions. It
 * patches the built-in modules themselves, so the block holds however they are imported. Like the
 * permissions, it stops mistakes and not hostile code.
 */
import { createRequire, isBuiltin, syncBuiltinESMExports } from 'node:module'
import { Server } from 'node:net'
import v8 from 'node:v8'
import { MODULE_URL } from './load.ts'
import { fileStatementIn, isFileName } from './sql-files.ts'

/** V8 has flags that write logs, profiles, traces and dumps. */
const WRITING_FLAG =
  /(?<!stack[-_])trace|log|prof|redirect|dump|file|path|dir|snapshot|print|output|gdb/

type Check = (args: readonly unknown[]) => void

const require = createRequire(MODULE_URL)

export function guardFilesOnNode(): void {
  if (isBuiltin('node:sqlite')) guardSqlite(require('node:sqlite'))
  // Tracing writes a log file, which the permissions of Node 20 do not prevent.
  guard(require('node:trace_events'), 'createTracing', () => deny('createTracing'))
  guard(v8, 'setHeapSnapshotNearHeapLimit', () => deny('setHeapSnapshotNearHeapLimit'))
  guard(v8, 'setFlagsFromString', ([flags]) => {
    if (WRITING_FLAG.test(String(flags))) deny(`the V8 flag ${flags}`)
  })
  guard(Server.prototype, 'listen', ([where]) => {
    const { path, port } = Object(where) as { path?: unknown; port?: unknown }
    const name = port === undefined && path !== undefined ? path : where
    // A numeric string is a port, and a name that begins with NUL is an abstract socket.
    const isFile = typeof name === 'string' && !name.startsWith('\0')
    if (isFile && (name === path || !(Number(name) >= 0))) deny('listening on a Unix socket')
  })
  syncBuiltinESMExports()
}

/**
 * Removes `localStorage`, which Deno keeps in a file without asking for a permission. Cloudflare
 * Workers have no `localStorage` either.
 */
export function guardFilesOnDeno(): void {
  Reflect.deleteProperty(globalThis, 'localStorage')
}

/**
 * Refuses SQLite database files, backups, and SQL that names a file. Databases in memory keep
 * working.
 */
function guardSqlite(sqlite: Record<string, unknown>): void {
  const Database = sqlite.DatabaseSync as new (...args: unknown[]) => object
  const Guarded = new Proxy(Database, {
    construct(target, args, newTarget) {
      const name = args[0] instanceof Uint8Array ? Buffer.from(args[0]).toString() : String(args[0])
      if (isFileName(name)) deny(`the database "${name}"`, '; use ":memory:"')
      return Reflect.construct(target, args, newTarget)
    },
  })
  for (const name of Object.keys(sqlite)) if (sqlite[name] === Database) sqlite[name] = Guarded
  const { prototype } = Database
  prototype.constructor = Guarded
  guard(sqlite, 'backup', () => deny('a backup of a database'))
  for (const method of ['exec', 'prepare']) guard(prototype, method, checkSql)
  const { createTagStore } = prototype
  if (createTagStore === undefined) return
  // A tag store, SQLite's cache of tagged-template statements, bypasses `prepare`, so guard its
  // methods too.
  prototype.createTagStore = function (this: object, ...args: unknown[]): object {
    const store = createTagStore.apply(this, args)
    for (const method of ['all', 'get', 'iterate', 'run']) guard(store, method, checkSql)
    return store
  }
}

/** The first argument is a string, or the parts of a tagged template. */
function checkSql([sql]: readonly unknown[]): void {
  const statement = fileStatementIn(Array.isArray(sql) ? sql.join('?') : String(sql))
  if (statement !== null) deny(`this ${statement} statement`)
}

/** Runs `check` before each call of the method, if the runtime has it. */
function guard(owner: object, method: string, check: Check): void {
  const original: unknown = Reflect.get(owner, method)
  if (typeof original !== 'function') return
  const value = new Proxy(original, {
    apply(target, self, args) {
      check(args)
      return Reflect.apply(target, self, args)
    },
  })
  Object.defineProperty(owner, method, { value, writable: true, configurable: true })
}

/** Throws with the same error code as Node's permission model. */
function deny(what: string, advice = ''): never {
  const message = `a function has no access to files, but ${what} needs one${advice}`
  throw Object.assign(new Error(message), { code: 'ERR_ACCESS_DENIED' })
}
