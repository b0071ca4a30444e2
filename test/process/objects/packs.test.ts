// long
// timeout: 400 s
/** Small files in packs, on real disks and every runtime. */
import { appendFileSync, mkdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inParallel } from '../../../base/in-parallel.ts'
import { fileOf, flipBit, readIfPresent } from '../../support/process/chunk-damage.ts'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { eventually, type NodeProcess } from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'

test.after.each(removeAll)

/** The second size leaves a record no padding, and the last is the largest that is packed. */
const SIZES = [16_385, 20_448, 20_449, 70_000, 262_144]
const filesOf = (node: NodeProcess) => [...new Set(chunkFilesOf(node).map(fileOf))]
const contentOf = (node: NodeProcess) =>
  Buffer.concat(filesOf(node).flatMap((path) => readIfPresent(path) ?? []))

/** Each look reads all packs, so it pauses in between. */
const until = (what: string, holds: () => unknown) =>
  eventually(what, async () => (await holds()) || sleep(1000, false))

async function putMany(cluster: DiskCluster, count: number, keyOf: (at: number) => string) {
  await inParallel([...Array(count).keys()], 16, async (at) =>
    assert.is(await cluster.put(keyOf(at), SIZES[at % SIZES.length] as number), 200),
  )
}

async function deleteAll(cluster: DiskCluster, prefix: string) {
  for (const key of [...cluster.stored.keys()].filter((one) => one.startsWith(prefix))) {
    assert.is((await cluster.send({ method: 'DELETE', path: `/bucket/${key}` })).status, 204)
    cluster.stored.delete(key)
  }
}

async function restart(node: NodeProcess, meanwhile = () => {}) {
  await node.kill()
  meanwhile()
  node.restart()
  await node.ready()
}

for (const runtime of ['node', 'bun', 'deno'] as const) {
  test(`on ${runtime}, packs survive a torn tail, erase what is deleted, and shrink`, async () => {
    const cluster = await DiskCluster.of([{ runtime }])
    const node = cluster.n(1)
    await putMany(
      cluster,
      250,
      (at) => `${at % 21 === 3 ? 'secret' : at % 2 ? 'bulk' : 'kept'}${at}`,
    )
    assert.is(filesOf(node).length, 2)
    await restart(node, () => {
      const open = filesOf(node).filter((path) => readFileSync(path)[0] === 0)
      assert.ok(open.length > 0)
      for (const path of open) appendFileSync(path, 'RPC1 secret'.repeat(500))
    })
    await cluster.readAll()
    await deleteAll(cluster, 'secret')
    await until('the erasure', () => !contentOf(node).includes('secret'))
    await deleteAll(cluster, 'bulk')
    const liveBytes = [...cluster.stored.values()].reduce((sum, size) => sum + size + 4096, 0)
    await until('the compaction', () => contentOf(node).length < 1.25 * liveBytes)
    await restart(node)
    await cluster.readAll()
    await cluster.deleteAll()
    await until('no pack', () => filesOf(node).length === 0)
  })
}

const mounting = canMount() ? test : test.skip

mounting('scattered deletions free a disk that another program has filled', async () => {
  const disk = smallDisk(60e6)
  const cluster = await DiskCluster.of([{ args: ['--objects-dir', join(disk, 'objects')] }])
  // They fit into one pack, from whose end nothing can be cut.
  await putMany(cluster, 180, (at) => `${at % 7 === 0 ? 'bulk' : 'kept'}${at}`)
  assert.is(await cluster.put('kept-last', 262_144), 200)
  assert.throws(() => writeFileSync(join(disk, 'other'), Buffer.alloc(60e6)), /ENOSPC/)
  assert.is(await cluster.put('refused', 20_000), 507)
  await deleteAll(cluster, 'bulk')
  await until('free space', () => statfsSync(disk).bavail * statfsSync(disk).bsize > 1.6e6)
  await restart(cluster.n(1))
  await cluster.readAll()
})

test('repair replaces a damaged record that holds up compaction, and a deleted pack', async () => {
  const cluster = await DiskCluster.of([{}, {}, {}])
  await putMany(cluster, 30, (at) => `bulk${at}`)
  await putMany(cluster, 5, (at) => `kept${at}`)
  await cluster.settled()
  const node = cluster.n(1)
  assert.ok(flipBit(`${chunkFilesOf(node).find((one) => readIfPresent(one)?.includes('kept'))}`, 9))
  await deleteAll(cluster, 'bulk')
  await until('the compaction', () => contentOf(node).length < 600_000)
  for (const path of filesOf(node)) rmSync(path, { force: true })
  await cluster.readAll()
  await until('the repair', () => chunkFilesOf(node).length === 5)
})

test('a write that finds its pack deleted starts the repair, without any read', async () => {
  const cluster = await DiskCluster.of([{}, {}, {}])
  await putMany(cluster, 10, (at) => `old${at}`)
  await cluster.settled()
  for (const path of filesOf(cluster.n(1))) rmSync(path)
  await putMany(cluster, 1, () => 'new')
  await until('the repair', () => chunkFilesOf(cluster.n(1)).length === 11)
})

test('small chunks in files of their own are read and deleted beside packed ones', async () => {
  const cluster = await DiskCluster.of([{}])
  const node = cluster.n(1)
  const isLoose = (path: string) => fileOf(path) === path
  await putMany(cluster, 10, (at) => `old${at}`)
  // This is how chunks were stored below feature level 5.
  await restart(node, () => {
    const packs = filesOf(node)
    for (const path of chunkFilesOf(node)) {
      const name = basename(path)
      const loose = join(path, '../../..', name.slice(0, 2), name)
      mkdirSync(dirname(loose), { recursive: true })
      writeFileSync(loose, readIfPresent(path) as Buffer)
    }
    for (const pack of packs) rmSync(pack)
  })
  assert.is(chunkFilesOf(node).filter(isLoose).length, 10)
  await putMany(cluster, 10, (at) => `new${at}`)
  await cluster.readAll()
  await deleteAll(cluster, 'old')
  await until('only packs', () => !chunkFilesOf(node).some(isLoose))
})

const onDisks = canMount() ? test : test.skip
onDisks('a full disk frees every sixth file, and takes an upload into that room', async () => {
  const cluster = await DiskCluster.of([{ args: ['--objects-dir', smallDisk(200e6)] }])
  await cluster.fill(200_000)
  const deleted = [...cluster.stored.keys()].filter((_, at) => at % 6 === 0)
  for (const key of deleted) {
    assert.is((await cluster.send({ method: 'DELETE', path: `/bucket/${key}` })).status, 204)
    cluster.stored.delete(key)
  }
  const bytes = 0.85 * deleted.length * 200_000
  await cluster.until(({ room }) => Number(room?.bytes) > bytes)
  assert.is(await cluster.put('large', Math.floor(bytes)), 200)
  await cluster.readAll()
})

test.run()
