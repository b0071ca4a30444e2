/**
 * A further cluster at the end of some worlds, in which one holder at a time renews a lease, and
 * dies during a fault. True time judges rules 60 to 62: the lease ends no earlier than one TTL
 * after an acknowledged renewal was sent, and no later than docs/guide/keys.md allows.
 */

import { KvMachine } from '../../node/state/kv/kv.ts'
import { type MachineHooks, SimMachine, type SimProcess } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import { toPut } from '../../protocol/kv/transaction.ts'
import {
  type Command,
  decodeLeaseResult,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../protocol/protocol.ts'
import { openingCommand, Session } from '../../protocol/session.ts'
import { SESSION_KEY } from '../support/session-key.ts'
import type { BusyWorld } from './busy-cluster.ts'
import { SimFailure, wrong } from './failure.ts'

const TTL_MS = 5000
const RENEW_MS = 200
const LATE_MS_MAX = 600
const READY_MS_MAX = 15_000
const SPREAD_PPM = 1000
/** It causes time entries. */
const TIMED_PUT = encodeKvOperation(toPut('k', '', { ttlMs: 1000 }))

interface Held {
  readonly session: Session
  readonly lease: number
  /** The index of the grant. */
  readonly index: number
  /** When the last acknowledged renewal was sent. */
  renewedMs: number
  endedMs: number | null
}

interface Done {
  readonly index: number
  readonly result: Uint8Array
}

export class RenewalCluster {
  readonly #world: BusyWorld
  readonly #network: SimNetwork
  readonly #machines: SimMachine[]
  #held: Held | null = null

  constructor(world: BusyWorld) {
    const { timeline, dice, failed } = world
    this.#world = world
    const hooks: MachineHooks = {
      crashed: (_process, error) => failed(error),
      turned: (process) => this.#look(process),
    }
    const weather = { ...CALM, delayUsMax: dice.pick([500, 30_000]) }
    const network = new SimNetwork(timeline, dice, weather, { recode: null })
    network.isDistant = weather.delayUsMax > 500
    this.#network = network
    const expect = dice.pick([1, 3, 3, 3, 5])
    const same = { expect, mayFound: true, heartbeatMs: 100, electionMs: 1000, turnUs: 10 }
    this.#machines = Array.from({ length: expect }, (_, index) => {
      const own = { index, name: `kept${index + 1}`, makeStateMachine: () => new KvMachine() }
      const clockPpm = 1_000_000 - SPREAD_PPM + dice.below(2 * SPREAD_PPM + 1)
      return new SimMachine({ timeline, network, hooks }, dice, { ...same, ...own, clockPpm })
    })
  }

  async run(): Promise<void> {
    const { dice, count } = this.#world
    count('renewal clusters')
    for (const phase of [
      this.#loseLeader,
      this.#renewLate,
      this.#restartOften,
      this.#suffer,
      this.#suffer,
    ]) {
      await this.#start()
      const held = await this.#grant()
      if (held === null) return
      await this.#renewFor(held, dice.between(3500, 7000), dice.pick(this.#machines))
      if (dice.below(3) === 0) await this.#write(held.session.admit(TIMED_PUT))
      await phase(held)
    }
    for (const machine of this.#machines) machine.kill('killed')
  }

  /** An election after the holder's death does not delay the end. */
  readonly #loseLeader = async (held: Held): Promise<void> => {
    const { dice, timeline } = this.#world
    await this.#pass(dice.below(3000))
    if (this.#machines.length > 1 && dice.below(2) === 0) this.#leader.kill('killed')
    else this.#leader.process?.runtime?.replica?.handOver()
    await this.#expectEnd(held, held.renewedMs + TTL_MS - timeline.nowMs)
  }

  /** A renewal races with the time entry that expires the lease. */
  readonly #renewLate = async (held: Held): Promise<void> => {
    await this.#pass(TTL_MS - RENEW_MS)
    const log = this.#leader.process?.runtime?.replica?.raft.log
    const before = log?.lastIndex
    await this.#pass(LATE_MS_MAX, () => log?.lastIndex !== before)
    await this.#renewFor(held, RENEW_MS, this.#leader)
    await this.#expectEnd(held, TTL_MS)
  }

  /** Only the first restart renews the lease, and each start counts for two seconds. */
  readonly #restartOften = async (held: Held): Promise<void> => {
    for (let starts = 0; starts < 4 && held.endedMs === null; starts++) {
      for (const machine of this.#machines) machine.kill('powerCut')
      await this.#start()
      await this.#pass(2500)
    }
    await this.#expectEnd(held, 0)
  }

  /** The last renewals miss some nodes, others forget them, and the leader fails. */
  readonly #suffer = async (held: Held): Promise<void> => {
    const { dice } = this.#world
    const leader = this.#leader
    const others = dice.shuffle(this.#machines.filter((one) => one !== leader))
    for (const deaf of others.splice(0, dice.pick([others.length / 2, dice.below(5)])))
      this.#network.cut(leader.options.index, deaf.options.index)
    await this.#renewFor(held, dice.between(500, 1500), leader)
    const how = dice.pick(['paused', 'killed', 'powerCut'] as const)
    if (how === 'paused') leader.process?.pause()
    else leader.kill(how)
    for (const machine of others.filter(() => dice.below(2) === 0)) {
      machine.kill('killed')
      machine.start()
    }
    await this.#pass(dice.between(500, 6000))
    this.#network.heal()
    if (how === 'paused') leader.process?.resume()
    if (dice.below(2) === 0) await this.#renewFor(held, RENEW_MS, leader)
    await this.#start()
    await this.#expectEnd(held, 2 * TTL_MS)
  }

  get #leader(): SimMachine {
    const leads = ({ process }: SimMachine) => process?.runtime?.replica?.raft.role === 'leader'
    return this.#machines.find(leads) ?? (this.#machines[0] as SimMachine)
  }

  /** Returns null if the world has failed. */
  async #grant(): Promise<Held | null> {
    const renewedMs = this.#world.timeline.nowMs
    const opened = await this.#write(openingCommand(SESSION_KEY))
    if (opened === null) return null
    const session = new Session({ id: decodeSessionId(opened.result), key: SESSION_KEY }, 0)
    const granted = await this.#write(
      session.admit(encodeMultiKeyOperation({ type: 'grantLease', ttlMs: TTL_MS })),
    )
    if (granted === null) return null
    const { lease } = decodeLeaseResult(granted.result)
    this.#held = { session, lease, index: granted.index, renewedMs, endedMs: null }
    return this.#held
  }

  async #renewFor(held: Held, ms: number, at: SimMachine): Promise<void> {
    const operation = encodeMultiKeyOperation({ type: 'keepLease', lease: held.lease })
    for (let leftMs = ms; leftMs > 0; leftMs -= RENEW_MS) {
      const sentMs = this.#world.timeline.nowMs
      send(at, held.session.admit(operation), ({ result }) => {
        if (decodeLeaseResult(result).refused !== undefined) return
        held.renewedMs = Math.max(held.renewedMs, sentMs)
      })
      await this.#pass(RENEW_MS)
    }
  }

  #look({ runtime }: SimProcess): void {
    const held = this.#held
    const replica = runtime?.replica
    if (held === null || replica?.counts?.leases !== 0) return
    if (replica.raft.log.appliedIndex < held.index) return
    held.endedMs ??= this.#world.timeline.nowMs
    const livedMs = held.endedMs - held.renewedMs
    if (livedMs * (1 + SPREAD_PPM / 1e6) >= TTL_MS) return
    wrong(
      'renewal',
      `a lease of ${TTL_MS} ms has ended ${livedMs} ms after an acknowledged renewal was sent`,
    )
  }

  #expectEnd(held: Held, inMs: number): Promise<void> {
    return this.#waitFor(() => held.endedMs !== null, inMs + LATE_MS_MAX, [
      'ends-on-time',
      'the lease of a dead holder is overdue',
    ])
  }

  #start(): Promise<void> {
    for (const machine of this.#machines) machine.start()
    const isReady = () => this.#machines.every(({ process }) => process?.runtime?.readiness().ready)
    return this.#waitFor(isReady, READY_MS_MAX, ['start', 'the renewal cluster is not ready'])
  }

  async #write(command: Command): Promise<Done | null> {
    const answers: Done[] = []
    send(this.#leader, command, (done) => answers.push(done))
    await this.#waitFor(() => answers.length > 0, READY_MS_MAX, ['start', 'a write has no answer'])
    return answers[0] ?? null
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

function send({ process }: SimMachine, command: Command, done: (answer: Done) => void): void {
  process?.request(
    { type: 'command', command: encodeCommand(command), timeoutMs: READY_MS_MAX },
    (answer) => {
      if (answer.ok) done({ index: answer.index, result: decodeOutcome(answer.body).body })
    },
  )
}
