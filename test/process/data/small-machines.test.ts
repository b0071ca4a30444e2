// long
// timeout: 400 s
/**
 * Machines that are too small for the present state, and the ways out in docs/operating/storage.md.
 */
import { existsSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  DEADLINE_MS,
  eventually,
  http,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { canLimitMemory, MemoryCgroup, removeCgroups } from '../../support/process/memory-cgroup.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'

const MIB = 2 ** 20
const PATIENT = { timeoutMs: DEADLINE_MS }
test.after.each(() => removeAll().then(removeCgroups))

async function fill(cluster: DiskCluster, mib: number): Promise<void> {
  await asAdmin(cluster.n(1), async (client) => {
    for (let at = 0; at < mib; at++) await client.put(`old/${at}`, Buffer.alloc(MIB), PATIENT)
  })
}

async function shrink(cluster: DiskCluster): Promise<void> {
  const { appliedIndex } = await cluster.n(1).status()
  await asAdmin(cluster.n(1), (client) => client.deleteRange({ prefix: 'old/' }, PATIENT))
  await cluster
    .n(1)
    .running.waitForEvent(
      'snapshot.saved',
      ({ index, sizeBytes }) => Number(index) > appliedIndex && Number(sizeBytes) < 20 * MIB,
    )
}

test('a new member refuses the snapshot, gets no vote, and catches up after deletes', async () => {
  const cluster = await DiskCluster.of([{}])
  await fill(cluster, 50)
  await cluster.run(`snapshot save ${temporaryDirectory()}/file --timeout 5m`)
  await cluster.add({ args: ['--memory', '128MiB'] })
  await cluster.shows(/On n2: This node needs about \d+ MiB of memory for the leader's snapshot/)
  const own = await raft(['status', '--data', `${cluster.n(2).options.data}`])
  assert.match(own.stdout, 'memory-short')
  assert.not.match(own.stdout + (await http(await cluster.n(2).url(), '/readyz')).text, 'admission')
  const promoted = await asAdmin(cluster.n(1), (admin) =>
    admin.admin('members.promote', { id: 'n2' }).catch(String),
  )
  assert.match(`${promoted}`, 'n2 has too little')
  assert.is((await cluster.n(1).status()).state?.limitedBy, undefined)
  await shrink(cluster)
  await cluster.n(2).ready()
  assert.not((await cluster.n(2).status()).alarms.some(({ kind }) => kind === 'memory-short'))
})

test('a learner that the log outgrows stops, and says why', async () => {
  const cluster = await DiskCluster.of([{}])
  await cluster.add({ args: ['--memory', '128MiB'] })
  await cluster.n(2).ready()
  await fill(cluster, 50)
  assert.is((await cluster.n(2).running.waitForEvent('node.failed')).code, 'memory')
})

test('data that is too large is not loaded, and fits again after deletes with more memory', async () => {
  if (!canLimitMemory()) return
  const group = new MemoryCgroup(4096 * MIB)
  const cluster = await DiskCluster.of([{ prefix: group.prefix }])
  const node = cluster.n(1)
  const restartWith = async (mib: number): Promise<void> => {
    await node.stop()
    group.limit(mib * MIB)
    node.restart()
  }
  await fill(cluster, 190)
  const file = `${temporaryDirectory()}/file`
  await cluster.run(`snapshot save ${file} --timeout 5m`)
  await restartWith(224)
  assert.match(
    `${(await node.running.waitForEvent('node.failed')).message}`,
    /needs about .* but has 224 MiB/,
  )
  await node.running.ended()
  for (const line of [
    `recover --dry-run --data ${node.options.data}`,
    `snapshot restore ${file} --data ${temporaryDirectory()}/new`,
  ]) {
    const command = new Running({
      command: [...group.prefix, process.execPath, CLI, ...line.split(' ')],
    })
    assert.is((await command.ended()).code, 1, command.tail())
    assert.match(command.stderr, /needs about .* but has 224 MiB.*Add memory or swap/s)
  }
  await restartWith(640)
  await node.ready()
  await cluster.shows(/more than the memory of n1 has room for.*give n1 more memory/)
  await shrink(cluster)
  await eventually(
    'the old log to go',
    () => !existsSync(`${node.options.data}/wal/0000000011.wal`),
  )
  await restartWith(224)
  await node.ready()
  await cluster.run('put new value')
  assert.is(group.kills, 0)
})

test.run()
