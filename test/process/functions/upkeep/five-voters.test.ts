// timeout: 300 s
// long
/** An app's state survives the loss of two of five voters, as the keys do. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../../client/file-requests.ts'
import { listFiles } from '../../../../functions/workerd/files.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../objects/s3-cluster.ts'
import { type AppNode, STATEFUL_APP, signalAll, startApps } from '../workerd/app-cluster.ts'

test.after(cleanUp)

test('rows that were acknowledged beside a silent member outlast two others', async () => {
  const apps = await startApps([1, 2, 3, 4, 5].map((at) => ({ args: ['--name', `n${at}`] })))
  const [n1, n2, n3, , n5] = apps as [AppNode, AppNode, AppNode, AppNode, AppNode]
  await n1.raft('deploy', STATEFUL_APP)
  await eventually(
    'n1 to lead',
    async () => (await n1.attempt(['leader', 'transfer', 'n1'])).code === 0,
  )
  const names = Array.from({ length: 20 }, (_, at) => `object-row/${at}`)
  const frozen = n5.pids
  signalAll(frozen, 'SIGSTOP')
  const counts = await Promise.all(names.map((name) => n1.until(`${name}?40000`)))
  await Promise.all([n1.killAll(), n2.killAll()]).finally(() => signalAll(frozen, 'SIGCONT'))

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
