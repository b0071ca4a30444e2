/**
 * What a replica is made from: the flags of this node, the settings of the cluster, and what was
 * recovered from disk.
 */

import { tickMsFor } from '../../options/config.ts'
import { newestRecord } from '../raft/configuration.ts'
import { Random } from '../raft/random.ts'
import { type PeerIdentity, peerIdOf } from '../raft/types.ts'
import type { ReplicaOptions } from '../replica/replica.ts'
import type { Restored } from '../snapshots/snapshot-driver.ts'
import type { AppliedStateOptions } from '../state/applied-state.ts'
import type { StateMachine } from '../state/machine.ts'
import type { LogStart } from './founding-driver.ts'
import type { RuntimeLimits, RuntimeParts } from './parts.ts'

/**
 * The election timeout has at least this many heartbeats, as config.ts demands. Rounding to ticks
 * could leave fewer.
 */
const HEARTBEATS_MIN = 3
/**
 * How long a new commit index waits for a save of its own. A write within this time saves it at no
 * extra cost.
 */
const COMMIT_SAVE_MS = 1500

export interface ReplicaSettings
  extends Pick<RuntimeParts, 'machine' | 'electionMs' | 'heartbeatMs' | 'seed' | 'autopilot'> {
  readonly self: PeerIdentity
}

export function replicaOptions(
  { self, machine, seed, autopilot, ...flags }: ReplicaSettings,
  limits: RuntimeLimits,
  { hardState, base, entries }: LogStart,
  { snapshot, applied }: Restored,
): ReplicaOptions {
  // The length of a tick follows this node's flag. The number of ticks follows the settings of the
  // cluster.
  const tickMs = tickMsFor(flags.heartbeatMs)
  // The newest configuration may be uncommitted. If it never commits, its timeouts apply until the
  // next start, which is harmless.
  const settings =
    newestRecord(entries, null)?.settings ?? snapshot?.configuration.record.settings ?? {}
  const heartbeatMs = positive(settings.heartbeatMs) ?? flags.heartbeatMs
  const electionMs = positive(settings.electionMs) ?? flags.electionMs
  const heartbeatTicks = Math.max(1, Math.round(heartbeatMs / tickMs))
  return {
    raft: {
      self: peerIdOf(self),
      tickMs,
      hardState,
      base: base ?? { term: 0, index: 0 },
      entries,
      snapshot,
      electionTicks: Math.max(Math.ceil(electionMs / tickMs), HEARTBEATS_MIN * heartbeatTicks),
      heartbeatTicks,
      random: new Random(seed),
      window: { messagesMax: limits.inflightAppendsMax, bytesMax: limits.inflightBytesMax },
      appendBytesMax: limits.appendBytesMax,
      saveBytesMax: limits.maxSaveBytes,
      commitSaveTicks: Math.ceil(COMMIT_SAVE_MS / tickMs),
      uncommittedBytesMax: limits.unsavedBytesMax,
      appliedBytesMax: limits.appliedBytesMax,
      applyCountMax: limits.applyCountMax,
    },
    applied,
    autopilot,
    tickMs,
    pendingRequestsMax: limits.pendingRequestsMax,
    pendingRequestBytesMax: limits.pendingRequestBytesMax,
    leaderViewTicks: Math.ceil(limits.leaderViewMs / tickMs),
    ...appliedOptions(machine, limits),
  }
}

function positive(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) && value > 0 ? value : null
}

export function appliedOptions(machine: StateMachine, limits: RuntimeLimits): AppliedStateOptions {
  const { hashEveryEntries, hashesKept, sessionTtlMs, keyTtlMs } = limits
  return { machine, hashEveryEntries, hashesKept, sessionTtlMs, keyTtlMs }
}
