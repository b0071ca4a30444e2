// timeout: 240 s
// long
/** Counts the log operations of durable writes in the node's WAL. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, startApps } from './app-cluster.ts'

const WRITES = 200

test.after(cleanUp)

test('the deletes after a snapshot share log operations', async () => {
  const [app] = (await startApps([BUILD])) as [AppNode]
  await app.deployStateful()
  await app.until('object-read/a')
  for (let count = 1; count <= WRITES; count++)
    assert.is(await app.ask('object-increment/a'), count)
  const folder = join(`${app.node.options.data}`, 'wal')
  let operations = 0
  let batches = 0
  const found = () => `${operations} operations have deleted ${batches} batches`
  // The deletes follow the writes in the background.
  await eventually(
    found,
    () => {
      const wal = readdirSync(folder).map((name) => readFileSync(join(folder, name), 'latin1'))
      const deletes = wal.join('').match(/"type":"delete"[^\]]*/g) ?? []
      operations = deletes.length
      batches = deletes.join('').split('/log/').length - 1
      return batches > WRITES / 2
    },
    30_000,
  )
  assert.ok(operations < batches * 0.75, found())
})

test.run()
