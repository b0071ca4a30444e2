// long
// timeout: 300 s
/**
 * The client library and watches in a partly broken network, in virtual time: production nodes,
 * gateways and clients, one fault at a time.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../client/client.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { Dice } from '../../node/testing/dice.ts'
import { SimMachine } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import { Timeline } from '../../node/testing/timeline.ts'
import { RaftError } from '../../protocol/errors.ts'
import { rounds } from '../support/short-run.ts'
import { App } from './apps/app.ts'
import { pause } from './apps/app-context.ts'
import { AppLinks } from './apps/app-links.ts'
import { ProgressCheck, type ProgressWorld } from './apps/app-progress.ts'
import { type NodeStream, streamAt } from './apps/node-stream.ts'
import { VirtualGlobals } from './apps/virtual-globals.ts'
import {
  MANNERS,
  type MinorityFault,
  planMinorityFault,
  raftOf,
  strikeMinority,
  VICTIMS,
} from './faults/minority-faults.ts'

const ELECTION_MS = 1000
const SEEDS = rounds('seeds of each partial fault', { short: 1, long: 4 })
const CUTS = MANNERS.filter((manner) => manner !== 'frozen')

class Lab implements ProgressWorld {
  readonly timeline = new Timeline()
  readonly dice: Dice
  readonly globals: VirtualGlobals
  readonly network: SimNetwork
  readonly machines: SimMachine[] = []
  /** Sockets that clients have opened. */
  dials = 0
  readonly #links: AppLinks
  #failure: unknown = null

  constructor(seed: number) {
    this.dice = new Dice(seed)
    this.globals = new VirtualGlobals(new Dice(seed + 1), this.failed)
    this.network = new SimNetwork(this.timeline, new Dice(seed + 2), CALM, { recode: null })
    this.#links = new AppLinks(this, false)
  }

  readonly failed = (error: unknown): void => {
    this.#failure ??= error
  }

  readonly hasFailed = (): boolean => this.#failure !== null

  readonly until = async (atUs: number): Promise<void> => {
    do {
      if (this.globals.isStirred) await this.globals.settle()
      this.timeline.runUntil(atUs, () => this.globals.isStirred)
    } while (this.globals.isStirred)
    if (this.#failure !== null) throw this.#failure
  }

  run(ms: number): Promise<void> {
    return this.until(this.timeline.nowUs + ms * 1000)
  }

  /** Starts more nodes. Those that come after the founders become learners. */
  async add(count: number, voters: number): Promise<void> {
    const hooks = { crashed: (_: unknown, error: unknown) => this.failed(error) }
    const world = { timeline: this.timeline, network: this.network, hooks }
    for (let left = count; left > 0; left--) {
      const index = this.machines.length
      const machine = new SimMachine(world, new Dice(this.dice.next()), {
        ...{ index, name: `n${index + 1}`, expect: voters, mayFound: index < voters },
        ...{ heartbeatMs: 100, electionMs: ELECTION_MS, clockPpm: 1_000_000, turnUs: 50 },
        autopilot: { maxVoters: voters, replaceAfterMs: 600_000, admit: 'auto' },
        makeStateMachine: () => new KvMachine(),
      })
      this.machines.push(machine)
      machine.start()
    }
    await this.run(10_000)
  }

  plan(who: (typeof VICTIMS)[number], manner: MinorityFault['manner']): MinorityFault {
    const fault = planMinorityFault(this.machines, this.dice, who, manner)
    assert.ok(fault, 'the cluster is not healthy')
    return fault
  }

  /** Runs `work` in a process of its own. */
  client(
    nodes: readonly SimMachine[],
    options: { followLeader?: boolean; timeoutMs?: number },
    work: (db: Client) => Promise<unknown>,
  ): void {
    const app = new App('app', { clockPpm: 1_000_000, sleeps: false }, this)
    const Socket = this.#links.socketClass(app)
    const WebSocket = new Proxy(Socket, {
      construct: (_, [url]) => {
        this.dials++
        return new Socket(url)
      },
    })
    const urls = nodes.map(({ options: { name } }) => `ws://${name}`)
    const live = () => connect(urls, { ...options, WebSocket }).then(work)
    this.timeline.after(0, () => void live().catch(this.failed), app)
  }

  stream({ process }: SimMachine, from = 1): NodeStream {
    assert.ok(process?.runtime)
    return streamAt(process.runtime, this.timeline, Uint8Array.of(0), from)
  }

  /** A client that knows only this node. */
  pinned(node: SimMachine, loop: (db: Client) => AsyncIterable<unknown>) {
    const seen: { events: number; error: RaftError | null } = { events: 0, error: null }
    this.client([node], { followLeader: false }, async (db) => {
      try {
        for await (const _ of loop(db)) seen.events++
      } catch (error) {
        if (!(error instanceof RaftError)) throw error
        seen.error = error
      }
    })
    return seen
  }
}

let labs = 0

/** Returns a test. Its seeds are chosen now, so that it has the same ones when it runs alone. */
function inLab(voters: number, body: (lab: Lab) => Promise<void>): () => Promise<void> {
  const seeds = Array.from({ length: SEEDS }, () => 3 * ++labs)
  return async () => {
    for (const seed of seeds) {
      const lab = new Lab(seed)
      lab.globals.install()
      try {
        await lab.add(voters, voters)
        await body(lab)
      } finally {
        lab.globals.remove()
      }
    }
  }
}

const library = suite('library with a broken minority')

for (const who of VICTIMS) {
  for (const manner of who === 'link' ? CUTS : MANNERS) {
    library(
      `${who}, ${manner}: calls and watches go on in time`,
      inLab(who === 'leader and follower' ? 5 : 3, (lab) =>
        new ProgressCheck(lab, lab.plan(who, manner)).run(),
      ),
    )
  }
}

library(
  'writes that do not wait for each other reach the new leader in time, and run once',
  inLab(3, async (lab) => {
    const counts: number[] = []
    let made = 0
    let isWriting = true
    lab.client(lab.machines, {}, async (db) => {
      for (; isWriting; await pause(20)) {
        made++
        db.increment('k').then(({ value }) => counts.push(value), lab.failed)
      }
    })
    await lab.run(1000)
    const fault = lab.plan('leader', 'dropped')
    strikeMinority(lab.network, fault)
    while (!fault.majority.some((node) => raftOf(node)?.role === 'leader')) await lab.run(10)
    isWriting = false
    await lab.run(500)
    assert.equal(
      counts,
      Array.from({ length: made }, (_, at) => at + 1),
    )
  }),
)

for (const [diskMs, everyMs, dialsMax] of [
  [100, 0, 0],
  [600, 0, 2],
  [600, 1000, 2],
] as const) {
  const how = everyMs === 0 ? 'always' : 'every other second'
  library(
    `fsync takes ${diskMs} ms ${how}: the client stays, and dials ${dialsMax} nodes`,
    inLab(3, async (lab) => {
      const servedBy = new Set<number | null>()
      const { victims, majority } = lab.plan('leader', 'dropped')
      lab.client([...victims, ...majority], {}, async (db) => {
        for (;;) {
          await db.put('k', 'v')
          servedBy.add((await db.status()).memberId)
          await pause(50)
        }
      })
      for (let second = 0; second < 20; second++) {
        const writeUs = everyMs === 0 || second % 2 === 0 ? diskMs * 1000 : 100
        for (const { mood } of lab.machines) mood.writeUsMin = mood.writeUsMax = writeUs
        await lab.run(1000)
      }
      assert.is(servedBy.size, 1)
      assert.ok(lab.dials - 1 <= dialsMax, `${lab.dials - 1} more dials`)
    }),
  )
}

library.run()

const watches = suite('watches at a node that is cut off')

for (const who of VICTIMS) {
  for (const manner of CUTS) {
    watches(
      `${who}, ${manner}: streams end there in time, and nowhere else`,
      inLab(who === 'leader and follower' ? 5 : 3, async (lab) => {
        const fault = lab.plan(who, manner)
        const cutOff = fault.victims.map((node) => lab.stream(node))
        // A deaf leader keeps its followers until it steps down. Only then does the election begin,
        // and all may be out of touch too long.
        const isDeaf = manner === 'inbound' && who.startsWith('leader')
        const healthy = isDeaf ? [] : fault.majority.map((node) => lab.stream(node))
        await lab.run(lab.dice.between(1000, 7000))
        strikeMinority(lab.network, fault)
        await lab.run(3 * ELECTION_MS)
        for (const { error } of cutOff) assert.is(error, 'no-leader')
        await lab.run(10_000)
        for (const { error } of healthy) assert.is(error, null)
        lab.network.heal()
        await lab.run(3000)
        const again = fault.victims.map((node) => lab.stream(node))
        await lab.run(10_000)
        for (const { error } of again) assert.is(error, null)
      }),
    )
  }
}

watches(
  'a learner that loses the leader ends its streams',
  inLab(3, async (lab) => {
    await lab.add(1, 3)
    const learner = lab.machines[3] as SimMachine
    assert.is(learner.process?.runtime?.status().role, 'learner')
    const stream = lab.stream(learner)
    await lab.run(1000)
    const lost = lab.plan('leader', 'dropped').victims
    strikeMinority(lab.network, { ...lab.plan('link', 'dropped'), victims: [learner], lost })
    await lab.run(3 * ELECTION_MS)
    assert.is(stream.error, 'no-leader')
  }),
)

watches(
  'a stream that begins after the cut, without a revision, is refused in time',
  inLab(3, async (lab) => {
    const fault = lab.plan('link', 'dropped')
    strikeMinority(lab.network, fault)
    const stream = lab.stream(fault.victims[0] as SimMachine, 0)
    await lab.run(3 * ELECTION_MS)
    assert.is(stream.error, 'no-leader')
  }),
)

for (const manner of ['dropped', 'reset', 'inbound'] as const) {
  watches(
    `link, ${manner}: a client that knows no other node gets an error in time`,
    inLab(3, async (lab) => {
      const fault = lab.plan('link', manner)
      const node = fault.victims[0] as SimMachine
      const loops = [
        lab.pinned(node, (db) => db.watch('')),
        lab.pinned(node, (db) => db.elected('office')),
      ]
      await lab.run(1000)
      strikeMinority(lab.network, fault)
      await lab.run(3 * ELECTION_MS)
      for (const { error } of loops)
        assert.equal([error?.code, error?.retriable], ['no-leader', true])
    }),
  )
}

watches(
  'a caller that waits for a lock at its only node keeps its place through a short cut',
  inLab(3, async (lab) => {
    const fault = lab.plan('link', 'dropped')
    const holders: string[] = []
    lab.client(fault.majority, {}, (db) => db.lock('l', () => pause(8000)))
    await lab.run(500)
    for (const [name, nodes] of Object.entries({ first: fault.victims, second: fault.majority })) {
      const work = () => holders.push(name)
      lab.client(nodes, { followLeader: false }, (db) => db.lock('l', work, { ttlMs: 20_000 }))
      await lab.run(500)
    }
    strikeMinority(lab.network, fault)
    await lab.run(4 * ELECTION_MS)
    lab.network.heal()
    await lab.run(5000)
    assert.equal(holders, ['first', 'second'])
  }),
)

for (const how of ['killed', 'powerCut'] as const) {
  watches(
    `the majority is ${how}: a client that knows one node waits for its return`,
    inLab(3, async (lab) => {
      const { victims, majority } = lab.plan('follower', 'dropped')
      const loop = lab.pinned(victims[0] as SimMachine, (db) => db.watch(''))
      await lab.run(1000)
      for (const node of majority) node.kill(how)
      await lab.run(20_000)
      for (const node of majority) node.start()
      await lab.run(5000)
      lab.client(majority, {}, (db) => db.put('k', 'v'))
      await lab.run(2000)
      assert.equal(loop, { events: 1, error: null })
    }),
  )
}

watches(
  'the only voter cannot lead while its disk hangs: a client waits for it',
  inLab(1, async (lab) => {
    const node = lab.machines[0] as SimMachine
    const loop = lab.pinned(node, (db) => db.watch(''))
    await lab.run(1000)
    node.mood.hangUs = 6_000_000
    lab.client([node], { timeoutMs: 20_000 }, (db) => db.put('k', 'v'))
    await lab.run(10_000)
    assert.equal(loop, { events: 1, error: null })
  }),
)

watches.run()
