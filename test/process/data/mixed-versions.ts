/**
 * The tests of a real release beside this build: they form one cluster, serve both client libraries
 * whichever of them leads, and exchange snapshots.
 */
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  type NodeProcess,
  putUntilAcknowledged,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, RELEASES, type Release } from '../../support/release.ts'
import { story } from '../../support/story.ts'
import { useEverything, useLevel2 } from './library-use.ts'
import { checkInStep, clientOf, lead, nodeOf, type Version } from './versions.ts'

/** Ends the nodes of the test before, and starts new ones. */
export async function clusterOf(
  versions: readonly Version[],
  args: readonly string[] = [],
): Promise<NodeProcess[]> {
  await cleanUp()
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const common = { env, args: ['--no-lan', '--snapshot-entries', '500', ...args] }
  const nodes = versions.map((one) => nodeOf(one, { ...common, data: temporaryDirectory() }))
  await agreed(nodes)
  return nodes
}

export function addMixedClusterTests(mixed: Test, release: Release): void {
  const test = story(haveRelease(release) ? mixed : mixed.skip)
  const versions = [release, 'present'] as const
  const level = RELEASES[release].featureLevel
  let nodes: NodeProcess[]

  test(`${release}: each version leads, and both libraries work through every node`, async () => {
    nodes = await clusterOf(['present', release, release])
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
    const [present, old] = nodes as [NodeProcess, NodeProcess]
    for (const [leader, away] of [
      [old, present],
      [present, old],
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
