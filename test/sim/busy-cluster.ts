/**
 * A second cluster at the end of some worlds, whose nodes are embedded in busy programs: each turn
 * of their event loops takes 20 ms. It has the limits of production and a calm network, so that a
 * stated load must be served within a stated time.
 */

import type { ServiceRequest } from '../../node/service.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import type { Dice } from '../../node/testing/dice.ts'
import { type MachineHooks, SimMachine, type SimProcess } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import {
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../protocol/protocol.ts'
import { SESSION_KEY } from '../support/session-key.ts'
import type { AppHost } from './apps/app.ts'
import { SimFailure, wrong } from './failure.ts'
import { describeFrame } from './story.ts'
import { StreamPrograms } from './stream-programs.ts'
import { READ_PROBE } from './wire.ts'

export interface BusyWorld extends AppHost {
  readonly dice: Dice
  /** Lets the world live until then, or until it has failed or `stop` holds. */
  readonly until: (atUs: number, stop: () => boolean) => Promise<void>
  readonly hasFailed: () => boolean
  readonly count: (what: string) => void
  readonly tell: (text: () => string) => void
}

const SECOND_US = 1_000_000
const TURN_US = 20_000
/** 200 writes a second, and a linearizable read beside every tenth. */
const WRITE_US = 5000
const WRITES = 400
const ANSWER_US_MAX = 25 * TURN_US
const TRANSFERS = 6
/** Longer than `connect` waits for a member. */
const WAIT_US_MAX = 15 * SECOND_US

const KEY = Uint8Array.of(1)
const WRITE = { key: KEY, value: KEY, condition: { type: 'none' } } as const
const PUT = { type: 'put', ...WRITE } as const
const OPERATIONS = [
  encodeKvOperation(PUT),
  encodeKvOperation({ type: 'append', ...WRITE }),
  encodeMultiKeyOperation({ type: 'transaction', if: [], do: [PUT], else: [] }),
  encodeMultiKeyOperation({ type: 'deleteRange', from: KEY, to: null }),
  encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 }),
  encodeMultiKeyOperation({ type: 'keepLease', lease: 1 }),
]

export class BusyCluster {
  readonly #world: BusyWorld
  readonly #network: SimNetwork
  readonly #machines: SimMachine[]
  readonly #streams: StreamPrograms
  #session = 0
  #sequence = 0
  #unanswered = 0

  constructor(world: BusyWorld) {
    const { timeline, dice, failed, count, tell } = world
    this.#world = world
    const weather = { ...CALM, delayUsMin: 2000, delayUsMax: 5000 }
    this.#network = new SimNetwork(timeline, dice, weather, {
      recode: null,
      sent: (from, to, frames) =>
        tell(
          () => `${from.hello.name} -> ${to.hello.name} ${frames.map(describeFrame).join('; ')}`,
        ),
    })
    this.#streams = new StreamPrograms(world, dice, count)
    const hooks: MachineHooks = {
      crashed: (_process, error) => failed(error),
      streams: (process, transport) => this.#streams.start(process, transport),
      ended: (process) => this.#streams.ended(process),
      // As local-node.ts does, so that the requests that still wait get `closing`.
      fatal: (process) => void process.later(0, () => process.stop()),
    }
    const around = { timeline, network: this.#network, hooks }
    const expect = dice.pick([3, 3, 5])
    const same = { expect, mayFound: true, heartbeatMs: 100, electionMs: 1000, turnUs: 10 }
    this.#machines = Array.from({ length: expect }, (_, index) => {
      const own = { index, name: `busy${index + 1}`, makeStateMachine: () => new KvMachine() }
      return new SimMachine(around, dice, { ...same, ...own, clockPpm: 1_000_000 })
    })
  }

  async run(): Promise<void> {
    this.#world.count('busy clusters')
    for (const phase of [this.#form, this.#keepUp, this.#breakStreams, this.#leave]) {
      if (!this.#world.hasFailed()) await phase()
    }
  }

  get #processes(): SimProcess[] {
    return this.#machines.flatMap(({ process }) => process ?? [])
  }

  /** Starts the nodes that do not run, and makes some or all of them busy. */
  readonly #form = async (): Promise<void> => {
    const { dice } = this.#world
    for (const machine of this.#machines) machine.start()
    await this.#waitFor('start', () => {
      const isLinked = this.#processes.every(({ runtime }) => runtime?.meshed)
      const isReady = this.#processes.every(({ runtime }) => runtime?.readiness().ready)
      return isLinked && isReady ? null : 'the busy cluster is not ready'
    })
    const busy = dice.shuffle(this.#processes).slice(dice.below(this.#machines.length))
    for (const process of busy) process.busyUs = TURN_US
  }

  readonly #keepUp = async (): Promise<void> => {
    const { dice } = this.#world
    this.#ask(dice.pick(this.#processes), this.#command(null), (body) => {
      this.#session = decodeSessionId(decodeOutcome(body).body)
    })
    await this.#waitFor('keeps-up', () => (this.#session === 0 ? 'no session is opened' : null))
    this.#transferSoon()
    await this.#load((request) => this.#ask(dice.pick(this.#processes), request))
    await this.#waitFor('keeps-up', () => (this.#unanswered === 0 ? null : 'a request waits'))
    await this.#waitFor('stream', () => this.#streams.unfinished)
  }

  readonly #breakStreams = async (): Promise<void> => {
    const { timeline, dice, until } = this.#world
    this.#streams.hasFaults = true
    this.#transferSoon()
    for (let faults = 0; faults < 3; faults++) {
      await until(timeline.nowUs + dice.below(SECOND_US / 2), () => false)
      const [one, other] = dice.shuffle(this.#machines) as [SimMachine, SimMachine]
      if (faults === 2) one.kill(dice.pick(['killed', 'powerCut'] as const))
      else this.#network.reset(one.index, other.index)
    }
    await until(timeline.nowUs + SECOND_US, () => false)
    await this.#waitFor('stream', () => this.#streams.unfinished)
    await this.#form()
  }

  /**
   * Under load a node asks to leave, and may lose a link at that moment. It hears `success` exactly
   * if it does leave.
   */
  readonly #leave = async (): Promise<void> => {
    const { timeline, dice, globals, until, hasFailed, count } = this.#world
    const processes = this.#processes
    const leader = processes.find(({ runtime }) => runtime?.isLeader) ?? dice.pick(processes)
    const leaver = dice.pick([leader, ...processes])
    const other = leaver === leader ? dice.pick(processes) : leader
    const isDisturbed = other !== leaver && dice.below(2) === 0
    let answer: string | null = null
    timeline.after(SECOND_US / 4, () => {
      // The answer is a promise.
      globals.isStirred = true
      void leaver.runtime?.admin('leave', {}).then(
        () => (answer = 'success'),
        (error: Error) => (answer = error.message),
      )
      if (!isDisturbed) return
      // The request gets through, and its answer is lost with the link.
      this.#network.clog(other.index, leaver.index, dice.pick([0, 1, 1]) * ANSWER_US_MAX)
      timeline.after(dice.below(ANSWER_US_MAX), () => {
        this.#network.reset(leaver.index, other.index)
      })
    })
    await this.#load((request) => dice.pick(processes).request(request, () => {}), WRITES / 2)
    await this.#waitFor('leave', () => (answer === null ? '`leave` has no answer' : null))
    if (isDisturbed && answer !== 'success') await until(timeline.nowUs + WAIT_US_MAX, () => false)
    else await this.#waitFor('leave', () => (leaver.isAlive ? `it stays after: ${answer}` : null))
    if (hasFailed() || leaver.isAlive) return
    if (answer !== 'success') wrong('leave', `${leaver.hello.name} has left, and heard: ${answer}`)
    count('busy clusters: a node leaves')
  }

  /** Within the next second. */
  #transferSoon(): void {
    const { timeline, dice } = this.#world
    for (let at = 0; at < TRANSFERS; at++) {
      timeline.after(dice.below(SECOND_US), () => {
        const [from, to] = dice.shuffle(this.#processes) as [SimProcess, SimProcess]
        this.#streams.transfer(from, to)
      })
    }
  }

  /** Writes of one kind, or of all. */
  async #load(ask: (request: ServiceRequest) => void, writes = WRITES): Promise<void> {
    const { timeline, dice, until, hasFailed } = this.#world
    const operations = dice.pick([OPERATIONS, [dice.pick(OPERATIONS)]])
    const read = { type: 'query', query: READ_PROBE, consistency: 'linearizable' } as const
    for (let at = 0; at < writes && !hasFailed(); at++) {
      ask(this.#command(dice.pick(operations)))
      if (at % 10 === 0) ask({ ...read, timeoutMs: 10_000 })
      await until(timeline.nowUs + WRITE_US, () => false)
    }
  }

  /** Null: opens the session. */
  #command(operation: Uint8Array | null): ServiceRequest {
    const sequence = operation === null ? 0 : ++this.#sequence
    const kind = operation === null ? 'openSession' : 'operation'
    const own = { session: this.#session, sessionKey: SESSION_KEY, firstOutstanding: 0 }
    const command = encodeCommand({ kind, ...own, sequence, operation: operation ?? Buffer.of() })
    return { type: 'command', command, timeoutMs: 10_000 }
  }

  #ask(process: SimProcess, request: ServiceRequest, done = (_body: Uint8Array): void => {}): void {
    const { timeline } = this.#world
    const askedUs = timeline.nowUs
    this.#unanswered++
    process.request(request, (answer) => {
      this.#unanswered--
      const tookUs = timeline.nowUs - askedUs
      if (answer.ok && tookUs <= ANSWER_US_MAX) return done(answer.body)
      const what = `${answer.ok ? 'answers' : 'refuses'} a ${request.type} after ${tookUs / 1000} ms`
      throw new SimFailure('liveness', 'keeps-up', `${process.hello.name} ${what}`)
    })
  }

  /** `why`: what is missing yet, null when nothing is. */
  async #waitFor(check: string, why: () => string | null): Promise<void> {
    const { timeline, globals, until, hasFailed } = this.#world
    const endUs = timeline.nowUs + WAIT_US_MAX
    for (let missing = why(); missing !== null && !hasFailed(); missing = why()) {
      if (timeline.nowUs >= endUs) throw new SimFailure('liveness', check, missing)
      // Promises that a node has resolved go on.
      globals.isStirred = true
      await until(timeline.nowUs + SECOND_US / 10, () => false)
    }
  }
}
