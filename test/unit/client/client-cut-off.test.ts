/**
 * The client library at a node that is cut off from the others but talks to clients: it must find
 * one that can serve.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { transferLeadership } from '../../../client/admin/members.ts'
import { type Client, connect } from '../../../client/node.ts'
import { failure, StandInCluster, within } from '../../support/stand-in-cluster.ts'
import { eventually } from '../../support/wait.ts'

interface Lab {
  readonly cluster: StandInCluster
  readonly db: Client
}

/** Connects to node 1, which then refuses every write as one does that hears of no leader. */
async function atNodeCutOff(nodes: number, body: (lab: Lab) => Promise<void>): Promise<void> {
  const cluster = await StandInCluster.start(nodes)
  let db: Client | null = null
  try {
    db = await within(connect(cluster.node(1).url))
    await db.put('k', 'v')
    cluster.node(1).judge = (request) => (request.type === 'command' ? 'no-leader' : 'serve')
    await within(body({ cluster, db }), 20_000)
  } finally {
    db?.close()
    await cluster.stop()
  }
}

/**
 * Keeps sending a request that node 1 can answer alone, while a write waits. The write must still
 * find node 2.
 */
async function leavesDespite(lab: Lab, ask: (lab: Lab) => Promise<unknown>): Promise<void> {
  let done = false
  const write = lab.db.put('k', 'w', { timeoutMs: 8_000 }).finally(() => {
    done = true
  })
  const asking = async (): Promise<void> => {
    while (!done) await ask(lab)
  }
  await Promise.all([write, asking()])
  assert.is(lab.cluster.node(2).open, 1)
  assert.is(lab.cluster.runs, 2)
}

const cutOff = suite('client at a node that is cut off')

for (const dead of [2, 3]) {
  cutOff(`node ${dead} is dead: the client does not ask it again and again, but goes on`, () =>
    atNodeCutOff(4, async ({ cluster, db }) => {
      await cluster.node(dead).stop()
      await db.put('k', 'w', { timeoutMs: 8_000 })
      await eventually('the client to leave node 1', () => cluster.node(1).open === 0)
      assert.is(cluster.runs, 2)
    }),
  )
}

cutOff('two nodes are dead, or refuse as well: the last one is found', () =>
  atNodeCutOff(4, async ({ cluster, db }) => {
    // No node knows the leader's address. Otherwise the client would move to the leader.
    cluster.lead(9)
    await cluster.node(2).stop()
    cluster.node(3).judge = () => 'no-leader'
    await db.put('k', 'w', { timeoutMs: 8_000 })
    await eventually('the client to leave node 1', () => cluster.node(1).open === 0)
    assert.is(cluster.node(4).open, 1)
    assert.is(cluster.runs, 2)
  }),
)

cutOff('stale reads, which any node can answer, do not keep a write there', () =>
  atNodeCutOff(2, (lab) => leavesDespite(lab, ({ db }) => db.get('k', { consistency: 'stale' }))),
)

cutOff('questions for its status do not either', () =>
  atNodeCutOff(2, (lab) => leavesDespite(lab, ({ db }) => db.status())),
)

cutOff('a node that has lost its majority is left at once for one that has one', () =>
  atNodeCutOff(3, async ({ cluster, db }) => {
    cluster.node(1).judge = cluster.node(3).judge = (request) =>
      request.type === 'status' ? 'serve' : 'no-quorum'
    await db.put('k', 'w')
    assert.is(await db.get('k'), 'w')
    assert.is(cluster.runs, 2)
  }),
)

/** These calls must fail before their timeout, which is longer than the test may take. */
const FOR_LONG = { timeoutMs: 60_000 }

cutOff('the majority is lost everywhere: every call ends, and says that nothing was changed', () =>
  atNodeCutOff(3, async ({ cluster, db }) => {
    for (const node of cluster.nodes) node.judge = () => 'no-quorum'
    await cluster.node(2).stop()
    const calls = [
      db.put('k', 'w', FOR_LONG),
      db.get('k', FOR_LONG),
      transferLeadership(db, null, FOR_LONG),
    ]
    for (const error of await Promise.all(calls.map((call) => failure(call)))) {
      assert.is(error.code, 'no-leader')
      assert.is(error.maybeApplied, false)
      assert.is(error.retriable, true)
      assert.match(error.message, 'nothing was changed')
    }
    assert.is(cluster.runs, 1)
    for (const node of cluster.nodes) node.judge = () => 'serve'
    await db.put('k', 'x')
  }),
)

cutOff('a write that was sent before may have been applied, and says so', () =>
  atNodeCutOff(1, async ({ cluster, db }) => {
    let attempts = 0
    cluster.node(1).judge = () => (++attempts === 1 ? 'dropAfter' : 'no-quorum')
    const error = await failure(db.put('k', 'w', FOR_LONG))
    assert.is(error.code, 'no-leader')
    assert.is(error.maybeApplied, true)
    assert.match(error.message, 'may have been applied')
    assert.not.match(error.message, 'nothing was changed')
  }),
)

cutOff.run()
