/**
 * A node's snapshot driver on files in memory, with a leader that offers it a later state. Nothing
 * happens unless the test says so.
 */
import * as assert from 'uvu/assert'
import { encodeConfigurationRecord } from '../../../node/raft/configuration.ts'
import { RaftLog } from '../../../node/raft/log.ts'
import { type Entry, peerIdOf } from '../../../node/raft/types.ts'
import { capture, Replica } from '../../../node/replica/replica.ts'
import { appliedOptions, replicaOptions } from '../../../node/runtime/replica-options.ts'
import { SnapshotDriver } from '../../../node/snapshots/snapshot-driver.ts'
import { metaOf } from '../../../node/snapshots/snapshot-taking.ts'
import { AppliedState } from '../../../node/state/applied-state.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import type {
  SnapshotInfo,
  SnapshotMeta,
  SnapshotWriter,
} from '../../../node/storage/snapshots/snapshots.ts'
import { LIMITS } from '../../../options/limits.ts'
import { configurationOf, memberIdentity } from '../raft/raft-cluster.ts'
import { MemorySnapshots } from './memory-snapshots.ts'

export const CLUSTER = 'c'.repeat(32)
export const NOTHING = new Uint8Array(0)
export const limits = {
  ...LIMITS,
  snapshotEntries: 5,
  snapshotLogShare: 0,
  snapshotTailEntries: 0,
}

export function entriesTo(index: number): Entry[] {
  const payload = encodeConfigurationRecord({
    clusterId: CLUSTER,
    foundingSet: [],
    settings: {},
    configuration: configurationOf(3),
  })
  return Array.from({ length: index }, (_, i) =>
    i === 0
      ? { term: 1, index: 1, kind: 'configuration', payload }
      : { term: 1, index: i + 1, kind: 'noop', payload: NOTHING },
  )
}

/** Callbacks of a storage, run when the test says so. */
export class Later {
  readonly #waiting: (() => void)[] = []

  readonly soon = (run: () => void): void => {
    this.#waiting.push(run)
  }

  /** Until it is so, or nothing comes any more. */
  runUntil(isSo: () => boolean): void {
    while (!isSo()) {
      const run = this.#waiting.shift()
      if (run === undefined) return
      run()
    }
  }
}

/** What is written gets its name when the test says so. */
class SlowToFinish extends MemorySnapshots {
  readonly held: (() => void)[] = []

  override write(meta: SnapshotMeta): SnapshotWriter {
    const writer = super.write(meta)
    return { ...writer, finish: (done) => this.held.push(() => writer.finish(done)) }
  }
}

/** What a leader would send: the file of its state at `index`. */
export function foreign(index: number): { info: SnapshotInfo; bytes: Uint8Array } {
  const entries = entriesTo(index)
  const log = new RaftLog({ base: { term: 0, index: 0 }, entries, commitIndex: index })
  const applied = new AppliedState(appliedOptions(new KvMachine(), limits))
  for (const entry of log.takeCommitted(index)) applied.apply(entry)
  const captured = capture(log, applied)
  if (captured === null) throw new Error('nothing to capture')
  const later = new Later()
  const storage = new MemorySnapshots({ soon: later.soon })
  const writer = storage.write(metaOf(CLUSTER, captured))
  for (const piece of captured.pieces()) writer.append(piece, () => {})
  writer.finish(() => {})
  later.runUntil(() => false)
  const [file] = storage.files.whole.values()
  if (file === undefined) throw new Error('no file')
  return file
}

export interface FollowerOptions {
  readonly machine?: StateMachine
  readonly freeBytes?: number
  readonly limits?: Partial<typeof limits>
}

/** A node with 20 entries, to which a leader offers its state at 40. */
export function follower(options: FollowerOptions = {}) {
  const later = new Later()
  const storage = new SlowToFinish({ soon: later.soon })
  const { info, bytes } = foreign(40)
  const self = memberIdentity(2)
  const leader = peerIdOf(memberIdentity(1))
  const entries = entriesTo(20)
  const base = { term: 0, index: 0 }
  const machine = options.machine ?? new KvMachine()
  const own = { ...limits, ...options.limits }
  const alarms = new Map<string, string>()
  /** The last `reason` that was logged for each event. */
  const reasons = new Map<string, string>()
  const compacted: number[] = []
  /** What this node has sent of its own files. */
  const chunks: Uint8Array[] = []
  const driver: SnapshotDriver = new SnapshotDriver({
    storage,
    logStorage: {
      recovered: { hardState: null, base, firstIndex: 1, entries, tornTailCut: false },
      compact: (to) => void compacted.push(to),
    },
    clusterId: CLUSTER,
    limits: own,
    tickMs: 100,
    freeBytes: () => options.freeBytes ?? null,
    restorer: (use) => AppliedState.restorer(appliedOptions(machine, limits), use),
    alarms: {
      raise: (kind, detail) => void alarms.set(kind, detail),
      clear: (kind) => void alarms.delete(kind),
    },
    send: (to, frames) => {
      for (const frame of frames) {
        if (frame.type === 'snapshotChunk') chunks.push(frame.bytes)
        if (frame.type !== 'snapshotPull') continue
        const { checksum, offset, lengthBytes } = frame
        const part = bytes.slice(offset, offset + lengthBytes)
        const chunk = { type: 'snapshotChunk', checksum, offset, bytes: part } as const
        later.soon(() => driver.receive(to, chunk))
      }
    },
    wake: () => {},
    note: (_level, event, fields) => {
      if (fields && 'reason' in fields) reasons.set(event, String(fields.reason))
    },
    fatal: (code) => assert.unreachable(code),
  })
  const settings = { self, machine, electionMs: 1000, heartbeatMs: 100, seed: 1, autopilot: null }
  const start = { hardState: { term: 1, vote: null, commit: 20 }, entries }
  const replica = new Replica(
    replicaOptions(settings, limits, start, { snapshot: null, applied: null }),
  )
  driver.attach(replica)

  return { later, storage, info, leader, driver, replica, alarms, reasons, compacted, chunks }
}

/** A node that has a snapshot at 20, and a log that begins there. */
export function settled(options: FollowerOptions = {}) {
  const lab = follower(options)
  const { later, storage, leader, driver, replica } = lab
  const turns = (): void => {
    for (let turn = 0; turn < 4; turn++) {
      const { save } = replica.drain()
      if (save !== null) replica.saved()
      driver.step([])
      later.runUntil(() => false)
      storage.held.shift()?.()
      later.runUntil(() => false)
    }
  }
  const growTo = (commit: number, payloadBytes = 0): void => {
    const { lastIndex: prevIndex } = replica.raft.log
    const payload = new Uint8Array(payloadBytes)
    const entries = entriesTo(commit)
      .slice(prevIndex)
      .map((entry) => ({ ...entry, payload }))
    const numbers = { term: 1, prevIndex, prevTerm: 1, commit }
    replica.receive(leader, { type: 'raft', message: { type: 'append', ...numbers, entries } })
    turns()
  }
  const files = (): number[] => [...storage.files.whole.values()].map(({ info }) => info.index)
  turns()
  assert.equal([files(), replica.raft.log.base.index], [[20], 20])
  return { ...lab, turns, growTo, files }
}
