/**
 * Liveness of the client library while a minority is broken and stays broken. Clients sit at the
 * leader and at a broken node, call and watch without a pause, and must find the working majority
 * within the bounds of docs/internals/simulation.md.
 */
import { type Client, connect } from '../../../client/client.ts'
import { Dice } from '../../../node/testing/dice.ts'
import type { SimMachine } from '../../../node/testing/sim-machine.ts'
import type { SimNetwork } from '../../../node/testing/sim-network.ts'
import { RaftError } from '../../../protocol/errors.ts'
import { SimFailure, wrong } from '../failure.ts'
import {
  type MinorityFault,
  planMinorityFault,
  raftOf,
  strikeMinority,
} from '../faults/minority-faults.ts'
import type { SimOptions } from '../options.ts'
import { App } from './app.ts'
import { pause } from './app-context.ts'
import { AppLinks, type LinkWorld } from './app-links.ts'
import { type NodeStream, streamAt } from './node-stream.ts'

export interface ProgressWorld extends LinkWorld {
  readonly network: SimNetwork
  /** Lets the world live until then, or until it has failed. */
  readonly until: (atUs: number) => Promise<void>
  readonly failed: (error: unknown) => void
  readonly hasFailed: () => boolean
  /** The majority may forget changes while a watch is still allowed to wait at a broken node. */
  readonly hasShortHistory?: boolean
}

/** How long a call or a change for a watch may wait while the majority works. */
const SERVED_MS_MAX = 500
/**
 * How long a watch may stay at a node that is cut off, in election timeouts, and at one that is
 * frozen.
 */
const CUT_ELECTIONS_MAX = 3
const FROZEN_MS_MAX = 3000
/**
 * How long a caller of a lock may wait for its turn behind one other. A claim whose answer was lost
 * must expire first.
 */
const TURN_MS_MAX = 4000
const LOCK_TTL_MS = 1000
/**
 * How long the majority may take until it works without interruption. It may have to fetch a
 * snapshot.
 */
const MAJORITY_MS_MAX = 60_000
const LOOK_MS = 50
const CALL_PAUSE_MS = 100
const KEY = 'progress'

/** The bounds are for a disk that takes no longer than this. */
const DISK_US = 1000

/**
 * The last phase of a world with applications, if a minority can fail there and the state has room.
 */
export async function checkProgress(
  { seed, apps, maxStateBytes }: SimOptions,
  world: Omit<ProgressWorld, 'dice'> & {
    readonly count: (what: string) => void
    readonly tell: (text: () => string) => void
  },
): Promise<void> {
  if (world.hasFailed() || apps === null || maxStateBytes !== null) return
  const dice = new Dice(seed ^ 0x9209)
  const fault = planMinorityFault(world.machines, dice)
  if (fault === null) return
  world.count('progress: a minority stays broken')
  world.tell(() => `FAULT soon, and for good: ${fault.description}`)
  for (const { mood } of world.machines) mood.writeUsMin = mood.writeUsMax = DISK_US
  const { hasShortHistory } = apps
  await new ProgressCheck({ ...world, dice, hasShortHistory }, fault).run()
}

export class ProgressCheck {
  readonly #world: ProgressWorld
  readonly #fault: MinorityFault
  readonly #links: AppLinks
  readonly #apps: App[] = []
  /** Since when each client has waited for its open call. */
  readonly #callsMs = new Map<string, number>()
  /** Since when each caller has waited for the lock. */
  readonly #turnsMs = new Map<string, number>()
  /** The highest count that each watch has reported. */
  readonly #watched = new Map<string, number>()
  /** When each count was acknowledged. */
  readonly #acknowledgedMs = new Map<number, number>()
  /** The log of the majority's leader at the last look. */
  #before = { lastIndex: 0, commitIndex: 0 }

  constructor(world: ProgressWorld, fault: MinorityFault) {
    this.#world = world
    this.#fault = fault
    this.#links = new AppLinks(world, false)
  }

  /** The fault is not healed. Throws SimFailure. */
  async run(): Promise<void> {
    const { timeline, network, dice, until, hasFailed } = this.#world
    const { victims, majority, manner } = this.#fault
    const nodes = [...victims, ...majority]
    for (const followLeader of [true, false]) {
      const place = followLeader ? 'the leader' : 'a broken node'
      const start = { nodes, followLeader }
      this.#start(`a caller at ${place}`, start, (db, name) => this.#call(db, name))
      this.#start(`a watch at ${place}`, start, (db, name) => this.#watch(db, name))
      this.#start(`a caller of a lock at ${place}`, start, (db, name) => this.#lock(db, name))
    }
    const stream = this.#startStream()
    await until(timeline.nowUs + dice.between(1_000_000, 2_000_000))
    strikeMinority(network, this.#fault)
    const struckMs = timeline.nowMs
    const stayMs = manner === 'frozen' ? FROZEN_MS_MAX : CUT_ELECTIONS_MAX * electionMsOf(victims)
    let workingMs = struckMs
    while (!hasFailed()) {
      await until(timeline.nowUs + LOOK_MS * 1000)
      const { nowMs } = timeline
      if (!this.#majorityWorks()) workingMs = nowMs
      if (workingMs > struckMs + MAJORITY_MS_MAX) this.#late('the majority does not work')
      if (nowMs - workingMs <= SERVED_MS_MAX) continue
      this.#checkCalls()
      if (nowMs > struckMs + stayMs) this.#checkWatches(stream)
      const calmMs = Math.max(workingMs, struckMs + stayMs)
      if (nowMs <= calmMs + TURN_MS_MAX) continue
      for (const [name, sinceMs] of this.#turnsMs) {
        if (nowMs - sinceMs > TURN_MS_MAX) this.#late(`${name} does not get its turn`)
      }
      break
    }
    for (const app of this.#apps) app.kill()
  }

  /**
   * All of it follows one leader, and has committed and applied what was there at the last look.
   */
  #majorityWorks(): boolean {
    const rafts = this.#fault.majority.flatMap((machine) => raftOf(machine) ?? [])
    const leader = rafts.find(({ termCommitted }) => termCommitted)
    if (leader === undefined) return false
    const { lastIndex, commitIndex } = this.#before
    this.#before = { lastIndex: leader.log.lastIndex, commitIndex: leader.log.commitIndex }
    return (
      leader.log.commitIndex >= lastIndex &&
      rafts.every((raft) => raft.leader === leader.self && raft.log.appliedIndex >= commitIndex)
    )
  }

  #checkCalls(): void {
    for (const [name, sinceMs] of this.#callsMs) {
      if (this.#isOld(sinceMs)) this.#late(`${name} gets no answer`)
    }
  }

  #checkWatches(stream: NodeStream | null): void {
    for (const [name, seen] of this.#watched) this.#checkSeen(name, seen)
    if (stream === null || stream.error !== null) return
    this.#checkSeen('a stream at a broken node', countOf(stream.last?.item.value))
  }

  #checkSeen(name: string, seen: number): void {
    for (const [count, atMs] of this.#acknowledgedMs) {
      if (count > seen && this.#isOld(atMs)) this.#late(`${name} is silent`)
    }
  }

  /**
   * The library leaves a node that knows no leader, so only a stream shows whether the node itself
   * ends its watches. Returns null for a frozen node, which cannot end them, and for one that still
   * receives entries, which may lag without ending them.
   */
  #startStream(): NodeStream | null {
    const { victims, manner } = this.#fault
    const service = victims[0]?.process?.runtime
    if (!service || manner === 'frozen' || manner === 'outbound') return null
    return streamAt(service, this.#world.timeline, new TextEncoder().encode(KEY), 0)
  }

  #isOld(sinceMs: number): boolean {
    return this.#world.timeline.nowMs - sinceMs > SERVED_MS_MAX
  }

  #late(what: string): never {
    throw new SimFailure('liveness', 'progress', `${what}: ${this.#fault.description}`)
  }

  #start(
    name: string,
    { nodes, followLeader }: { nodes: readonly SimMachine[]; followLeader: boolean },
    work: (db: Client, name: string) => Promise<void>,
  ): void {
    const { timeline, failed } = this.#world
    const app = new App(name, { clockPpm: 1_000_000, sleeps: false }, this.#world)
    this.#apps.push(app)
    const urls = nodes.map(({ options }) => `ws://${options.name}`)
    const WebSocket = this.#links.socketClass(app)
    const live = async (): Promise<void> => {
      try {
        const options = { WebSocket, followLeader, timeoutMs: 2 * MAJORITY_MS_MAX }
        await work(await connect(urls, options), name)
      } catch (error) {
        if (!(error instanceof RaftError)) throw error
        this.#late(`${name} fails with ${error.code} (${error.message})`)
      }
    }
    timeline.after(0, () => void live().catch(failed), app)
  }

  async #call(db: Client, name: string): Promise<void> {
    const { timeline, dice } = this.#world
    for (;;) {
      this.#callsMs.set(name, timeline.nowMs)
      if (dice.below(3) === 0) await db.get(KEY)
      else await this.#count(db)
      this.#callsMs.delete(name)
      await pause(dice.between(1, 2 * CALL_PAUSE_MS))
    }
  }

  async #lock(db: Client, name: string): Promise<void> {
    const { timeline, dice } = this.#world
    for (;;) {
      this.#turnsMs.set(name, timeline.nowMs)
      const work = () => pause(dice.between(1, CALL_PAUSE_MS))
      await db.lock(KEY, work, { ttlMs: LOCK_TTL_MS }).catch((error) => {
        if (!(error instanceof RaftError) || error.code !== 'lock-lost') throw error
      })
    }
  }

  async #count(db: Client): Promise<void> {
    try {
      const { value } = await db.increment(KEY)
      if (this.#acknowledgedMs.has(value)) wrong('counted', `two increments give ${value}`)
      this.#acknowledgedMs.set(value, this.#world.timeline.nowMs)
    } catch (error) {
      // In some worlds a session lives for a second. This is an answer of the majority too.
      if (!(error instanceof RaftError) || error.code !== 'session-expired') throw error
    }
  }

  async #watch(db: Client, name: string): Promise<void> {
    this.#watched.set(name, 0)
    for (;;) {
      try {
        return await this.#follow(db, name)
      } catch (error) {
        const isForgotten = error instanceof RaftError && error.code === 'compacted'
        if (!isForgotten || !this.#world.hasShortHistory) throw error
      }
    }
  }

  async #follow(db: Client, name: string): Promise<void> {
    for await (const { value, isInitial } of db.watch({ key: KEY }, { initial: true })) {
      const count = countOf(value)
      const seen = this.#watched.get(name) ?? 0
      if (!isInitial && count !== seen + 1) wrong('watch', `${name} hears ${count} after ${seen}`)
      this.#watched.set(name, count)
    }
  }
}

function countOf(value: Uint8Array | undefined): number {
  return Number(new TextDecoder().decode(value))
}

/** In true time, by the slowest of their clocks. */
function electionMsOf(machines: readonly SimMachine[]): number {
  return Math.max(...machines.map(({ options }) => (options.electionMs * 1e6) / options.clockPpm))
}
