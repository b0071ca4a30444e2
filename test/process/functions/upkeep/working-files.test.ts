// timeout: 400 s
// long
/** Another program deletes the working files of workerd, on each runtime of the host. */
import { existsSync, mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { BOXES } from '../databases/sql-app.ts'
import {
  type AppNode,
  projectOf,
  STATEFUL_APP,
  signalAll,
  startApps,
} from '../workerd/app-cluster.ts'
import { filesBelow, removeAll } from './machine-faults.ts'

const TMPDIR = temporaryDirectory()
/** Each is a cluster of its own. */
let apps: AppNode[]
let first: AppNode
const onEach = async (check: (app: AppNode) => Promise<void>) =>
  void (await Promise.all(apps.map(check)))

test.before(async () => {
  const start = async (runtime: 'node' | 'bun' | 'deno') => {
    // The path is too long for the address of a socket.
    const data = join(temporaryDirectory(), 'deep'.repeat(25))
    const args = ['--functions-idle', '0']
    const env = { TMPDIR, RAFT_P2P_DHT: 'off', RAFT_P2P_BOOTSTRAP: undefined }
    const [app] = (await startApps([{ runtime, data, args, env }])) as [AppNode]
    await app.raft('deploy', STATEFUL_APP)
    return app
  }
  apps = await Promise.all([start('node'), start('bun'), start('deno')])
  first = apps[0] as AppNode
})
test.after(cleanUp)

/** Counts a new object to 10, and returns the path of its database. */
async function countToTen(app: AppNode, name: string): Promise<string> {
  await app.until('instance')
  const databases = () => filesBelow(app.folder).filter((path) => path.endsWith('.sqlite'))
  const before = databases()
  for (let count = 1; count <= 10; count++)
    assert.is(await app.ask(`object-increment/${name}`), count)
  return databases().find((path) => !before.includes(path)) as string
}

/** workerd closes the database of an object after 10 s without a call. */
async function untilClosed(database: string): Promise<void> {
  await eventually('the database to close', () => !existsSync(`${database}-wal`))
  await sleep(1500)
}

test('an emptied TMPDIR disturbs nothing', () =>
  onEach(async (app) => {
    await countToTen(app, 'tmp')
    const instance = await app.ask('instance')
    removeAll(filesBelow(TMPDIR))
    // The host's idle connections to the instance end meanwhile.
    await sleep(3000)
    assert.equal([await app.ask('object-increment/tmp'), await app.ask('instance')], [11, instance])
  }))

for (const [route, expected] of [
  ['read', 10],
  ['increment', 11],
] as const) {
  test(`an idle object whose database was deleted answers a ${route} from the bucket`, () =>
    onEach(async (app) => {
      const database = await countToTen(app, route)
      await untilClosed(database)
      removeAll([database])
      assert.is(await app.until(`object-${route}/${route}`), expected)
    }))
}

const LOSSES: Record<string, (database: string, app: AppNode) => string[]> = {
  'an open database': (database) => [database],
  'all files of an object': (database) => [`${database}-wal`, `${database}.log`, database],
  'the socket of the bindings': (_, app) => [join(app.folder, 'host')],
  'the whole folder': (_, app) => [app.folder],
}
for (const [at, [what, pathsOf]] of Object.entries(LOSSES).entries()) {
  test(`an instance that loses ${what} restarts from the bucket`, () =>
    onEach(async (app) => {
      const database = await countToTen(app, `loss-${at}`)
      const instance = await app.ask('instance')
      removeAll(pathsOf(database, app))
      await app.until('instance', (id) => id !== instance)
      assert.is(await app.until(`object-increment/loss-${at}`), 11)
    }))
}

test('the files that workerd deletes itself restart nothing', () =>
  onEach(async (app) => {
    const database = await countToTen(app, 'own')
    const instance = await app.ask('instance')
    await untilClosed(database)
    await app.ask('object-clear/own')
    await sleep(1500)
    const use = async (name: string) => {
      for (let round = 0; round < 8; round++) {
        await app.ask(`object-clear/${name}`)
        assert.is(await app.ask(`object-increment/${name}`), 1)
        if (round % 2 === 0) await app.send(`object-abort/${name}`)
        assert.is(await app.until(`object-read/${name}`), 1)
      }
    }
    await Promise.all(['own', 'own-2', 'own-3'].map(use))
    await sleep(1500)
    assert.is(await app.ask('instance'), instance, app.log)
  }))

const FACETS = `import { DurableObject } from 'cloudflare:workers'
export class Part extends DurableObject {
  async increment() {
    const count = ((await this.ctx.storage.get('count')) ?? 0) + 1
    await this.ctx.storage.put('count', count)
    return count
  }
  clear() { return this.ctx.storage.deleteAll() }
}
export class Box extends DurableObject {
  run(verb) {
    const { facets, exports, storage } = this.ctx
    if (verb === 'abort' || verb === 'delete') return facets[verb]('a', new Error('closed'))
    if (verb === 'clone') return facets.clone('a', 'b')
    if (verb === 'deleteAll') return storage.deleteAll()
    return facets.get('a', () => ({ class: exports.Part }))[verb]()
  }
}
export default { fetch: async ({ url }, { BOXES }) =>
  Response.json((await BOXES.getByName('box').run(url.split('/').at(-1))) ?? null) }`

test('a facet whose database was deleted comes back, and its own deletion restarts nothing', () =>
  withProject('facets', projectOf('facets', FACETS, BOXES), async () => {
    const ask = (verb: string) => first.until(verb, undefined, 'facets')
    assert.is(await ask('increment'), 1)
    const pids = first.instancePids
    for (const verbs of ['abort delete', 'delete', 'clear', 'clone clone deleteAll']) {
      for (const verb of verbs.split(' ')) await ask(verb).then(() => sleep(1200))
      assert.is(await ask('increment'), 1)
    }
    await ask('abort')
    await sleep(1500)
    assert.equal(first.instancePids, pids, first.log)
    assert.not.match(first.log, 'facets are deleted')
    removeAll(filesBelow(first.folder).filter((path) => path.endsWith('.1.sqlite')))
    assert.is(await ask('increment'), 2)
  }))

const CACHING = `export default { async fetch({ url }) {
  const [key, seconds] = url.split('?')
  const headers = { 'cache-control': 'max-age=' + seconds }
  if (seconds) await caches.default.put(key, new Response('x'.repeat(1e5), { headers }))
  return Response.json((await (await caches.default.match(key))?.text())?.length ?? 0)
} }`

async function withProject(name: string, project: string, check: () => Promise<void>) {
  await first.raft('deploy', project)
  await check().finally(async () => {
    const pid = first.instancePids.at(-1) as number
    await first.raft('functions', 'remove', name)
    signalAll([pid], 'SIGKILL')
    await eventually('its end', () => first.instancePids.length === 1)
  })
}

for (const [name, config] of Object.entries({
  plain: {},
  clustered: { r2_buckets: [{ binding: 'FILES', bucket_name: 'files' }] },
})) {
  test(`expired entries of the Cache API leave the disk: ${name}`, () =>
    withProject(name, projectOf(name, CACHING, config), async () => {
      for (const path of ['long?1000', 'short?3']) await first.until(path, Boolean, name)
      const large = () =>
        filesBelow(first.folder).filter(
          (path) => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 1e5,
        )
      await eventually('one entry', () => large().length === 1, 30_000)
      assert.equal([await first.ask('long', name), await first.ask('short', name)], [1e5, 0])
      removeAll(large())
      assert.is(await first.until('long', undefined, name), 0)
    }))
}

test('a deleted asset comes back', () => {
  const code = 'export default { fetch: () => new Response(null, { status: 404 }) }'
  const files = { 'public/fn/site/a/one.json': '1' }
  const project = projectOf('site', code, { assets: { directory: 'public' } }, files)
  return withProject('site', project, async () => {
    assert.is(await first.ask('a/one.json', 'site'), 1)
    removeAll(filesBelow(join(first.folder, 'assets')))
    assert.is(await first.until('a/one.json', undefined, 'site'), 1)
    // That answer may be the host's. This request starts a process, which then serves its own copy.
    assert.is((await first.send('none', 'site')).status, 404)
    assert.is(await first.ask('a/one.json', 'site'), 1)
  })
})

test('a host removes the folder that a power cut has left', async () => {
  const left = join(first.folder, '..', `fn-${first.hostPid}-left`)
  mkdirSync(left)
  await first.killAll()
  first.node.restart()
  await first.until('instance')
  assert.not(existsSync(left))
})

test.run()
