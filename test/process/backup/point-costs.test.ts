// long
// timeout: 400 s
/**
 * What a restore point adds to each member's disk after a small change. The others get only what
 * they store, so this bounds what is sent too.
 */
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inParallel } from '../../../base/in-parallel.ts'
import { fileOf, sizesIn } from '../../support/process/chunk-damage.ts'
import { removeAll } from '../../support/process/disk-cluster.ts'
import type { NodeProcess } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { Site } from './site.ts'

const KEYS = 3000
const VALUE_BYTES = 8000
test.after.each(removeAll)

/** Returns the sizes of the chunks and snapshots by name, which compaction does not change. */
function sizesOn(node: NodeProcess): Map<string, number> {
  const folder = join(`${node.options.data}`, 'snapshots')
  const snapshots = readdirSync(folder).map((name) => join(folder, name))
  const paths = [...chunkFilesOf(node), ...snapshots.filter((one) => one.endsWith('.snapshot'))]
  return new Map([...new Set(paths.map(fileOf))].flatMap(sizesIn))
}

test('a point stores under a tenth of the state, on any member and after a restart', async () => {
  const { cluster } = await Site.of('folder', [{}, {}, {}])
  const put = (count: number, keyOf: (at: number) => string, bytes: number) =>
    asAdmin(cluster.n(1), (admin) =>
      inParallel(Array(count).keys(), 100, (at) => admin.put(keyOf(at), randomBytes(bytes))),
    )
  const take = async (node = cluster.n(1)): Promise<number> => {
    const before = cluster.nodes.map(sizesOn)
    await cluster.run('points take', { node })
    await cluster.until(({ missingCopies }) => missingCopies === 0)
    const added = cluster.nodes.map((one, at) =>
      [...sizesOn(one)].reduce((sum, [name, size]) => sum + (before[at]?.has(name) ? 0 : size), 0),
    )
    return Math.max(...added) / (KEYS * VALUE_BYTES)
  }
  await put(KEYS, (at) => `key/${at}`, VALUE_BYTES)
  await cluster.putMany(20, 5000)
  assert.ok((await take()) > 1)
  const changes = {
    'a key at the start': () => put(1, () => '!', 1),
    'a deleted key': () => cluster.run('del key/2'),
    'a dozen keys': () => put(12, (at) => `key/${250 * at}`, 10),
    'a key that fills the history': () => put(300, () => 'hot', VALUE_BYTES),
    async 'a restart'() {
      await cluster.n(3).kill()
      cluster.n(3).restart()
      await leading(cluster.nodes)
    },
  }
  for (const [at, [name, change]] of Object.entries(changes).entries()) {
    await change()
    const share = await take(cluster.nodes[(at + 1) % 3])
    assert.ok(share < 0.1, `${name}: ${share} of the state`)
  }
  await cluster.run('points remove 1 3 4')
  assert.match(
    await cluster.run('undo keys key/ --at 2'),
    '1 to bring back, 12 to change, 0 to remove, 2987 unchanged',
  )
  await cluster.run('points remove all')
  await cluster.settled()
})

test.run()
