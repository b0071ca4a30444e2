// timeout: 400 s
// long
/** Restore points of keys and files. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { eventually } from '../../support/process/harness.ts'
import { asAdmin, chunkFilesOf, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { areInstalled } from '../etcd/programs.ts'
import { outputOf, rcloneAt, startProgram } from '../objects/s3-programs.ts'

const withRclone = areInstalled('rclone') ? test : test.skip
const onDisks = canMount() ? test : test.skip
test.after.each(removeAll)

const idsOf = async (cluster: DiskCluster): Promise<number[]> =>
  JSON.parse(await cluster.run('points --json')).points.map(({ id }: { id: number }) => id)

withRclone(
  '`rclone purge` is undone after the loss of a member, and others see no error',
  async () => {
    const cluster = await DiskCluster.of([{}, {}, {}])
    for (const [key, bytes] of Object.entries({
      t: 0,
      't/b.txt': 900,
      '%C3%A9': 70_000,
      large: 5e6,
    }))
      await cluster.put(key, bytes, { 'x-amz-meta-note': 'kept' })
    await cluster.putMany(250)
    const described = async () => {
      const { headers } = await cluster.send({ method: 'HEAD', path: '/bucket/large' })
      return [headers.etag, headers['last-modified'], headers['x-amz-meta-note']]
    }
    const before = await described()
    const endpoint = await endpointOf(cluster.n(1))
    await cluster.run('points take', { node: cluster.n(3) })
    await outputOf(
      startProgram([...rcloneAt(endpoint), 'purge', 'store:bucket'], endpoint, cluster.credentials),
    )
    await cluster.shows(/1 restore point, 9\.\d MiB/)
    // Garbage would be gone after this time.
    await sleep(8000)
    await cluster.n(3).kill()
    await cluster.send({ method: 'PUT', path: '/other' })
    let output = ''
    const undone = cluster
      .run('undo files bucket')
      .catch(String)
      .then((text) => {
        output = text
      })
    while (output === '')
      assert.is(
        (
          await raw(endpoint, cluster.credentials, {
            method: 'PUT',
            path: '/other/key',
            body: Buffer.alloc(20_000),
          })
        ).status,
        200,
      )
    await undone
    assert.match(output, /254 to bring back[\s\S]*Restored/)
    await cluster.readAll(cluster.n(2))
    assert.equal(await described(), before)
  },
)

test('files come back in place or beside, an undo is undone, and nothing stays after the last point', async () => {
  const cluster = await DiskCluster.of([{}])
  const sizeOf = async (path: string) => {
    const { status, body } = await cluster.send({ path })
    return status === 200 ? body.length : null
  }
  const sizes = () =>
    Promise.all(['a/gone', 'a/changed', 'a/new', 'b'].map((key) => sizeOf(`/bucket/${key}`)))
  assert.match(await cluster.run('undo files bucket', { code: 3 }), 'there is no restore point')
  for (const key of ['a/gone', 'a/changed', 'b']) await cluster.put(key, 20_000)
  await cluster.run('points take')
  await cluster.send({ method: 'DELETE', path: '/bucket/a/gone' })
  for (const key of ['a/changed', 'a/new', 'b']) await cluster.put(key, 30_000)
  assert.match(
    await cluster.run('undo files bucket/a/ --dry-run'),
    '1 to bring back, 1 to change, 1 to remove',
  )
  assert.match(await cluster.run('undo files bucket/x', { code: 3 }), 'has no files at')
  assert.match(
    await cluster.run('undo files bucket --at 1h', { code: 3 }),
    'no restore point up to',
  )
  await cluster.run('undo files bucket/a/ --to beside/old/')
  assert.equal(
    [await sizeOf('/beside/old/gone'), ...(await sizes())],
    [20_000, null, 30_000, 30_000, 30_000],
  )
  await cluster.run('undo files bucket/a/ --missing-only')
  assert.equal(await sizes(), [20_000, 30_000, 30_000, 30_000])
  await cluster.run('undo files bucket/a/')
  assert.equal(await sizes(), [20_000, 20_000, null, 30_000])
  assert.match(await cluster.run('undo files bucket/a/'), 'Nothing differs')
  await cluster.run('undo files bucket --at 2')
  assert.equal(await sizes(), [null, 30_000, 30_000, 30_000])
  await cluster.deleteAll()
  await cluster.run('points remove all')
  await eventually('only the chunks of the copy', () => chunkFilesOf(cluster.n(1)).length === 2)
  assert.is(await sizeOf('/beside/old/changed'), 20_000)
})

test('keys come back as new writes, without locks, jobs, expired keys and users', async () => {
  const cluster = await DiskCluster.of([{}])
  await asAdmin(cluster.n(1), async (admin) => {
    await Promise.all(Array.from({ length: 1200 }, (_, at) => admin.put(`app/${at}`, `${at}`)))
    await admin.put(Uint8Array.of(255, 0), Uint8Array.of(254), { mediaType: 'image/png' })
    await admin.put('brief', '', { ttlMs: 3000 })
    await admin.put('lasting', '', { ttlMs: 600_000 })
    const oldToken = await admin.lock('door', ({ token }) =>
      cluster.run('points take').then(() => token),
    )
    await eventually('an expiry', async () => (await admin.get('brief')) === null)
    await cluster.run('user remove tester')
    for await (const { key } of admin.listBytes('')) await admin.delete(key)
    const { revision } = await admin.put('once/done', '')
    assert.match(await cluster.run('undo keys app/'), '1200 to bring back')
    assert.match(await cluster.run('undo keys '), '2 to bring back, 0 to change, 0 to remove')
    const items = []
    for await (const item of admin.listBytes('')) items.push(item)
    assert.ok(items.every((one) => one.revision >= revision))
    assert.equal(
      items
        .slice(1199)
        .map(({ key, value, mediaType, lease }) => [
          Buffer.from(key).toString('latin1'),
          [...value],
          mediaType,
          lease !== 0,
        ]),
      [
        ['app/999', [57, 57, 57], '', false],
        ['lasting', [], '', true],
        ['once/done', [], '', false],
        ['\xff\0', [254], 'image/png', false],
      ],
    )
    assert.ok((await admin.lock('door', async ({ token }) => token)) > oldToken)
    assert.is((await cluster.send({ path: '/bucket' })).status, 403)
  })
})

test('the schedule takes a point only after a change, and keeps the newest', async () => {
  const cluster = await DiskCluster.of([{}])
  await cluster.shows(/no restore point; schedule 1h:1d,1d:7d/)
  await cluster.run('config set restore-points=1s:2s')
  const has = (ids: string) =>
    eventually(`the points ${ids}`, async () => `${await idsOf(cluster)}` === ids)
  await has('1')
  await cluster.run('put k v')
  await has('1,2')
  await cluster.put('file', 10)
  await has('2,3')
  await cluster.n(1).kill()
  cluster.n(1).restart()
  await cluster.n(1).ready()
  await asAdmin(cluster.n(1), (admin) => admin.lock('door', () => sleep(4000)))
  assert.equal(await idsOf(cluster), [2, 3])
  await cluster.run('del k')
  await has('3,4')
})

test('the oldest points go when they exceed their share', async () => {
  const cluster = await DiskCluster.of([
    { args: ['--capacity', '100MB', '--restore-points-share', '5'] },
  ])
  for (let left = 3; left > 0; left--) {
    await cluster.put('file', 3e6)
    await cluster.run('points take')
  }
  await cluster.shows(/A restore point was removed early/)
  await sleep(8000)
  assert.equal(await idsOf(cluster), [2, 3])
})

onDisks('deleting frees a full disk, although a point has the files', async () => {
  const cluster = await DiskCluster.of([
    { args: ['--objects-dir', smallDisk(100e6), '--restore-points-share', '100'] },
  ])
  await cluster.putMany(10, 6e6)
  await cluster.run('points take')
  await cluster.deleteAll()
  assert.is(await cluster.put('new', 50e6), 507)
  await eventually(
    'room',
    async () => (await cluster.put('new', 50e6)) === 200 || sleep(3000, false),
    120_000,
  )
  await cluster.shows(/A restore point was removed early/)
})

test.run()
