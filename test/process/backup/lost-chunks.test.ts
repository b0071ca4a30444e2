// timeout: 400 s
// long
/** A backup of a cluster that cannot read some of its chunks. */
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { ChunkLostError } from '../../../protocol/errors.ts'
import { loseCopy } from '../../support/process/chunk-damage.ts'
import { removeAll } from '../../support/process/disk-cluster.ts'
import { temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { Site } from './site.ts'

test.after.each(removeAll)

test('it saves all but the lost chunks, and the last whole backup is never pruned', async () => {
  const site = await Site.of('folder')
  const node = site.cluster.n(1)
  await site.run('backup init T')
  await site.run('backup run T')
  await site.cluster.putMany(60)
  const lost = chunkFilesOf(node)
  for (const path of lost) loseCopy(path)
  await site.cluster.put('whole', 100_000)
  for (const id of [2, 3])
    assert.match(
      await site.run('backup run T', 1),
      `backup ${id} is written, but lacks 60 of its chunks`,
    )
  await site.run('backup prune T --keep 1d:1d')
  assert.equal(await site.ids(), [1, 3])
  const file = join(temporaryDirectory(), 'file')
  await site.run(`backup get T bucket/whole ${file}`)
  assert.ok(readFileSync(file).equals(Buffer.alloc(100_000, 'whole')))

  const chunk = basename(`${lost[0]}`)
  const error = await asAdmin(node, (admin) =>
    askFiles(admin, 'readChunk', { chunk }).catch((error) => error),
  )
  assert.instance(error, ChunkLostError)
  assert.match(error.message, `copy of chunk ${chunk}`)
})

test('it waits for a member that is rebooting with the last copy', async () => {
  const site = await Site.of('folder', [{}, {}, {}])
  const { cluster } = site
  await site.run('backup init T')
  await cluster.putMany(2)
  await cluster.settled()
  await cluster.n(3).kill()
  for (const path of [1, 2].flatMap((one) => chunkFilesOf(cluster.n(one)))) loseCopy(path)
  const running = site.start('backup run T')
  await sleep(25_000)
  cluster.n(3).restart()
  await site.run(running)
  assert.match(await site.run('backup verify T'), 'OK 1 backup and 2 chunks')
})

test.run()
