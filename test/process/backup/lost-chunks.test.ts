// timeout: 400 s
// long
/** A backup of a cluster that cannot read some of its chunks. It mostly waits. */
import { readFileSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { ChunkLostError } from '../../../protocol/errors.ts'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { Running, runtimeCommand, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'

/** This outlasts the retries after any other failure. */
const AWAY_MS = 40_000

test.after.each(removeAll)

test('it waits for a chunk that is away, saves all but a lost one, and says so', async () => {
  const cluster = await DiskCluster.of([{}])
  const node = cluster.n(1)
  const target = `${temporaryDirectory()} --no-encryption`
  await cluster.run(`backup init ${target}`)
  const paths: string[] = []
  for (const key of ['lost', 'away', 'whole']) {
    await cluster.put(key, 100_000)
    paths.push(...chunkFilesOf(node).filter((path) => !paths.includes(path)))
  }
  const [lost = '', away = ''] = paths
  const aside = join(temporaryDirectory(), 'chunk')
  rmSync(lost)
  renameSync(away, aside)
  const error = await asAdmin(node, (admin) =>
    askFiles(admin, 'readChunk', { chunk: basename(lost) }).catch((error) => error),
  )
  assert.instance(error, ChunkLostError)
  assert.match(error.message, `copy of chunk ${basename(lost)}`, 'the text that 0.4.0 looks for')

  const line = `backup run ${target} --data ${node.options.data}`
  const run = new Running({ command: [...runtimeCommand('node'), ...line.split(' ')] })
  await sleep(AWAY_MS)
  renameSync(aside, away)
  assert.is((await run.ended(360_000)).code, 1)
  assert.match(run.stderr, 'backup 1 is written, but lacks 1 of its chunks')
  for (const key of ['away', 'whole']) {
    const file = join(temporaryDirectory(), 'file')
    const get = `backup get ${target} bucket/${key} ${file}`.split(' ')
    await new Running({ command: [...runtimeCommand('node'), ...get] }).ended()
    assert.ok(readFileSync(file).equals(Buffer.alloc(100_000, key)), key)
  }
})

test.run()
