/**
 * The client library among faults: lost connections, elections, moving leaders, silent nodes,
 * forgotten sessions.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, type ConnectOptions, connect } from '../../../client/node.ts'
import { equalBytes } from '../../../protocol/bytes.ts'
import { decodeCommand, type Request } from '../../../protocol/protocol.ts'
import { failure, StandInCluster, type Verdict, within } from '../../support/stand-in-cluster.ts'
import { useTurnClock } from '../../support/turn-clock.ts'
import { eventually } from '../../support/wait.ts'

useTurnClock()

interface Fixture {
  readonly cluster: StandInCluster
  readonly db: Client
}

/** Connects to node 1 only, so that what the client knows of the others it has learned. */
async function using(
  nodes: number,
  body: (fixture: Fixture) => Promise<void>,
  options: ConnectOptions = {},
): Promise<void> {
  const cluster = await StandInCluster.start(nodes)
  let db: Client | null = null
  try {
    db = await within(connect(cluster.node(1).url, options))
    await within(body({ cluster, db }), 25_000)
  } finally {
    db?.close()
    await cluster.stop()
  }
}

function isOperation(request: Request): boolean {
  return request.type === 'command' && decodeCommand(request.command).kind === 'operation'
}

/** The first `times` operations get the verdict, everything else is served. */
function first(times: number, verdict: Verdict): (request: Request) => Verdict {
  let left = times
  return (request) => (isOperation(request) && left-- > 0 ? verdict : 'serve')
}

const once = suite('client exactly once')

for (const verdict of ['dropBefore', 'dropAfter'] as const) {
  once(`${verdict}: a write whose connection is lost is repeated, and runs once`, () =>
    using(1, async ({ cluster, db }) => {
      const node = cluster.node(1)
      node.judge = first(1, verdict)
      await db.put('k', 'v')
      assert.is(cluster.runs, 1)
      assert.is(cluster.opened, 1)
      node.judge = first(3, verdict)
      assert.is((await db.cas('k', 'v', 'w')).succeeded, true)
      assert.is(cluster.runs, 2)
      assert.ok(node.connections >= 5)
    }),
  )
}

once('a repeat is the same bytes, in the same order, and one frame', () =>
  using(1, async ({ cluster, db }) => {
    const node = cluster.node(1)
    await db.put('first', 'opens the session')
    node.frames.length = 0
    let seen = 0
    node.judge = (request) => (isOperation(request) && ++seen === 20 ? 'dropAfter' : 'serve')
    await Promise.all(Array.from({ length: 20 }, (_, i) => db.put('k', String(i))))
    assert.equal(
      node.frames.map((frame) => frame.length),
      [20, 20],
    )
    const [before, after] = node.frames.map((frame) =>
      frame.map((request) => (request.type === 'command' ? request.command : new Uint8Array(0))),
    )
    assert.ok(before?.every((command, i) => equalBytes(command, after?.[i] ?? new Uint8Array(0))))
    assert.is(cluster.runs, 21)
    assert.is(await db.get('k'), '19')
  }),
)

once('passing refusals are waited out, in order', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('first', 'opens the session')
    for (const code of ['no-leader', 'overloaded', 'closing', 'not-founded', 'timeout'] as const) {
      // Two whole rounds of refusals, however many writes the client sends in each.
      const { frames } = cluster.node(1)
      const before = frames.length
      cluster.node(1).judge = () => (frames.length <= before + 2 ? code : 'serve')
      const revisions = await Promise.all(
        Array.from({ length: 10 }, async (_, i) => (await db.put(code, String(i))).revision),
      )
      assert.equal(
        revisions,
        [...revisions].sort((a, b) => a - b),
      )
      assert.is(await db.get(code), '9')
    }
    assert.is(cluster.runs, 51)
    assert.is(cluster.opened, 1)
  }),
)

once('a node that takes only some requests at a time is not sent all others again and again', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('first', 'opens the session')
    const node = cluster.node(1)
    let taken = 0
    // This is the node's capacity for one event-loop turn.
    node.judge = (request) => {
      if (taken === 0) setImmediate(() => (taken = 0))
      return !isOperation(request) || taken++ < 50 ? 'serve' : 'overloaded'
    }
    await Promise.all(Array.from({ length: 2000 }, (_, i) => db.put(`k${i}`, 'v')))
    assert.is(cluster.runs, 2001)
    const refused = node.requests.length - cluster.runs - 1
    // The refusals are the first window of 1,024 writes, half of the next one, and so on. Resending
    // all waiting writes each time would cause 25,000.
    assert.ok(refused < 4000, `${refused} writes were refused`)
  }),
)

once('a watch that waits for a change keeps no write from a node that has too much to do', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('k', 'v')
    const node = cluster.node(1)
    let refusals = 3
    node.judge = (request) => {
      if (request.type === 'stream') return 'ignore'
      return isOperation(request) && refusals-- > 0 ? 'overloaded' : 'serve'
    }
    const change = failure(db.watch('other/', { from: 1 }).next())
    await eventually('the watch', () => node.requests.some(({ type }) => type === 'stream'))
    await db.put('k', 'w')
    assert.is(cluster.runs, 2)
    db.close()
    assert.is((await change).code, 'aborted')
  }),
)

once('after a lost connection a refusal proves nothing: the write may have been applied', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('k', 'v')
    let attempts = 0
    cluster.node(1).judge = () => (++attempts === 1 ? 'dropAfter' : 'no-leader')
    const error = await failure(db.put('k', 'w', { timeoutMs: 300 }))
    assert.ok(attempts > 1)
    assert.is(error.code, 'timeout')
    assert.is(error.maybeApplied, true)
    cluster.node(1).judge = () => 'serve'
    assert.is(await db.get('k'), 'w')
  }),
)

once('reads survive all of it too', () =>
  using(2, async ({ cluster, db }) => {
    await db.put('k', 'v')
    for (const verdict of [
      'dropBefore',
      'no-leader',
      'overloaded',
      'closing',
      'timeout',
    ] as const) {
      let left = 3
      for (const node of cluster.nodes) node.judge = () => (left-- > 0 ? verdict : 'serve')
      assert.is(await db.get('k'), 'v')
    }
  }),
)

once('a random history of faults: every write succeeds, in order, and exactly once', async () => {
  const verdicts = fc.constantFrom<Verdict>(
    'dropBefore',
    'dropAfter',
    'no-leader',
    'overloaded',
    'closing',
    'timeout',
  )
  await fc.assert(
    fc.property(
      // One entry for each request that meets a fault: how many are served before it, and what it
      // meets.
      fc.array(fc.tuple(fc.nat(12), verdicts), { minLength: 5, maxLength: 25 }),
      fc.array(fc.integer({ min: 1, max: 3 }), { maxLength: 4 }),
      async (faults, leaders) => {
        await using(
          3,
          async ({ cluster, db }) => {
            const script = faults.flatMap(([served, verdict]) => [
              ...new Array<Verdict>(served).fill('serve'),
              verdict,
            ])
            const moves = [...leaders]
            const judge = (): Verdict => {
              const verdict = script.shift() ?? 'serve'
              if (verdict === 'no-leader') {
                const leader = moves.shift()
                if (leader !== undefined) cluster.lead(leader)
              }
              return verdict
            }
            for (const node of cluster.nodes) node.judge = judge
            const steps = 8
            await Promise.all(
              Array.from({ length: 8 }, async (_, worker) => {
                let before: string | null = null
                for (let step = 0; step < steps; step++) {
                  const next = `${worker}.${step}`
                  // The comparison fails if a write runs twice or out of order.
                  const { succeeded } = await db.cas(`k${worker}`, before, next)
                  assert.ok(succeeded, `${next} did not find ${before}`)
                  before = next
                }
                assert.is(await db.get(`k${worker}`), before)
              }),
            )
            assert.is(cluster.runs, 8 * steps)
          },
          { timeoutMs: 20_000 },
        )
      },
    ),
    { numRuns: 12 },
  )
})

once.run()

const sessions = suite('client sessions')

sessions(
  'a forgotten session fails what it held, in doubt, and the next write opens a new one',
  () =>
    using(1, async ({ cluster, db }) => {
      await db.put('k', 'v')
      cluster.expireSessions()
      const error = await failure(db.put('k', 'w'))
      assert.is(error.code, 'session-expired')
      assert.is(error.maybeApplied, true)
      assert.is(error.retriable, true)
      await db.put('k', 'x')
      assert.is(await db.get('k'), 'x')
      assert.is(cluster.opened, 2)
      assert.is(cluster.runs, 2)
    }),
)

sessions('a write that ran, whose answer and session were lost, is reported as in doubt', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('k', 'v')
    cluster.node(1).judge = (request) => {
      if (!isOperation(request)) return 'serve'
      cluster.node(1).judge = () => {
        cluster.expireSessions()
        cluster.node(1).judge = () => 'serve'
        return 'serve'
      }
      return 'dropAfter'
    }
    const error = await failure(db.put('k', 'w'))
    assert.is(error.code, 'session-expired')
    assert.is(error.maybeApplied, true)
    assert.is(await db.get('k'), 'w')
    assert.is(cluster.runs, 2)
  }),
)

sessions('the first outstanding sequence only passes what was answered or given up', () =>
  using(1, async ({ cluster, db }) => {
    const node = cluster.node(1)
    await db.put('a', '1')
    node.judge = first(1, 'ignore')
    const stuck = failure(db.put('b', '2', { timeoutMs: 300 }))
    await db.put('c', '3')
    await db.put('d', '4')
    await stuck
    await db.put('e', '5')
    const numbers = node.requests
      .filter(isOperation)
      .map((request) => (request.type === 'command' ? decodeCommand(request.command) : null))
      .map((command) => [command?.sequence, command?.firstOutstanding])
    assert.equal(numbers, [
      [1, 1],
      [2, 2],
      [3, 2],
      [4, 2],
      [5, 5],
    ])
  }),
)

sessions('a session that can not be opened for the moment is opened when it can', () =>
  using(1, async ({ cluster, db }) => {
    let left = 3
    cluster.node(1).judge = () => (left-- > 0 ? 'no-leader' : 'serve')
    await Promise.all([db.put('a', '1'), db.put('b', '2')])
    assert.is(cluster.opened, 1)
    left = 1e9
    const error = await failure(
      using(1, async (other) => {
        other.cluster.node(1).judge = () => 'no-leader'
        await other.db.put('a', '1', { timeoutMs: 150 })
      }),
    )
    assert.is(error.code, 'no-leader')
    assert.is(error.maybeApplied, false)
  }),
)

sessions.run()

const leading = suite('client and leader')

/** The only node with a connection. */
async function onlyAt(cluster: StandInCluster, memberId: number): Promise<void> {
  await eventually(`the client to be at node ${memberId} alone`, () =>
    cluster.nodes.every((node) => node.open === (node.memberId === memberId ? 1 : 0)),
  )
}

leading('it goes to the leader named at the start, and to each new one', () =>
  using(3, async ({ cluster, db }) => {
    await db.put('k', 'v')
    for (const leaderId of [2, 3, 1]) {
      cluster.lead(leaderId)
      await onlyAt(cluster, leaderId)
      cluster.node(leaderId).frames.length = 0
      await db.put('k', String(leaderId))
      assert.is(cluster.node(leaderId).requests.length, 1)
      assert.is(db.leader()?.leaderId, leaderId)
    }
    assert.is(cluster.opened, 1)
    assert.is(cluster.runs, 4)
  }),
)

leading('a leader known when the client connects is followed', async () => {
  const cluster = await StandInCluster.start(2)
  cluster.lead(2)
  try {
    const db = await within(connect(cluster.node(1).url))
    await onlyAt(cluster, 2)
    await db.put('k', 'v')
    db.close()
  } finally {
    await cluster.stop()
  }
})

leading('a move waits for the answers that are due and sends nothing twice', () =>
  using(2, async ({ cluster, db }) => {
    await db.put('k', 'v')
    let release = () => {}
    const one = cluster.node(1)
    const two = cluster.node(2)
    one.frames.length = 0
    one.hold = new Promise((resolve) => {
      release = resolve
    })
    const early = [db.put('a', '1'), db.put('b', '2')]
    await eventually('the early writes at node 1', () => one.requests.length === 2)
    // A crowded node is given a whole second before it counts as stalled, which is enough for a
    // slow machine.
    cluster.clients = 4000
    cluster.lead(2)
    // It is not enough that node 2 has accepted the connection: the client still sends to node 1
    // until node 2 has sent its status.
    await eventually('the client to know node 2', () => two.introduced === 1)
    const late = [db.put('a', '3'), db.get('b')]
    release()
    await Promise.all([...early, ...late])
    assert.is(await db.get('a'), '3')
    assert.is(one.requests.length + two.requests.filter(isOperation).length, 3)
    await onlyAt(cluster, 2)
  }),
)

leading(
  'a move does not wait for ever: the rest is sent again on the new link, and runs once',
  () =>
    using(2, async ({ cluster, db }) => {
      await db.put('k', 'v')
      cluster.node(1).judge = () => 'ignore'
      const stuck = db.put('k', 'w')
      await eventually('the write at node 1', () => cluster.node(1).requests.length >= 3)
      cluster.lead(2)
      await stuck
      assert.is(cluster.runs, 2)
      await onlyAt(cluster, 2)
    }),
)

leading('a leader that can not be reached changes nothing', () =>
  using(3, async ({ cluster, db }) => {
    await db.put('k', 'v')
    await cluster.node(3).stop()
    cluster.lead(3)
    for (let i = 0; i < 5; i++) await db.put('k', String(i))
    assert.is(cluster.node(1).connections, 1)
    assert.is(cluster.node(1).open, 1)
    assert.is(db.leader()?.leaderId, 3)
  }),
)

leading('an old leader named by a node that lags behind is ignored', () =>
  using(3, async ({ cluster, db }) => {
    cluster.lead(2)
    await onlyAt(cluster, 2)
    cluster.term -= 2
    cluster.lead(3)
    await db.put('k', 'v')
    assert.is(db.leader()?.leaderId, 2)
    assert.is(cluster.node(3).connections, 0)
  }),
)

leading('followLeader: false stays with the given nodes, whoever leads', () =>
  using(
    2,
    async ({ cluster, db }) => {
      cluster.lead(2)
      await db.put('k', 'v')
      assert.is((await db.status()).memberId, 1)
      await cluster.node(1).stop()
      const error = await failure(db.get('k', { timeoutMs: 300 }))
      assert.is(error.code, 'unreachable')
      assert.is(cluster.node(2).connections, 0)
    },
    { followLeader: false },
  ),
)

leading.run()

const nodes = suite('client and failing nodes')

nodes('a node dies: the client goes on at one it was never given', () =>
  using(3, async ({ cluster, db }) => {
    await db.put('k', 'v')
    await cluster.node(1).stop()
    await cluster.node(2).stop()
    await db.put('k', 'w')
    assert.is(await db.get('k'), 'w')
    assert.is(cluster.runs, 2)
    assert.is(cluster.node(3).open, 1)
    await cluster.node(3).stop()
    const waiting = db.put('k', 'x')
    await cluster.node(1).restart()
    await waiting
    assert.is(cluster.runs, 3)
  }),
)

nodes(
  'a node with many clients dies: one without a call comes back later, or with its call',
  async () => {
    const { random } = Math
    const cluster = await StandInCluster.start(2)
    cluster.clients = 1_000_000
    const db = await within(connect(cluster.urls))
    try {
      await db.put('k', 'v')
      // This causes the longest reconnect delay, half a minute.
      Math.random = () => 0.999
      await cluster.node(1).stop()
      await new Promise((resolve) => setTimeout(resolve, 100))
      assert.is(cluster.node(2).connections, 0)
      await within(db.put('k', 'w'))
      assert.is(cluster.runs, 2)
    } finally {
      Math.random = random
      db.close()
      await cluster.stop()
    }
  },
)

nodes('a node that only refuses is left for another', () =>
  using(2, async ({ cluster, db }) => {
    await db.put('k', 'v')
    for (const code of ['no-leader', 'closing', 'timeout'] as const) {
      const at = (await db.status()).memberId as number
      const node = cluster.node(at)
      node.judge = () => code
      await db.put('k', code)
      assert.is(cluster.node(3 - at).open, 1)
      node.judge = () => 'serve'
    }
    assert.is(cluster.runs, 4)
  }),
)

nodes('a leader that lost its disk and waits for admission is left for good', () =>
  using(4, async ({ cluster, db }) => {
    await db.put('k', 'v')
    cluster.lead(2)
    await eventually('the client to follow node 2', () => cluster.node(1).open === 0)
    cluster.node(1).isMember = false
    cluster.lead(1)
    for (const id of [1, 2, 3]) {
      cluster.node(id).isMember = false
      cluster.node(id).judge = () => 'not-founded'
    }
    await db.put('k', 'w')
    assert.is(cluster.node(4).open, 1)
    assert.is(cluster.runs, 2)
  }),
)

nodes('a silent node, whose connection stands, is given up; the write runs once', () =>
  using(2, async ({ cluster, db }) => {
    await db.put('k', 'v')
    cluster.node(1).silent = true
    await db.put('k', 'w')
    assert.is(await db.get('k'), 'w')
    assert.is(cluster.runs, 2)
    assert.is(cluster.node(2).open, 1)
  }),
)

nodes(
  'a call that waits for a silent node is answered by another one before that one is given up',
  () =>
    using(2, async ({ cluster, db }) => {
      await db.put('k', 'v')
      cluster.node(1).silent = true
      await db.put('k', 'w', { timeoutMs: 2500 })
      assert.is(cluster.runs, 2)
      assert.is(cluster.node(2).open, 1)
    }),
)

nodes('a node that takes its time but answers questions is not given up', () =>
  using(1, async ({ cluster, db }) => {
    await db.put('k', 'v')
    let release = () => {}
    cluster.node(1).hold = new Promise((resolve) => {
      release = resolve
    })
    let questions = 0
    cluster.node(1).onStatus = () => {
      // Two probes take longer than the client would tolerate a node that did not answer them.
      if (++questions === 2) release()
    }
    await db.put('k', 'w')
    assert.is(cluster.node(1).connections, 1)
    assert.is(cluster.runs, 2)
  }),
)

nodes('bytes that are no protocol end the link, not the client', () =>
  using(2, async ({ cluster, db }) => {
    await db.put('k', 'v')
    for (const junk of [new Uint8Array([0, 0, 0, 1, 250]), new Uint8Array([9]), 'text']) {
      const before = cluster.node(1).connections + cluster.node(2).connections
      for (const node of cluster.nodes) node.sendJunk(junk)
      await db.put('k', 'w')
      await eventually(
        'a new connection',
        () => cluster.node(1).connections + cluster.node(2).connections > before,
      )
    }
    assert.is(await db.get('k'), 'w')
  }),
)

nodes.run()
