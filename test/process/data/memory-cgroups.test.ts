// long
// timeout: 1500 s
/**
 * Nodes with default settings, each in a real memory cgroup, are filled until they refuse.
 * Each test prints the peak of anonymous memory in each phase, for docs/operating/storage.md.
 * `TEST_MEMORY_MIB` sets another limit than 512 MiB.
 *
 * Applying a million small writes is most of the cost, and every member would do the same. So one
 * voter applies those, and a stand-by gets them as a snapshot. Large writes go to three voters.
 */
import { randomBytes } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/node.ts'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  DEADLINE_MS,
  eventually,
  type NodeOptions,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { canLimitMemory, MemoryCgroup, removeCgroups } from '../../support/process/memory-cgroup.ts'
import { asAdmin, beginRaw, endpointOf, raw } from '../../support/process/s3-cluster.ts'

const MIB = 2 ** 20
const LIMIT_BYTES = Number(process.env.TEST_MEMORY_MIB ?? 512) * MIB
const PATIENT = { timeoutMs: 5 * DEADLINE_MS }

const test = suite('memory cgroups')
let groups: MemoryCgroup[] = []
let cluster: DiskCluster
test.after.each(() => removeAll().then(removeCgroups))

function limited(): NodeOptions {
  const group = new MemoryCgroup(LIMIT_BYTES)
  groups.push(group)
  return { prefix: group.prefix, args: ['--election', '3s'] }
}

async function start(voters: number): Promise<void> {
  groups = []
  cluster = await DiskCluster.of(Array.from({ length: voters }, limited))
}

function saveSnapshot(node: NodeProcess): Promise<string> {
  return cluster.run(`snapshot save ${temporaryDirectory()}/file --timeout 5m`, { node })
}

function installed({ running }: NodeProcess): Promise<unknown> {
  return running.waitForEvent('snapshot.installed', () => true, PATIENT.timeoutMs)
}

async function addStandBy(): Promise<void> {
  await saveSnapshot(cluster.n(1))
  await cluster.add(limited())
  await installed(cluster.n(2))
  // Until its next tick after the stand-by has caught up, the leader keeps its log for it.
  await eventually('that it catches up', async () => {
    const { members, commitIndex } = await cluster.n(1).status()
    return members.every(({ matchIndex }) => matchIndex === commitIndex)
  })
  await sleep(2000)
}

async function phase(name: string, work: () => Promise<unknown>): Promise<void> {
  let peak = 0
  const timer = setInterval(() => {
    peak = Math.max(peak, ...groups.map((group) => group.anonymousBytes))
  }, 20)
  try {
    await work()
    const { state } = await cluster.n(1).status()
    console.log(
      `${name}: state ${Math.round((state?.bytes ?? 0) / MIB)} MiB, peak ${Math.round(peak / MIB)} MiB`,
    )
  } finally {
    clearInterval(timer)
    assert.equal(
      groups.map(({ kills }) => kills),
      groups.map(() => 0),
      `killed during: ${name}`,
    )
  }
}

/** Runs `write` with rising numbers, many at once, until it returns false. Returns the count. */
async function flood(writers: number, write: (at: number) => Promise<boolean>): Promise<number> {
  let next = 0
  const run = async (): Promise<void> => {
    while (await write(next++));
  }
  await Promise.all(Array.from({ length: writers }, run))
  return next
}

function isAccepted(write: Promise<unknown>): Promise<boolean> {
  return write.then(
    () => true,
    (error) => (error.code === 'quota' ? false : Promise.reject(error)),
  )
}

async function restartAll(): Promise<void> {
  for (const node of cluster.nodes) await node.kill()
  for (const node of cluster.nodes) node.restart()
  await agreed(cluster.nodes, PATIENT.timeoutMs)
}

const keyOf = (at: number): string => `k/${Math.imul(at, 0x9e3779b1) >>> 0}`

function putBatch(client: Client, at: number, options: { ttlMs?: number } = {}): Promise<unknown> {
  const steps = Array.from(
    { length: 128 },
    (_, i) => ['put', keyOf(128 * at + i), 'v', options] as const,
  )
  return client.txn({ do: steps }, PATIENT)
}

const LOADS: Record<string, (client: Client, at: number) => Promise<unknown>> = {
  'large values': (client, at) => client.put(keyOf(at), Buffer.alloc(MIB, 'v'), PATIENT),
  'medium values': (client, at) => client.put(keyOf(at), Buffer.alloc(5000, 'v'), PATIENT),
  'tiny keys': putBatch,
  'expiring keys': (client, at) => putBatch(client, at, { ttlMs: 86_400_000 }),
}

for (const [name, write] of Object.entries(LOADS)) {
  test(`filled with ${name}, they catch up, restart, serve and delete`, async () => {
    if (!canLimitMemory()) return
    await start(name === 'large values' ? 3 : 1)
    const use = <T>(work: (client: Client) => Promise<T>): Promise<T> => asAdmin(cluster.n(1), work)
    let count = 0
    await phase(`${name}, fill`, async () => {
      count = await use((client) => flood(32, (at) => isAccepted(write(client, at))))
    })
    await cluster.shows(/quota.*the memory of n\d.*more memory/)
    if (cluster.nodes.length === 1) await phase('add a stand-by', addStandBy)
    const last = cluster.n(cluster.nodes.length)
    await last.kill()
    await phase('overwrite', async () => {
      // More is written than the leader keeps of its log, so the last node will need a snapshot.
      await use(async (client) => {
        await client.deleteRange({ prefix: 'k/9' }, PATIENT)
        const rounds = name.endsWith('values') ? count : 0
        await flood(
          32,
          async (at) =>
            at < rounds && (keyOf(at).startsWith('k/9') || isAccepted(write(client, at))),
        )
        await client.deleteRange({ prefix: 'k/8' }, PATIENT)
        for (let at = 0; at < 20; at++) await client.put(keyOf(0), Buffer.alloc(MIB, 'v'), PATIENT)
      })
      for (const node of cluster.nodes.slice(0, -1)) await saveSnapshot(node)
    })
    await phase('install a snapshot', async () => {
      last.restart()
      await installed(last)
    })
    await phase('restart', restartAll)
    await phase('delete', () =>
      use(async (client) => {
        assert.match(`${await client.get(keyOf(1))}`, /^v+$/)
        await client.deleteRange({ prefix: 'k/' }, PATIENT)
        await write(client, 0)
      }),
    )
  })
}

test('filled with objects, they restart, serve and delete', async () => {
  if (!canLimitMemory()) return
  await start(1)
  const headers = { 'x-amz-meta-note': 'n'.repeat(1900) }
  await phase('objects, fill', () =>
    flood(
      32,
      async (at) =>
        (await cluster.put(`${at}`.padEnd(900, 'x'), at < 2500 ? 16_000 : 0, headers)) === 200,
    ),
  )
  assert.is(await cluster.put('more', 0, headers), 507)
  await cluster.shows(/objects-state-full.*more memory/)
  await phase('add a stand-by', addStandBy)
  await phase('restart', restartAll)
  for (const key of [...cluster.stored.keys()].slice(300)) cluster.stored.delete(key)
  await phase('read and delete', async () => {
    await cluster.readAll(cluster.n(2))
    await cluster.deleteAll()
    assert.is(await cluster.put('more', 0, headers), 200)
  })
  await phase('upload', () =>
    flood(8, async (at) => {
      assert.is(await cluster.put(`large-${at}`, 6 * MIB), 200)
      return false
    }),
  )
})

test('200 uploads and 200 slow downloads at once succeed beside a large state', async () => {
  if (!canLimitMemory()) return
  await start(3)
  await asAdmin(cluster.n(1), async (client) => {
    for (let at = 0; at < 100; at++) await client.put(keyOf(at), Buffer.alloc(MIB), PATIENT)
  })
  const endpoint = await endpointOf(cluster.n(1))
  const { credentials } = cluster
  const body = Buffer.alloc(2 * MIB, 'v')
  const upload = async (at: number): Promise<void> => {
    const answer = await raw(endpoint, credentials, { method: 'PUT', path: `/bucket/${at}`, body })
    assert.is(answer.status, 200, `${answer.body}`)
  }
  await phase('uploads', () => flood(200, (at) => upload(at).then(() => false)))
  const film = randomBytes(7e6)
  await cluster.send({ method: 'PUT', path: '/bucket/film', body: film })
  await phase('downloads', async () => {
    const paused = Array.from({ length: 200 }, () => {
      const { request, response } = beginRaw(endpoint, credentials, { path: '/bucket/film' })
      request.end()
      return response
    })
    const answers = await Promise.all(paused)
    await Promise.all(answers.map(async (one) => assert.ok(film.equals(await buffer(one)))))
  })
})

test.run()
