/**
 * Keeps the replicated state within `max-state` and the voters' memory: the leader asks here before
 * a write enters the log. In-flight writes count too, so that a thousand in one event-loop turn
 * cannot exceed the limit (rule 55). Beyond the limit lies a small reserve for leases, apps, logs
 * and undo, which data cannot use (kv/reserve.ts). Pure.
 */

import { advice, joined, onCluster, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import {
  type Command,
  GROWTH_PER_BYTE,
  growthOfOperation,
  KEY_BYTES_MAX,
  operationOf,
  VALUE_BYTES_MAX,
} from '../../protocol/protocol.ts'
import { headBytesOf } from '../../protocol/users.ts'
import type { Raft } from '../raft/raft.ts'
import type { Member } from '../raft/types.ts'
import type { AppliedState } from './applied-state.ts'
import { reserveBytesOf } from './state-limits.ts'

/**
 * A command that is admitted now enters the log within this many entries of its current end. That
 * bounds `#denseIndex`.
 */
const ENTRIES_AHEAD = 8
/** Roughly how much the largest write that a gateway admits grows the state. */
const LARGEST_GROWTH_BYTES = KEY_BYTES_MAX + VALUE_BYTES_MAX + 64
/** With a small `max-state`, the alarm is raised only when less than 1/8 of the limit is free. */
const SMALL_STATE_SHARE = 8
const MIB = 1024 * 1024

/** The largest state that fits into a voter's memory. */
export interface MemoryLimit {
  readonly member: Member
  readonly bytesMax: number
}

export interface StateQuotaParts {
  readonly memoryLimit?: (stateBytes: number) => MemoryLimit | null
  readonly raft: Pick<Raft, 'log' | 'term'>
  readonly applied: () => Pick<
    AppliedState,
    'size' | 'machineBytes' | 'growthOf' | 'reserveShareOf'
  >
}

export class StateQuota {
  readonly #parts: StateQuotaParts
  #isFull = false
  /**
   * The last log index that may hold a `dense` operation: one that can grow the state by several
   * times its own size (GROWTH_PER_BYTE).
   */
  #denseIndex = 0
  /** Where the reserve begins under this limit, as a size of the state machine. */
  #reserve = { limitBytes: 0, fromBytes: 0 }

  constructor(parts: StateQuotaParts) {
    this.#parts = parts
  }

  /** The size of the state, and its limit. */
  get size(): AppliedState['size'] & { readonly limitedBy?: number } {
    const { size } = this.#parts.applied()
    const limit = this.#parts.memoryLimit?.(size.bytes)
    if (!limit || limit.bytesMax >= size.bytesMax) return size
    return { bytes: size.bytes, bytesMax: limit.bytesMax, limitedBy: limit.member.memberId }
  }

  /**
   * Returns null if the well-formed command may enter the log, or else the reason: `quota` if the
   * state has no space for it, `overloaded` if it may fit once the in-flight writes are applied,
   * `not-leader` if this leader has not applied all earlier terms yet. `gatheredBytes` is the size
   * of the writes that are admitted but not appended yet.
   */
  refusal(
    command: Command,
    commandBytes: number,
    gatheredBytes: number,
  ): 'quota' | 'overloaded' | 'not-leader' | null {
    const { raft, applied } = this.#parts
    const { log } = raft
    const { bytes, bytesMax } = this.size
    // This leader has not counted the writes that an earlier leader left in the log.
    const isEarlier = log.termAt(log.appliedIndex) !== raft.term
    const operation = operationOf(command)
    const isDense =
      operation !== null && growthOfOperation(operation, headBytesOf(operation)) === 'dense'
    if (isDense) this.#denseIndex = log.lastIndex + ENTRIES_AHEAD
    const mayBeDense = isEarlier || log.appliedIndex < this.#denseIndex
    const growthPerByte = GROWTH_PER_BYTE[mayBeDense ? 'dense' : 'plain']
    const underWay = growthPerByte * (log.unappliedBytes + gatheredBytes)
    // Fast path: most writes fit even at the worst growth for their size, so the machine is not
    // asked.
    if (bytes + underWay + growthPerByte * commandBytes <= bytesMax) return null
    const growth = applied().growthOf(command)
    if (growth === 0 || bytes + underWay + growth <= bytesMax) return null
    const roomBytes = Math.max(bytesMax - bytes, this.#reserveLeftFor(command, bytesMax))
    if (underWay + growth <= roomBytes) {
      mark('quota: a write uses the reserve')
      return null
    }
    // The log of an earlier leader may hold a copy of this write. Once that is applied, this write
    // is a repeat and grows nothing.
    if (isEarlier) return 'not-leader'
    if (growth <= roomBytes) {
      mark('quota: the writes under way take the last room')
      return 'overloaded'
    }
    mark('quota: the state is full')
    return 'quota'
  }

  /**
   * Returns how much of the reserve is left for this command. Sessions do not count here, because
   * they are always admitted. If the limit was lowered so far that the state exceeds the reserve
   * too, the reserve begins at the smallest size of the state that this process has seen since.
   */
  #reserveLeftFor(command: Command, limitBytes: number): number {
    const applied = this.#parts.applied()
    const share = applied.reserveShareOf(command)
    if (share === 0) return 0
    const { machineBytes } = applied
    const reserveBytes = reserveBytesOf(limitBytes)
    if (this.#reserve.limitBytes !== limitBytes) {
      const isOutgrown = machineBytes > limitBytes + reserveBytes
      this.#reserve = { limitBytes, fromBytes: isOutgrown ? machineBytes : limitBytes }
    }
    this.#reserve.fromBytes = Math.max(limitBytes, Math.min(this.#reserve.fromBytes, machineBytes))
    return this.#reserve.fromBytes + share * reserveBytes - machineBytes
  }

  /**
   * Returns the text of the alarm while the state is nearly full, or else null. Every member raises
   * it when the free space is less than the largest write, and less than 1/8 of the limit. It
   * clears only when twice that margin is free, so that it does not flap with each delete.
   */
  takeAlarm(): Text | null {
    const { bytes, bytesMax } = this.size
    const margin = Math.min(LARGEST_GROWTH_BYTES, Math.floor(bytesMax / SMALL_STATE_SHARE))
    this.#isFull = bytesMax - bytes < (this.#isFull ? 2 * margin : margin)
    return this.#isFull ? this.explain() : null
  }

  /** Returns the message that clients and operators see when the state is full. */
  explain(): Text {
    const { bytes, bytesMax, limitedBy } = this.size
    const cause =
      limitedBy === undefined
        ? 'max-state'
        : `the memory of ${this.#parts.memoryLimit?.(bytes)?.member.name}`
    const mebibytes = Number((bytesMax / MIB).toFixed(bytesMax < 10 * MIB ? 1 : 0))
    const room = bytesMax >= MIB ? `${mebibytes} MiB` : `${bytesMax} bytes`
    return joined([
      `the state has filled the ${room} that ${cause} leaves for data; a write that would grow it is refused. `,
      advice`Delete keys, or see how to raise the limit: ${onCluster('status')}`,
    ])
  }
}
