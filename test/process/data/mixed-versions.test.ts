// timeout: 400 s
// long
/**
 * The last release beside this build: they form one cluster, serve both client libraries whichever
 * of them leads, and exchange snapshots.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VERSION } from '../../../options/version.ts'
import type { MemberStatus } from '../../../protocol/status.ts'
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
import { haveRelease, LAST_RELEASE, RELEASED_LEVEL } from '../../support/release.ts'
import { story } from '../../support/story.ts'
import { useEverything, useLevel2 } from './library-use.ts'
import { checkInStep, clientOf, dataOf, lead, nodeOf, outputOf, type Version } from './versions.ts'

/** Ends the nodes of the test before, and starts new ones. */
async function clusterOf(versions: readonly Version[]): Promise<NodeProcess[]> {
  await cleanUp()
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const common = { env, args: ['--no-lan', '--snapshot-entries', '500'] }
  const nodes = versions.map((one) => nodeOf(one, { ...common, data: temporaryDirectory() }))
  await agreed(nodes)
  return nodes
}

const mixed = suite('mixed versions')
mixed.after(cleanUp)
const release = LAST_RELEASE
const test = story(haveRelease(release) ? mixed : mixed.skip)
const versions = [release, 'present'] as const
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
          await useLevel2(db, node, `second ${led} ${version} ${at}`)
        } finally {
          db.close()
        }
      }
    }
    await checkInStep(nodes)
  }
  for (const { featureLevel } of await agreed(nodes)) assert.is(featureLevel, RELEASED_LEVEL)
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

test('status and members name the version of each member that has a link', async () => {
  const [present, , old] = nodes as [NodeProcess, NodeProcess, NodeProcess]
  const run = (...words: string[]) => outputOf('present', [...words, ...dataOf(present)])
  const status = await run('status')
  for (const version of [VERSION, release]) assert.match(status, `${version} on `)
  await old.kill()
  await eventually('no version without a link', async () => {
    const listed: MemberStatus[] = JSON.parse(await run('members', '--json'))
    return `${listed.map(({ version }) => `${version}`).sort()}` === `${release},${VERSION},null`
  })
})

mixed.run()
