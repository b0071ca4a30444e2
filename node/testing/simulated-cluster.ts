/**
 * A whole cluster in one process and in virtual time, for testing an application's own state
 * machine against crashes, power cuts and partitions: the production node, over simulated links,
 * disks and clocks. The seed determines the run; nothing here waits for real time.
 */

import {
  ANY,
  checkOptions,
  FUNCTION,
  lenient,
  MS,
  NUMBER,
  type Rules,
} from '../../base/options/check.ts'
import { encodeCall, readResult } from '../../protocol/calls.ts'
import {
  type Consistency,
  decodeOutcome,
  decodeSessionId,
  type ErrorBody,
  encodeCommand,
  SESSION_KEY_BYTES,
} from '../../protocol/protocol.ts'
import type { ChangeResult } from '../../protocol/status.ts'
import { type ChangeRequest, encodeChangeRequest } from '../members/change-request.ts'
import type { RuntimeParts } from '../runtime/parts.ts'
import type { NodeStatus, ServiceAnswer, ServiceRequest } from '../service.ts'
import type { StateMachine } from '../state/machine.ts'
import { Dice } from './dice.ts'
import { SimMachine, type SimProcess } from './sim-machine.ts'
import { CALM, SimNetwork, type Weather } from './sim-network.ts'
import { Timeline } from './timeline.ts'

export interface SimulatedClusterOptions {
  /**
   * Creates the application's state machine. It is called at each start of each node, and must
   * return a new machine in its initial state.
   */
  readonly machine: () => StateMachine
  /** The number of founding nodes; default 3. */
  readonly nodes?: number
  /** Decides everything that is left to chance; default 1. */
  readonly seed?: number
  /** Delays in microseconds and chances in parts per million; default a calm network. */
  readonly weather?: Partial<Weather>
  /** Time between two heartbeats of the leader; default 100. */
  readonly heartbeatMs?: number
  /** The election timeout; default 1000. */
  readonly electionMs?: number
  /**
   * Turns on the leader's automatic membership changes, with these values of the settings
   * `maxVoters`, `replaceAfterMs` and `admit`. With null, the default, members change only on
   * request.
   */
  readonly autopilot?: RuntimeParts['autopilot']
}

/** A request that was answered with an error; the fields are those of the client protocol. */
export class SimulatedRequestError extends Error {
  override readonly name = 'SimulatedRequestError'
  /**
   * A node's code, or `no-answer` when the node was not running, died, or did not answer in time.
   */
  readonly code: ErrorBody['code'] | 'no-answer'
  /** The request may have taken effect in spite of the error. */
  readonly maybeApplied: boolean

  constructor(code: ErrorBody['code'] | 'no-answer', message: string, maybeApplied: boolean) {
    super(message)
    this.code = code
    this.maybeApplied = maybeApplied
  }
}

const OPTIONS: Rules<SimulatedClusterOptions> = {
  machine: FUNCTION,
  nodes: lenient(NUMBER),
  seed: ANY,
  weather: ANY,
  heartbeatMs: lenient(MS),
  electionMs: lenient(MS),
  autopilot: ANY,
}
const NOTHING = new Uint8Array(0)
/**
 * The key of the session that `apply` uses. It can be fixed, because the simulated cluster has only
 * this one client.
 */
const SESSION_KEY = new Uint8Array(SESSION_KEY_BYTES).fill(1)
const STEP_US = 10_000
const REQUEST_MS = 30_000

/**
 * Production nodes on simulated disks, links and time. A node is identified by its index, from 0.
 * The same seed gives the same run.
 */
export class SimulatedCluster {
  readonly #timeline = new Timeline()
  readonly #network: SimNetwork
  readonly #machines: SimMachine[] = []
  readonly #makeMachine: (mayFound: boolean) => SimMachine
  #crash: unknown = null
  #session: number | null = null
  #sequence = 0

  /** All nodes start at once; `untilReady` runs until they are one cluster. */
  constructor(options: SimulatedClusterOptions) {
    checkOptions('SimulatedCluster', options, OPTIONS)
    const { nodes = 3, seed = 1, heartbeatMs = 100, electionMs = 1000 } = options
    const dice = new Dice(seed)
    const weather = { ...CALM, ...options.weather }
    this.#network = new SimNetwork(this.#timeline, new Dice(dice.next()), weather, { recode: null })
    const hooks = {
      crashed: (_: SimProcess, error: unknown) => {
        this.#crash ??= error
      },
    }
    const world = { timeline: this.#timeline, network: this.#network, hooks }
    this.#makeMachine = (mayFound) =>
      new SimMachine(world, new Dice(dice.next()), {
        index: this.#machines.length,
        name: `n${this.#machines.length + 1}`,
        expect: nodes,
        mayFound,
        heartbeatMs,
        electionMs,
        autopilot: options.autopilot ?? null,
        makeStateMachine: options.machine,
        clockPpm: 999_000 + dice.below(2001),
        turnUs: 1 + dice.below(100),
      })
    for (let node = 0; node < nodes; node++) this.#machines.push(this.#makeMachine(true))
    for (const machine of this.#machines) machine.start()
  }

  /** Starts one more node, which joins the existing cluster. Returns its index. */
  join(): number {
    const machine = this.#makeMachine(false)
    this.#machines.push(machine)
    machine.start()
    return machine.index
  }

  /**
   * Changes the members through a node, as `raft-p2p members` does. Throws SimulatedRequestError.
   */
  changeMembers(node: number, request: ChangeRequest, timeoutMs = REQUEST_MS): ChangeResult {
    const body = encodeChangeRequest(request)
    const answer = this.#request(node, { type: 'change', body, timeoutMs })
    return JSON.parse(new TextDecoder().decode(answer.body)) as ChangeResult
  }

  /** Virtual time since the cluster was made. */
  get nowMs(): number {
    return this.#timeline.nowMs
  }

  /** The index of the node that leads the newest term, or null. */
  get leader(): number | null {
    let best: { index: number; term: number } | null = null
    for (const { index, process } of this.#machines) {
      const raft = process?.runtime?.replica?.raft
      if (raft?.role === 'leader' && raft.term > (best?.term ?? -1)) {
        best = { index, term: raft.term }
      }
    }
    return best?.index ?? null
  }

  /** As `GET /v1/status` of that node; null while it is not running. */
  status(node: number): NodeStatus | null {
    return this.#machine(node).process?.runtime?.status() ?? null
  }

  /**
   * The hash of everything the node has applied, and at which index; null while it is down or
   * blank.
   */
  stateHash(node: number): { readonly index: number; readonly hash: string } | null {
    const replica = this.#machine(node).process?.runtime?.replica
    return replica?.isMidEntry === false ? replica.stateHash : null
  }

  /** Lets virtual time pass. Throws what a node threw. */
  run(ms: number): void {
    this.#timeline.runUntil(
      this.#timeline.nowUs + Math.round(ms * 1000),
      () => this.#crash !== null,
    )
    if (this.#crash !== null) throw this.#crash
  }

  /** Runs until `done`; throws after `timeoutMs` of virtual time. */
  until(done: () => boolean, timeoutMs = REQUEST_MS): void {
    const endUs = this.#timeline.nowUs + timeoutMs * 1000
    while (!done()) {
      if (this.#timeline.nowUs >= endUs)
        throw new Error(
          `the condition of until() was not met within ${timeoutMs} ms of virtual time; its second argument sets the limit`,
        )
      this.run(STEP_US / 1000)
    }
  }

  /**
   * Runs until every running node is ready: it knows a leader and has caught up. Throws after
   * `timeoutMs` of virtual time.
   */
  untilReady(timeoutMs = 60_000): void {
    this.until(() => {
      const running = this.#machines.flatMap(({ process }) => process?.runtime ?? [])
      return running.length > 0 && running.every((runtime) => runtime.readiness().ready)
    }, timeoutMs)
  }

  /**
   * Sends one operation of the state machine through a node and returns the machine's result. It is
   * applied exactly once, or at most once if this throws SimulatedRequestError.
   */
  apply(node: number, operation: Uint8Array, timeoutMs = REQUEST_MS): Uint8Array {
    if (this.#session === null) {
      const numbers = { session: 0, sequence: 0, firstOutstanding: 0 }
      const opening = { kind: 'openSession', sessionKey: SESSION_KEY, ...numbers } as const
      const command = encodeCommand({ ...opening, operation: NOTHING })
      this.#session = decodeSessionId(decodeOutcome(this.command(node, command, timeoutMs)).body)
    }
    const sequence = ++this.#sequence
    const numbers = { session: this.#session, sequence, firstOutstanding: sequence }
    const own = { kind: 'operation', sessionKey: SESSION_KEY } as const
    const command = encodeCommand({ ...own, ...numbers, operation })
    return decodeOutcome(this.command(node, command, timeoutMs)).body
  }

  /**
   * Sends a write in the encoding of the client protocol (protocol/protocol.ts), and returns the
   * encoded answer. Unlike with `apply`, the caller supplies the session or idempotency key. Throws
   * SimulatedRequestError.
   */
  command(node: number, command: Uint8Array, timeoutMs = REQUEST_MS): Uint8Array {
    return this.#request(node, { type: 'command', command, timeoutMs }).body
  }

  /** Asks the state machine of a node. Throws SimulatedRequestError. */
  query(
    node: number,
    query: Uint8Array,
    consistency: Consistency = 'linearizable',
    timeoutMs = REQUEST_MS,
  ): Uint8Array {
    return this.#request(node, { type: 'query', query, consistency, timeoutMs }).body
  }

  /**
   * `apply` for a machine that was made with `defineMachine`. Throws RaftError when the command
   * threw.
   */
  call(node: number, name: string, args: readonly unknown[] = []): unknown {
    return readResult(this.apply(node, encodeCall(name, args)))
  }

  /** `query` for a machine that was made with `defineMachine`. */
  ask(node: number, name: string, args: readonly unknown[] = []): unknown {
    return readResult(this.query(node, encodeCall(name, args)))
  }

  /** kill -9: what was not synced is still in the page cache. Its peers see the links close. */
  kill(node: number): void {
    this.#machine(node).kill('killed')
  }

  /** The machine loses power: unsynced sectors may be lost, and its peers see no closed link. */
  powerCut(node: number): void {
    this.#machine(node).kill('powerCut')
  }

  /** Starts a node that was killed. Throws StorageError when its data cannot be used. */
  start(node: number): void {
    const machine = this.#machine(node)
    if (!machine.start() && machine.refusal !== null) throw machine.refusal
  }

  /** Freezes the process, as SIGSTOP does. */
  pause(node: number): void {
    this.#machine(node).process?.pause()
  }

  /** Lets a paused process go on. */
  resume(node: number): void {
    this.#machine(node).process?.resume()
  }

  /** Nothing arrives from `from` at `to` any more; call it both ways for a partition. */
  cut(from: number, to: number): void {
    this.#network.cut(from, to)
  }

  /** Cuts a node off from all others, both ways. */
  isolate(node: number): void {
    for (const { index } of this.#machines) {
      if (index === node) continue
      this.#network.cut(node, index)
      this.#network.cut(index, node)
    }
  }

  /** Removes all cuts, so that messages arrive again. */
  heal(): void {
    this.#network.heal()
  }

  #machine(node: number): SimMachine {
    const machine = this.#machines[node]
    if (machine === undefined)
      throw new RangeError(
        `there is no node ${node}: the indexes run from 0 to ${this.#machines.length - 1}`,
      )
    return machine
  }

  #request(node: number, request: ServiceRequest): ServiceAnswer & { readonly ok: true } {
    const process = this.#machine(node).process
    if (process === null) {
      throw new SimulatedRequestError(
        'no-answer',
        `node ${node} is not running: call start(${node}), or ask another node`,
        false,
      )
    }
    let answer: ServiceAnswer | null = null
    process.request(request, (given) => {
      answer = given
    })
    const endUs = this.#timeline.nowUs + 2 * request.timeoutMs * 1000
    while (answer === null && process.isAlive && this.#timeline.nowUs < endUs) {
      this.run(STEP_US / 1000)
    }
    const given = answer as ServiceAnswer | null
    if (given === null) {
      throw new SimulatedRequestError(
        'no-answer',
        `node ${node} did not answer: it stopped or is paused, and the request may have been applied`,
        true,
      )
    }
    if (!given.ok) {
      const { code, message, maybeApplied } = given.error
      throw new SimulatedRequestError(code, message, maybeApplied)
    }
    return given
  }
}
