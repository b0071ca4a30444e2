// timeout: 400 s
// long
/** The voter dies while its returned stand-by still lacks the newest database (rule 66). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { getFile, putFile } from '../../../../functions/workerd/files.ts'
import { freePort } from '../../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { AppNode } from '../workerd/app-cluster.ts'
import { call, series, sqlApp, startNodes } from './sql-app.ts'

test.after(cleanUp)

const FILE = { bucket: 'docs', key: 'a' }
const sql = (app: AppNode, text: string) => app.until(call('sql', text), undefined, 'shop')
const statusOf = ({ node }: AppNode) => asAdmin(node, (admin) => admin.status())
const store = ({ node }: AppNode, text: string) =>
  asAdmin(node, (admin) => putFile(admin, FILE, Buffer.alloc(3e6, text)))

test('rows and files that were on both machines come back, and their age is shown', async () => {
  const args = ['--restore-points', 'off']
  const [voter] = await startNodes({ args })
  const address = `127.0.0.1:${await freePort()}`
  const own = { data: temporaryDirectory(), args: [...args, '--no-lan', '--functions', address] }
  const standBy = new AppNode(
    new NodeProcess({ ...voter.node.options, ...own }),
    `http://${address}`,
  )
  await standBy.node.ready(90_000)
  const { memberId, clusterId } = await statusOf(standBy)
  const id = `${memberId}`
  await voter.raft('deploy', sqlApp('shop'))
  await voter.raft('bucket', 'create', FILE.bucket)
  await sql(voter, `CREATE TABLE photos AS ${series(300)} SELECT randomblob(10000) FROM n`)
  await store(voter, 'old')
  await asAdmin(voter.node, (admin) =>
    eventually('two copies', async () => (await admin.status()).objects?.missingCopies === 0),
  )

  await standBy.killAll()
  await voter.raft('deploy', sqlApp('shop', undefined, { vars: { VERSION: '2' } }))
  await sql(voter, 'INSERT INTO photos VALUES (1)')
  await store(voter, 'new')
  // With this capacity the stand-by completes no new version, but follows the log and deletes its
  // garbage.
  await voter.raft('layout', 'set', id, '--capacity', '2MiB', '--yes')
  standBy.node.restart()
  await standBy.node.ready(90_000)
  await sleep(5000)
  await voter.killAll()

  await standBy.node.stop()
  const recovered = await standBy.raft('recover', '--confirm', `${clusterId?.slice(0, 8)}`)
  assert.match(
    recovered,
    /2 files or databases may be only on a lost .* ago.*raft-p2p files salvage/s,
  )
  standBy.node.restart()
  await standBy.node.ready(90_000)
  await standBy.raft(
    'layout',
    'set',
    `${(await statusOf(standBy)).memberId}`,
    '--capacity',
    'disk',
    '--yes',
  )
  assert.is.not((await standBy.send(call('sql', 'SELECT 1'), 'shop')).status, 200)
  const plan = await standBy.raft('files', 'salvage', '--dry-run')
  assert.match(plan, /docs\/a, as of 20.* ago\)\n {2}fn-shop\/v1\/do\/.*, as of 20.* ago\)/)
  await standBy.raft('files', 'salvage')
  assert.equal(await sql(standBy, 'SELECT count(*) FROM photos'), [[300]])
  assert.equal(
    await asAdmin(standBy.node, (admin) => getFile(admin, FILE)),
    Buffer.alloc(3e6, 'old'),
  )
  assert.match(await standBy.raft('files', 'check'), 'no chunk is missing')
})

test.run()
