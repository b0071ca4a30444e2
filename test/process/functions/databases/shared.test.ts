// timeout: 600 s
// long
/** Several functions bind one D1 database and one R2 bucket. The cases build on each other. */
import { randomBytes, randomUUID } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../../stage/operator.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf } from '../workerd/app-cluster.ts'
import { call, refusal, sqlApp, startNodes } from './sql-app.ts'

const MAIN = { database_name: 'main', database_id: randomUUID() }
const FILES = { r2_buckets: [{ binding: 'FILES', bucket_name: 'files' }] }
const site = sqlApp('site', MAIN, FILES)
const job = sqlApp('job', MAIN, FILES)
const NOTES = call('sql', 'SELECT DISTINCT * FROM notes ORDER BY 1')

const test = suite('shared databases and buckets')
let apps: Awaited<ReturnType<typeof startNodes>>
let app: AppNode
const notes = async (name: string, at = app) => (await at.until(NOTES, undefined, name)).join()
const add = (name: string, text: string, at = app) =>
  at.ask(call('sql', `INSERT INTO notes VALUES ('${text}')`), name)
const isApart = async (name: string) =>
  assert.match((await app.send(NOTES, name)).text, 'no such table')

test.before(async () => {
  apps = await startNodes({}, { runtime: 'bun' }, { runtime: 'deno' })
  app = apps[0]
  await app.raft('deploy', site)
  await app.raft('d1', 'execute', 'main', 'CREATE TABLE notes (text)')
})
test.after(cleanUp)

test('a cron job writes to the database of its site', async () => {
  const output = await app.raft('deploy', job, '--cron', '* * * * * *')
  assert.is(await notes('job').then(() => output.includes('main is shared with site')), true)
  await app.until(NOTES, ({ length }) => length > 0, 'site')
  await app.raft('deploy', job, '--cron', 'none')
  assert.match(await app.raft('functions'), /job .* uses the D1 database main of site/)
  assert.match(await app.raft('d1', 'execute', 'DB', 'SELECT * FROM notes'), 'tick')
  await app.raft('d1', 'execute', 'DB', 'DELETE FROM notes', '--function', 'job')
  const broken = call('batch', "INSERT INTO notes VALUES ('half')", 'SELEKT')
  assert.is((await app.send(broken, 'job')).text, (await app.send(broken, 'site')).text)
  assert.is(await notes('site'), '')
})

test('objects keep their bytes, names and metadata, on each runtime', async () => {
  for (const at of apps) {
    const key = `grün/😀 ${randomUUID()}`
    const body = randomBytes(at === app ? 9e6 : 1e5)
    const upload = call('upload', key, { customMetadata: { by: 'ü' } })
    assert.is((await at.send(upload, 'job', { method: 'PUT', body })).status, 200)
    const head = await at.ask(call('r2', 'head', key), 'site')
    assert.equal([head.size, head.customMetadata], [body.length, { by: 'ü' }])
    assert.equal(await at.ask(call('r2', 'head', key), 'job'), head)
    const answer = await fetch(
      `${at.url}/fn/job/${call('download', key, { range: { offset: 7 } })}`,
    )
    assert.ok(body.subarray(7).equals(new Uint8Array(await answer.arrayBuffer())))
    await at.ask(call('r2', 'delete', key), 'job')
    assert.is(await at.ask(call('r2', 'head', key), 'job'), null)
  }
})

test('no query of the other function fails while the keeper is deployed', async () => {
  let isOver = false
  const deployed = app.raft('deploy', site).finally(() => {
    isOver = true
  })
  const writing = apps.map(async (at) => {
    while (!isOver) await add('job', 'a', at)
  })
  await Promise.all([deployed, ...writing])
})

test('the keeper stays while another function uses its data', async () => {
  const bare = projectOf('site', 'export default { fetch: () => new Response() }')
  for (const command of [
    ['functions', 'remove', 'site'],
    ['deploy', bare],
  ])
    assert.match(await refusal(app, ...command), 'with the D1 database main, because job uses it')
  assert.is(await notes('job'), 'a')
})

test('the id counts before the name, and a project under a second name has its own data', async () => {
  await app.raft('deploy', sqlApp('alias', { ...MAIN, database_name: 'other' }))
  assert.is(await notes('alias'), 'a')
  const namesake = sqlApp('namesake', { ...MAIN, database_id: randomUUID() })
  assert.match(await app.raft('deploy', namesake), 'their database_id differs')
  await isApart('namesake')
  for (const name of ['alias', 'namesake']) await app.raft('functions', 'remove', name)
  assert.match(await app.raft('deploy', 'trial', job), 'may be a copy')
  await isApart('trial')
})

test('a function keeps its data over a deploy and a removal, until it is told otherwise', async () => {
  await app.ask(call('sql', "CREATE TABLE notes AS SELECT 'own'"), 'trial')
  const trial = sqlApp('trial', MAIN)
  assert.match(await app.raft('deploy', trial), 'each has its own')
  await app.raft('functions', 'remove', 'trial')
  const flag = printed(await app.raft('deploy', trial), '--share-with').split(' ')
  assert.is(await notes('trial'), 'own')
  assert.match(await refusal(app, 'deploy', trial, '--share-with', 'sight'), 'but names sight')
  assert.match(await app.raft('deploy', trial, ...flag), '--share-with none returns to it')
  await app.raft('deploy', 'trial', '--rollback')
  assert.is(await notes('trial'), 'a')
  assert.match(await app.raft('deploy', trial, '--share-with', 'none'), 'without the data of site')
  assert.is(await notes('trial'), 'own')
  await app.raft('functions', 'remove', 'trial')
})

test('only an undo of the keeper takes shared data back, and a copy gets its own', async () => {
  await app.ask(call('r2', 'put', 'kept', 'abc'), 'job')
  await app.raft('points', 'take', 'now')
  await add('job', 'b')
  assert.match(await app.raft('undo', 'app', 'job'), 'main stays as it is, because site keeps it')
  await app.raft('undo', 'app', 'job', '--to', 'copy')
  await app.raft('functions', 'start', 'copy')
  await add('copy', 'c')
  assert.equal([await notes('copy'), await notes('job')], ['a,c', 'a,b'])
  assert.is((await app.send(call('download', 'kept'), 'copy')).text, 'abc')
  await app.raft('functions', 'remove', 'copy')
  assert.match(await app.raft('undo', 'app', 'site'), 'main goes back for job too')
  assert.is(await notes('job', apps[2]), 'a')
})

test('a vacuum names the shared database that it leaves out', async () => {
  const { stderr } = await app.attempt(['functions', 'vacuum', 'job'])
  const words = printed(stderr, 'raft-p2p d1 vacuum').split(' ').slice(1, 6)
  assert.match(await app.raft(...words), 'vacuumed 1 database of site')
})

test('two projects that are deployed at once get one database', async () => {
  const deploy = (name: string) => app.raft('deploy', sqlApp(name, { database_name: 'raced' }))
  assert.is((await Promise.all(['x', 'y'].map(deploy))).join().match(/is shared/g)?.length, 1)
})

test('shared data survives the kill of the node that ran the database', async () => {
  await add('job', 'd', apps[2])
  await apps[2].killAll()
  assert.is(await notes('job', apps[1]), 'a,d')
  for (const name of ['job', 'site']) await app.raft('functions', 'remove', name)
})

test('a function that comes back without its keeper says so', async () => {
  assert.match(await app.raft('undo', 'app', 'job'), 'Deploy site again')
  assert.match(await app.raft('deploy', job), 'Deploy site again')
  const isReported = async () =>
    /job keeps failing: .* kept by site/.test(JSON.stringify((await app.node.status()).alarms))
  await eventually('the finding', isReported)
  await app.raft('deploy', site)
  assert.is(await notes('job'), 'a,d')
  await eventually('the end of the finding', async () => !(await isReported()))
})

test.run()
