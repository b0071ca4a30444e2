/**
 * The cluster of a scenario: production nodes on simulated machines, with clients, safety checks
 * and a journal of events. Links and disks are slow, so that the simulator page can show messages
 * in transit and entries that wait for the disk.
 */
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { RuntimeLimits } from '../../runtime/parts.ts'
import type { PeerFrame } from '../../transport/transport.ts'
import { Dice } from '../dice.ts'
import type { MachineHooks } from '../sim-machine.ts'
import { CALM, SimNetwork } from '../sim-network.ts'
import type { EndpointOwner } from '../sim-transport.ts'
import { Timeline } from '../timeline.ts'
import { Clients } from './clients.ts'
import { FAULTS, type Verb } from './faults.ts'
import { Journal } from './journal.ts'
import { Safety } from './safety.ts'
import { StageNode } from './stage-node.ts'

export const ELECTION_MS = 600
const WEATHER = { ...CALM, delayUsMin: 32_000, delayUsMax: 44_000 }
/**
 * The nodes' limits: they take snapshots early, keep all uncompacted entries in memory for display,
 * and expire no session within a run.
 */
const LIMITS = {
  snapshotEntries: 100,
  snapshotTailEntries: 40,
  snapshotLogShare: 0,
  appliedBytesMax: Number.POSITIVE_INFINITY,
  sessionTtlMs: 3_600_000,
}

export interface StageOptions {
  readonly seed: number
  readonly nodes: number
  readonly limits?: Partial<RuntimeLimits> | undefined
}

/** A message on its way. The times are those of the timeline. */
export interface Flight {
  readonly from: StageNode
  readonly to: StageNode
  readonly frames: readonly PeerFrame[]
  readonly sentUs: number
  readonly dueUs: number
}

export class Stage {
  readonly timeline = new Timeline()
  readonly nodes: StageNode[] = []
  readonly journal = new Journal(() => this.nowMs)
  readonly safety = new Safety()
  readonly clients: Clients
  /**
   * The scenario's time in whole ms. Playback may reset it to 0 once the cluster has formed, so it
   * can differ from `timeline.nowMs`.
   */
  nowMs = 0
  /** Rises by one when a message is sent, and again when it arrives. */
  messageEvents = 0
  readonly #options: StageOptions
  readonly #dice: Dice
  readonly #network: SimNetwork
  #flights: Flight[] = []
  #trafficHash = 0

  constructor(options: StageOptions) {
    this.#options = options
    this.#dice = new Dice(options.seed)
    this.#network = new SimNetwork(this.timeline, new Dice(this.#dice.next()), WEATHER, {
      recode: null,
      carried: (from, to, frames, dueUs) => {
        const sentUs = this.timeline.nowUs
        this.#carried({ from: this.#nodeOf(from), to: this.#nodeOf(to), frames, sentUs, dueUs })
      },
      arrived: () => this.messageEvents++,
    })
    this.#network.rttMs = (WEATHER.delayUsMin + WEATHER.delayUsMax) / 1000
    this.clients = new Clients(this, new Dice(this.#dice.next()))
    while (this.nodes.length < options.nodes) this.addNode().machine.start()
  }

  /** The node with the highest term among those that believe they lead. */
  get leader(): StageNode | null {
    const leaders = this.nodes.filter(({ role }) => role === 'leader')
    return leaders.sort((one, other) => other.term - one.term)[0] ?? null
  }

  /** Every node that is up has saved and applied the leader's whole log. No client waits. */
  get isSettled(): boolean {
    const { leader } = this
    if (leader === null || !this.clients.areIdle) return false
    const hasAll = ({ stableIndex, raft }: StageNode): boolean =>
      stableIndex === leader.lastIndex && raft?.log.appliedIndex === leader.lastIndex
    return this.nodes.every((node) => !node.isUp || hasAll(node))
  }

  get flights(): Flight[] {
    return this.#flights.filter(({ from, dueUs }) => from.isUp && dueUs > this.timeline.nowUs)
  }

  /**
   * A hash of the time, sender, receiver and kind of every message so far, and of every byte on the
   * disks.
   */
  fingerprint(): string {
    const hash = createHash('sha256').update(String(this.#trafficHash))
    for (const { machine } of this.nodes) {
      for (const path of machine.disk.paths())
        hash.update(path).update(machine.disk.rot(path) ?? '')
    }
    return hash.digest('hex').slice(0, 12)
  }

  others(...these: readonly StageNode[]): StageNode[] {
    return this.nodes.filter((node) => !these.includes(node))
  }

  /** Lets one millisecond pass. */
  tick(): void {
    this.nowMs++
    this.timeline.runUntil(this.timeline.nowUs + 1000)
    this.clients.tick()
  }

  apply(verb: Verb, ...nodes: readonly StageNode[]): void {
    const fault = FAULTS[verb]
    for (const node of nodes) {
      if (!fault.applies(node, this)) continue
      this.journal.write(fault.isHarm ? 'harm' : 'repair', `${node.name} ${fault.told}`)
      fault.apply(node, this)
    }
  }

  /** Adds a machine, without starting its node. */
  addNode(): StageNode {
    const { nodes: expect, limits } = this.#options
    const index = this.nodes.length
    const world = { timeline: this.timeline, network: this.#network, hooks: this.#hooks }
    const node = new StageNode(world, new Dice(this.#dice.next()), {
      index,
      name: `n${index + 1}`,
      expect,
      mayFound: index < expect,
      heartbeatMs: 100,
      electionMs: ELECTION_MS,
      autopilot: { maxVoters: 5, replaceAfterMs: 600_000, admit: 'auto' },
      limits: { ...LIMITS, ...limits },
      clockPpm: this.#dice.between(999_000, 1_001_000),
      // Inputs are handled without delay, so that the page never shows a node between an input and
      // its effects.
      turnUs: 0,
    })
    this.nodes.push(node)
    this.setApart(node, false)
    return node
  }

  isCut(from: StageNode, to: StageNode): boolean {
    return this.#network.isCut(from.machine.index, to.machine.index)
  }

  /** Cuts or restores the connection in one direction only. */
  setCut(from: StageNode, to: StageNode, isCut: boolean): void {
    if (isCut === this.isCut(from, to)) return
    this.#network[isCut ? 'cut' : 'mend'](from.machine.index, to.machine.index)
  }

  setApart(node: StageNode, isApart: boolean): void {
    node.isApart = isApart
    for (const other of this.others(node)) {
      this.setCut(node, other, other.isApart !== isApart)
      this.setCut(other, node, other.isApart !== isApart)
    }
  }

  readonly #hooks: MachineHooks = {
    turned: (process) => {
      this.safety.check(this.#nodeOf(process))
      this.journal.look(this.#nodeOf(process), this.nodes)
    },
    log: (process, _level, event, fields) =>
      this.journal.logged(this.#nodeOf(process), event, fields),
    ended: (process) => {
      const node = this.#nodeOf(process)
      node.endedRaft = process.runtime?.replica?.raft ?? node.endedRaft
      this.journal.look(node, this.nodes)
    },
    fatal: (process, code) =>
      this.journal.write('harm', `${this.#nodeOf(process).name} stops: ${code}`),
    refused: ({ options }, { message }) => {
      this.safety.violation ??= `${options.name} cannot start: ${message}`
    },
    crashed: ({ machine }, error) => {
      this.safety.violation ??= `${machine.options.name} crashed: ${error}`
      machine.kill('killed')
    },
  }

  #nodeOf({ index }: EndpointOwner): StageNode {
    return this.nodes[index] as StageNode
  }

  #carried(flight: Flight): void {
    const { from, to, frames, sentUs, dueUs } = flight
    const kinds = frames.map((frame) => (frame.type === 'raft' ? frame.message : frame).type)
    this.#trafficHash = crc32(
      `${sentUs} ${dueUs} ${from.name} ${to.name} ${kinds}`,
      this.#trafficHash,
    )
    this.#flights = [...this.flights, flight]
    this.messageEvents++
  }
}
