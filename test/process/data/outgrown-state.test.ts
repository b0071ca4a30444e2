// long
// timeout: 400 s
/** A state may be larger than the room that its machine's memory leaves, as after a move. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { removeAll } from '../../support/process/disk-cluster.ts'
import { DEADLINE_MS, eventually } from '../../support/process/harness.ts'
import { canLimitMemory, MemoryCgroup, removeCgroups } from '../../support/process/memory-cgroup.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { dataOf, outputOf } from './versions.ts'

const MIB = 2 ** 20
const COUNTER = `export default { async fetch(request, { DB }) {
  await DB.exec('CREATE TABLE IF NOT EXISTS visits (id INTEGER PRIMARY KEY)')
  return Response.json(await DB.prepare('INSERT INTO visits DEFAULT VALUES RETURNING id').first('id'))
} }`
test.after.each(() => removeAll().then(removeCgroups))

function fill({ node }: Pick<AppNode, 'node'>, prefix: string, count: number): Promise<void> {
  return asAdmin(node, async (client) => {
    for (let at = 0; at < count; at++)
      await client.put(`${prefix}/${at}`, Buffer.alloc(1e6), { timeoutMs: DEADLINE_MS })
  })
}

test('with 130 MB on 512 MiB, a site, a database and locks go on', async () => {
  if (!canLimitMemory()) return
  const group = new MemoryCgroup(512 * MIB)
  let [app] = (await startApps([{ env: { RAFT_P2P_MEMORY: '8GiB' }, prefix: group.prefix }])) as [
    AppNode,
  ]
  const run = (command: string, ...words: string[]): Promise<string> =>
    outputOf('present', [command, ...dataOf(app.node), ...words])
  const site = { main: undefined, assets: { directory: 'public' } }
  await run('deploy', projectOf('site', '', site, { 'public/fn/site/page.json': '"hello"' }))
  const d1_databases = [{ binding: 'DB', database_name: 'visits', database_id: 'visits' }]
  await run('deploy', projectOf('counter', COUNTER, { d1_databases }))
  await fill(app, 'old', 130)

  let visits = 0
  const serves = async (): Promise<void> => {
    assert.is(await run('lock', 'job', '--', 'echo', 'held'), 'held')
    assert.is(await app.until('page.json', undefined, 'site'), 'hello')
    const counted = await app.until('', undefined, 'counter')
    assert.ok(counted > visits)
    visits = counted
  }
  const restart = async (): Promise<void> => {
    await app.node.stop()
    app = app.with({ env: { ...app.node.options.env, RAFT_P2P_MEMORY: '' } })
    await app.node.ready()
    await eventually('a limit from memory', async () => (await app.node.status()).state?.limitedBy)
    await serves()
  }
  const limit = async (): Promise<number> => (await app.node.status()).state?.bytesMax ?? 0
  await serves()
  await restart()
  assert.match(await app.raft('status'), /memory-low.*enough for a state of 120 MiB/s)

  // Until the leader has noted the limit, it follows the state.
  const first = await eventually('a limit that stays', async () => {
    const before = await limit()
    await run('put', `probe/${before}`, 'v')
    return (await limit()) === before && before
  })
  await fill(app, 'new', 10)
  await restart()
  assert.is(await limit(), first)
  assert.is(await fill(app, 'more', 30).catch(({ code }) => code), 'quota')

  const remedy = /Delete keys or files, or give \S+ more memory/
  await eventually('a remedy', async () => remedy.test((await app.attempt(['status'])).stdout))
  group.limit(1024 * MIB)
  await eventually('a higher limit', async () => (await limit()) > first)
  await fill(app, 'more', 30)
  assert.is(group.kills, 0)
})

test.run()
