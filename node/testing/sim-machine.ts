/**
 * A machine with a disk, and the process of a node that runs on it: the production runtime,
 * founding, replica, clock, log and identity over simulated time, network and disk. A process can
 * be killed at any effect, lose its power, stand still or be slow. It must never add behaviour of
 * its own: it differs from node.ts only in the source of time, links and bytes.
 */

import { plain } from '../../base/pure/advice.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { FEATURE_LEVEL } from '../members/feature-level.ts'
import { INVITE_ONLY_ACCESS } from '../members/member-secret.ts'
import { type PeerId, peerIdOf } from '../raft/types.ts'
import { type Clock, startClock, type Timers, wakeIn } from '../runtime/clock.ts'
import type { RuntimeLimits, RuntimeParts } from '../runtime/parts.ts'
import { Runtime } from '../runtime/runtime.ts'
import type { ServiceAnswer, ServiceRequest } from '../service.ts'
import type { StateMachine } from '../state/machine.ts'
import { type Identity, openIdentity } from '../storage/identity.ts'
import { storageIn } from '../storage/open-storage.ts'
import type { LogStorage } from '../storage/storage.ts'
import type { Hello, Transport } from '../transport/transport.ts'
import type { Dice } from './dice.ts'
import { type DiskFate, type Fate, SimDisk } from './sim-disk.ts'
import type { SimNetwork } from './sim-network.ts'
import type { EndpointOwner } from './sim-transport.ts'
import type { Event, Timeline } from './timeline.ts'

export const DATA_DIRECTORY = '/data'
/** Segments are small, so that a short run uses many of them. */
const SEGMENT_BYTES = 16 * 1024
/** The wall-clock time at which virtual time begins. It is for display only. */
const EPOCH_MS = Date.UTC(2026, 0, 1)
/**
 * The machine's swap space. With it even a machine with tiny memory can start, so that a few writes
 * are enough to reach its memory limit.
 */
const SWAP_BYTES = 2 ** 30
/** How long a removed node takes to stop. */
const STOP_US = 100_000
const HAND_OVER_US_MAX = 1_500_000

/** A disk's failure rates and latency. The test or scenario may change them at any time. */
export interface DiskMood {
  /** Chance that an operation fails with an I/O error, parts per million. */
  ioPpm: number
  /** Chance that there is no space for an operation, parts per million. */
  fullPpm: number
  /**
   * The range of durations of a background operation, such as a write with its fdatasync, in
   * microseconds.
   */
  writeUsMin: number
  writeUsMax: number
  /** Extra time that the next successful background operation takes, once. */
  hangUs: number
}

export interface MachineOptions {
  readonly index: number
  readonly name: string
  readonly expect: number
  /**
   * Whether the node may found a cluster. If false it can only join one, like a node that came by
   * invitation.
   */
  readonly mayFound: boolean
  readonly inviteClusterId?: string | null
  /** @internal Whether the topic alone admits nothing to a cluster that this node founds. */
  readonly isInviteOnly?: boolean
  readonly heartbeatMs: number
  readonly electionMs: number
  /**
   * The autopilot's settings. Without them there is no autopilot, and members change only on
   * request.
   */
  readonly autopilot?: RuntimeParts['autopilot']
  readonly limits?: Partial<RuntimeLimits>
  /** The settings of the cluster, if this node founds one. */
  readonly settings?: Readonly<Record<string, number>>
  /** The size of a log segment; default 16 KiB. */
  readonly segmentBytes?: number
  readonly makeStateMachine: () => StateMachine
  /**
   * Supplies measurements of the process. Without this option, members do not exchange the reports
   * that the diagnosis needs.
   */
  readonly gauges?: RuntimeParts['gauges']
  /**
   * The speed of the machine's clock, in parts per million of virtual time: 1,000,000 means no
   * drift.
   */
  readonly clockPpm: number
  /** The delay from an input to the turn that handles it, in microseconds. */
  readonly turnUs: number
}

interface KeyPair {
  readonly publicKey: Uint8Array
  readonly secretKey: Uint8Array
}

/** Callbacks through which the test or scenario observes the simulated machines. */
export interface MachineHooks {
  /** A process handled the inputs of a turn. */
  turned?(process: SimProcess): void
  /** Called at each crash point: around a disk operation, and before a send or an answer. */
  boundary?(process: SimProcess, name: string): void
  /** The node's code threw an unexpected exception. */
  crashed(process: SimProcess, error: unknown): void
  /** The process has ended, for whatever reason. */
  ended?(process: SimProcess): void
  /** The node ended itself. */
  fatal?(process: SimProcess, code: string, message: string): void
  /** The node refused to start. */
  refused?(machine: SimMachine, error: StorageError): void
  /** May wrap the log storage, to observe what is saved. */
  watchLog?(process: SimProcess, how: 'create' | 'open', log: LogStorage): LogStorage
  log?(process: SimProcess, level: string, event: string, fields: object): void
  /** Returns the receiver of the frames of byte streams between members (member-streams.ts). */
  streams?(process: SimProcess, transport: Transport): NonNullable<RuntimeParts['streams']>
}

export interface World {
  readonly timeline: Timeline
  readonly network: Pick<SimNetwork, 'died' | 'stalled'> & {
    createTransport(process: SimProcess): Transport
  }
  readonly hooks: MachineHooks
}

export class SimMachine {
  readonly options: MachineOptions
  readonly world: World
  readonly dice: Dice
  readonly disk: SimDisk
  readonly mood: DiskMood = { ioPpm: 0, fullPpm: 0, writeUsMin: 100, writeUsMax: 400, hangUs: 0 }
  process: SimProcess | null = null
  /** The founding options for the next start. */
  mayFound: boolean
  expect: number
  /** The key pair of the last identity that was created on this machine. */
  #keys: KeyPair | null = null
  #keepsKeys = false
  /** Why the last start was refused. */
  refusal: StorageError | null = null
  starts = 0
  /** The offset that is added to this machine's wall clock, to simulate clock skew. */
  wallShiftMs = 0
  /** The memory for the next start, or null if it is unlimited. It needs `gauges`. */
  memoryBytes: number | null = null

  constructor(world: World, dice: Dice, options: MachineOptions) {
    this.world = world
    this.options = options
    this.dice = dice
    this.disk = new SimDisk(dice)
    this.mayFound = options.mayFound
    this.expect = options.expect
  }

  get index(): number {
    return this.options.index
  }

  /**
   * Starts a process if there is none. Returns whether one is alive afterwards. If a StorageError
   * prevented the start, `refusal` holds it.
   */
  start(): boolean {
    if (this.process !== null) return true
    this.refusal = null
    this.starts++
    const process = new SimProcess(this)
    this.process = process
    try {
      process.boot()
    } catch (error) {
      // A process that was killed while it booted has not refused to start, so its exception is
      // ignored.
      if (this.process !== process) return false
      process.end()
      this.disk.detach('killed')
      if (!(error instanceof StorageError)) {
        this.world.hooks.crashed(process, error)
        return false
      }
      this.refusal = error
      this.world.hooks.refused?.(this, error)
    }
    return this.process !== null
  }

  /** Erases the disk. The next start makes a new node; with `keepKey` it has the old key. */
  wipe(keepKey: boolean): void {
    this.kill('killed')
    this.disk.erase('')
    this.#keepsKeys = keepKey
  }

  /**
   * Returns the key pair for a new identity: the old one after `wipe(true)`, otherwise a fresh one.
   */
  makeKeyPair(): KeyPair {
    const kept = this.#keepsKeys ? this.#keys : null
    this.#keys = kept ?? keyPair(this.dice.hex(64), this.dice.hex(64))
    return this.#keys
  }

  /** kill -9. With `powerCut` the machine loses power, and its peers see no closed link. */
  kill(how: 'killed' | 'powerCut'): void {
    const { process } = this
    if (process === null) return
    process.end()
    this.disk.detach(how)
    this.world.network.died(this.index, how === 'powerCut')
  }
}

export class SimProcess implements EndpointOwner {
  readonly machine: SimMachine
  readonly bootId: string
  readonly #timeline: Timeline
  #runtime: Runtime | null = null
  #identity: Identity | null = null
  #transport: Transport | null = null
  #clock: Clock | null = null
  #isAlive = true
  #isPaused = false
  #backlog: (() => void)[] = []
  /** An extra delay for every event scheduled with `later`: timers, turns and disk operations. */
  slowUs = 0
  /**
   * Simulates an embedding program that blocks each event-loop turn for this long: every event
   * waits for the next multiple of this time.
   */
  busyUs = 0
  /**
   * The process is killed, or told to stop, after this many further crash points (calls of
   * `boundary`).
   */
  armed: { effects: number; how: 'killed' | 'powerCut' | 'stopped' } | null = null

  constructor(machine: SimMachine) {
    this.machine = machine
    this.bootId = machine.dice.hex(16)
    this.#timeline = machine.world.timeline
  }

  get index(): number {
    return this.machine.index
  }

  get isAlive(): boolean {
    return this.#isAlive
  }

  get isRunning(): boolean {
    return this.#isAlive && !this.#isPaused
  }

  /** Null until it has booted. */
  get runtime(): Runtime | null {
    return this.#runtime
  }

  get nodeKey(): string {
    return this.identity.record.publicKey
  }

  get storageId(): string {
    return this.identity.record.storageId
  }

  get peer(): PeerId {
    return peerIdOf(this)
  }

  get identity(): Identity {
    if (this.#identity === null) throw new Error('bug: asked before the identity was opened')
    return this.#identity
  }

  /**
   * The node's founding record (its pledge, and the cluster it is bound to), as stored on disk.
   * Null before the process has booted.
   */
  get foundingRecord(): Identity['record']['founding'] | null {
    return this.#identity?.record.founding ?? null
  }

  get clusterId(): string | null {
    return this.#identity?.record.clusterId ?? null
  }

  get hello(): Hello {
    const { publicKey, storageId, bootCounter, clusterId, name } = this.identity.record
    const { bootId } = this
    const urls = [`ws://${this.machine.options.name}`]
    const featureLevel = FEATURE_LEVEL
    return {
      nodeKey: publicKey,
      storageId,
      bootId,
      bootCounter,
      clusterId,
      name,
      featureLevel,
      urls,
      ...(this.machine.options.autopilot?.away && { isOftenAway: true }),
    }
  }

  // --- life --------------------------------------------------------------------------------------

  boot(): void {
    const { machine } = this
    const { disk, dice, options, world } = machine
    disk.attach(this.#fate())
    this.#identity = openIdentity(disk, DATA_DIRECTORY, {
      makeKeyPair: () => machine.makeKeyPair(),
      makeStorageId: () => Buffer.from(dice.hex(32), 'hex'),
      name: options.name,
    })
    if (!this.#isAlive) return
    this.#transport = world.network.createTransport(this)
    this.#runtime = this.#makeRuntime(this.#transport, this.#identity)
    const runtime = this.#runtime
    if (!this.#isAlive) return
    const transport = this.#transport
    runtime.whenStartCounted(() => transport.start(runtime))
    let swept = false
    this.later(dice.magnitude(10_000, 3_000_000), () => {
      swept = true
    })
    this.#clock = startClock(
      runtime.tickMs,
      (elapsedMs) => {
        runtime.discoverySwept(swept ? (this.#transport?.pendingDials ?? 1) : 1)
        runtime.tick(elapsedMs)
      },
      this.#timers(),
    )
  }

  /** Ends the process, so that none of its pending events runs. */
  end(): void {
    if (!this.#isAlive) return
    this.#isAlive = false
    this.#backlog = []
    if (this.machine.process === this) this.machine.process = null
    this.machine.world.hooks.ended?.(this)
  }

  pause(): void {
    if (!this.isRunning) return
    this.#isPaused = true
    this.machine.world.network.stalled(this.index)
  }

  /** Ends a pause, and runs the events that have waited meanwhile, in order. */
  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    const backlog = this.#backlog
    this.#backlog = []
    for (const [position, event] of backlog.entries()) {
      this.#timeline.after(position, event, this)
    }
  }

  /**
   * Simulates SIGTERM: transfers leadership, answers the waiting requests, closes the runtime and
   * ends the process.
   */
  stop(): void {
    const runtime = this.#runtime
    if (runtime === null || !this.isRunning) return
    const close = (): void => {
      runtime.close(() => {
        if (!this.#isAlive) return
        this.end()
        this.machine.disk.detach('killed')
        this.machine.world.network.died(this.index, false)
      })
      // Closing runs a last turn, which may commit entries.
      if (this.#isAlive) this.machine.world.hooks.turned?.(this)
    }
    if (runtime.isLeader && runtime.handOver()) this.later(HAND_OVER_US_MAX, close)
    else close()
  }

  // --- events and effects ------------------------------------------------------------------------

  run(event: () => void): void {
    const { busyUs } = this
    if (busyUs === 0) this.#runNow(event)
    else this.#timeline.after(busyUs - (this.#timeline.nowUs % busyUs), () => this.#runNow(event))
  }

  #runNow(event: () => void): void {
    if (!this.#isAlive) return
    if (this.#isPaused) {
      this.#backlog.push(event)
      return
    }
    try {
      event()
    } catch (error) {
      // A process that is killed at a crash point still runs to the end of the current event.
      // Exceptions after its death are ignored.
      if (this.#isAlive) this.machine.world.hooks.crashed(this, error)
    }
  }

  later(delayUs: number, run: () => void): Event {
    return this.#timeline.after(delayUs + this.slowUs, run, this)
  }

  boundary(name: string): boolean {
    if (!this.#isAlive) return false
    this.machine.world.hooks.boundary?.(this, name)
    const { armed } = this
    if (armed !== null && --armed.effects <= 0) {
      this.armed = null
      // A signal is handled only after the process has finished its current event.
      if (armed.how === 'stopped') this.later(0, () => this.stop())
      else this.machine.kill(armed.how)
    }
    return this.#isAlive
  }

  /**
   * A request of a client that is connected to this node. `answer` is never called after the
   * process has died.
   */
  request(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): void {
    this.run(() => {
      this.#runtime?.request(request, (given) => {
        if (this.boundary('answer')) answer(given)
      })
    })
  }

  // --- parts -------------------------------------------------------------------------------------

  #makeRuntime(transport: Transport, identity: Identity): Runtime {
    const { options, dice, disk, world } = this.machine
    const { hooks } = world
    const { gauges } = options
    const { memoryBytes } = this.machine
    const storage = storageIn(disk, DATA_DIRECTORY, {
      storageId: identity.record.storageId,
      segmentBytes: options.segmentBytes ?? SEGMENT_BYTES,
    })
    return new Runtime({
      identity,
      transport,
      openLog: (how) => {
        const log = storage.openLog(how)
        return hooks.watchLog?.(this, how, log) ?? log
      },
      openSnapshots: () => storage.openSnapshots(),
      ...(hooks.streams && { streams: hooks.streams(this, transport) }),
      machine: options.makeStateMachine(),
      founding: {
        bootId: this.bootId,
        expect: this.machine.expect,
        founders: null,
        mayFound: this.machine.mayFound,
        inviteClusterId: options.inviteClusterId ?? null,
        settings: { expect: this.machine.expect, ...options.settings },
        access: options.isInviteOnly ? INVITE_ONLY_ACCESS : undefined,
        random: (bound) => dice.below(bound),
        randomId: () => dice.hex(32),
      },
      urls: () => [`ws://${options.name}`],
      heartbeatMs: options.heartbeatMs,
      electionMs: options.electionMs,
      autopilot: options.autopilot ?? null,
      ...(options.limits === undefined ? {} : { limits: options.limits }),
      ...(gauges && { gauges }),
      ...(gauges &&
        memoryBytes !== null && {
          gauges: { ...gauges, sample: () => ({ ...gauges.sample(), memoryBytes }) },
          memory: () => ({ bytes: memoryBytes, swapBytes: SWAP_BYTES }),
        }),
      seed: dice.next(),
      defer: (run) => {
        this.later(options.turnUs, () => {
          run()
          if (this.#isAlive) hooks.turned?.(this)
        })
      },
      wakeIn: (delayMs, run) => wakeIn(delayMs, run, this.#timers()),
      turn: () => this.#clock?.turn(),
      nowMs: this.#timers().nowMs,
      wallClock: () => new Date(EPOCH_MS + this.#timeline.nowMs + this.machine.wallShiftMs),
      log: (level, event, fields = {}) => hooks.log?.(this, level, event, fields),
      fatal: (code, message) => {
        if (!this.#isAlive) return
        hooks.fatal?.(this, code, plain(message))
        // A node that has left or was removed shuts down gracefully, so what it has sent still
        // arrives.
        if (code !== 'left' && code !== 'removed') return this.machine.kill('killed')
        this.later(STOP_US, () => this.machine.kill('killed'))
      },
      admin: () =>
        Promise.reject(
          new Error(
            'a simulated node has no local admin operations, such as token and stop: use a real node for them',
          ),
        ),
      shown: { version: 'simulated', runtime: 'simulated', topic: 'simulated' },
    })
  }

  #fate(): DiskFate {
    const { mood, dice } = this.machine
    const fails = (): Fate | null => {
      if (dice.chance(mood.fullPpm)) return 'full'
      return dice.chance(mood.ioPpm) ? 'io' : null
    }
    return {
      background: () => {
        const failed = fails()
        if (failed !== null) return failed
        const hangUs = mood.hangUs
        mood.hangUs = 0
        return hangUs + dice.between(mood.writeUsMin, mood.writeUsMax)
      },
      immediate: () => fails() ?? 0,
      boundary: (name) => this.boundary(name),
      later: (delayUs, run) => {
        this.later(delayUs, run)
      },
    }
  }

  /** The process's own clock, a little fast or slow. */
  #timers(): Timers {
    const { clockPpm } = this.machine.options
    const trueUs = (ms: number): number => Math.max(1, Math.round((ms * 1_000_000_000) / clockPpm))
    return {
      nowMs: () => (this.#timeline.nowMs * clockPpm) / 1_000_000,
      every: (periodMs, run) => {
        const periodUs = trueUs(periodMs)
        // A paused process may already have an older timer event in its backlog, so only the newest
        // one counts.
        let newest = 0
        const arm = (delayUs: number): void => {
          const own = ++newest
          this.later(delayUs, () => {
            if (own !== newest) return
            arm(periodUs)
            run()
          })
        }
        arm(this.machine.dice.between(1, periodUs))
        return {
          refresh: () => arm(periodUs),
          stop: () => {
            newest++
          },
        }
      },
      once: (delayMs, run) => {
        const event = this.later(trueUs(delayMs), run)
        return () => {
          event.run = null
        }
      },
      afterInputs: (run) => {
        this.later(1000, run)
      },
    }
  }
}

/** Returns a fake key pair that cannot sign: simulated links are not authenticated. */
function keyPair(publicKey: string, seed: string): KeyPair {
  return {
    publicKey: Buffer.from(publicKey, 'hex'),
    secretKey: Buffer.from(seed + publicKey, 'hex'),
  }
}
