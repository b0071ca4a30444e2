// long
// packed
/** `Apps` of the installed package, and the programs of docs/guide/admin.md on each runtime. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { administer, type Client, connect } from '../../../client/node.ts'
import type { Apps } from '../../../functions/deploy/apps.ts'
import { hostsOf } from '../../../functions/host/presence.ts'
import { accessOf } from '../../../hosting/access.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  ROOT,
  Running,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { PACKAGE } from '../../support/process/installed.ts'
import { writeFiles } from '../../support/project-files.ts'

const saying = (word: string) =>
  `export default { fetch: (_, env) => new Response(['${word}', env.A, env.B].join()), scheduled() {} }`
const cwd = writeFiles(temporaryDirectory(), {
  'package.json': '{"dependencies":{"raft-p2p":"*"}}',
  'hello.js': saying('hello'),
  'shop/wrangler.json': '{"name":"shop","main":"main.js","compatibility_date":"2025-01-01"}',
  'shop/main.js': saying('one'),
})
const shop = join(cwd, 'shop')
const failure = (work: Promise<unknown>) => work.then(() => 'no failure', String)
const visit = async ({ urls }: { urls: readonly string[] }) =>
  (await fetch(urls.find((one) => one.includes('/fn/')) as string)).text()
let url: string
let db: Client
let apps: Apps

const test = suite('apps in the library')
test.before(async () => {
  const node = new NodeProcess({ args: ['--expect', '1', '--functions', '127.0.0.1:0'] })
  url = await node.ready()
  db = await connect(url, { topic: TOPIC, role: 'admin' })
  apps = new (await import(join(PACKAGE, 'dist/server/admin.js'))).Apps(db)
  await eventually('a host', async () => (await hostsOf(await accessOf(db))).length > 0)
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(PACKAGE, join(cwd, 'node_modules/raft-p2p'))
})
test.after(() => {
  db.close()
  return cleanUp()
})

test('`nodejs_compat` is built where `require` cannot load an ES module', async () => {
  const config = { name: 'compat', main: 'main.js', compatibility_date: '2025-01-01' }
  writeFiles(cwd, {
    'compat/wrangler.json': { ...config, compatibility_flags: ['nodejs_compat'] },
    'compat/main.js': `import 'os'; ${saying('compat')}`,
    'compat.cjs': `const { Apps } = require('raft-p2p/admin')
      require('raft-p2p/client').connect(process.argv[2], { topic: '${TOPIC}', role: 'admin' })
        .then((db) => new Apps(db).deploy('compat', { engine: 'workerd', dryRun: true }).finally(() => db.close()))`,
  })
  const command = [process.execPath, '--no-experimental-require-module', 'compat.cjs', url]
  const program = new Running({ command, cwd })
  assert.is((await program.ended()).code, 0, program.stderr)
})

test('an app is deployed, changed, rolled back and removed, and a dry run does none of it', async () => {
  await apps.secret('shop', 'B', 'hush')
  assert.is((await apps.deploy(shop, { dryRun: true })).version, 0)
  assert.is(await visit(await apps.deploy(shop, { crons: ['0 3 * * *'] })), 'one,,hush')
  writeFiles(shop, { 'main.js': saying('two') })
  const second = await apps.deploy(shop, { crons: ['0 4 * * *'] })
  assert.match(second.warnings.join(), 'which drops 0 3 * * *')
  assert.is(await visit(await apps.set('shop', 'A', 'a')), 'two,a,hush')
  assert.is((await apps.rollback('shop', { dryRun: true })).version, 3)
  assert.is(await visit(await apps.rollback('shop')), 'one,a,hush')
  assert.is(await visit(await apps.unset('shop', 'A')), 'one,,hush')
  assert.is((await apps.start('shop')).version, 5)
  assert.is((await apps.remove('shop', { dryRun: true })).losses[0]?.kind, 'app')
  assert.equal(
    (await apps.list()).map(({ version, secrets }) => [version, secrets]),
    [[5, ['B']]],
  )
  assert.equal((await apps.remove('shop')).warnings, ['the secrets of shop are removed with it: B'])
  assert.equal(await apps.list(), [])
})

test('a rollback with `to` can be repeated', async () => {
  for (const word of ['one', 'two', 'three']) {
    writeFiles(cwd, { 'again.js': saying(word) })
    await apps.deploy(join(cwd, 'again.js'), { name: 'again' })
  }
  assert.is(await visit(await apps.rollback('again', { to: 1 })), 'one,,')
  assert.is((await apps.rollback('again', { to: 1 })).version, 4)
  assert.is((await apps.rollback('again', { to: 4 })).version, 4)
  assert.match(await failure(apps.rollback('again', { to: 5 })), 'version 5 is none')
  assert.match(await failure(apps.rollback('again', { to: '2' } as never)), /TypeError.*to/)
  await apps.remove('again')
})

test('bad input and an aborted signal store nothing', async () => {
  assert.match(await failure(apps.deploy(shop, { dryrun: true } as never)), /TypeError.*dryrun/)
  assert.match(await failure(apps.deploy(shop, { port: 0 })), /TypeError.*port/)
  assert.match(
    await failure(apps.deploy(shop, { engine: 'workers' } as never)),
    /TypeError.*engine/,
  )
  assert.match(await failure(apps.deploy(shop, { hosts: ['a:1'] })), '"hosts" takes names')
  assert.match(await failure(apps.deploy(shop, { signal: AbortSignal.abort() })), 'aborted')
  assert.match(await failure(apps.set('shop', 'A', undefined as never)), 'must be a string')
  assert.match(await failure(apps.remove('shop')), 'there is no function shop')
  assert.equal(await apps.list(), [])
})

test('the CommonJS build deploys a project too', async () => {
  const required = createRequire(import.meta.url)(join(PACKAGE, 'dist/cjs/server/admin.js'))
  assert.match(await visit(await new required.Apps(db).deploy(shop)), /^(one|two),,$/)
  await apps.remove('shop')
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  test(`the guide's programs print what it shows, on ${runtime}`, async () => {
    const page = readFileSync(join(ROOT, 'docs/guide/admin.md'), 'utf8')
    const examples = [...page.matchAll(/```js\n(.*?)```\n\n```text\n(.*?)```/gs)].slice(0, 2)
    assert.is(examples.length, 2)
    for (const [, program = '', output] of examples) {
      writeFiles(cwd, { 'example.mjs': program })
      const running = new Running({
        command: [...runtimeCommand(runtime).slice(0, -1), 'example.mjs'],
        cwd,
      })
      assert.is((await running.ended()).code, 0, running.tail())
      assert.is(running.stdout, output)
    }
    await apps.remove('hello')
    await administer(db, 'buckets.remove', { bucket: 'invoices' })
  })
}

test.run()
