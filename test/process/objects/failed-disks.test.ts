// timeout: 600 s
// long
/** The disk for chunks dies, turns read-only, hangs or is not mounted, while its node lives. */
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fileOf } from '../../support/process/chunk-damage.ts'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  putUntilAcknowledged,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { Disk } from './soak-disk.ts'

const onDisks = canMount() ? test : test.skip
const hasLoops = onDisks === test && spawnSync('losetup', ['--find']).status === 0
if (!hasLoops) console.log('SKIP loop devices: not permitted here')
const onLoops = hasLoops ? test : test.skip
test.after.each(removeAll)

/** Retries, because the node has a file open now and then. */
const retried = (command: string, ...args: string[]) =>
  eventually(`${command} ${args}`, () => spawnSync(command, args).status === 0)

/**
 * A hang takes 20 s to be noticed. Each look at the screen of `status` costs a process, so this
 * waits over HTTP first.
 */
async function showsFault(cluster: DiskCluster, pattern: RegExp): Promise<void> {
  await cluster.until(({ disks }) => disks.some(({ fault }) => fault))
  await cluster.shows(pattern)
}

/** Runs a test with a data directory whose objects.d leads to an ext4 file system. */
async function withExt4(work: (disk: Disk, data: string) => Promise<void>): Promise<void> {
  const disk = new Disk(200e6)
  const data = temporaryDirectory()
  symlinkSync(disk.path, join(data, 'objects.d'))
  await work(disk, data).finally(() => {
    spawnSync('fsfreeze', ['--unfreeze', disk.path])
    spawnSync('umount', ['--lazy', disk.path])
  })
}

onLoops('a read-only and a dead disk are named, replaced by other copies, and used again', () =>
  withExt4(async (disk, data) => {
    const others = [2, 3, 4].map(() => ({ data: temporaryDirectory() }))
    for (const one of others) smallDisk(200e6, join(one.data, 'objects.d'))
    const cluster = await DiskCluster.of([{ data }, ...others])
    await cluster.putMany(20)
    for (const [code, fail] of [
      ['EROFS', () => retried('mount', '-o', 'remount,ro', disk.path)],
      ['EIO', () => disk.cutPower()],
    ] as const) {
      await cluster.settled()
      await fail()
      await showsFault(
        cluster,
        new RegExp(`^DEGRADED 4 of 4 votes.*objects-disk-failed: n1 .*${data}/objects.d: ${code}`),
      )
      await cluster.putMany(10)
      await cluster.readAll()
      await eventually('all copies on the others', () =>
        cluster.nodes.slice(1).every((node) => chunkFilesOf(node).length === cluster.stored.size),
      )
      await retried('umount', disk.path)
      disk.mount()
      const before = chunkFilesOf(cluster.n(1)).length
      await cluster.until(({ disks }) => disks.every(({ fault }) => !fault))
      await eventually('new copies on the disk', () => chunkFilesOf(cluster.n(1)).length > before)
    }
    await cluster.settled()
  }),
)

for (const runtime of ['node', 'bun', 'deno'] as const)
  test(`downloads pass a read that hangs, and the node can be stopped, on ${runtime}`, async () => {
    const cluster = await DiskCluster.of([{ runtime }, {}, {}])
    await cluster.putMany(10)
    await cluster.settled()
    for (const path of new Set(chunkFilesOf(cluster.n(1)).map(fileOf))) {
      rmSync(path)
      execFileSync('mkfifo', [path])
    }
    await cluster.readAll()
    await showsFault(cluster, /objects-disk-failed: n1 .*has not answered/)
    await cluster.n(1).stop()
  })

for (const [name, options] of Object.entries({
  node: {},
  'node with four threads': { env: { UV_THREADPOOL_SIZE: '4' } },
  'node whose pool starts before its size is set': {
    env: {
      NODE_OPTIONS: `--import="data:text/javascript,import { stat } from 'node:fs/promises'; await stat('.')"`,
    },
  },
  bun: { runtime: 'bun' },
  deno: { runtime: 'deno' },
} as const)) {
  onLoops(`the log does not wait for a frozen disk, on ${name}`, () =>
    withExt4(async (disk, data) => {
      const cluster = await DiskCluster.of([{ data, ...options }])
      await cluster.putMany(1, 300_000)
      const [path = ''] = chunkFilesOf(cluster.n(1))
      rmSync(path)
      execFileSync('mkfifo', [path])
      execFileSync('fsfreeze', ['--freeze', disk.path])
      for (let at = 0; at < 36; at++)
        Promise.all([
          cluster.put(`hangs${at}`, at % 2 ? 20_000 : 300_000),
          cluster.readAll(),
        ]).catch(() => {})
      await showsFault(cluster, /objects-disk-failed: n1 .*has not answered/)
      await putUntilAcknowledged(await cluster.n(1).url(), 'key', 'value')
    }),
  )
}

onDisks(
  'nothing is written to an empty mount point, and one command accepts a new disk',
  async () => {
    const data = temporaryDirectory()
    const folder = smallDisk(100e6, join(data, 'objects.d'))
    const cluster = await DiskCluster.of([{ data }, {}, {}])
    await cluster.putMany(5)
    await cluster.settled()
    await cluster.n(1).kill()
    execFileSync('umount', [folder])
    cluster.n(1).restart()
    await cluster.putMany(5)
    await cluster.readAll()
    assert.equal(readdirSync(folder), [])
    await cluster.shows(
      /loss of 1 member.*marker is missing, so the disk is not mounted.*layout accept-disk n1/,
    )
    assert.equal(readdirSync(folder), [])
    smallDisk(100e6, folder)
    assert.match(await cluster.run('layout accept-disk n2'), 'Nothing was changed')
    assert.match(await cluster.run('layout accept-disk n1', { node: cluster.n(2) }), 'accepted')
    await cluster.settled()
    assert.is(chunkFilesOf(cluster.n(1)).length, 10)
  },
)

test.run()
