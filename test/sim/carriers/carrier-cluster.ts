/**
 * A further cluster at the end of some worlds: one or two servers, and homes behind routers
 * (nat-network.ts). Under load its relays and its leader are killed, lines fail, and better
 * carriers appear.
 */
import type { ServiceRequest } from '../../../node/service.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import {
  type MachineHooks,
  SimMachine,
  type SimProcess,
} from '../../../node/testing/sim-machine.ts'
import { decodeKvGot, encodeKvQuery } from '../../../protocol/protocol.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { SimFailure, wrong } from '../failure.ts'
import { encodeOperation, keyedCommand } from '../operations.ts'
import { StreamPrograms } from '../stream-programs.ts'
import { type Host, NatNetwork } from './nat-network.ts'

const ELECTION_MS = 1000
const REQUEST_MS = 20
/** Several round trips over a relay, and less than the wait before a lost request is sent again. */
const ANSWER_MS_MAX = 400
/** A silent link, a dial that times out, the pause after it, and an election. */
const SETTLE_MS_MAX = 20_000
const TRANSFERS = 3
const READ: ServiceRequest = {
  type: 'query',
  query: encodeKvQuery({ type: 'get', key: Buffer.from('log') }),
  consistency: 'linearizable',
  timeoutMs: 5000,
}

export class CarrierCluster {
  readonly #world: BusyWorld
  readonly #network: NatNetwork
  readonly #machines: SimMachine[]
  readonly #streams: StreamPrograms
  readonly #acknowledged: number[] = []
  #writes = 0
  /** What must not happen now: an election, or anything that a client or a stream could notice. */
  #forbidden: 'nothing' | 'elections' | 'losses' = 'nothing'

  constructor(world: BusyWorld) {
    const { timeline, dice, failed, count } = world
    this.#world = world
    const servers = dice.pick([1, 2, 2])
    const hosts = Array.from({ length: 2 * servers + 1 }, (_, index): Host => {
      const delayUs = dice.magnitude(500, 8000)
      return { isOpen: index < servers, punches: dice.below(4) === 0, isCut: false, delayUs }
    })
    this.#network = new NatNetwork(timeline, dice, hosts)
    this.#streams = new StreamPrograms(world, dice, count)
    const hooks: MachineHooks = {
      crashed: (_process, error) => failed(error),
      streams: (process, transport) => this.#streams.start(process, transport),
      ended: (process) => this.#streams.ended(process),
      log: ({ machine }, _level, event, fields) => this.#logged(machine, event, fields),
    }
    const around = { timeline, network: this.#network, hooks }
    const same = {
      ...{ expect: hosts.length, mayFound: true, heartbeatMs: 100, electionMs: ELECTION_MS },
      ...{ turnUs: 10, clockPpm: 1_000_000, makeStateMachine: () => new KvMachine() },
      // A node that was away needs a snapshot.
      limits: { snapshotEntries: 100, snapshotTailEntries: 20, snapshotChunkBytes: 512 },
    }
    this.#machines = hosts.map(({ isOpen }, index) => {
      const name = `${isOpen ? 'server' : 'home'}${index + 1}`
      return new SimMachine(around, dice, { ...same, index, name })
    })
  }

  async run(): Promise<void> {
    const { dice, count, hasFailed } = this.#world
    count('carrier clusters')
    const kills =
      this.#machines.length === 5 ? [this.#killRelay, this.#killLeader] : [this.#killLeader]
    const changes = dice.shuffle([this.#upgrade, this.#suffer])
    await this.#settle()
    for (const phase of [...kills, ...changes, this.#checkLog]) {
      if (!hasFailed()) await phase()
      this.#forbidden = 'nothing'
      if (!hasFailed()) await this.#settle()
    }
    for (const machine of this.#machines) machine.kill('killed')
  }

  get #leader(): SimProcess | null {
    return this.#machines.find(({ process }) => process?.runtime?.isLeader)?.process ?? null
  }

  /** The homes go on over the other server, and follow their leader as before. */
  readonly #killRelay = async (): Promise<void> => {
    const leader = this.#leader as SimProcess
    const links = this.#network.transportOf(leader.index)?.links ?? []
    const servers = this.#machines.slice(0, 2).filter(({ process }) => process !== leader)
    const used = servers.filter(({ process }) =>
      links.some((one) => one.relayKey === process?.nodeKey),
    )
    const relay = this.#world.dice.pick(used.length > 0 ? used : servers)
    this.#forbidden = 'elections'
    relay.kill('killed')
    this.#world.count('carrier clusters: a relay is killed')
    await this.#load(ELECTION_MS)
    await this.#expect('carrier', 0, () => this.#wrongLink())
  }

  /** Every follower learns of it at once, also through a relay, unless a punched link hides it. */
  readonly #killLeader = async (): Promise<void> => {
    const { machine, index } = this.#leader as SimProcess
    const isHidden = this.#machines.some(
      (other) =>
        other !== machine && this.#network.carrierBetween(index, other.index) === 'punched',
    )
    machine.kill('killed')
    const isOnlyRelay = this.#machines.length === 3 && index === 0
    if (isHidden || isOnlyRelay) return
    const why = () => (this.#leader === null ? 'no leader follows the killed one' : null)
    await this.#expect('failover', 0.8 * ELECTION_MS, why)
  }

  /** Routers become punchable or forward a port, while requests and streams are under way. */
  readonly #upgrade = async (): Promise<void> => {
    const { dice, timeline } = this.#world
    let transfers = 0
    this.#forbidden = 'losses'
    this.#network.onConnection = (from, to) => {
      if (transfers++ < TRANSFERS) timeline.after(0, () => this.#streams.transfer(from, to))
    }
    for (const change of ['punches', 'isOpen'] as const) {
      for (const host of this.#network.hosts) host[change] ||= dice.below(2) === 0
      await this.#load(dice.below(1500))
    }
    await this.#expect('carrier', SETTLE_MS_MAX, () => this.#wrongLink())
    this.#network.onConnection = () => {}
    await this.#expect('stream', SETTLE_MS_MAX, () => this.#streams.unfinished)
    await this.#load(ANSWER_MS_MAX)
  }

  /** Faults of any host overlap with each other, and with the moves that they cause. */
  readonly #suffer = async (): Promise<void> => {
    const { dice, timeline } = this.#world
    for (let faults = 0; faults < 5; faults++) {
      const machine = dice.pick(this.#machines)
      const { index, process } = machine
      const host = this.#network.hosts[index] as Host
      const fault = dice.pick(['killed', 'powerCut', 'paused', 'cut', 'moved', 'changed'] as const)
      this.#world.tell(() => `${machine.options.name}: ${fault}`)
      if (fault === 'killed' || fault === 'powerCut') machine.kill(fault)
      else if (fault === 'paused') process?.pause()
      else if (fault === 'cut') host.isCut = true
      else this.#network.forget(index)
      if (fault === 'changed') {
        host.punches = !host.punches
        host.isOpen = index === 0 || !host.isOpen
      }
      timeline.after(dice.magnitude(10_000, 4_000_000), () => {
        host.isCut = false
        process?.resume()
        machine.start()
      })
      await this.#load(dice.magnitude(20, 2000))
    }
    await this.#load(4000)
  }

  readonly #checkLog = async (): Promise<void> => {
    let log: string[] | null = null
    this.#leader?.request(READ, (answer) => {
      if (answer.ok) log = `${Buffer.from(decodeKvGot(answer.body)?.value ?? [])}`.split(' ')
    })
    const acknowledged = [...this.#acknowledged]
    await this.#expect('carrier', SETTLE_MS_MAX, () => (log === null ? 'a read waits' : null))
    if (log === null) return
    const written = new Set<string>(log)
    if (written.size < (log as string[]).length) wrong('acknowledged', 'a write ran twice')
    const lost = acknowledged.find((number) => !written.has(`${number}`))
    if (lost !== undefined) wrong('acknowledged', `write ${lost} is lost`)
  }

  #logged({ options: { name } }: SimMachine, event: string, fields: object): void {
    const { reason, carrier } = fields as Record<string, unknown>
    const what = (): string => `${name}: ${event} ${JSON.stringify(fields)}`
    this.#world.tell(what)
    if (event === 'link.up') this.#world.count(`carrier clusters: links, ${carrier}`)
    if (event === 'link.refused' && reason !== 'handshake-timeout') wrong('refusal', what())
    if (event === 'election.started' && this.#forbidden !== 'nothing') wrong('election', what())
    if (event === 'link.down' && this.#forbidden === 'losses' && reason !== 'moved') {
      wrong('move', what())
    }
  }

  /** Starts the nodes that do not run, and waits until nothing is left to change. */
  async #settle(): Promise<void> {
    for (const machine of this.#machines) machine.start()
    let calmSinceMs = this.#world.timeline.nowMs
    await this.#expect('carrier', SETTLE_MS_MAX, () => {
      const { nowMs } = this.#world.timeline
      const isReady = this.#machines.every(({ process }) => process?.runtime?.readiness().ready)
      const why = this.#wrongLink() ?? (isReady && this.#leader ? null : 'a node is not ready')
      if (why !== null) calmSinceMs = nowMs
      return why ?? (nowMs - calmSinceMs < ELECTION_MS ? 'links do not stay' : null)
    })
  }

  /**
   * Null: all running nodes have links over the best carrier, all of them work, and no surplus
   * circuit is left.
   */
  #wrongLink(): string | null {
    const running = this.#machines.flatMap(({ process }) => process ?? [])
    let surplusEnds = 0
    for (const { index, hello } of running) {
      const { links = [], relaying } = this.#network.transportOf(index) ?? {}
      surplusEnds += 2 * (relaying?.circuits ?? 0)
      for (const other of running.filter((one) => one.index !== index)) {
        const found = links.find((link) => link.hello.bootId === other.bootId)?.carrier ?? 'no'
        const best = this.#network.carrierBetween(index, other.index)
        if (found !== best)
          return `${hello.name} has ${found} link to ${other.hello.name}, not ${best}`
        if (best === 'relayed') surplusEnds--
      }
    }
    return surplusEnds === 0 ? null : 'a relay has a surplus circuit'
  }

  /** Under load, `why` becomes null within this time. */
  async #expect(check: string, withinMs: number, why: () => string | null): Promise<void> {
    const { timeline, hasFailed } = this.#world
    const endMs = timeline.nowMs + withinMs
    for (let missing = why(); missing !== null && !hasFailed(); missing = why()) {
      if (timeline.nowMs >= endMs) throw new SimFailure('liveness', check, missing)
      await this.#load(REQUEST_MS)
    }
  }

  /** A request at any node in every REQUEST_MS while losses are forbidden, and fewer otherwise. */
  async #load(forMs: number): Promise<void> {
    const { timeline, dice, until, hasFailed } = this.#world
    for (let leftMs = forMs; leftMs > 0 && !hasFailed(); leftMs -= REQUEST_MS) {
      const { process } = dice.pick(this.#machines)
      const isDue = this.#forbidden === 'losses' || dice.below(5) === 0
      if (isDue && process?.runtime?.replica != null) this.#ask(process)
      await until(timeline.nowUs + 1000 * REQUEST_MS, () => false)
    }
  }

  #ask(process: SimProcess): void {
    const { timeline, dice } = this.#world
    const number = dice.below(4) === 0 ? null : ++this.#writes
    let request = READ
    if (number !== null) {
      const name = { client: 0, number, accepted: process.runtime?.timeMoves() ?? 0 }
      const { command } = keyedCommand(name, encodeOperation('append', 'log', ` ${number}`, null))
      request = { type: 'command', command, timeoutMs: 5000 }
    }
    let isAnswered = false
    process.request(request, ({ ok }) => {
      isAnswered = ok
      if (ok && number !== null) this.#acknowledged.push(number)
    })
    if (this.#forbidden !== 'losses') return
    timeline.after(1000 * ANSWER_MS_MAX, () => {
      if (isAnswered || this.#forbidden !== 'losses') return
      wrong('move', `${process.hello.name} has not answered a ${request.type} in time`)
    })
  }
}
