// timeout: 400 s
// long
/** Which bindings are one database, also beside stored versions that lack ids. */
import { randomUUID } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { addVersion } from '../../../../functions/store/versions.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { cleanUp } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import type { AppNode } from '../workerd/app-cluster.ts'
import { call, sqlApp, startNodes } from './sql-app.ts'

const STAGING = ['--env', 'staging']
let app: AppNode
test.before(async () => {
  app = (await startNodes({}))[0]
})
test.after(cleanUp)

const sql = (name: string, text: string) => app.until(call('sql', text), undefined, name)
const fill = (name: string) => sql(name, `CREATE TABLE IF NOT EXISTS notes AS SELECT '${name}'`)
const notes = async (name: string) =>
  (await app.send(call('sql', 'SELECT * FROM notes'), name)).text

function staged(name: string, [id, other]: (string | undefined)[], more = {}): string {
  const d1_databases = [{ binding: 'DB', database_name: name, database_id: other }]
  const env = { staging: { d1_databases, ...more } }
  return sqlApp(name, { database_name: name, database_id: id }, { env, ...more })
}

/** Stores the app's version again without these fields of its bindings, at any depth. */
function storeWithout(name: string, ...fields: string[]): Promise<unknown> {
  const kept = (key: string, value: unknown) => (fields.includes(key) ? undefined : value)
  return asAdmin(app.node, async (admin) =>
    addVersion(await accessOf(admin), name, ({ codeOf: _, ...present }) => ({
      ...present,
      bindings: JSON.parse(JSON.stringify(present.bindings, kept)),
    })),
  )
}

async function warnings(...args: string[]): Promise<string> {
  const { code, stderr } = await app.attempt(args)
  assert.is(code, 0, stderr)
  return stderr
}

test('a reset of staging leaves a production that is stored without ids', async () => {
  const more = { r2_buckets: [{ binding: 'FILES', bucket_name: 'files' }] }
  const project = staged('shop', [randomUUID(), randomUUID()], more)
  await app.raft('deploy', project)
  await storeWithout('shop', 'id', 'origin', 'mayMove')
  await fill('shop')
  await app.ask(call('r2', 'put', 'logo', 'abc'), 'shop')
  await app.raft('deploy', project, ...STAGING)
  await app.raft(
    'd1',
    'execute',
    'shop',
    'DROP TABLE IF EXISTS notes',
    '--function',
    'shop-staging',
  )
  assert.is(await notes('shop'), '[["shop"]]')
  assert.is(await app.ask(call('r2', 'head', 'logo'), 'shop-staging'), null)
})

test('apps that are stored as joined, without placeholders, keep their data, and are warned', async () => {
  const project = staged('blog', ['production-id', 'staging-id'])
  await app.raft('deploy', project)
  await app.raft('deploy', project, ...STAGING, '--share-with', 'blog')
  for (const name of ['blog', 'blog-staging']) await storeWithout(name, 'placeholder')
  await fill('blog')
  const warning = /blog-staging uses the D1 database blog of blog, although .* --share-with none/
  for (const flags of [STAGING, []])
    assert.match(await warnings('deploy', project, ...flags), warning)
  assert.is(await notes('blog-staging'), '[["blog"]]')
  const output = await warnings('d1', 'execute', 'blog', 'SELECT 1', '--function', 'blog-staging')
  assert.match(output, 'affects each of: blog, blog-staging')
  assert.match(output, warning)
  const mistaken = await app.attempt(['d1', 'execute', 'blog-staging', 'SELECT 1'])
  assert.match(mistaken.stderr, /Name its database, blog, and add --function blog-staging\n$/)
  await app.raft('points', 'take', 'joined')
  assert.is(await warnings('deploy', project, ...STAGING, '--share-with', 'none'), '')
  assert.match(await notes('blog-staging'), 'no such table')
  assert.match(await app.raft('undo', 'app', 'blog-staging'), warning)
  assert.is(await notes('blog'), '[["blog"]]')
})

test('no data vanishes when a deploy changes an id or a name', async () => {
  const deploy = (database_name: string, database_id: string) =>
    warnings('deploy', sqlApp('wiki', { database_name, database_id }))
  const id = randomUUID()
  await deploy('wiki', randomUUID())
  await fill('wiki')
  assert.match(await deploy('wiki', id), 'another database_id now, and keeps its data')
  assert.is(await notes('wiki'), '[["wiki"]]')
  assert.match(await deploy('pages', id), 'returns with its database_name')
  await deploy('wiki', id)
  assert.is(await notes('wiki'), '[["wiki"]]')
})

test.run()
