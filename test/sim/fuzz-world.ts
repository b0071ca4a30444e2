/**
 * A small cluster on calm links, which hostile clients send whatever the gateway lets through. Then
 * every node writes a snapshot, all are killed, and each must come back from its snapshot with the
 * state that it had. Nothing is asked about the answers: what clients see is the matter of
 * world.ts.
 */

import { encodeChangeRequest } from '../../node/members/change-request.ts'
import type { ServiceRequest } from '../../node/service.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { Dice } from '../../node/testing/dice.ts'
import { type MachineHooks, SimMachine } from '../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../node/testing/sim-network.ts'
import { Timeline } from '../../node/testing/timeline.ts'
import { readSettings, type Settings } from '../../options/settings.ts'
import { SimFailure } from './failure.ts'
import { admittedBy, HostileClient } from './hostile-frames.ts'

export interface FuzzResult {
  readonly failure: SimFailure | null
  readonly simulatedUs: number
  readonly requests: number
  readonly restarts: number
}

const SECOND_US = 1_000_000
const STEP_US = 10_000
const PATIENCE_US = 120 * SECOND_US
const LIMITS = {
  hashEveryEntries: 16,
  hashesKept: 16,
  snapshotTailEntries: 0,
  snapshotTailBytes: 0,
}
/** The ends of what `config set` takes. */
const SETTINGS = [
  { 'max-voters': 1 },
  { 'max-voters': 31 },
  { 'replace-after': '1s' },
  { 'replace-after': '720h' },
  { 'max-state': '64KiB' },
  { 'max-state': '1024GiB' },
  { admit: 'approve' },
] as const

export class FuzzWorld {
  readonly #dice: Dice
  readonly #client: HostileClient
  readonly #timeline = new Timeline()
  readonly #machines: readonly SimMachine[]
  #failure: SimFailure | null = null
  #requests = 0
  #restarts = 0
  #unanswered = 0

  constructor(seed: number) {
    const dice = new Dice(seed ^ 0xf022)
    this.#dice = dice
    this.#client = new HostileClient(new Dice(dice.next()), { isSmall: false })
    const network = new SimNetwork(this.#timeline, new Dice(dice.next()), CALM, { recode: null })
    const world = { timeline: this.#timeline, network, hooks: this.#hooks() }
    const nodes = dice.pick([1, 3, 3, 3])
    const limits = { ...LIMITS, snapshotEntries: dice.pick([10, 500, 100_000]) }
    this.#machines = Array.from({ length: nodes }, (_, index) => {
      return new SimMachine(world, new Dice(dice.next()), {
        index,
        name: `n${index + 1}`,
        expect: nodes,
        mayFound: true,
        heartbeatMs: 100,
        electionMs: 1000,
        limits,
        segmentBytes: 1 << 20,
        makeStateMachine: () => new KvMachine(),
        clockPpm: 1_000_000,
        turnUs: 10,
      })
    })
  }

  run(): FuzzResult {
    try {
      for (const machine of this.#machines) this.#start(machine)
      for (let lives = 1 + this.#dice.below(3); lives > 0; lives--) this.#live()
    } catch (error) {
      if (!(error instanceof SimFailure)) throw error
      this.#failure ??= error
    }
    return {
      failure: this.#failure,
      simulatedUs: this.#timeline.nowUs,
      requests: this.#requests,
      restarts: this.#restarts,
    }
  }

  #live(): void {
    this.#until('all nodes are ready', () => this.#isSettled())
    for (let left = 1 + this.#dice.below(3); left > 0; left--) this.#openSession()
    this.#until('sessions are open', () => this.#unanswered === 0)
    for (let left = this.#dice.below(60); left > 0; left--) {
      if (this.#dice.below(30) === 0) this.#change()
      this.#send(this.#client.any())
      this.#run(this.#dice.magnitude(1, 50_000))
    }
    if (this.#dice.below(3) === 0) this.#flood()
    this.#until('every request is answered', () => this.#unanswered === 0)
    this.#until('all nodes have applied the same', () => this.#isSettled())
    this.#restart()
  }

  // --- what is sent ------------------------------------------------------------------------------

  #openSession(): void {
    const { key, frame } = this.#client.opening()
    this.#send(frame, (outcome) => this.#client.opened(key, outcome))
  }

  /** In a session that was not used yet: an extreme floor would refuse most of it. */
  #flood(): void {
    const { key, frame } = this.#client.opening()
    this.#send(frame, (outcome) => {
      this.#send(this.#client.flood(this.#client.opened(key, outcome)))
    })
  }

  #send(frame: Uint8Array, done: (body: Uint8Array) => void = () => {}): void {
    const machine = this.#dice.pick(this.#machines)
    for (const request of admittedBy(frame) ?? []) this.#ask(machine, request, done)
  }

  #ask(machine: SimMachine, request: ServiceRequest, done: (body: Uint8Array) => void): void {
    this.#requests++
    this.#unanswered++
    machine.process?.request(request, (answer) => {
      this.#unanswered--
      if (answer.ok) done(answer.body)
      else if (answer.error.code === 'internal') this.#found('answers', answer.error.message)
    })
  }

  #change(): void {
    const present = this.#machines[0]?.process?.runtime?.replica?.committed?.settings ?? {}
    const settings = readSettings(this.#dice.pick(SETTINGS), present as Settings)
    const body = encodeChangeRequest({ verb: 'settings', settings })
    const change = { type: 'change', body, timeoutMs: 10_000 } as const
    this.#ask(this.#dice.pick(this.#machines), change, () => {})
  }

  // --- restarts from snapshots -------------------------------------------------------------------

  #restart(): void {
    const before = this.#machines.map((machine) => this.#replica(machine).stateHash.hash)
    const moves = this.#replica(this.#machines[0] as SimMachine).logTime.moves
    if (new Set(before).size > 1) this.#found('state-hash', `one log gave ${before.join(', ')}`)
    for (const machine of this.#machines) this.#snapshot(machine)
    const from = this.#machines.map((machine) => this.#replica(machine).raft.log.snapshotIndex)
    for (const machine of this.#machines) machine.kill(this.#dice.pick(['killed', 'powerCut']))
    for (const machine of this.#machines) this.#start(machine)
    this.#restarts++
    this.#until('all nodes are ready again', () => this.#isSettled())
    for (const [at, machine] of this.#machines.entries()) {
      const { name } = machine.options
      const { stateHash, raft, logTime } = this.#replica(machine)
      if (raft.log.snapshotIndex < (from[at] as number)) {
        this.#found('restart', `${name} did not begin with its snapshot at ${from[at]}`)
      }
      if (logTime.moves === moves && stateHash.hash !== before[at]) {
        this.#found('restart', `${name} has ${stateHash.hash} after its restart, not ${before[at]}`)
      }
    }
  }

  /** Of everything that the node has applied. */
  #snapshot(machine: SimMachine): void {
    const { name } = machine.options
    let isTaken = false
    machine.process?.run(() => {
      machine.process?.runtime?.backup((backup) => {
        isTaken = true
        if ('code' in backup) this.#found('snapshot', `${name} made no snapshot: ${backup.message}`)
        else backup.close()
      })
    })
    this.#until(`${name} has a snapshot`, () => isTaken)
  }

  #start(machine: SimMachine): void {
    if (machine.start()) return
    const why = machine.refusal?.message ?? 'it died'
    this.#found('start', `${machine.options.name} does not start: ${why}`)
  }

  // --- watching ----------------------------------------------------------------------------------

  #hooks(): MachineHooks {
    return {
      crashed: ({ machine }, error) => {
        if (error instanceof SimFailure) {
          this.#failure ??= error
          return
        }
        const text = (error as Error)?.stack ?? String(error)
        this.#failure ??= new SimFailure('crash', 'exception', `${machine.options.name}: ${text}`)
      },
      fatal: ({ machine }, code, message) => {
        const what = `${machine.options.name} ended itself: ${message}`
        this.#failure ??= new SimFailure('crash', `fatal ${code}`, what)
      },
      log: ({ machine }, _level, event, fields) => {
        if (event !== 'snapshot.unreadable') return
        const what = `${machine.options.name}: ${JSON.stringify(fields)}`
        this.#failure ??= new SimFailure('correctness', 'read-back', what)
      },
    }
  }

  #found(check: string, what: string): never {
    throw new SimFailure('correctness', check, what)
  }

  #replica(machine: SimMachine) {
    const replica = machine.process?.runtime?.replica
    if (replica != null) return replica
    return this.#found('running', `${machine.options.name} is not running`)
  }

  #isSettled(): boolean {
    const applied = new Set<number>()
    for (const { process } of this.#machines) {
      const log = process?.runtime?.replica?.raft.log
      if (log === undefined || process?.runtime?.readiness().ready !== true) return false
      applied.add(log.appliedIndex).add(log.lastIndex)
    }
    return applied.size === 1
  }

  #run(us: number): void {
    this.#timeline.runUntil(this.#timeline.nowUs + us, () => this.#failure !== null)
    if (this.#failure !== null) throw this.#failure
  }

  #until(what: string, done: () => boolean): void {
    const endUs = this.#timeline.nowUs + PATIENCE_US
    while (!done()) {
      if (this.#timeline.nowUs >= endUs)
        throw new SimFailure('liveness', 'until', `not yet: ${what}`)
      this.#run(STEP_US)
    }
  }
}
