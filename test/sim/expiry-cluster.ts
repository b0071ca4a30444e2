/**
 * A further cluster at the end of some worlds, with a calm network, in which one key at a time
 * expires by its `ttlMs` or its lease. It is judged by true time: never early, whatever happens,
 * and late only by what docs/guide/keys.md allows.
 */

import { KvMachine } from '../../node/state/kv/kv.ts'
import { type MachineHooks, SimMachine, type SimProcess } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import { type PutAttributes, toPut, toTransaction } from '../../protocol/kv/transaction.ts'
import {
  decodeLeaseResult,
  decodeOutcome,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../protocol/protocol.ts'
import type { BusyWorld } from './busy-cluster.ts'
import { SimFailure, wrong } from './failure.ts'
import { keyedCommand } from './operations.ts'

const LATE_MS_MAX = 1000
const READY_MS_MAX = 15_000
const YEAR_MS = 365 * 24 * 60 * 60 * 1000

/** Of the key that waits for its end. Times are true ones. */
interface Life {
  readonly ttlMs: number
  /** Before the request was sent. */
  readonly askedMs: number
  /** Of the entry that put it. */
  readonly index: number
}

export class ExpiryCluster {
  readonly #world: BusyWorld
  readonly #machines: SimMachine[]
  /** No clock is off by more than this share. */
  readonly #spread: number
  #life: Life | null = null
  #writes = 0

  constructor(world: BusyWorld) {
    const { timeline, dice, failed } = world
    this.#world = world
    const hooks: MachineHooks = {
      crashed: (_process, error) => failed(error),
      turned: (process) => this.#look(process),
    }
    const network = new SimNetwork(timeline, dice, { ...CALM }, { recode: null })
    const spreadPpm = dice.pick([0, 100, 10_000])
    this.#spread = spreadPpm / 1e6
    const expect = dice.pick([1, 3])
    const same = { expect, mayFound: true, heartbeatMs: 100, electionMs: 1000, turnUs: 10 }
    this.#machines = Array.from({ length: expect }, (_, index) => {
      const own = { index, name: `timed${index + 1}`, makeStateMachine: () => new KvMachine() }
      const clockPpm = 1_000_000 - spreadPpm + dice.below(2 * spreadPpm + 1)
      return new SimMachine({ timeline, network, hooks }, dice, { ...same, ...own, clockPpm })
    })
  }

  async run(): Promise<void> {
    const { dice, count } = this.#world
    count('expiry clusters')
    for (const phase of [this.#stayIdle, this.#restartOften, this.#suffer]) {
      await this.#start()
      // The last time entry grows old.
      await this.#pass(dice.below(3000))
      await phase()
    }
    for (const machine of this.#machines) machine.kill('killed')
  }

  /** Nothing happens, except that wall clocks are set. */
  readonly #stayIdle = async (): Promise<void> => {
    const { dice } = this.#world
    const ttlMs = dice.between(1000, 20_000)
    await this.#begin(ttlMs)
    await this.#pass(ttlMs / 2)
    for (const machine of this.#machines) machine.wallShiftMs = dice.pick([-YEAR_MS, 0, YEAR_MS])
    await this.#expectEnd(ttlMs / (1 - this.#spread) - ttlMs / 2)
  }

  /** Each start leaves time for the checkpoints after one and two seconds, and no more. */
  readonly #restartOften = async (): Promise<void> => {
    const ttlMs = this.#world.dice.between(5000, 8000)
    await this.#begin(ttlMs)
    for (let leftMs = ttlMs + LATE_MS_MAX; leftMs > 0 && this.#life !== null; leftMs -= 2000) {
      for (const machine of this.#machines) machine.kill('killed')
      await this.#start()
      await this.#pass(3000)
    }
    await this.#expectEnd(0)
  }

  /** Nodes stall or die, a majority too. After that the key has its whole time left at most. */
  readonly #suffer = async (): Promise<void> => {
    const { dice } = this.#world
    const ttlMs = dice.between(1000, 8000)
    await this.#begin(ttlMs)
    for (let faults = 0; faults < 3; faults++) {
      const struck = dice.shuffle(this.#machines).slice(dice.below(this.#machines.length))
      const how = dice.pick(['paused', 'killed', 'powerCut'] as const)
      for (const machine of struck) how === 'paused' ? machine.process?.pause() : machine.kill(how)
      await this.#pass(dice.magnitude(50, 5000))
      for (const machine of struck) how === 'paused' ? machine.process?.resume() : machine.start()
      await this.#pass(dice.magnitude(50, 2000))
    }
    // Time for an election, whose winner may have counted nothing.
    await this.#pass(3000)
    await this.#start()
    await this.#expectEnd(ttlMs / (1 - this.#spread))
  }

  async #begin(ttlMs: number): Promise<void> {
    const { dice, timeline } = this.#world
    const askedMs = timeline.nowMs
    let attributes: PutAttributes = { ttlMs }
    if (dice.below(2) === 0) {
      const granted = await this.#write(encodeMultiKeyOperation({ type: 'grantLease', ttlMs }))
      if (granted === null) return
      attributes = { lease: decodeLeaseResult(decodeOutcome(granted.body).body).lease }
    }
    const operation = dice.pick([
      encodeKvOperation(toPut('k', '', attributes)),
      encodeMultiKeyOperation(toTransaction({ do: [['put', 'k', '', attributes]] })),
    ])
    const put = await this.#write(operation)
    this.#life = put && { ttlMs, askedMs, index: put.index }
  }

  #look({ runtime }: SimProcess): void {
    const replica = runtime?.replica
    if (this.#life === null || replica == null || replica.counts?.keys !== 0) return
    const { ttlMs, askedMs, index } = this.#life
    if (replica.raft.log.appliedIndex < index) return
    this.#life = null
    const livedMs = this.#world.timeline.nowMs - askedMs
    if (livedMs * (1 + this.#spread) >= ttlMs) return
    wrong('ends-early', `a key that was given ${ttlMs} ms is gone after ${livedMs} ms`)
  }

  #expectEnd(inMs: number): Promise<void> {
    const what = `a key that was given ${this.#life?.ttlMs} ms is overdue`
    return this.#waitFor(() => this.#life === null, inMs + LATE_MS_MAX, ['ends-on-time', what])
  }

  /** Starts the nodes that do not run. */
  #start(): Promise<void> {
    for (const machine of this.#machines) machine.start()
    const isReady = () => this.#machines.every(({ process }) => process?.runtime?.readiness().ready)
    return this.#waitFor(isReady, READY_MS_MAX, ['start', 'the expiry cluster is not ready'])
  }

  /** Null: the world has failed. */
  async #write(operation: Uint8Array): Promise<{ index: number; body: Uint8Array } | null> {
    const { process } = this.#world.dice.pick(this.#machines)
    const name = { client: 0, number: ++this.#writes, accepted: process?.runtime?.timeMoves() ?? 0 }
    const { command } = keyedCommand(name, operation)
    let done: { index: number; body: Uint8Array } | null = null
    process?.request({ type: 'command', command, timeoutMs: READY_MS_MAX }, (answer) => {
      if (answer.ok) done = answer
    })
    await this.#waitFor(() => done !== null, READY_MS_MAX, ['start', 'a write has no answer'])
    return done
  }

  #pass(ms: number, stop = (): boolean => false): Promise<void> {
    const { timeline, until } = this.#world
    return until(timeline.nowUs + Math.ceil(ms * 1000), stop)
  }

  async #waitFor(holds: () => boolean, ms: number, [check, what]: [string, string]): Promise<void> {
    if (!holds()) await this.#pass(ms, holds)
    if (!holds() && !this.#world.hasFailed()) throw new SimFailure('liveness', check, what)
  }
}
