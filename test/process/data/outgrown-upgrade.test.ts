// long
// timeout: 400 s
/**
 * 0.4.0 knows no limit from memory, so its state may be larger than the room that later versions
 * see. `TEST_RELEASE=0.5.0` upgrades to that release instead of this build.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { VERSION } from '../../../options/version.ts'
import type { MemberStatus } from '../../../protocol/status.ts'
import { BUILD, removeAll } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  CLI,
  DEADLINE_MS,
  eventually,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { canLimitMemory, MemoryCgroup, removeCgroups } from '../../support/process/memory-cgroup.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { haveRelease, releaseCli } from '../../support/release.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { commandOf, dataOf, nodeOf, outputOf } from './versions.ts'

const MIB = 2 ** 20
const UPGRADED = { cli: CLI, ...BUILD }
const COUNTER = `export default { async fetch(request, { DB }) {
  await DB.exec('CREATE TABLE IF NOT EXISTS visits (id INTEGER PRIMARY KEY)')
  return Response.json(await DB.prepare('INSERT INTO visits DEFAULT VALUES RETURNING id').first('id'))
} }`
const withRelease = haveRelease('0.4.0') ? test : test.skip
test.after.each(() => removeAll().then(removeCgroups))

function fill({ node }: Pick<AppNode, 'node'>, prefix: string, count: number): Promise<void> {
  return asAdmin(node, async (client) => {
    for (let at = 0; at < count; at++)
      await client.put(`${prefix}/${at}`, Buffer.alloc(1e6), { timeoutMs: DEADLINE_MS })
  })
}

withRelease('with 130 MB on 512 MiB, a site, a database and locks go on', async () => {
  if (!canLimitMemory()) return
  const group = new MemoryCgroup(512 * MIB)
  let [app] = (await startApps([{ cli: releaseCli('0.4.0'), prefix: group.prefix }])) as [AppNode]
  const old = (command: string, ...words: string[]): Promise<string> =>
    outputOf('0.4.0', [command, ...dataOf(app.node), ...words])
  const site = { main: undefined, assets: { directory: 'public' } }
  await old('deploy', projectOf('site', '', site, { 'public/fn/site/page.json': '"hello"' }))
  const d1_databases = [{ binding: 'DB', database_name: 'visits', database_id: 'visits' }]
  await old('deploy', projectOf('counter', COUNTER, { d1_databases }))
  await fill(app, 'old', 130)

  let visits = 0
  const serves = async (): Promise<void> => {
    assert.is(await old('lock', 'job', '--', 'echo', 'held'), 'held')
    assert.is(await app.until('page.json', undefined, 'site'), 'hello')
    const counted = await app.until('', undefined, 'counter')
    assert.ok(counted > visits)
    visits = counted
  }
  const restart = async (): Promise<void> => {
    await app.node.stop()
    app = app.with(UPGRADED)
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
    await old('put', `probe/${before}`, 'v')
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

withRelease('data of 0.4.0 is loaded although it seems too large', async () => {
  const options = { data: temporaryDirectory(), args: ['--expect', '1'] }
  const old = nodeOf('0.4.0', options)
  await old.ready()
  await fill({ node: old }, 'old', 56)
  await outputOf('0.4.0', ['snapshot', 'save', `${temporaryDirectory()}/file`, ...dataOf(old)])
  await old.stop()
  const node = new NodeProcess({ ...options, ...UPGRADED, args: ['--memory', '128MiB'] })
  await node.running.waitForEvent('memory.short')
  await node.ready()
  await fill({ node }, 'new', 1)
})

withRelease('status and members name the version of each member', async () => {
  if (!haveRelease('0.3.0')) return
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const [n1, n2, n3] = (['present', '0.3.0', '0.4.0'] as const).map((version, at) =>
    nodeOf(version, { env, data: temporaryDirectory(), args: ['--name', `n${at + 1}`] }),
  ) as [NodeProcess, NodeProcess, NodeProcess]
  await agreed([n1, n2, n3])
  const run = (...words: string[]) => commandOf('present', [...words, ...dataOf(n1)])
  const status = await run('status')
  const members = await run('members')
  for (const text of [`${VERSION} on n1`, '0.3.0 on n2', '0.4.0 on n3'])
    for (const said of [status.stdout, members.said]) assert.match(said, text)
  assert.match(members.stdout, /^ID .* KEY(\n\d .* [0-9a-f]{12}){3}$/)
  await n3.kill()
  await eventually('no version without a link', async () => {
    const listed: MemberStatus[] = JSON.parse((await run('members', '--json')).stdout)
    const versions = listed.map(({ name, version }) => `${name} ${version}`).sort()
    return `${versions}` === `n1 ${VERSION},n2 0.3.0,n3 null`
  })
})

test.run()
