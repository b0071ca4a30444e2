// timeout: 400 s
// long
/** The restore point before a bulk delete, and the guards of what apps are stored in. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { callAdmin } from '../../../client/admin/call.ts'
import { type Client, connect } from '../../../client/node.ts'
import { Operator } from '../../stage/operator.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, raft, TOPIC, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { writeFiles } from '../../support/project-files.ts'
import { onTerminal } from '../cli/terminal.ts'
import { call, sqlApp } from '../functions/databases/sql-app.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'

let n1: AppNode
let url = ''
let data = ''
const album = writeFiles(temporaryDirectory(), { 'a.txt': 'a', 'b/c.bin': 'c'.repeat(50_000) })
const said = async (line: string) => (await n1.raft(...line.split(' '))).trim()
const reasons = async (): Promise<string[]> =>
  JSON.parse(await said('points --json')).points.map(({ reason }: { reason: string }) => reason)
const sql = (text: string) => n1.until(call('sql', text), undefined, 'shop')

/** Runs a delete, and then its undo line through a shell. Returns the delete's stderr. */
async function undone(args: readonly string[], token?: string, input = ''): Promise<string> {
  const { code, stderr } = token
    ? await raft([...args, '--connect', url, '--token', token])
    : await n1.attempt(args, input)
  assert.is(code, 0, stderr)
  const line = /^(?:To|An administrator can) undo this.*?: (.*)$/m.exec(stderr)?.[1]
  assert.ok(line, `no undo line in: ${stderr}`)
  await new Operator().run(token ? `${line} --data ${data}` : line)
  return stderr
}

async function withToken<T>(token: string, work: (db: Client) => Promise<T>): Promise<T> {
  const db = await connect(url, { token })
  return work(db).finally(() => db.close())
}

test.before(async () => {
  ;[n1] = (await startApps([{ listen: `127.0.0.1:${await freePort()}` }])) as [AppNode]
  url = (await n1.node.url()).replace('http', 'ws')
  data = `${n1.node.options.data}`
  await said('bucket create family')
})
test.after(cleanUp)

test('without points the preview says that nothing brings the data back', async () => {
  await said('config set restore-points=off')
  await said(`files put ${album} family/old/`)
  assert.match(await said('files rm --recursive family/old/ --dry-run'), /are off.*nothing can/)
  assert.is((await n1.attempt(['files', 'rm', '--recursive', 'family/old/'])).stderr, '')
  await said('config set restore-points=on')
})

test('the printed line undoes a delete of files or keys, also that of a narrow user', async () => {
  await n1.raft('files', 'put', album, "family/ada's trip/")
  assert.match(await said('files rm --recursive family --dry-run'), 'A restore point is taken')
  assert.equal(await reasons(), [])
  await undone(['files', 'rm', '--recursive', "family/ada's trip/"])
  assert.match(await said('files ls family --recursive'), /a\.txt.*c\.bin/s)

  await said('put team/a 1')
  await undone(['del', '--prefix', 'team/'], await said('user add ada --write team/'))
  await said('put team/b 2')
  const range = { op: 'deleteRange', from: 'team/a', to: 'team/z' }
  assert.match(
    await undone(['txn'], undefined, `{"then":[${JSON.stringify(range)}]}`),
    'wider prefix',
  )
  await said('put once/a 1')
  assert.match(
    await said('del --prefix on --dry-run'),
    'leaves out the keys of leases, jobs and apps, such as once/a',
  )
  assert.is(await said('list team/'), 'team/a\t1\nteam/b\t2')

  const before = await reasons()
  await said('del --prefix absent/')
  await said('files rm --recursive family/absent/')
  assert.match(await said('del --prefix team/b --without-point --dry-run'), 'Only what existed')
  await said('del --prefix team/b --without-point')
  for (const token of [await said('token --role read'), await said('user add bo --read team/')]) {
    const request = { what: 'keys team/', kind: 'script', isDryRun: false } as const
    const asked = withToken(token, (db) => callAdmin(db, 'points.before-delete', request))
    assert.is(await asked.catch(({ code }) => code), 'unauthorised')
  }
  assert.equal(await reasons(), before)
})

test("an app's storage is named, set apart and undone, and guarded", async () => {
  await n1.raft('deploy', sqlApp('shop'))
  await sql('CREATE TABLE t AS SELECT 7 AS n')
  await said('bucket create fn-docs')
  await said('bucket create fn.assets')
  assert.match(
    await said('bucket list'),
    /fn-docs[^\n]*Z\nfn-shop .*an app's data\nfn\.assets .*assets$/,
  )
  assert.is((await n1.node.status()).objects?.ofApps?.buckets, 2)
  const plan = await said('files rm --recursive fn-shop --dry-run')
  assert.match(plan, 'holds the databases and Durable Objects of the app shop')

  const asset = `site/${'a'.repeat(64)}`
  const writer = await said('token')
  const wide = await said('user add wide --write-bucket fn-docs')
  await withToken(await said('token --role admin'), (db) => db.files.put('fn.assets', asset, 'a'))
  await withToken(writer, async (db) => {
    const state: string[] = []
    for await (const { key } of db.files.list('fn-shop')) state.push(key)
    for (const work of [
      () => db.files.delete('fn.assets', asset),
      () => db.files.put('fn.assets', asset, 'other'),
      () => db.files.delete('fn-shop', `${state[0]}`),
      () => db.files.put('fn-shop', 'v1/do/new', 'x'.repeat(100_000)),
      () => callAdmin(db, 'buckets.public', { bucket: 'fn.assets', isPublic: true }),
      () => callAdmin(db, 'buckets.public', { bucket: 'fn-shop', isPublic: true }),
    ])
      assert.match(await work().then(String, String), 'needs a grant that names this bucket')
    await db.files.put('fn-shop', 'v1/services/r2/photos/a', 'a')
    await db.files.put('fn.assets', 'notes.txt', 'a')
    await db.files.put('fn-docs', 'notes.txt', 'a')
  })
  const refused = await raft([
    'files',
    'rm',
    '--recursive',
    'fn-shop',
    '--connect',
    url,
    '--token',
    writer,
  ])
  assert.equal([refused.code, refused.stderr.includes('undo')], [5, false], refused.stderr)
  for (const line of [`files rm fn.assets/${asset}`, 'del functions/shop/missed']) {
    const { code, stderr } = await raft([...line.split(' '), '--connect', url, '--topic', TOPIC])
    assert.is(code, 0, stderr)
  }
  await withToken(wide, (db) => db.files.put('fn-docs', 'more.txt', 'a'))
  await sql('INSERT INTO t VALUES (8)')

  assert.match(
    await undone(['files', 'rm', '--recursive', 'fn-shop']),
    /of the app shop.*undo app/s,
  )
  assert.equal(await sql('SELECT n FROM t'), [[7], [8]])
  await n1.raft('files', 'put', album, 'fn-shop/exports/')
  assert.not.match(await undone(['files', 'rm', '--recursive', 'fn-shop/exports/']), 'app')

  let acknowledged = 2
  let isRemoved = false
  const inserting = (async () => {
    while (!isRemoved)
      if ((await n1.send(call('sql', 'INSERT INTO t VALUES (9)'), 'shop')).status === 200)
        acknowledged++
  })()
  const { stderr } = await n1.attempt(['functions', 'remove', 'shop'])
  assert.not.match(stderr, 'may still be stopped')
  isRemoved = true
  await inserting
  await new Operator().run(`${/raft-p2p undo .*/.exec(stderr)}`)
  const [[rows]] = await sql('SELECT count(*) FROM t')
  assert.ok(acknowledged > 2 && rows >= acknowledged, `${rows} of ${acknowledged}`)
})

test('without --at, the point of a delete hides no other, and has what no other has', async () => {
  await said('put cfg/a good')
  for (const year of [2023, 2024]) await said(`files put ${album} family/${year}/`)
  await said('points take')
  await said('put cfg/a bad')
  await said(`files put ${album} family/later/`)
  for (const name of [2023, 2024, 'later']) await said(`files rm --recursive family/${name}/`)
  assert.match(await said('undo keys cfg/'), '1 to change')
  const { stdout, stderr } = await n1.attempt(['undo', 'files', 'family', '--missing-only'])
  assert.match(stdout, '4 to bring back')
  assert.match(stderr, /is newer than point .* undo files family --at \d+ --missing-only/)
  assert.match(await said('undo files family/later/'), '2 to bring back')
})

test('scripts get a few points, and a person still gets one', async () => {
  await asAdmin(n1.node, (admin) =>
    Promise.all(
      Array.from({ length: 25 }, (_, at) =>
        callAdmin(admin, 'points.before-delete', {
          what: `keys jobs/${at}`,
          kind: 'script',
          isDryRun: false,
        }),
      ),
    ),
  )
  assert.is((await reasons()).filter((one) => one.includes('keys jobs/')).length, 10)
  await said('put other/a 1')
  await undone(['del', '--prefix', 'other/'])
  await said('put jobs/1 done')
  const refusal = /No restore point is taken, because many.*Only what existed at the last/
  assert.match(await said('del --prefix jobs/ --dry-run'), refusal)
  assert.match((await n1.attempt(['del', '--prefix', 'jobs/'])).stderr, refusal)

  await n1.raft('files', 'put', join(album, 'a.txt'), 'family/new/')
  for (const line of ['files rm --recursive family/new/', 'del --prefix team/']) {
    const { stdout } = await onTerminal([...line.split(' '), '--data', data], 'yes')
    assert.match(stdout, /A restore point is taken first.*Type yes.*To undo this: raft-p2p undo/s)
  }
  assert.equal((await reasons()).slice(-2), [
    'before the delete of files family/new/',
    'before the delete of keys team/',
  ])
})

test.run()
