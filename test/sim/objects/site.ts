/**
 * The machines of a cluster that stores objects, with their chunk disks, their network and the
 * oracle that watches them.
 */
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { type MachineHooks, SimMachine } from '../../../node/testing/sim-machine.ts'
import { CALM, type NetworkHooks, SimNetwork } from '../../../node/testing/sim-network.ts'
import type { Notes } from '../../../objects/host.ts'
import { App } from '../apps/app.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { SimFailure } from '../failure.ts'
import { SimChunkDisk } from './chunk-disk.ts'
import { checkClaims } from './claims.ts'
import { ObjectNode, type ObjectOptions } from './object-node.ts'
import { Oracle } from './oracle.ts'

const LOOK_MS = 500
const MIB = 1024 * 1024

export interface Server {
  readonly name: string
  readonly machine: SimMachine
  readonly disk: SimChunkDisk
  readonly notes: Notes
  /** The value of its `--zone`. */
  readonly zone: string | null
  /** The object store of its running process. */
  node: ObjectNode | null
  /** Whether its removal was ever asked for. Such a request may take effect at any later time. */
  isDoomed: boolean
}

export class Site {
  /** How many troubles have begun. */
  troubles = 0
  readonly world: BusyWorld
  readonly network: SimNetwork
  readonly oracle: Oracle
  readonly options: ObjectOptions
  /** The process that injects faults and plays the operator. */
  readonly director: App
  readonly #all: Server[] = []
  readonly #founders: number
  readonly #isSteady: boolean
  /** The letter at each machine's index is its zone. */
  readonly #zones: string

  /** With `steady` there are three members on a fast network with these hooks, to count steps. */
  constructor(
    world: BusyWorld,
    { hasZones, isAlone, steady }: { hasZones: boolean; isAlone: boolean; steady?: NetworkHooks },
  ) {
    this.#isSteady = steady !== undefined
    const { timeline, dice, count } = world
    this.world = world
    this.director = new App('director', { clockPpm: 1_000_000, sleeps: false }, world)
    // Member streams need the order of a real link, so no frame is lost, repeated or overtaken.
    const weather = { ...CALM, delayUsMax: steady ? CALM.delayUsMin : dice.magnitude(500, 20_000) }
    this.network = new SimNetwork(timeline, dice, weather, steady ?? { recode: null })
    this.network.isDistant = weather.delayUsMax >= 8000
    this.oracle = new Oracle(count)
    this.options = {
      replaceAfterMs: dice.pick([3000, 6000, 600_000]),
      repairAfterMs: dice.pick([null, 9000, 600_000]),
      restorePointsShare: 50,
      zone: null,
      capacity: null,
      repairBytesPerSecond: dice.pick([2, 32]) * MIB,
      scrubIntervalMs: dice.pick([20_000, 40_000]),
    }
    this.#zones = hasZones ? dice.pick(['aabab', 'abbaa', 'aaabb', 'abcab', 'abaaa']) : ''
    this.#founders = isAlone ? 1 : steady ? 3 : dice.pick([3, 3, 4, 5])
    while (this.#all.length < this.#founders) this.add()
  }

  /** The machines that were not removed. */
  get servers(): Server[] {
    return this.#all.filter(({ name }) => this.oracle.disks.has(name))
  }

  /** The running members. */
  get nodes(): ObjectNode[] {
    return this.servers.flatMap(({ name, node }) =>
      node && this.oracle.idOf(name) !== 0 ? node : [],
    )
  }

  /** Returns what a running node has still to answer, or null. */
  get unfinished(): string | null {
    const busy = this.servers.find(({ node }) => node?.unfinished !== undefined)
    return busy === undefined ? null : `a ${busy.node?.unfinished} at ${busy.name} has not ended`
  }

  get leader(): Server | undefined {
    return this.servers.find(({ node }) => node?.process.runtime?.isLeader)
  }

  /** Starts a new machine, which the autopilot admits. */
  add({ away = false } = {}): Server {
    const { timeline, dice } = this.world
    const index = this.#all.length
    const name = `n${index + 1}`
    const machine = new SimMachine({ timeline, network: this.network, hooks: this.#hooks }, dice, {
      ...{ index, name, expect: this.#founders, mayFound: index < this.#founders },
      ...{
        heartbeatMs: 200,
        electionMs: 1000,
        turnUs: 10,
        clockPpm: dice.between(999_000, 1_001_000),
      },
      // The autopilot removes nobody, because its removals do not check for last copies.
      autopilot: { maxVoters: 5, replaceAfterMs: 3_600_000, admit: 'auto', away },
      limits: { snapshotEntries: 100, snapshotLogShare: 0, snapshotTailEntries: 20 },
      ...(this.#isSteady && { limits: {}, segmentBytes: 16 * MIB }),
      makeStateMachine: () => new KvMachine(),
    })
    if (this.#isSteady) machine.mood.writeUsMax = machine.mood.writeUsMin
    const disk = new SimChunkDisk(dice, (path) => {
      this.world.tell(() => `${name} deletes ${path}`)
      // The node would catch an exception, and try again.
      this.#judge(() => this.oracle.checkRemoval(name, path))
    })
    this.oracle.disks.set(name, disk)
    disk.sizeBytes = dice.pick([4, 4, 12]) * 2 ** 40
    disk.threads = index % 2 === 0 ? 32 : 4
    const zone = this.#zones[index % 5] ?? null
    this.#all.push({
      name,
      machine,
      disk,
      zone,
      notes: { scrubbed: undefined },
      node: null,
      isDoomed: false,
    })
    machine.start()
    return this.#all[index] as Server
  }

  kill({ machine, disk }: Server, how: 'killed' | 'powerCut'): void {
    if (machine.process === null) return
    machine.kill(how)
    disk.detach(how)
  }

  /** Lets time pass, and checks the copies meanwhile. */
  async wait(ms: number): Promise<void> {
    const { until, timeline, hasFailed } = this.world
    for (let leftMs = ms; leftMs > 0 && !hasFailed(); leftMs -= LOOK_MS) {
      await until(timeline.nowUs + 1000 * Math.min(leftMs, LOOK_MS), () => false)
      this.oracle.checkCopies()
      checkClaims(this)
    }
  }

  /** Waits until `why` returns null. */
  async expect(check: string, withinMs: number, why: () => string | null): Promise<void> {
    const { timeline, hasFailed } = this.world
    const endMs = timeline.nowMs + withinMs
    for (let missing = why(); missing !== null && !hasFailed(); missing = why()) {
      if (timeline.nowMs >= endMs) throw new SimFailure('liveness', check, missing)
      await this.wait(LOOK_MS)
    }
  }

  #judge(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.world.failed(error)
    }
  }

  readonly #hooks: MachineHooks = {
    crashed: (_process, error) => this.world.failed(error),
    turned: (process) => this.oracle.observe(process),
    streams: (process, transport) => {
      const server = this.#all[process.index] as Server
      const { disk, notes, zone } = server
      server.node = new ObjectNode(this.world, {
        process,
        transport,
        disk,
        notes,
        options: { ...this.options, zone },
      })
      return server.node.streams
    },
    ended: ({ index }) => {
      const server = this.#all[index] as Server
      server.node?.app.kill()
      server.node = null
    },
    log: ({ machine }, _level, event, fields) =>
      this.world.tell(() => `${machine.options.name}: ${event} ${JSON.stringify(fields)}`),
  }
}
