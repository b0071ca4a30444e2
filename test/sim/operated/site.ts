/**
 * The machines of an operated cluster, their network, and a client that remembers its acknowledged
 * writes.
 */
import type { EntryId } from '../../../node/raft/types.ts'
import type { Gauges } from '../../../node/runtime/monitors/member-reports.ts'
import type { NodeStatus, ServiceAnswer, ServiceRequest } from '../../../node/service.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { DATA_DIRECTORY, type MachineHooks, SimMachine } from '../../../node/testing/sim-machine.ts'
import { decodeKvGot, encodeKvQuery } from '../../../protocol/protocol.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { type Host, NatNetwork } from '../carriers/nat-network.ts'
import { SimFailure, wrong } from '../failure.ts'
import { encodeOperation, keyedCommand } from '../operations.ts'
import { Names } from './names.ts'

const LOOK_MS = 250
const REQUEST_MS = 2000
export const GAUGES: Gauges = {
  sample: () => ({
    ...{ directory: DATA_DIRECTORY, freeBytes: null, clients: 0 },
    ...{ writesPerSecond: 0, readsPerSecond: 0, fsync: null, commit: null },
  }),
  dialFailure: () => null,
}

export class Site {
  readonly world: BusyWorld
  readonly names: Names
  readonly network: NatNetwork
  readonly machines: readonly SimMachine[]
  /** For a copy of a member's disk. */
  readonly spare: SimMachine
  /** By the number of each write: an entry at or after it. */
  readonly #acknowledged = new Map<number, EntryId>()
  #writes = 0

  constructor(world: BusyWorld) {
    const { timeline, dice, failed, tell } = world
    this.world = world
    const members = dice.pick([3, 3, 5])
    const hosts = Array.from({ length: members + 1 }, (): Host => {
      return { isOpen: true, punches: false, isCut: false, delayUs: dice.magnitude(200, 5000) }
    })
    this.names = new Names(world, { members, hosts: hosts.length })
    this.network = new NatNetwork(timeline, dice, hosts, this.names)
    const hooks: MachineHooks = {
      crashed: (_process, error) => failed(error),
      ended: (process) => this.names.ended(process),
      fatal: ({ hello }, code, message) =>
        tell(() => `${hello.name} ENDS ITSELF ${code}: ${message}`),
      log: ({ machine }, _level, event, fields) =>
        tell(() => `${machine.options.name}: ${event} ${JSON.stringify(fields)}`),
    }
    const same = {
      ...{ expect: members, mayFound: true, heartbeatMs: 100, electionMs: 1000, gauges: GAUGES },
      ...{ turnUs: 10, clockPpm: 1_000_000, makeStateMachine: () => new KvMachine() },
      autopilot: { maxVoters: members, replaceAfterMs: 3_600_000, admit: 'auto' } as const,
      limits: {
        snapshotEntries: 20,
        snapshotLogShare: 0,
        snapshotTailEntries: 5,
        snapshotChunkBytes: 8192,
      },
    }
    const all = hosts.map((_, index) => {
      const name = index < members ? `n${index + 1}` : 'copy'
      return new SimMachine({ timeline, network: this.network, hooks }, dice, {
        ...same,
        index,
        name,
      })
    })
    this.machines = all.slice(0, members)
    this.spare = all[members] as SimMachine
  }

  get running(): SimMachine[] {
    return this.machines.filter(({ process }) => process !== null)
  }

  get leader(): SimMachine | null {
    return this.machines.find(({ process }) => process?.runtime?.isLeader) ?? null
  }

  hostOf({ index }: SimMachine): Host {
    return this.network.hosts[index] as Host
  }

  statusOf({ process }: SimMachine): NodeStatus | null {
    return process?.runtime?.status() ?? null
  }

  async wait(ms: number): Promise<void> {
    const { until, timeline, hasFailed } = this.world
    if (!hasFailed()) await until(timeline.nowUs + 1000 * ms, () => false)
  }

  /** `why` becomes null within this time. `meanwhile` runs before each look. */
  async expect(
    { check, withinMs }: { readonly check: string; readonly withinMs: number },
    why: () => string | null,
    meanwhile: () => unknown = () => {},
  ): Promise<void> {
    const { timeline, hasFailed } = this.world
    const endMs = timeline.nowMs + withinMs
    for (let missing = why(); missing !== null && !hasFailed(); missing = why()) {
      if (timeline.nowMs >= endMs) throw new SimFailure('liveness', check, missing)
      await meanwhile()
      await this.wait(LOOK_MS)
    }
  }

  /** Appends its number to the key `log`. */
  write(done: () => void = () => {}): void {
    const number = ++this.#writes
    this.#command(encodeOperation('append', 'log', ` ${number}`, null), (entry) => {
      this.#acknowledged.set(number, entry)
      done()
    })
  }

  put(key: string, bytes: number): void {
    this.#command(encodeOperation('put', key, 'x'.repeat(bytes), null), () => {})
  }

  async expectWrite(check: string, withinMs: number, what: string): Promise<void> {
    let isWritten = false
    const written = (): void => {
      isWritten = true
    }
    await this.expect(
      { check, withinMs },
      () => (isWritten ? null : what),
      () => this.write(written),
    )
  }

  /** Forgets the writes that none of these machines holds. */
  keepOnly(survivors: readonly SimMachine[]): void {
    const logs = survivors.flatMap(({ process }) => process?.runtime?.replica?.raft.log ?? [])
    for (const [number, entry] of this.#acknowledged) {
      const isHeld = logs.some(
        (log) =>
          log.stableIndex >= entry.index && (log.commitIndex >= entry.index || log.matches(entry)),
      )
      if (!isHeld) this.#acknowledged.delete(number)
    }
  }

  async checkWrites(): Promise<void> {
    const acknowledged = [...this.#acknowledged.keys()]
    let log: string[] | null = null
    const query = encodeKvQuery({ type: 'get', key: Buffer.from('log') })
    const read = (): void =>
      this.ask(
        { type: 'query', query, consistency: 'linearizable', timeoutMs: REQUEST_MS },
        (answer) => {
          if (answer.ok) log = `${Buffer.from(decodeKvGot(answer.body)?.value ?? [])}`.split(' ')
        },
      )
    await this.expect(
      { check: 'remedy', withinMs: 10_000 },
      () => (log ? null : 'a read waits'),
      read,
    )
    const lost = acknowledged.find((number) => log?.includes(`${number}`) === false)
    if (lost !== undefined) wrong('remedy', `write ${lost} is lost, although a disk held it`)
  }

  /** At the leader, as the client library does. */
  ask(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): void {
    this.leader?.process?.request(request, answer)
  }

  #command(operation: Uint8Array, done: (entry: EntryId) => void): void {
    const runtime = this.leader?.process?.runtime
    const name = { client: 0, number: ++this.#writes, accepted: runtime?.timeMoves() ?? 0 }
    const { command } = keyedCommand(name, operation)
    this.ask({ type: 'command', command, timeoutMs: REQUEST_MS }, ({ ok }) => {
      const log = runtime?.replica?.raft.log
      if (ok && log !== undefined) {
        done({ index: log.appliedIndex, term: log.termAt(log.appliedIndex) ?? 0 })
      }
    })
  }
}
