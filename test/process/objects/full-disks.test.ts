// timeout: 600 s
// long
/** Files never stop keys and locks, whichever limit they reach. */
import { appendFileSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { agreed, eventually, NodeProcess, put } from '../../support/process/harness.ts'
import {
  addUser,
  asAdmin,
  chunkFilesOf,
  endpointOf,
  sdkClient,
} from '../../support/process/s3-cluster.ts'

const MIB = 1024 * 1024
const METADATA = { 'x-amz-meta-note': 'n'.repeat(1900) }
const onDisks = canMount() ? test : test.skip
test.after.each(removeAll)

/** Writes `count` values of this size to `keys` keys, and takes a lock. */
async function useKeys(
  node: NodeProcess,
  { count = 1, keys = count, bytes = MIB }: { count?: number; keys?: number; bytes?: number },
): Promise<void> {
  await node.ready()
  await asAdmin(node, async (db) => {
    for (let at = 0; at < count; at++)
      await db.put(`key${at % keys}`, Buffer.alloc(bytes, at), { timeoutMs: 30_000 })
    assert.is(await db.lock('lock', async () => 'held'), 'held')
  })
}

onDisks('large and then small files fill a disk of 400 MB, and all else works', async () => {
  const cluster = await DiskCluster.of([{ data: smallDisk(400e6) }])
  await cluster.fill(4 * MIB)
  const answers = []
  for (let at = 0; at < 1400; at += 20)
    answers.push(
      ...(await Promise.all(
        Array.from({ length: 20 }, (_, one) => cluster.put(`small${at + one}`, 16_000)),
      )),
    )
  assert.equal(
    [...new Set(answers)].filter((one) => one !== 200),
    [507],
  )
  await useKeys(cluster.n(1), { count: 300, keys: 2 })
  await cluster.shows(/room 0 B for files.*limited by the log's reserve on n1.*objects-state-full/)
  await cluster.n(1).kill()
  cluster.n(1).restart()
  await useKeys(cluster.n(1), {})
  await cluster.deleteAll()
  await cluster.until(({ room }) => Number(room?.bytes) > 150e6)
  await cluster.putMany(2, 4 * MIB)
})

// Above 128 MiB of state, the log may grow to twice the last snapshot, as for any larger state.
onDisks('144 MiB of state can be overwritten on a disk that files have filled', async () => {
  const data = smallDisk(1450e6)
  const cluster = await DiskCluster.of([{ data }])
  await useKeys(cluster.n(1), { count: 144 })
  // Until the node has measured its log again, it leaves too much space for it, and refuses early.
  // The status may still have the room from before the writes, so a lower bound is not enough.
  await cluster.until(({ room }) => Math.abs(Number(room?.bytes) - 143 * MIB) < 3 * MIB)
  await cluster.fill(16 * MIB)
  assert.ok(cluster.stored.size > 5, `${cluster.stored.size} files are stored`)
  await useKeys(cluster.n(1), { count: 6 * 144, keys: 144 })
  assert.not.match(cluster.n(1).running.stderr, /disk-full|No room on the disk/)
})

test('empty files with metadata leave room in max-state for keys and locks', async () => {
  const cluster = await DiskCluster.of([{ args: ['--max-state', '1MiB'] }])
  await cluster.fill(0, METADATA)
  await useKeys(cluster.n(1), { count: 7, bytes: 10_000 })
  await cluster.shows(/limited by max-state.*objects-state-full/)
  await cluster.run('bucket private bucket')
  await cluster.deleteAll()
  await cluster.putMany(1)
})

test('a cluster whose catalog is beyond its share opens and serves', async () => {
  // The catalog gets three quarters of the first limit, which is more than its share of the second.
  const cluster = await DiskCluster.of([{ args: ['--max-state', '1280KiB'] }])
  await cluster.putMany(1)
  await cluster.fill(0, METADATA)
  await cluster.run('config set max-state=1MiB')
  await cluster.n(1).stop()
  const { args = [], ...options } = cluster.n(1).options
  cluster.nodes = [
    new NodeProcess({ ...options, args: args.with(args.indexOf('1280KiB'), '1MiB') }),
  ]
  await useKeys(cluster.n(1), { bytes: 100 })
  await cluster.readAll()
  assert.is(await cluster.put('more', 0), 507)
  await cluster.deleteAll()
  await cluster.putMany(1)
})

onDisks('deletes free space on all members while the log of one has stopped', async () => {
  const data = smallDisk(400e6)
  const cluster = await DiskCluster.of([{}, {}, { data }])
  await cluster.putMany(25, 4 * MIB)
  await cluster.settled()
  const url = await cluster.n(1).url()
  // A full log first frees files of its own, and goes on applying entries from memory for a while.
  const hasStopped = async () => {
    const { bavail, bsize } = statfsSync(data)
    try {
      appendFileSync(join(data, 'filler'), Buffer.alloc(bavail * bsize + MIB))
    } catch (error) {
      assert.match(`${error}`, 'ENOSPC')
    }
    await put(url, 'key', 'v'.repeat(MIB))
    const { reports, appliedIndex } = await cluster.n(1).status()
    return (
      reports?.some(({ isLogFull }) => isLogFull) &&
      appliedIndex > (await cluster.n(3).status()).appliedIndex + 20
    )
  }
  await eventually('that n3 stops applying', hasStopped, 120_000)
  await cluster.deleteAll()
  for (const [at, node] of cluster.nodes.entries())
    await eventually(`no chunk on n${at + 1}`, () => chunkFilesOf(node).length === 0)
  await cluster.until((_, { reports }) => reports?.every(({ isLogFull }) => !isLogFull))
  await agreed(cluster.nodes)
})

test("a bucket's quotas hold for the AWS SDK, and its user cannot lift them", async () => {
  const cluster = await DiskCluster.of([{}])
  const keys = await asAdmin(cluster.n(1), (admin) =>
    addUser(admin, 'guest', { write: [{ bucket: 'bucket' }] }),
  )
  const s3 = sdkClient(await endpointOf(cluster.n(1)), keys)
  const Bucket = 'bucket'
  const outcome = (call: Promise<unknown>) =>
    call.then(
      () => 'done',
      ({ name }) => name,
    )
  const store = (Key: string, bytes: number) =>
    outcome(s3.putObject({ Bucket, Key, Body: Buffer.alloc(bytes) }))
  assert.match(
    await cluster.run('bucket set bucket --max-size 1MiB --max-objects 5'),
    '1.0 MiB, 5 objects',
  )
  assert.is(await outcome(s3.deleteBucket({ Bucket })), 'AccessDenied')
  assert.is(await store('large', 8 * MIB), 'QuotaExceeded')
  const racing = await Promise.all(Array.from({ length: 12 }, (_, at) => store(`${at}`, MIB / 4)))
  assert.equal(racing.toSorted(), [...Array(8).fill('QuotaExceeded'), ...Array(4).fill('done')])
  assert.equal([await store('fifth', 0), await store('sixth', 0)], ['done', 'QuotaExceeded'])
  assert.match(await cluster.run('bucket list'), /LIMITS.*1.0 MiB, 5 objects/s)
  await cluster.run('bucket set bucket --max-objects none')
  assert.equal([await store('sixth', 0), await store('sixth', 1)], ['done', 'QuotaExceeded'])
  assert.match(await cluster.run('bucket set bucket --max-size much', { code: 2 }), 'takes a size')
  assert.match(
    await cluster.run('bucket set bucket --zones 2', { code: 1 }),
    'must be in two zones',
  )
})

onDisks('disks of 12, 12, 4, 4 and 4 units hold 11 units in three copies', async () => {
  const unit = 32 * MIB
  const cluster = await DiskCluster.of(
    [12, 12, 4, 4, 4].map((units) => ({ args: ['--objects-dir', smallDisk(units * unit)] })),
  )
  const { room } = await cluster.until(
    ({ room, disks }) => room?.bytes && disks.every((one) => one.capacityBytes),
  )
  assert.is((Number(room?.bytes) / unit).toFixed(1), '11.8')
  await cluster.putMany(46, unit / 4)
  const { bytes, fewestCopies } = await cluster.until(({ missingCopies }) => missingCopies === 0)
  assert.equal([bytes / unit, fewestCopies], [11.5, 3])
})

test.run()
