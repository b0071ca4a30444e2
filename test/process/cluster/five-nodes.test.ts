// timeout: 240 s
// long
// packed
/**
 * Five nodes meet through a private DHT, and behave as their flags say. The last tests end nodes.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  leaderOf,
  NodeProcess,
  putUntilAcknowledged,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const ELECTION_MS = 2100
const FLAGS = `--no-lan --no-local --max-voters 3 --replace-after 2s --heartbeat 700ms --election ${ELECTION_MS}`
const nodes: NodeProcess[] = []
let topic = ''
let formedMs = 0
let bootstrap = ''

const five = suite('five nodes')
five.after(cleanUp)

const living = () => nodes.filter(({ running }) => running.exit === null)

function ownMachine(): NodeJS.ProcessEnv {
  return { RAFT_P2P_DATA_ROOT: temporaryDirectory(), RAFT_P2P_BOOTSTRAP: bootstrap }
}

async function voters(): Promise<number[]> {
  const { members } = await (await leaderOf(living())).status()
  return members.filter(({ role }) => role === 'voter').map(({ memberId }) => memberId)
}

function votingFollower(): Promise<NodeProcess> {
  return eventually('a follower', async () => {
    const all = await agreed(living())
    return living()[all.findIndex(({ role }) => role === 'follower')]
  })
}

five.before(async () => {
  topic = (await raft(['topic'])).stdout.trim()
  const port = await freePort()
  bootstrap = `127.0.0.1:${port}`
  for (const flags of [`${FLAGS} --dht-port ${port}`, FLAGS, FLAGS, FLAGS, FLAGS]) {
    const node = new NodeProcess({ topic, env: ownMachine(), args: flags.split(' ') })
    nodes.push(node)
    await node.url()
  }
  await agreed(nodes, 90_000)
  formedMs = performance.now()
})

five('they become one cluster through the DHT alone', async () => {
  const all = await agreed(nodes)
  assert.is(new Set(all.map(({ memberId }) => memberId)).size, 5)
})

five('--heartbeat: an idle follower hears the leader less often', async () => {
  const url = await (await votingFollower()).url()
  // With the default it hears an idle leader every 200 ms.
  await eventually('a stale read that is 500 ms old', async () => {
    const { headers } = await http(url, '/v1/kv?consistency=stale')
    return Number(headers.get('raft-lag-ms')) >= 500
  })
})

five('a token does not go to an address that was only discovered', async () => {
  const env = { ...ownMachine(), RAFT_P2P_NO_LAN: '1' }
  const list = ['list', '--topic', topic, '--token', 'wrong']
  assert.is((await raft(list, { env })).code, 0)
  const url = await (await leaderOf(nodes)).url()
  assert.is((await raft([...list, '--connect', url], { env })).code, 5)
})

five('all note one hash at index 1,024, and show the progress that the leader sees', async () => {
  const url = await (await leaderOf(nodes)).url()
  for (let count = 0; count < 1024; count++) await putUntilAcknowledged(url, 'k', `${count}`)
  const hashes = new Set<string>()
  for (const node of nodes) {
    const noted = await eventually('the hash', async () => {
      const { members, stateHashes } = await node.status()
      const haveAll = members.every(({ matchIndex, lag }) => (matchIndex ?? 0) > 1024 && lag === 0)
      return haveAll && stateHashes.find(({ index }) => index === 1024)
    })
    hashes.add(noted.hash)
  }
  assert.is(hashes.size, 1)
})

five('--max-voters: the other nodes stay stand-bys', async () => {
  // A stand-by may get a vote after two election timeouts. The tests above usually take longer than
  // that.
  await eventually('three election timeouts', () => performance.now() - formedMs > 3 * ELECTION_MS)
  await eventually('three voters', async () => (await voters()).length === 3)
})

five('--replace-after: a stand-by takes the vote of a lost voter', async () => {
  const lost = await votingFollower()
  const { memberId } = await lost.status()
  await lost.kill()
  await eventually('three other voters', async () => {
    const now = await voters()
    return now.length === 3 && now.every((id) => id !== memberId)
  })
})

five('SIGTERM hands leadership over, and an Idempotency-Key outlives the leader', async () => {
  const write = () =>
    eventually('the write', async () => {
      const init = { method: 'PUT', headers: { 'idempotency-key': 'one' } }
      const { status, text } = await http(await (await leaderOf(living())).url(), '/v1/kv/k', init)
      return status === 200 && text
    })
  const first = await write()
  // On a busy machine the leader may end before its successor is ready.
  await eventually('an election without a pre-vote, which only a transfer starts', async () => {
    const old = await leaderOf(living())
    const counts = new Map(nodes.map((node) => [node, node.running.events.length]))
    assert.is((await old.stop()).code, 0)
    const next = await leaderOf(living())
    const since = next.running.events.slice(counts.get(next))
    if (since.find(({ event }) => event === 'election.started')?.preVote === false) return true
    old.restart()
    return false
  })
  assert.is(await write(), first)
})

five.run()
