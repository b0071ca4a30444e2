/**
 * The tests of a real release beside this build: they form one cluster, serve both client libraries
 * whichever of them leads, and are upgraded one by one under writes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/node.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import {
  agreed,
  eventually,
  get,
  http,
  type NodeProcess,
  putUntilAcknowledged,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, RELEASES, type Release } from '../../support/release.ts'
import { checkInStep, clientOf, dataOf, lead, nodeOf, outputOf, type Version } from './versions.ts'

export async function clusterOf(
  versions: readonly Version[],
  args: readonly string[] = [],
): Promise<NodeProcess[]> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const common = { env, args: ['--no-lan', '--snapshot-entries', '500', ...args] }
  const nodes = versions.map((one) => nodeOf(one, { ...common, data: temporaryDirectory() }))
  await agreed(nodes)
  return nodes
}

/** Each part of the library once, on keys that begin with `at`. */
async function useEverything(db: Client, at: string): Promise<void> {
  const { revision } = await db.put(`${at}/a`, 'one')
  await db.append(`${at}/a`, ' two')
  const { lease } = await db.grantLease(60_000)
  await db.keepLease(lease)
  const { succeeded, results } = await db.txn({
    if: [[`${at}/a`, 'value', '=', 'one two']],
    do: [
      ['increment', `${at}/n`, 7],
      ['put', `${at}/leased`, '', { lease }],
      ['deleteRange', { prefix: `${at}/a` }],
    ],
  })
  assert.equal([succeeded, (results[0] as { value: number }).value], [true, 7])
  await db.revokeLease(lease)
  const seen: string[] = []
  for await (const event of db.watch(`${at}/`, { from: revision })) {
    if (seen.push(event.type) === 6) break
  }
  assert.equal(seen.sort(), ['delete', 'delete', 'put', 'put', 'put', 'put'])
  const { items } = await db.list(`${at}/`)
  assert.equal(
    items.map(({ key, value }) => [key, value]),
    [[`${at}/n`, '7']],
  )
  assert.is(await db.lock(at, () => db.once(at, () => 'first')), 'first')
  assert.is(await db.once(at, () => 'second'), 'first')
}

/**
 * What feature level 2 brings, besides the claims of `useEverything`: keys that expire, and etcd's
 * requests.
 */
async function useLevel2(db: Client, node: NodeProcess, at: string): Promise<void> {
  await db.put(`${at}/expires`, '', { ttlMs: 3_600_000 })
  assert.ok(((await db.ttl(`${at}/expires`)) ?? 0) > 3_000_000)
  const body = JSON.stringify({ key: btoa(`${at}/etcd`), value: btoa('by etcd') })
  const { status, text } = await http(await node.url(), '/v3/kv/put', { method: 'POST', body })
  assert.is(status, 200, text)
  assert.is(await db.get(`${at}/etcd`), 'by etcd')
}

export function addMixedClusterTests(mixed: Test, release: Release): void {
  const test = haveRelease(release) ? mixed : mixed.skip
  const versions = [release, 'present'] as const
  const level = RELEASES[release].featureLevel

  test(`${release}: each version leads, and both libraries work through every node`, async () => {
    const nodes = await clusterOf(['present', release, release])
    for (const [led, leader] of nodes.slice(0, 2).entries()) {
      await lead(nodes, leader)
      for (const version of versions) {
        for (const [at, node] of nodes.entries()) {
          const topic = at === led ? { topic: TOPIC } : {}
          const db = await clientOf(version, [node], { followLeader: false, ...topic })
          try {
            await useEverything(db, `${led} ${version} ${at}`)
            if (level >= 2) await useLevel2(db, node, `second ${led} ${version} ${at}`)
          } finally {
            db.close()
          }
        }
      }
      await checkInStep(nodes)
    }
    for (const { featureLevel } of await agreed(nodes)) assert.is(featureLevel, level)
  })

  test(`${release}: a node of either version catches up from a snapshot of the other`, async () => {
    const nodes = await clusterOf(['present', release, release])
    const [present, old] = nodes as [NodeProcess, NodeProcess]
    for (const [leader, away] of [
      [present, old],
      [old, present],
    ] as const) {
      await lead(nodes, leader)
      await away.kill()
      const url = await leader.url()
      const { lastIndex } = await leader.status()
      const db = await clientOf('present', [leader])
      // More than the tail of the log that stays after a snapshot.
      for (let i = 0; i < 20; i++) await db.put('large', 'x'.repeat(1024 * 1024))
      await eventually('the log is compacted', async () => {
        for (let i = 0; i < 100; i++) await db.increment('small')
        return (await leader.status()).firstIndex > lastIndex + 3
      }).finally(() => db.close())
      await putUntilAcknowledged(url, 'last', url)
      away.restart()
      assert.is(await get(await away.ready(), 'last'), url)
      await away.running.waitForEvent('snapshot.installed')
      await checkInStep(nodes)
    }
  })
}

export function addRollingUpgradeTest(mixed: Test, release: Release): void {
  const test = haveRelease(release) ? mixed : mixed.skip
  const versions = [release, 'present'] as const
  const level = RELEASES[release].featureLevel

  test(`${release} is upgraded node by node under writes, and no call fails`, async () => {
    const nodes = await clusterOf([release, release, release])
    const [first] = nodes as [NodeProcess]
    await outputOf(release, ['token', 'rotate', '--revoke', ...dataOf(first)])
    const token = await outputOf(release, ['token', ...dataOf(first)])
    const clients = await Promise.all(versions.map((one) => clientOf(one, nodes, { token })))
    const counts = [0, 0, 0, 0, 0, 0, 0, 0]
    let isOver = false
    const load = Promise.all(
      counts.map(async (_, at) => {
        const db = clients[at % 2] as Client
        for (let count = 1; !isOver; counts[at] = count++) {
          assert.is((await db.increment(`count ${at}`)).value, count)
          assert.is(await db.get(`count ${at}`), String(count))
          // The pause leaves CPU time for the nodes that start.
          await sleep(20)
        }
      }),
    )
    // Two equal watches of each library. Beside 0.1.0 they move between nodes that push changes and
    // nodes that are polled.
    const watched = [0, 0, 0, 0]
    const watches = Promise.all(
      watched.map(async (_, at) => {
        const db = clients[at % 2] as Client
        for await (const { value } of db.watch({ key: 'count 0' }, { from: 1 })) {
          assert.is(Number(new TextDecoder().decode(value)), (watched[at] as number) + 1)
          watched[at] = (watched[at] as number) + 1
        }
      }),
    )
    // They fail when their clients are closed.
    watches.catch(() => {})
    const writesGoOn = () => {
      const before = [...counts]
      const moved = () =>
        counts.every((count, at) => count > (before[at] as number) + 20) &&
        watched.every((count) => count > (before[0] as number))
      return Promise.race([load, watches, eventually('every writer and watch goes on', moved)])
    }
    try {
      for (const [at, node] of [...nodes].entries()) {
        // Each is stopped while it leads, the worst moment.
        await lead(nodes, node)
        await writesGoOn()
        assert.is((await node.status()).featureLevel, level)
        const listen = new URL(await node.url()).host
        assert.equal(await node.stop(), { code: 0, signal: null })
        nodes[at] = nodeOf('present', { ...node.options, listen })
        await agreed(nodes)
        await writesGoOn()
      }
      await eventually('the level rises', async () => {
        return (await agreed(nodes)).every(({ featureLevel }) => featureLevel === FEATURE_LEVEL)
      })
      await writesGoOn()
      for (const [at, db] of clients.entries()) await useEverything(db, `upgraded ${at}`)
    } finally {
      isOver = true
      await load.finally(() => {
        for (const db of clients) db.close()
      })
    }
    await checkInStep(nodes)
    assert.is(await outputOf('present', ['token', ...dataOf(first)]), token)
    assert.is(await outputOf(release, ['get', 'count 0', ...dataOf(first)]), String(counts[0]))
  })
}
