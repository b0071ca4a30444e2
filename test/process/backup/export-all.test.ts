// long
/**
 * An export made beside writers, checked with `sqlite3`, `jq` and `sha256sum` alone. With
 * TEST_RELEASE that release runs the node and deploys, and this build exports.
 */

import { execFileSync, spawnSync } from 'node:child_process'
import { basename, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Backups } from '../../../backup/calls/backups.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { outputOf } from '../../support/backup-lab.ts'
import { loseCopy, readIfPresent } from '../../support/process/chunk-damage.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { areInstalled } from '../etcd/programs.ts'
import { BOXES, call, databaseFiles, sqlApp, startNodes } from '../functions/databases/sql-app.ts'
import { type AppNode, projectOf, signalAll } from '../functions/workerd/app-cluster.ts'

const withTools = areInstalled('sqlite3', 'jq') ? test : test.skip
const SECRET = 'the-password-of-the-shop'
const CODE = `import { DurableObject, WorkflowEntrypoint } from 'cloudflare:workers'
export class Box extends DurableObject {
  add(n) { this.ctx.storage.sql.exec('CREATE TABLE IF NOT EXISTS t (n INTEGER); INSERT INTO t VALUES (?)', n) }
  addToFacet(name, n) { return this.ctx.facets.get(name, () => ({ class: this.ctx.exports.Drawer })).add(n) }
}
export class Drawer extends Box {}
export class Order extends WorkflowEntrypoint {
  run(_, step) { return step.do('pack', async () => 'packed') }
}
export default {
  async fetch(request, env) {
    const n = Number(request.url.split('/').at(-1))
    if (n === 1) await env.ORDERS.create({ id: 'first-order' })
    if (n === 1) await env.BOXES.getByName('one').addToFacet('top', 7)
    await env.DB.prepare('INSERT INTO t VALUES (?, randomblob(20000))').bind(n).run()
    await env.BOXES.getByName('one').add(n)
    await env.FILES.put('a b/ü%', String(n).padEnd(20000))
    await env.NOTES.put('n', String(n), { metadata: { n } })
    return Response.json(n)
  },
}`
const CONFIG = {
  ...BOXES,
  d1_databases: [
    { binding: 'DB', database_name: 'main' },
    { binding: 'UNUSED', database_name: 'unused' },
  ],
  r2_buckets: [{ binding: 'FILES', bucket_name: 'uploads' }],
  kv_namespaces: [{ binding: 'NOTES', id: 'notes' }],
  workflows: [{ binding: 'ORDERS', name: 'orders', class_name: 'Order' }],
  assets: { directory: 'public' },
  vars: { COLOUR: 'blue' },
}
const ASSETS = {
  'public/docs/page.txt': 'page '.repeat(60_000),
  'public/_redirects': '/old /docs/page.txt 301\n',
  'public/_headers': '/docs/*\n  x-kind: docs\n',
}
const SEARCH = `"SELECT * FROM words WHERE words MATCH 'fox'"`
let app: AppNode
let project: string

const raft = (line: string, code = 0) => outputOf(`${line} --data ${app.node.options.data}`, code)
const shellIn = (cwd: string) => (line: string) =>
  execFileSync('sh', ['-ec', line], { cwd, encoding: 'utf8' }).trim()

async function exported(flags = '') {
  const folder = temporaryDirectory()
  await raft(`export --all ${folder}${flags}`)
  const sh = shellIn(folder)
  sh('sha256sum -c SHA256SUMS')
  sh(`jq -r '.files[] | .sha256 + "  " + .path' manifest.json | sha256sum -c -`)
  return sh
}

test.before(async () => {
  ;[app] = await startNodes({})
  project = projectOf('shop', CODE, CONFIG, ASSETS)
  await app.setSecret('PASSWORD', SECRET, 'shop')
  await app.raft('deploy', project)
  await app.raft(
    'd1',
    'execute',
    'main',
    "CREATE TABLE t (n, filler); CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words VALUES ('a quick fox')",
  )
  await raft('bucket create photos')
  await app.ask('1', 'shop')
})
test.after(cleanUp)

withTools('beside writers, all stores are of one instant', () =>
  asAdmin(app.node, async (admin) => {
    let done = 1
    let isWanted = true
    const writing = (async () => {
      for (; isWanted; done++) {
        await app.ask(`${done + 1}`, 'shop')
        await admin.files.put('photos', 'n', `${done + 1}`.padEnd(20_000))
        await admin.put('n', `${done + 1}`)
      }
    })()
    try {
      for (let round = 1; round <= 4; round++) {
        await eventually('more writes', () => done > 8 * round)
        const acknowledged = done
        const sh = await exported()
        // The stores are read in the order of their writes, so only a first part may be one ahead.
        const counts = [
          "sqlite3 apps/shop/d1/main.sqlite 'SELECT count(*) FROM t'",
          "sqlite3 apps/shop/objects/Box/*.sqlite 'SELECT count(*) FROM t'",
          "jq . 'apps/shop/r2/uploads/a b/ü%'",
          "jq '.[0].metadata.n' apps/shop/kv/NOTES.json",
          'jq . buckets/photos/n',
          `jq -r 'select(.key == "n").value' keys.jsonl`,
        ].map((line) => Number(sh(line)))
        const last = Number(counts.at(-1))
        assert.ok(last >= acknowledged, `${counts} after ${acknowledged}`)
        assert.match(counts.map((one) => one - last).join(''), /^1*0+$/)
        assert.is(sh("sqlite3 apps/shop/d1/main.sqlite 'PRAGMA integrity_check'"), 'ok')
      }
    } finally {
      isWanted = false
      await writing
    }
  }),
)

withTools('an app has its code, assets and settings, and its secrets only on request', async () => {
  const sh = await exported()
  assert.match(sh('jq -Rrs . apps/shop/code/index.js'), 'first-order')
  for (const [path, content] of Object.entries(ASSETS))
    assert.is(JSON.parse(sh(`jq -Rs . ${path.replace('public', 'apps/shop/assets')}`)), content)
  assert.is(
    sh("jq -c '[.bindings.vars, .secretNames]' apps/shop/settings.json"),
    '[{"COLOUR":"blue"},["PASSWORD"]]',
  )
  assert.is(sh(`sqlite3 apps/shop/d1/main.sqlite ${SEARCH}`), 'a quick fox')
  assert.is(sh('sqlite3 -readonly apps/shop/d1/unused.sqlite .tables'), '')
  assert.is(sh("sqlite3 apps/shop/objects/Box/*.facets/top/db.sqlite 'SELECT n FROM t'"), '7')
  const workflows = sh('for one in apps/shop/workflows/orders/*; do sqlite3 $one .dump; done')
  assert.match(workflows, new RegExp(`first-order|${Buffer.from('first-order').toString('hex')}`))
  assert.is(sh(`jq 'select(.key // "" | startswith("functions/"))' keys.jsonl`), '')
  assert.is(spawnSync('grep', ['-r', SECRET, sh('pwd')]).status, 1)
  assert.match(await raft(`import ${sh('pwd')}/apps/shop/kv/NOTES.json --namespace copy`), '1 key')

  const named = { target: temporaryDirectory(), key: null }
  await asAdmin(app.node, async (admin) => {
    await new Backups(admin).init(named)
    await new Backups(admin).run(named)
  })
  for (const flags of [' --secrets', ` --secrets --from ${named.target} --no-encryption`])
    assert.is((await exported(flags))('jq -r .PASSWORD apps/shop/secrets.json'), SECRET)
})

withTools('d1 export writes a database with a full-text table as a SQLite file', async () => {
  const folder = temporaryDirectory()
  assert.match(await raft(`d1 export main ${folder}/main.sql`, 1), '--sqlite')
  await raft(`d1 export main ${folder}/main.sqlite --sqlite`)
  assert.is(shellIn(folder)(`sqlite3 main.sqlite ${SEARCH}`), 'a quick fox')
})

test("in a project's folder, a d1 command means that project's database", async () => {
  const start = process.cwd()
  const line = 'd1 execute DB SELECT*FROM[words]'
  const blog = sqlApp('blog')
  try {
    process.chdir(blog)
    assert.match(
      await raft(line),
      'this folder declares the database blog, but the command uses main of shop',
    )
    await app.raft('deploy', blog)
    assert.match(await raft(line, 1), 'no such table')
    assert.match(await raft(`${line} --function shop`), 'a quick fox')
    for (const folder of [
      project,
      join(project, 'public'),
      projectOf('renamed', '', CONFIG, ASSETS),
    ]) {
      process.chdir(folder)
      assert.is(await raft(line), 'text\na quick fox\n')
    }
    process.chdir(projectOf('broken', '', {}, { 'wrangler.json': '{' }))
    assert.match(await raft(line, 2), 'choose one with --function')
  } finally {
    process.chdir(start)
  }
})

test('a file that the cluster has lost, or has collected since the instant, is named', () =>
  asAdmin(app.node, async (admin) => {
    const folder = temporaryDirectory()
    await admin.files.put('photos', 'lost', Buffer.alloc(345_678))
    const path = `${chunkFilesOf(app.node).find((one) => readIfPresent(one)?.includes(Buffer.alloc(345_678)))}`
    loseCopy(path)
    assert.match(
      await raft(`export --all ${folder}`, 1),
      'buckets/photos/lost: the cluster has no reachable copy',
    )
    await admin.files.put('photos', 'lost', 'of a later instant')
    const points = (await askFiles(admin, 'points', {})).head.map(({ blob }) => blob)
    for (const blob of [...points, ...(await askFiles(admin, 'holds', {})).head])
      await askFiles(admin, 'removePoint', { blob })
    await eventually('its collection', () =>
      askFiles(admin, 'readChunk', { chunk: basename(path) }).catch(
        ({ code }) => code === 'not-found',
      ),
    )
    assert.match(
      await raft(`export --all ${folder}`, 1),
      'buckets/photos/lost: it was deleted or replaced',
    )
  }))

test('a gap in the log of a database is named, also after its app was removed', async () => {
  await app.raft('deploy', sqlApp('torn'))
  for (const sql of [
    'CREATE TABLE t AS SELECT randomblob(200000)',
    ...Array(6).fill('INSERT INTO t VALUES (1)'),
  ])
    await app.ask(call('sql', sql), 'torn')
  // An instance that stops in order writes a snapshot, which would replace the log.
  signalAll(app.instancePids, 'SIGKILL')
  await app.raft('functions', 'remove', 'torn')
  const batches = (await databaseFiles(app, 'torn')).filter(({ key }) => key.includes('/log/'))
  await asAdmin(app.node, (admin) => admin.files.delete('fn-torn', `${batches.at(-2)?.key}`))
  assert.match(
    await raft(`export --all ${temporaryDirectory()}`, 1),
    /^apps\/torn\/d1\/\w{64}.sqlite: its log has a gap/,
  )
})

test.run()
