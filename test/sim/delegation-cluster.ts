/**
 * A further cluster of three at the end of some worlds. A follower writes while the disks of both
 * followers stall, so that the leader cannot commit what it has delegated. Reads must go on, and
 * must see the write as soon as the follower has acknowledged it (rule 73).
 */

import type { ServiceRequest } from '../../node/service.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { ALWAYS_PPM } from '../../node/testing/dice.ts'
import { type MachineHooks, SimMachine } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import type { BusyWorld } from './busy-cluster.ts'
import { SimFailure, wrong } from './failure.ts'
import { PROBE, READ_PROBE } from './wire.ts'

const WAIT_MS_MAX = 15_000
const READ_MS_MAX = 1000
const READ_EVERY_MS = 40
const WEATHER = { ...CALM, delayUsMin: 10_000, delayUsMax: 15_000 }
const WRITE: ServiceRequest = { type: 'command', command: PROBE, timeoutMs: WAIT_MS_MAX }
const READ: ServiceRequest = {
  type: 'query',
  query: READ_PROBE,
  consistency: 'linearizable',
  timeoutMs: WAIT_MS_MAX,
}

interface Roles {
  readonly leader: SimMachine
  readonly writer: SimMachine
  readonly other: SimMachine
}

export class DelegationCluster {
  readonly #world: BusyWorld
  readonly #network: SimNetwork
  readonly #machines: SimMachine[]
  /** The highest index of an acknowledged write. */
  #toldIndex = 0

  constructor(world: BusyWorld) {
    const { timeline, dice, failed } = world
    this.#world = world
    const hooks: MachineHooks = { crashed: (_process, error) => failed(error), turned: () => {} }
    const network = new SimNetwork(timeline, dice, WEATHER, { recode: null })
    network.isDistant = true
    this.#network = network
    const same = { expect: 3, mayFound: true, heartbeatMs: 100, electionMs: 2000, turnUs: 10 }
    this.#machines = [0, 1, 2].map((index) => {
      const own = { index, name: `far${index + 1}`, makeStateMachine: () => new KvMachine() }
      return new SimMachine({ timeline, network, hooks }, dice, { ...same, ...own, clockPpm: 1e6 })
    })
  }

  async run(): Promise<void> {
    this.#world.count('delegation clusters')
    for (const phase of [this.#fillDisks, this.#syncLate, this.#restartWriter]) {
      const roles = await this.#settle()
      if (roles === null) return
      await phase(roles)
    }
    for (const machine of this.#machines) machine.kill('killed')
  }

  /** Neither follower can sync the delegated entry, and every node still serves reads. */
  readonly #fillDisks = async ({ writer, other }: Roles): Promise<void> => {
    for (const { mood } of [writer, other]) mood.fullPpm = ALWAYS_PPM
    this.#write(writer)
    await this.#pass(100)
    let left = this.#machines.length
    for (const machine of this.#machines) this.#read(machine, () => left--)
    await this.#expect(() => left === 0, READ_MS_MAX, 'reads wait for a write to full disks')
    for (const { mood } of [writer, other]) mood.fullPpm = 0
  }

  /**
   * The writer first reports that it has not synced the entry. It then syncs and acknowledges it,
   * and the leader hears only late copies of that report.
   */
  readonly #syncLate = async ({ leader, writer, other }: Roles): Promise<void> => {
    const before = this.#toldIndex
    writer.mood.hangUs = 1_100_000
    other.mood.hangUs = 3_000_000
    this.#write(writer)
    this.#network.weather = { ...WEATHER, duplicatePpm: ALWAYS_PPM }
    await this.#readFor(leader, 800)
    await this.#pass(300)
    this.#network.clog(writer.options.index, leader.options.index, 1_800_000)
    await this.#pass(200, () => this.#toldIndex > before)
    await this.#readFor(leader, 1800)
  }

  /** The writer acknowledges the entry, and forgets its commit in a restart. */
  readonly #restartWriter = async ({ leader, writer, other }: Roles): Promise<void> => {
    const before = this.#toldIndex
    const way = [writer.options.index, leader.options.index] as const
    other.mood.hangUs = 5_000_000
    this.#write(writer)
    await this.#pass(20)
    this.#network.cut(...way)
    await this.#pass(200, () => this.#toldIndex > before)
    writer.kill('killed')
    this.#network.mend(...way)
    this.#network.weather = { ...WEATHER, lossPpm: 300_000 }
    writer.start()
    await this.#readFor(leader, 1500)
  }

  /** Heals all faults, and waits until the logs are equal. Returns null if the world has failed. */
  async #settle(): Promise<Roles | null> {
    this.#network.heal()
    this.#network.weather = WEATHER
    for (const machine of this.#machines) machine.start()
    const raftOf = ({ process }: SimMachine) => process?.runtime?.replica?.raft
    const leading = () => this.#machines.find((one) => raftOf(one)?.role === 'leader')
    const isSettled = (machine: SimMachine): boolean => {
      const lastIndex = raftOf(leading() ?? machine)?.log.lastIndex
      const { stableIndex, appliedIndex } = raftOf(machine)?.log ?? {}
      const isReady = machine.process?.runtime?.readiness().ready === true
      return isReady && stableIndex === lastIndex && appliedIndex === lastIndex
    }
    await this.#pass(2500)
    await this.#expect(() => this.#machines.every(isSettled), WAIT_MS_MAX, 'the logs differ')
    const leader = leading()
    const [writer, other] = this.#world.dice.shuffle(this.#machines.filter((one) => one !== leader))
    if (this.#world.hasFailed() || !leader || !writer || !other) return null
    return { leader, writer, other }
  }

  #write({ process }: SimMachine): void {
    process?.request(WRITE, (answer) => {
      if (answer.ok) this.#toldIndex = Math.max(this.#toldIndex, answer.index)
    })
  }

  #read({ process, options }: SimMachine, served = (): unknown => null): void {
    const floor = this.#toldIndex
    process?.request(READ, (answer) => {
      if (!answer.ok) return
      if (answer.index < floor)
        wrong('stale-read', `${options.name} has read at ${answer.index} after a write at ${floor}`)
      served()
    })
  }

  async #readFor(machine: SimMachine, ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= READ_EVERY_MS) {
      this.#read(machine)
      await this.#pass(READ_EVERY_MS)
    }
  }

  #pass(ms: number, stop = (): boolean => false): Promise<void> {
    const { timeline, until } = this.#world
    return until(timeline.nowUs + ms * 1000, stop)
  }

  async #expect(holds: () => boolean, ms: number, what: string): Promise<void> {
    if (!holds()) await this.#pass(ms, holds)
    if (!holds() && !this.#world.hasFailed()) throw new SimFailure('liveness', 'delegation', what)
  }
}
