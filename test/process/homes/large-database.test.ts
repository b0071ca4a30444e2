// timeout: 1200 s
// long
/** A large D1 database opens between homes after a deploy and a takeover, and prints the times. */
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../support/process/disk-cluster.ts'
import { eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import type { LineQuality } from '../nat/slow-lines.ts'
import { sentDuring } from './household.ts'
import { buildTown, HOME_LINE, HOMES, removeTowns } from './three-homes.ts'

/**
 * A row has 2,000 random bytes, which cannot be compressed. `?-1` changes rows all over the file.
 */
const APP = `export default {
  async fetch(request, { DB }) {
    const rows = Number(new URL(request.url).search.slice(1))
    if (rows > 0) await DB.exec(\`create table if not exists t (v); with recursive s(i) as (select 1 union all select i + 1 from s where i < \${rows}) insert into t select randomblob(2000) from s\`)
    if (rows < 0) await DB.exec('update t set v = randomblob(2000) where rowid % 200 = 0')
    return Response.json(await DB.prepare("select count(*) || ' ' || sum(instr(v, x'00')) n from t").first('n'))
  },
}`
const OPEN_MS_MAX = 300_000

async function fill(batches: readonly number[], line: Partial<LineQuality>) {
  const town = await buildTown()
  await town.lines.set(HOMES, line)
  const apps = await startApps(town.hosts.map((machine) => ({ machine, ...BUILD })))
  const [n1, n2] = apps as [AppNode, AppNode]
  const config = { d1_databases: [{ binding: 'DB', database_name: 'main' }] }
  await n1.raft('deploy', projectOf('stateful', APP, config))
  const send = (app: AppNode, rows: number) =>
    app.send(`?${rows}`, undefined, { signal: AbortSignal.timeout(OPEN_MS_MAX) })
  let content = ''
  for (const rows of batches) content = (await send(n1, rows)).text
  const isWhole = async () =>
    (await n1.node.status()).objects?.missingCopies === 0 || pause(500, false)
  const settled = () => eventually('all copies', isWhole, OPEN_MS_MAX)
  await settled()
  /** Returns the megabytes that the app's home has sent until the database answered. */
  const reopen = async (after: string, app: AppNode): Promise<number> => {
    assert.match(content, /^"\d+ \d+"$/)
    const startMs = performance.now()
    const before = content
    const isOpen = async () => (await send(app, 0)).text === before || pause(200, false)
    const sent = await sentDuring(town, () =>
      eventually(() => `${before}\n${app.log}`, isOpen, OPEN_MS_MAX),
    )
    const sentMb = Math.round(Number(sent[apps.indexOf(app)]) / 1e6)
    console.log(`${after}: ${Math.round((performance.now() - startMs) / 1000)} s, ${sentMb} MB`)
    content = JSON.stringify(await app.ask('?10'))
    assert.not.match(app.log, 'the process ended')
    return sentMb
  }
  const deploy = () => n1.raft('functions', 'set', 'stateful', 'TIME', `${Date.now()}`)
  const scatter = async () => {
    content = (await send(n1, -1)).text
  }
  return { n1, n2, reopen, deploy, scatter, settled }
}

const inLab = natLabAllowed() ? test : test.skip
test.after.each(removeTowns)

inLab(
  '100 MB open without a restart, and what the other homes have is not sent again',
  async () => {
    const { n1, n2, reopen, deploy, scatter, settled } = await fill(Array(25).fill(2000), HOME_LINE)
    await scatter()
    await deploy()
    await reopen('a deploy after changes everywhere', n1)
    await settled()
    await deploy()
    assert.ok((await reopen('a further deploy', n1)) < 10)
    await settled()
    await n1.killAll()
    assert.ok((await reopen('a takeover', n2)) < 10)
  },
)

inLab('a database opens although its upload takes longer than workerd waits', async () => {
  const { n1, reopen, deploy, scatter } = await fill(Array(5).fill(1000), { uplinkMbit: 2 })
  // The 10 MB take 40 s, and workerd gives up after 29 s.
  await scatter()
  await deploy()
  await reopen('a deploy at 2 Mbit/s', n1)
})

inLab('a snapshot in pieces comes back from a point and from a backup', async () => {
  const { n1, reopen, deploy, scatter } = await fill([1000, 1000], HOME_LINE)
  await deploy()
  await reopen('a deploy', n1)
  assert.match(
    await n1.raft('files', 'ls', 'fn-stateful/v1/do/', '--recursive', '--json'),
    /[0-9a-f]{32}-\d+/,
  )
  const saved = await n1.ask('?0')
  const target = [temporaryDirectory(), '--no-encryption']
  await n1.raft('points', 'take')
  for (const verb of ['init', 'run']) await n1.raft('backup', verb, ...target)
  for (const source of [
    ['--at', '1'],
    ['--from', ...target],
  ]) {
    await scatter()
    await deploy()
    await reopen('a change', n1)
    if (source[0] === '--from') await n1.raft('points', 'remove', 'all')
    await n1.raft('undo', 'app', 'stateful', ...source)
    assert.is(await n1.until('?0'), saved)
  }
})

test.run()
