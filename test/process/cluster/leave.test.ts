// long
// packed
/** Who has left its cluster starts blank in the same place, however it was asked to leave. */
import { readdirSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  startCluster,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const leaving = suite('leaving')
leaving.after(cleanUp)

const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
const args = ['--no-lan', ...QUICK_ELECTIONS]
let authorization = ''
let nodes: NodeProcess[] = []

async function leavesAndComesBack(node: NodeProcess): Promise<void> {
  const url = await node.ready()
  const before = await node.status()
  await eventually('the cluster to let it go', async () => {
    // The answer may be cut off by the end of the node.
    await http(url, '/v1/leave', { method: 'POST', headers: { authorization } })
    return node.running.exit !== null
  })
  assert.equal(await node.running.ended(), { code: 0, signal: null })
  node.restart()
  await node.ready()
  const after = await node.status()
  assert.is(after.clusterId, before.clusterId)
  assert.is.not(after.nodeId, before.nodeId, 'a new member')
  const { data } = await node.running.waitForEvent('node.listening')
  assert.ok(readdirSync(String(data)).includes('archive-1'), 'its identity is archived')
}

leaving.before(async () => {
  nodes = startCluster(3, { env, args })
  await agreed(nodes)
  const token = await raft(['token', '--role', 'admin', '--topic', TOPIC], { env })
  authorization = `Bearer ${token.stdout.trim()}`
})

leaving('by HTTP: the same start is blank, in a slot and with --data', async () => {
  const named = new NodeProcess({ data: temporaryDirectory(), env, args })
  await leavesAndComesBack(named)
  await leavesAndComesBack(nodes[2] as NodeProcess)
})

leaving('killed between asking and going: the next start hears that it has left', async () => {
  const data = temporaryDirectory()
  const node = new NodeProcess({ data, env, args })
  const url = await node.ready()
  const { nodeId } = await node.status()
  void http(url, '/v1/leave', { method: 'POST', headers: { authorization } })
  const other = new NodeProcess({ data: temporaryDirectory(), env, args })
  const isGone = async (): Promise<boolean> => {
    const { members } = await other.status()
    return members.length > 0 && members.every((member) => member.nodeId !== nodeId)
  }
  await other.ready()
  await eventually('the removal', isGone)
  await node.kill()
  node.restart()
  // It may have to hear from the others first, and ends then.
  await eventually('a blank start', async () => {
    if (node.running.exit !== null) {
      assert.is(node.running.exit.code, 0, node.running.tail())
      node.restart()
    }
    const found = readdirSync(data).includes('archive-1')
    return found && node.running.exit === null
  })
  await node.ready()
  assert.is.not((await node.status()).nodeId, nodeId)
  assert.not(readdirSync(`${data}/archive-1`).includes('wal'), 'the log has the secret')
})

leaving.run()
