// long
// packed
/**
 * A node that was away for longer than the others keep their logs fetches a snapshot, over real
 * links, and stands on it after a restart.
 */
import { closeSync, openSync, readdirSync, writeSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  leaderOf,
  NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  statusOf,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const snapshots = suite('snapshots')
snapshots.after(cleanUp)

/** Large, so that a few of them are more than the tail of the log that stays for followers. */
const VALUE = 'v'.repeat(900_000)
const WRITES = 40

function started(data: string, root: string): NodeProcess {
  const args = ['--no-lan', ...QUICK_ELECTIONS, '--snapshot-entries', '10']
  return new NodeProcess({ data, args, env: { RAFT_P2P_DATA_ROOT: root } })
}

snapshots('a node that was away for long gets a snapshot, and keeps it', async () => {
  const root = temporaryDirectory()
  const folders = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
  const nodes = folders.map((data) => started(data, root))
  await agreed(nodes)
  const leader = await leaderOf(nodes)
  const at = nodes.findIndex((node) => node !== leader)
  const away = nodes[at] as NodeProcess
  const data = folders[at] as string
  await away.kill()
  const url = await leader.url()
  for (let i = 0; i < WRITES; i++) await putUntilAcknowledged(url, `key-${i}`, `${i} ${VALUE}`)
  const ahead = await eventually('the leader has let go of its log', async () => {
    const status = await statusOf(url)
    if (status.snapshot?.state !== 'idle') return false
    if (status.firstIndex > 10 && status.snapshotIndex >= status.firstIndex - 1) return status
    // After a snapshot that began late, the writes above are too few to make the next one due.
    await putUntilAcknowledged(url, 'more', VALUE)
    return false
  })

  const back = started(data, root)
  const backUrl = await back.ready()
  const installed = await back.running.waitForEvent('snapshot.installed')
  assert.ok((installed.index as number) >= ahead.firstIndex - 1, 'it begins behind a snapshot')
  for (const i of [0, 1, WRITES - 1]) assert.is(await get(backUrl, `key-${i}`), `${i} ${VALUE}`)
  // While the node takes its next snapshot there are two.
  await eventually('one snapshot is left', () => {
    const files = readdirSync(`${data}/snapshots`)
    return files.filter((name) => name.endsWith('.snapshot')).length === 1
  })

  await back.kill()
  const again = started(data, root)
  const againUrl = await again.ready()
  for (const i of [0, 1, WRITES - 1]) assert.is(await get(againUrl, `key-${i}`), `${i} ${VALUE}`)
  const { snapshotIndex } = await statusOf(againUrl)
  assert.ok(snapshotIndex >= (installed.index as number))
  // What it applied after its snapshot may be enough for the next one.
  await eventually('no snapshot is under way', async () => {
    const { snapshot } = await statusOf(againUrl)
    return snapshot?.state === 'idle'
  })
})

snapshots(
  "a follower catches up from the leader's disk, and by a snapshot if that is damaged",
  async () => {
    const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    const folders = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
    const nodes = folders.map(
      (data) => new NodeProcess({ data, args: ['--no-lan', '--election', '3s'], env }),
    )
    await agreed(nodes)
    const leader = await leaderOf(nodes)
    const away = nodes.find((node) => node !== leader) as NodeProcess
    const missWrites = async (name: string, beforeRestart = () => {}): Promise<number> => {
      await away.kill()
      const keys = [1, 2, 3, 4].map((number) => `${name}-${number}`)
      for (const key of keys) await putUntilAcknowledged(await leader.url(), key, key + VALUE)
      beforeRestart()
      away.restart()
      const url = await away.ready()
      for (const key of keys) assert.is(await get(url, key), key + VALUE)
      return (await statusOf(url)).snapshotIndex
    }
    assert.is(await missWrites('first'), 0)

    const snapshotIndex = await missWrites('second', () => {
      const file = openSync(`${folders[nodes.indexOf(leader)]}/wal/0000000001.wal`, 'r+')
      writeSync(file, 'rot', 5.5 * VALUE.length)
      closeSync(file)
    })
    assert.ok(snapshotIndex > 0)
    const { reason } = await leader.running.waitForEvent('log.unreadable')
    assert.match(reason as string, 'bad checksum')
  },
)

snapshots.run()
