/**
 * Blocks the calls through which a function could reach files despite the runtime's permissions. It
 * patches the built-in modules themselves, so the block holds however they are imported. Like the
 * permissions, it stops mistakes and not hostile code.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { Server } from 'node:net'
import type { DatabaseSync } from 'node:sqlite'
import v8 from 'node:v8'
import { MODULE_URL } from './load.ts'

/** V8 has flags that write logs, profiles, traces and dumps. */
const WRITING_FLAG =
  /(?<!stack[-_])trace|log|prof|redirect|dump|file|path|dir|snapshot|print|output|gdb/

/** The names of databases that are no file. The empty one is an anonymous temporary database. */
const NO_FILE =
  /^(|:memory:|file::memory:(\?cache=\w+)?|file:[\w.-]*\?(cache=\w+&)?mode=memory(&cache=\w+)?)$/

type Check = (args: readonly unknown[]) => void

const require = createRequire(MODULE_URL)

export function guardFilesOnNode(): void {
  guardSqlite(require('node:sqlite'))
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
function guardSqlite(sqlite: typeof import('node:sqlite')): void {
  const { DatabaseSync: Database, constants } = sqlite
  const { prototype } = Database
  const { open, setAuthorizer } = prototype
  const confined = new WeakSet<DatabaseSync>()
  // A connection has one authorizer, so ours comes first and then asks that of the function.
  prototype.setAuthorizer = function (this: DatabaseSync, own): void {
    if (own !== null && typeof own !== 'function') return setAuthorizer.call(this, own)
    setAuthorizer.call(this, (action, name, ...rest) => {
      // VACUUM INTO attaches its file too. The name is null if it is computed.
      if (action === constants.SQLITE_ATTACH && (name === null || !NO_FILE.test(name)))
        deny('this ATTACH or VACUUM INTO statement')
      return own === null ? constants.SQLITE_OK : own(action, name, ...rest)
    })
    confined.add(this)
  }
  const confine = prototype.setAuthorizer
  // A database that is opened again keeps its authorizer.
  prototype.open = function (this: DatabaseSync): void {
    open.call(this)
    if (!confined.has(this)) confine.call(this, null)
  }
  const Guarded = new Proxy(Database, {
    construct(target, args, newTarget) {
      const name = args[0] instanceof Uint8Array ? Buffer.from(args[0]).toString() : String(args[0])
      if (!NO_FILE.test(name)) deny(`the database "${name}"`, '; use ":memory:"')
      const database: DatabaseSync = Reflect.construct(target, args, newTarget)
      if (database.isOpen) confine.call(database, null)
      return database
    },
  })
  for (const [name, value] of Object.entries(sqlite))
    if (value === Database) Reflect.set(sqlite, name, Guarded)
  prototype.constructor = Guarded
  guard(sqlite, 'backup', () => deny('a backup of a database'))
}

/** Runs `check` before each call of the method. */
function guard(owner: object, method: string, check: Check): void {
  const original: () => unknown = Reflect.get(owner, method)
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
