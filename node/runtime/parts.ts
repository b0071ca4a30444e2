/**
 * What a Runtime gets from its environment: from local-node.ts in production, from the simulator in
 * tests.
 */

import type { MachineMemory } from '../../base/machine-memory.ts'
import type { Text } from '../../base/pure/advice.ts'
import type { LIMITS } from '../../options/config.ts'
import type { Features } from '../features.ts'
import type { FoundingOptions } from '../founding/founding.ts'
import type { Meter } from '../metrics/meter.ts'
import type { Readings } from '../metrics/report.ts'
import type { AutopilotDefaults } from '../replica/autopilot-driver.ts'
import type { StateMachine } from '../state/machine.ts'
import type { Identity } from '../storage/identity.ts'
import type { SnapshotStorage } from '../storage/snapshots/snapshots.ts'
import type { LogStorage } from '../storage/storage.ts'
import type { MemberStreams } from '../transport/member-streams.ts'
import type { Transport } from '../transport/transport.ts'
import type { Gauges } from './monitors/member-reports.ts'
import type { Surroundings } from './monitors/reach-monitor.ts'
import type { StatusParts } from './status.ts'

export interface RuntimeParts {
  readonly identity: Identity
  readonly transport: Transport
  /**
   * Opens the log. `create` makes an empty one, discarding whatever an unfinished founding left.
   * Throws StorageError.
   */
  readonly openLog: (how: 'create' | 'open') => LogStorage
  /** Opens the folder of snapshot files. Throws StorageError. */
  readonly openSnapshots: () => SnapshotStorage
  /** The byte streams between members, which the embedding program uses. */
  readonly streams?: Pick<MemberStreams, 'receive' | 'linkDown'>
  /** Returns why the node is not ready although it has caught up, or null if it is. */
  readonly whyStarting?: (() => string | null) | undefined
  readonly machine: StateMachine
  /**
   * The name of the state machine in the cluster's settings. It is absent for the key-value store,
   * which has no name.
   */
  readonly machineName?: string | null
  /** The values of `--network-user`, which the status shows. */
  readonly networkUsers?: readonly string[]
  readonly founding: Omit<FoundingOptions, 'self' | 'record'>
  readonly urls: () => readonly string[]
  readonly heartbeatMs: number
  readonly electionMs: number
  /** The simulator passes small limits, so that batches split and windows fill. */
  readonly limits?: Partial<RuntimeLimits>
  readonly seed: number
  /**
   * The defaults for automatic membership changes, where the cluster's settings name no value. With
   * null, members change only on request.
   */
  readonly autopilot: AutopilotDefaults | null
  /** Calls `run` after all inputs of this event-loop turn have been handled. */
  readonly defer: (run: () => void) => void
  /**
   * Calls `run` in about `delayMs`, after all input that has arrived by then; the returned function
   * cancels.
   */
  readonly wakeIn: (delayMs: number, run: () => void) => () => void
  /**
   * Called once per turn before the effects are drained, so that a tick that is nearly due can run
   * in the same turn.
   */
  readonly turn: () => void
  /** Reads the monotonic clock, in ms. No rule of consensus depends on it. */
  readonly nowMs: () => number
  readonly wallClock: () => Date
  /** Gives the functions their new keys after a rotation. It never rejects. */
  readonly rekey?: () => Promise<void>
  /** How much of its limit of clients the node uses, from 0 to 1. */
  readonly clientsShare?: () => number
  readonly log: (level: 'debug' | 'info' | 'warn' | 'error', event: string, fields?: object) => void
  /** Ends the process. */
  readonly fatal: (code: string, message: Text) => void
  /** The invitation that this node was started with: 32 hex digits. */
  readonly invitation?: string | null
  /** Called when `Runtime.clientAccess` or the setting `access` may have changed. */
  readonly accessChanged?: () => void
  readonly admin: (name: string, args: unknown) => Promise<unknown>
  /** The node's features, which add to its status and alarms. Absent in the simulator. */
  readonly features?: Pick<Features, 'status' | 'showAlarms' | 'guard' | 'completeSnapshot'>
  readonly shown: Pick<StatusParts, 'version' | 'runtime' | 'topic'>
  /**
   * `meter` collects metrics, and `report` formats them. Both are absent in the simulator, which
   * measures nothing.
   */
  readonly meter?: Meter
  readonly report?: (readings: Readings) => string
  /**
   * Returns this node's memory, which `gauges` must report too. When absent, memory counts as
   * unlimited.
   */
  readonly memory?: () => MachineMemory
  /** Returns the free space on the data directory's disk. Null or absent means unknown. */
  readonly freeBytes?: () => number | null
  /**
   * The source of this node's health reports. When absent, it neither sends nor keeps such reports.
   */
  readonly gauges?: Gauges
  /**
   * What discovery knows about NAT and other nodes. When absent, this node reports nothing about
   * NAT.
   */
  readonly surroundings?: Surroundings
}

/**
 * The limits of options/limits.ts, and optional overrides for the TTLs of sessions and idempotency
 * keys.
 */
export type RuntimeLimits = Record<keyof typeof LIMITS, number> &
  Partial<Record<'sessionTtlMs' | 'keyTtlMs', number>>
