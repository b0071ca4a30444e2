// timeout: 300 s
// long
/** An app keeps running when another user's files have taken all that they may. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import {
  BUILD,
  canMount,
  DiskCluster,
  removeAll,
  smallDisk,
} from '../../../support/process/disk-cluster.ts'
import { addUser, asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../workerd/app-cluster.ts'

const onDisks = canMount() ? test : test.skip
test.after.each(removeAll)

for (const limit of ['max-state', 'the disk']) {
  onDisks(`files have filled ${limit}`, async () => {
    const args = ['--s3', `127.0.0.1:${await freePort()}`, '--max-state', '4MiB']
    const [app] = (await startApps([{ ...BUILD, args, data: smallDisk(400e6) }])) as [AppNode]
    await app.raft('deploy', STATEFUL_APP)
    await app.until('object-row/first?100')
    const files = new DiskCluster()
    files.nodes = [app.node]
    files.credentials = await asAdmin(app.node, (admin) =>
      addUser(admin, 'other', { write: [{ bucket: 'bucket' }] }),
    )
    await app.raft('bucket', 'create', 'bucket')
    if (limit === 'max-state') await files.fill(0, { 'x-amz-meta-note': 'n'.repeat(1900) })
    else for (const bytes of [4e6, 100_000, 17_000]) await files.fill(bytes)
    for (let at = 0; at < 10; at++) assert.is(await app.ask(`object-row/${at}?40000`), 1)
    await app.node.stop()
  })
}

test.run()
