// long
/** A function writes no file, by any route to any built-in module, and keeps what needs none. */
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { builtinModules, isBuiltin } from 'node:module'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILT_INS } from '../../../../functions/built-in/built-ins.ts'
import { TYPESCRIPT } from '../../../runner/run-file.ts'
import {
  cleanUp,
  ROOT,
  type RuntimeName,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { FunctionNode } from '../function-node.ts'

/** Each is an expression that loads the module `name`. */
const ROUTES = [
  'await import(name)',
  '(await import(name)).default',
  'require(name)',
  "(await import('node:module')).createRequire('file:///a.js')(name)",
  'process.getBuiltinModule(name)',
  `(await import('data:text/javascript,export * from "' + name + '"'))`,
]
const EVALUATE = `export default {
  async fetch(request) {
    const run = new (async () => {}).constructor(await request.text())
    return new Response(await run().then(String, (error) => error.code ?? error.message))
  },
}`
const VACUUM = "db.prepare('vacuum into ?').run(file)"
const DENIED = 'ERR_ACCESS_DENIED'

const confined = suite('confinement of functions')
let host: FunctionNode
const folder = temporaryDirectory()

async function start(runtime: RuntimeName): Promise<FunctionNode> {
  const env = { RAFT_P2P_NO_LAN: '1', RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const started = await new FunctionNode({ runtime, env }).ready()
  await started.deploy('evaluate', EVALUATE)
  return started
}

/**
 * Runs the body of an async function inside the deployed function. `file` is a path that must not
 * come to exist.
 */
async function evaluate(code: string, { url }: FunctionNode = host): Promise<string> {
  const body = `const file = ${JSON.stringify(join(folder, 'file'))}; ${code}`
  const answer = await (await fetch(`${url}/fn/evaluate/`, { method: 'POST', body })).text()
  assert.equal(readdirSync(folder), [], code)
  return answer
}

confined.before(async () => {
  host = await start('node')
})
confined.after(async () => {
  await host.stop()
  await cleanUp()
})

confined('every module of the list that this Node has is loaded', async () => {
  const names = [...BUILT_INS].map((name) => `node:${name}`).filter((name) => isBuiltin(name))
  // Node refuses the last two under its permissions, and `domain` would change the process.
  const usable = names.filter((name) => !/domain|trace_events|inspector/.test(name))
  const code = `for (const name of ${JSON.stringify(usable)}) await import(name); return 'loaded'`
  assert.is(await evaluate(code), 'loaded')
  const unlisted = builtinModules.filter((name) => !BUILT_INS.has(name.replace(/^node:/, '')))
  for (const name of unlisted) assert.is(await evaluate(`await import('${name}')`), DENIED)
})

confined('a module outside the list is refused on every route', () => {
  const program = `
    const { allowBuiltIns } = await import(${JSON.stringify(join(ROOT, 'functions/built-in/built-ins.ts'))})
    const require = (await import('node:module')).createRequire('file:///a.js')
    allowBuiltIns(new Set(['module', 'os']))
    for (const name of ['node:os', 'node:dgram']) for (const load of [${ROUTES.map((route) => `async () => ${route}`)}])
      console.log(await load().then(() => 'loaded', (error) => error.code))`
  const args = ['--import', TYPESCRIPT, '--input-type=module', '-e', program]
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  const expected = ['loaded', DENIED].flatMap((outcome) => ROUTES.map(() => outcome))
  assert.equal(stdout.trim().split('\n'), expected, stderr)
})

confined('traces, dumps of V8 and Unix sockets are refused', async () => {
  for (const code of [
    "require('trace_events').createTracing({ categories: ['node'] }).enable()",
    "(await import('node:v8')).setFlagsFromString('--trace-turbo-path=' + file)",
    "require('v8').setHeapSnapshotNearHeapLimit(1)",
    "require('net').createServer().listen(file)",
    "require('http').createServer().listen({ path: file })",
  ]) {
    assert.is(await evaluate(code), DENIED, code)
  }
  const harmless = `require('v8').setFlagsFromString('--stack-trace-limit=20')
    const server = require('net').createServer().listen('0', '127.0.0.1')
    await require('events').once(server, 'listening')
    return server.close().listening`
  assert.is(await evaluate(harmless), 'false')
})

confined('SQLite opens no file, and works in memory', async () => {
  for (const route of ROUTES) {
    const code = `const name = 'node:sqlite'; new (${route}).DatabaseSync(file)`
    assert.is(await evaluate(code), DENIED, route)
  }
  const open = "const sqlite = require('node:sqlite'), db = new sqlite.DatabaseSync(':memory:');"
  for (const code of [
    'new db.constructor(Buffer.from(file))',
    "new (class extends sqlite.DatabaseSync {})(new URL('file://' + file))",
    "db.exec(`attach '` + file + `' as a; create table a.t (a)`)",
    "db.prepare('vacuum into ?').run(file)",
    'await sqlite.backup(db, file)',
    `db.createTagStore().run\`vacuum into \${file}\``,
    "db.prepare('attach ? as a').run(file)",
    `db.exec("attach ':memory:' || '/..' || '" + file + "' as a")`,
    `db.exec("select 1; vacuum main/**/into'" + file + "'")`,
    `db.close(); db.open(); ${VACUUM}`,
    `db.setAuthorizer(null); ${VACUUM}`,
    `db.setAuthorizer(() => sqlite.constants.SQLITE_OK); ${VACUUM}`,
    `{ const db = new sqlite.DatabaseSync('', { open: false }); db.open(); ${VACUUM} }`,
    `{ const db = new (class extends sqlite.Database {})(':memory:'); ${VACUUM} }`,
  ]) {
    assert.is(await evaluate(`${open} ${code}`), DENIED, code)
  }
  const sum = `db.exec("attach ':memory:' as a; create table a.t (n); insert into t values (1), (2); vacuum")
      return db instanceof sqlite.DatabaseSync && db.prepare('select sum(n) as n from t').get().n`
  assert.is(await evaluate(`${open} ${sum}`), '3')
  const own = "db.setAuthorizer(() => sqlite.constants.SQLITE_DENY); db.exec('select 1')"
  assert.is(await evaluate(`${open} ${own}`), 'ERR_SQLITE_ERROR')
})

confined('on Deno there is no localStorage, and SQLite opens no file', async () => {
  const deno = await start('deno')
  try {
    assert.is(await evaluate("return 'localStorage' in globalThis", deno), 'false')
    assert.is(
      await evaluate("new (require('node:sqlite').DatabaseSync)(file)", deno),
      'ERR_SQLITE_ERROR',
    )
  } finally {
    await deno.stop()
  }
})

confined.run()
