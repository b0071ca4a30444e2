// timeout: 240 s
// long
/**
 * Every pinned workerd must open the buckets that earlier ones wrote. Each file in
 * test/fixtures/workerd-buckets is a backup over S3, made as the manual says. `WRITE_FIXTURE=1`
 * adds the one of a new version. Never rewrite one.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LAST_RELEASE_WORKERD, WORKERD_VERSION } from '../../../../functions/workerd/binary.ts'
import { cleanUp, eventually, ROOT } from '../../../support/process/harness.ts'
import { addUser, asAdmin, endpointOf, sdkClient } from '../../../support/process/s3-cluster.ts'
import { withNotedAlarms } from './alarms.ts'
import { type AppNode, projectOf, STATEFUL_APP, startApps } from './app-cluster.ts'

const FOLDER = join(ROOT, 'test/fixtures/workerd-buckets')
const Bucket = 'fn-stateful'

async function start() {
  const [app] = (await startApps([{ args: ['--s3', '127.0.0.1:0'] }])) as [AppNode]
  const keys = await asAdmin(app.node, (admin) =>
    addUser(admin, 'backup', { write: [{ bucket: Bucket }] }),
  )
  return { app, s3: sdkClient(await endpointOf(app.node), keys) }
}

if (process.env.WRITE_FIXTURE) {
  const { app, s3 } = await start()
  await app.deployStateful()
  for (const kind of ['object', 'd1', 'r2']) await app.ask(`${kind}-write/kept?${kind}`)
  await app.ask('order/open')
  await app.until('object-read/open', Boolean)
  for (const path of ['send/late?8', 'object-alarm/clock?8000']) await app.ask(path)
  await app.raft('functions', 'remove', 'stateful')
  await eventually('the instance to end', () => app.instancePids.length === 0)
  const objects = []
  for (const { Key } of (await s3.listObjectsV2({ Bucket })).Contents ?? []) {
    const { Body, Metadata } = await s3.getObject({ Bucket, Key })
    objects.push({ Key, Metadata, base64: await Body?.transformToString('base64') })
  }
  writeFileSync(join(FOLDER, `${WORKERD_VERSION}.bin`), gzipSync(JSON.stringify(objects)), {
    flag: 'wx',
  })
}

test.after.each(cleanUp)

test('the pinned version has a fixture, and is the one in package.json', () => {
  const { peerDependencies, devDependencies } = JSON.parse(
    readFileSync(join(ROOT, 'package.json'), 'utf8'),
  )
  assert.equal(
    [peerDependencies.workerd, devDependencies.workerd],
    [`${LAST_RELEASE_WORKERD} || ${WORKERD_VERSION}`, WORKERD_VERSION],
  )
  assert.ok(readdirSync(FOLDER).includes(`${WORKERD_VERSION}.bin`))
})

for (const file of readdirSync(FOLDER)) {
  test(`${file} is restored into a new cluster, and its class can be renamed`, async () => {
    const { app, s3 } = await start()
    await s3.createBucket({ Bucket })
    for (const { base64, ...object } of JSON.parse(
      `${gunzipSync(readFileSync(join(FOLDER, file)))}`,
    )) {
      await s3.putObject({ Bucket, ...object, Body: Buffer.from(base64, 'base64') })
    }
    // A call to an object also sets its alarm anew, so the alarm must ring before the first call.
    await app.raft('deploy', withNotedAlarms())
    await app.until('arrived', (names) => names.includes('rang-clock'))
    assert.is(await app.until('object-read/kept'), 'object')
    assert.is(await app.until('d1-read/kept'), 'd1')
    assert.equal(await app.until('r2-read/kept'), ['r2', { name: 'kept' }])
    assert.is(await app.until('object-read/clock', Boolean), 1)
    // The fixture's message and its Workflow's wait expire within days, so only the instance's
    // existence is checked.
    assert.type((await app.until('order-status/open')).status, 'string')

    const code = readFileSync(join(STATEFUL_APP, 'index.js'), 'utf8').replace(
      'class Cell',
      'class Box',
    )
    const renamed = projectOf('stateful', code, {
      durable_objects: { bindings: [{ name: 'CELLS', class_name: 'Box' }] },
      migrations: [
        { tag: 'v1', new_sqlite_classes: ['Cell'] },
        { tag: 'v2', renamed_classes: [{ from: 'Cell', to: 'Box' }] },
      ],
    })
    await app.raft('deploy', renamed)
    const { stderr } = await app.attempt(['deploy', 'stateful', '--rollback'])
    assert.match(stderr, 'a rollback must keep the Durable Object classes')
    assert.is(await app.until('object-read/kept'), 'object')
  })
}

test('of two deploys that race with different class migrations, the second is refused', async () => {
  const { app } = await start()
  const deploy = (name: string) => {
    const migrations = [{ tag: name, new_sqlite_classes: [name] }]
    const code = `export class ${name} {}\nexport default { fetch: () => Response.json('${name}') }`
    return app.attempt(['deploy', projectOf('race', code, { migrations })])
  }
  const lock = 'functions/race/deploy'
  const deploys = await asAdmin(app.node, (admin) =>
    admin.lock(
      lock,
      async () => {
        const begun = ['A', 'B'].map(deploy)
        const claims = () => admin.list(`lock/${encodeURIComponent(lock)}/`)
        await eventually('both deploys to wait', async () => (await claims()).items.length === 3)
        return begun
      },
      { ttlMs: 60_000 },
    ),
  )
  const [a, b] = await Promise.all(deploys)
  const refused = (await app.until('', undefined, 'race')) === 'A' ? b : a
  assert.match(`${refused?.stderr}`, 'another deploy has changed the Durable Object classes')
})

test.run()
