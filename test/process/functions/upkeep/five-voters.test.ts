// timeout: 300 s
// long
/** An app's state survives the loss of two of five voters, as the keys do. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../../client/file-requests.ts'
import { listFiles } from '../../../../functions/workerd/files.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, STATEFUL_APP, signalAll, startApps } from '../workerd/app-cluster.ts'

test.after(cleanUp)

test('rows that were acknowledged beside two silent members outlast two others', async () => {
  const apps = await startApps([1, 2, 3, 4, 5].map((at) => ({ args: ['--name', `n${at}`] })))
  const [n1, n2, n3, n4, n5] = apps as [AppNode, AppNode, AppNode, AppNode, AppNode]
  await n1.raft('deploy', STATEFUL_APP)
  await eventually(
    'n1 to lead',
    async () => (await n1.attempt(['leader', 'transfer', 'n1'])).code === 0,
  )
  const names = Array.from({ length: 30 }, (_, at) => `object-row/${at}`)
  for (const name of names) await n1.until(`${name}?0`)
  signalAll([n4.node.pid, n5.node.pid], 'SIGSTOP')
  const counts = await Promise.all(names.map((name) => n1.until(`${name}?40000`)))
  // The silent members restart, or they would still read the chunks from their sockets.
  await Promise.all([n1, n2, n4, n5].map((app) => app.killAll()))
  for (const { node } of [n4, n5]) node.restart()

  await n3.until('object-write/other?1')
  await asAdmin(n3.node, async (admin) => {
    const bucket = 'fn-stateful'
    const files = await listFiles(admin, { bucket, key: 'v1/do/' })
    assert.ok(files.filter(({ size }) => size > 40_000).length >= names.length)
    assert.equal((await askFiles(admin, 'check', { bucket, after: '' })).head.damaged, [])
  })
  assert.equal(await Promise.all(names.map((name) => n3.until(`${name}?0`))), counts)
})

test.run()
