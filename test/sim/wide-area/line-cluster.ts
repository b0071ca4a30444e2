/** Three production nodes on simulated home lines. */
import * as assert from 'uvu/assert'
import { encodeChangeRequest } from '../../../node/members/change-request.ts'
import type { Runtime } from '../../../node/runtime/runtime.ts'
import type { ServiceRequest } from '../../../node/service.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { type MachineHooks, SimMachine } from '../../../node/testing/sim-machine.ts'
import type { SimNetwork } from '../../../node/testing/sim-network.ts'
import { Timeline } from '../../../node/testing/timeline.ts'
import {
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
} from '../../../protocol/protocol.ts'
import { SESSION_KEY } from '../../support/session-key.ts'
import { GAUGES } from '../operated/site.ts'
import { READ_PROBE } from '../wire.ts'
import { type LineQuality, Lines } from './lines.ts'

export const UPLINK = 1_250_000
const VALUES = 4
const VALUE = new Uint8Array(1_000_000)
export const BURST_BYTES = VALUES * VALUE.length
const WAIT_MS = 120_000

export type Writer = (
  operation: Uint8Array,
  done: (result: Uint8Array, tookMs: number) => void,
) => void

export class Cluster {
  /** What must not happen while nothing fails. */
  readonly disturbances: string[] = []
  /** A linearizable read at the leader is one round of heartbeats. */
  slowestReadMs = 0
  readonly #timeline = new Timeline()
  readonly #machines: SimMachine[] = []
  readonly #start: () => void
  #session = 0
  #sequence = 0

  /** n1 leads. */
  constructor(seed: number, quality: LineQuality, electionMs = 1000) {
    const dice = new Dice(seed)
    const timeline = this.#timeline
    const hooks: MachineHooks = {
      crashed: (_process, error) => {
        throw error
      },
      log: ({ hello }, _level, event, fields) => {
        const isLoss = event === 'link.down' && (fields as { last: boolean }).last
        if (isLoss || event === 'election.started')
          this.disturbances.push(`${hello.name} ${event} at ${timeline.nowMs} ms`)
      },
    }
    // No machine dies or stalls here, so that it is asked only for transports.
    const network = new Lines(timeline, dice, quality) as unknown as SimNetwork
    this.#start = () => {
      const index = this.#machines.length
      const machine = new SimMachine({ timeline, network, hooks }, dice, {
        ...{
          index,
          name: `n${index + 1}`,
          expect: 3,
          mayFound: true,
          clockPpm: 1_000_000,
          turnUs: 10,
        },
        ...{ heartbeatMs: electionMs / 10, electionMs, segmentBytes: 4 * VALUE.length },
        limits: { snapshotEntries: 10, snapshotTailEntries: 2 },
        autopilot: { maxVoters: 3, replaceAfterMs: 600_000, admit: 'auto' },
        gauges: GAUGES,
        makeStateMachine: () => new KvMachine(),
      })
      this.#machines.push(machine)
      machine.start()
    }
    for (let count = 0; count < 3; count++) this.#start()
    this.until(() => this.runtimes.every((one) => one.readiness().ready && one.meshed))
    this.until(() => {
      const leader = this.runtimes.find(({ isLeader }) => isLeader)
      if (leader === this.node(0)) return leader.replica?.raft.termCommitted === true
      leader?.replica?.raft.transferLeadership(this.node(0).replica?.raft.self ?? '')
      this.idle(electionMs)
      return false
    })
    this.#ask(0, this.#command(null), (body) => {
      this.#session = decodeSessionId(decodeOutcome(body).body)
    })
    this.until(() => this.#session !== 0)
    this.disturbances.length = 0
  }

  get runtimes(): Runtime[] {
    return this.#machines.map(({ process }) => process?.runtime as Runtime)
  }

  node(index: number): Runtime {
    return this.runtimes[index] as Runtime
  }

  idle(ms: number): void {
    this.#timeline.runUntil(this.#timeline.nowUs + ms * 1000)
  }

  /** Returns the seconds that it took. */
  until(done: () => boolean): number {
    const startMs = this.#timeline.nowMs
    for (; !done(); this.idle(50))
      assert.ok(this.#timeline.nowMs - startMs < WAIT_MS, `never: ${done}`)
    return (this.#timeline.nowMs - startMs) / 1000
  }

  /** Returns how long a linearizable read at this node takes. */
  readMs(index: number): number {
    const askedMs = this.#timeline.nowMs
    let tookMs = -1
    this.#ask(
      index,
      { type: 'query', query: READ_PROBE, consistency: 'linearizable', timeoutMs: WAIT_MS },
      () => {
        tookMs = this.#timeline.nowMs - askedMs
      },
    )
    this.until(() => tookMs >= 0)
    return tookMs
  }

  /** Does what `raft-p2p leader transfer` does. */
  choose(index: number): void {
    const body = encodeChangeRequest({ verb: 'transfer', id: `n${index + 1}` })
    this.#ask(index, { type: 'change', body, timeoutMs: WAIT_MS }, () => {})
    this.until(() => this.node(index).isLeader)
  }

  keepReading(): void {
    const askedMs = this.#timeline.nowMs
    this.#ask(
      0,
      { type: 'query', query: READ_PROBE, consistency: 'linearizable', timeoutMs: WAIT_MS },
      () => {
        this.slowestReadMs = Math.max(this.slowestReadMs, this.#timeline.nowMs - askedMs)
        this.#timeline.after(500_000, () => this.keepReading())
      },
    )
  }

  /** Returns the seconds until every node has the values. */
  burst(index: number, value = VALUE): number {
    let answered = 0
    for (let at = 0; at < VALUES; at++) {
      const put = encodeKvOperation({
        type: 'put',
        key: Uint8Array.of(at + 1),
        value,
        condition: { type: 'none' },
      })
      this.#ask(index, this.#command(put), () => answered++)
    }
    return this.until(() => answered === VALUES) + this.catchUp()
  }

  catchUp(): number {
    const { commitIndex } = this.node(0).status()
    return this.until(() => this.runtimes.every((one) => one.status().appliedIndex >= commitIndex))
  }

  /** Starts one more node, and returns the share of the uplink that its snapshot got. */
  join(): number {
    // A snapshot is due after some entries.
    const { commitIndex } = this.node(0).status()
    this.until(() => {
      this.#ask(
        0,
        this.#command(
          encodeKvOperation({ type: 'delete', key: Uint8Array.of(0), condition: { type: 'none' } }),
        ),
        () => {},
      )
      return this.node(0).status().firstIndex > commitIndex
    })
    this.#start()
    this.until(() => this.node(3).status().snapshot?.state === 'receiving')
    const sizeBytes = this.node(3).status().snapshot?.sizeBytes ?? 0
    return sizeBytes / UPLINK / this.until(() => this.node(3).status().snapshotIndex > 0)
  }

  /** Opens another session at this node, and returns what writes in it. */
  writerAt(index: number): Writer {
    let session = 0
    let sequence = 0
    this.#ask(index, this.#command(null), (body) => {
      session = decodeSessionId(decodeOutcome(body).body)
    })
    this.until(() => session !== 0)
    return (operation, done) => {
      const numbers = {
        session,
        sessionKey: SESSION_KEY,
        sequence: ++sequence,
        firstOutstanding: 0,
      }
      const command = encodeCommand({ kind: 'operation', ...numbers, operation })
      const sentMs = this.#timeline.nowMs
      this.#ask(index, { type: 'command', command, timeoutMs: WAIT_MS }, (body) =>
        done(decodeOutcome(body).body, this.#timeline.nowMs - sentMs),
      )
    }
  }

  every(periodMs: number, run: () => void): void {
    run()
    this.#timeline.after(1000 * periodMs, () => this.every(periodMs, run))
  }

  /** Null: opens the session. */
  #command(operation: Uint8Array | null): ServiceRequest {
    const sequence = operation === null ? 0 : ++this.#sequence
    const kind = operation === null ? 'openSession' : 'operation'
    const own = { session: this.#session, sessionKey: SESSION_KEY, firstOutstanding: 0 }
    const command = encodeCommand({ kind, ...own, sequence, operation: operation ?? Buffer.of() })
    return { type: 'command', command, timeoutMs: WAIT_MS }
  }

  #ask(index: number, request: ServiceRequest, done: (body: Uint8Array) => void): void {
    this.#machines[index]?.process?.request(request, (answer) => {
      if (!answer.ok) throw new Error(`a ${request.type} was refused: ${answer.error.message}`)
      done(answer.body)
    })
  }
}
