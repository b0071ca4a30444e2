// timeout: 400 s
// long
/** What hosts, awake apps and held locks write while no request comes. */
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as current from '../../../../client/node.ts'
import { NodeRecords } from '../../../../functions/workerd/cluster/node-records.ts'
import { cleanUp, eventually, http } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, isRunning, projectOf, startApps } from '../workerd/app-cluster.ts'

const APP = `import { DurableObject } from 'cloudflare:workers'
export class Counter extends DurableObject {
  next() {
    const count = (this.ctx.storage.kv.get('count') ?? 0) + 1
    this.ctx.storage.kv.put('count', count)
    return count
  }
}
export default { fetch: async (_, env) => Response.json(await env.COUNTER.getByName('a').next()) }`
const CONFIG = {
  durable_objects: { bindings: [{ name: 'COUNTER', class_name: 'Counter' }] },
  migrations: [{ tag: 'v1', new_sqlite_classes: ['Counter'] }],
}
/** This is longer than the 20 s for which workerd takes a record to be valid. */
const IDLE_MS = 30_000
const WRITTEN_MAX = [0, 0, 16_384]

/** Returns the flushes and entries of the log, and the bytes that all processes have written. */
async function countersOf({ node, pids }: AppNode): Promise<number[]> {
  const { text } = await http(await node.url(), '/metrics')
  const numberIn = (lines: string, name: string): number =>
    Number(new RegExp(`${name} (\\d+)`).exec(lines)?.[1])
  return [
    numberIn(text, 'disk_wal_fsync_duration_seconds_count'),
    numberIn(text, 'server_proposals_committed_total'),
    pids.reduce(
      (sum, pid) => sum + numberIn(readFileSync(`/proc/${pid}/io`, 'utf8'), 'write_bytes:'),
      0,
    ),
  ]
}

/** The checkpoints after an election end within a minute, so one of three periods must be quiet. */
async function expectQuiet(app: AppNode): Promise<void> {
  for (let left = 2; ; left--) {
    const before = await countersOf(app)
    await pause(IDLE_MS)
    const added = (await countersOf(app)).map((count, at) => count - (before[at] as number))
    const written = `flushes, entries and bytes: ${added.join(', ')}`
    console.log(written)
    if (added.every((count, at) => count <= (WRITTEN_MAX[at] as number))) return
    assert.ok(left > 0, written)
  }
}

test.after.each(cleanUp)

test('an awake app writes next to nothing, and still notices that its record has expired', async () => {
  const apps = await startApps([{}, {}, {}])
  const [n1] = apps as [AppNode]
  await n1.raft('deploy', projectOf('idle', APP, CONFIG))
  for (const app of apps) await app.ask('', 'idle')
  const pids = apps.flatMap((app) => app.instancePids)
  // workerd evicts the object after 10 s, which writes once more.
  await pause(15_000)
  await expectQuiet(n1)
  assert.equal(pids.map(isRunning), [true, true, true])
  for (const [at, app] of apps.entries()) assert.is(await app.ask('', 'idle'), 4 + at)

  await asAdmin(n1.node, (admin) =>
    new NodeRecords(() => admin, 'fn-idle').expireAllBut(async () => []),
  )
  await eventually('the end of the instances', () => !pids.some(isRunning), 30_000)
  assert.ok((await n1.until('', undefined, 'idle')) >= 7)
})

test('so do locks, elections, jobs and keep-alives over HTTP', async () => {
  const [app] = (await startApps([{}])) as [AppNode]
  const url = await app.node.url()
  const db = await current.connect(url)
  const { lease } = await db.grantLease(10_000)
  const keepAlive = () =>
    http(url, '/v1/leases/keepalive', { method: 'POST', body: JSON.stringify({ lease }) })
  const timer = setInterval(keepAlive, 1000)
  try {
    const { signal } = await db.elect('leader', 'a')
    // It runs until the client is closed.
    db.schedule('rare', '0 0 29 2 *', () => {}).catch(() => {})
    const idle = () => pause(12_000).then(() => expectQuiet(app))
    await db.lock('held', () => db.once('job', idle))
    assert.equal([signal.aborted, (await keepAlive()).status], [false, 200])
  } finally {
    clearInterval(timer)
    db.close()
  }
})

test.run()
