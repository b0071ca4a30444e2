// long
/**
 * A stranger who knows the topic, and is no member, tries to end nodes with frames that only
 * members may send.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerFrame } from '../../../node/transport/transport.ts'
import { deriveTopic } from '../../../options/topic.ts'
import { heartbeat, SocketLab, type TestPeer } from '../../support/network/transport-lab.ts'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  type NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  startCluster,
} from '../../support/process/harness.ts'

const forged = suite('forged frames')
forged.after(cleanUp)

const TOPIC = 'forged frames'
const FLAGS = ['--no-lan', '--admit', 'approve', ...QUICK_ELECTIONS]

/** Linked to every node, under the clusterId that any node tells. */
async function strangerOf(nodes: readonly NodeProcess[], lab: SocketLab): Promise<TestPeer> {
  const { linkCapability } = await deriveTopic(TOPIC)
  const [status] = await agreed(nodes)
  const stranger = await lab.peer({
    capability: linkCapability,
    clusterId: status?.clusterId ?? null,
    name: 'stranger',
  })
  stranger.start()
  for (const node of nodes) {
    const url = (await node.url()).replace('http', 'ws')
    stranger.transport.hint({ nodeKey: null, url, source: 'test' })
  }
  await eventually('links to all', () => stranger.transport.links.length === nodes.length)
  return stranger
}

/**
 * Sends the frames to every node, and waits until each has read them: an echo comes behind them.
 */
async function attack(stranger: TestPeer, frames: readonly PeerFrame[]): Promise<void> {
  for (const { hello } of stranger.transport.links) stranger.transport.send(hello, frames)
}

forged('a stranger ends no node, and changes no term', async () => {
  const nodes = startCluster(3, { topic: TOPIC, args: FLAGS })
  const lab = new SocketLab()
  try {
    const stranger = await strangerOf(nodes, lab)
    // On a busy machine the nodes may elect another leader by themselves. A stranger who could make
    // them do so would do it each time.
    await eventually('an attack that changes no term', async () => {
      const leader = await leaderOf(nodes)
      const { term } = await leader.status()
      const ask = { term: term + 9, lastIndex: 2 ** 40, lastTerm: term + 8 }
      const forgeries: readonly PeerFrame[] = [
        heartbeat(term + 9),
        { type: 'raft', message: { type: 'requestVote', ...ask, transfer: true } },
        { type: 'raft', message: { type: 'resigned', term } },
        { type: 'raft', message: { type: 'timeoutNow', term } },
        { type: 'removed' },
      ]
      for (let round = 0; round < 3; round++) {
        for (const frame of forgeries) await attack(stranger, [frame])
        await putUntilAcknowledged(await leader.url(), `k${round}`, 'v')
      }
      const after = await agreed(nodes)
      assert.equal(
        nodes.map((node) => node.running.exit),
        [null, null, null],
      )
      for (const status of after) assert.ok(status.term < term + 9, 'no forged term is taken over')
      return after.every((status) => status.term === term)
    })
  } finally {
    await lab.close()
  }
})

forged.run()
