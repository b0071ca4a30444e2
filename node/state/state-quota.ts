/**
 * Keeps the replicated state within `max-state`: the leader asks here before a write enters the log. Writes under way count too, so
 * that a thousand in one turn cannot exceed the limit (rule 55). Pure.
 */

import { mark } from '../../base/pure/marks.ts'
import {
  type Command,
  GROWTH_PER_BYTE,
  growthOfOperation,
  KEY_BYTES_MAX,
  operationOf,
  VALUE_BYTES_MAX,
} from '../../protocol/protocol.ts'
import type { Raft } from '../raft/raft.ts'
import type { AppliedState } from './applied-state.ts'

/** A command that is admitted now stands in one of the next so many entries. */
const ENTRIES_AHEAD = 8
/** About the growth by the largest write that a gateway admits. */
const LARGEST_GROWTH_BYTES = KEY_BYTES_MAX + VALUE_BYTES_MAX + 64
/** A small state has an alarm when only 1/8 is free. */
const SMALL_STATE_SHARE = 8
const MIB = 1024 * 1024

interface StateQuotaParts {
  readonly raft: Pick<Raft, 'log' | 'term'>
  readonly applied: () => Pick<AppliedState, 'size' | 'growthOf'>
}

export class StateQuota {
  readonly #parts: StateQuotaParts
  #isFull = false
  /** Up to here the log may hold dense operations. */
  #denseIndex = 0

  constructor(parts: StateQuotaParts) {
    this.#parts = parts
  }

  /** What the state takes, and the most that it may. */
  get size(): AppliedState['size'] {
    return this.#parts.applied().size
  }

  /**
   * Null: the well-formed command may enter the log. `quota`: the state has no room for it. `overloaded`: it may have room after the
   * writes under way. `not-leader`: this leader has not applied all earlier terms yet. `gatheredBytes`: of writes that are about to
   * enter the log too.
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
    const isDense = operation !== null && growthOfOperation(operation) === 'dense'
    if (isDense) this.#denseIndex = log.lastIndex + ENTRIES_AHEAD
    const mayBeDense = isEarlier || log.appliedIndex < this.#denseIndex
    const growthPerByte = GROWTH_PER_BYTE[mayBeDense ? 'dense' : 'plain']
    const underWay = growthPerByte * (log.unappliedBytes + gatheredBytes)
    // Enough for most writes.
    if (bytes + underWay + growthPerByte * commandBytes <= bytesMax) return null
    const growth = applied().growthOf(command)
    if (growth === 0 || bytes + underWay + growth <= bytesMax) return null
    // The log of an earlier leader may hold a copy of this write. Once that is applied, this write is a repeat and grows nothing.
    if (isEarlier) return 'not-leader'
    if (bytes + growth <= bytesMax) {
      mark('quota: the writes under way take the last room')
      return 'overloaded'
    }
    mark('quota: the state is full')
    return 'quota'
  }

  /**
   * The alarm: while it stands, a write of an admitted size may be refused. Every member raises it. It ends only when there is twice that room, so
   * that it does not come and go with each delete.
   */
  takeAlarm(): string | null {
    const { bytes, bytesMax } = this.size
    const margin = Math.min(LARGEST_GROWTH_BYTES, Math.floor(bytesMax / SMALL_STATE_SHARE))
    this.#isFull = bytesMax - bytes < (this.#isFull ? 2 * margin : margin)
    return this.#isFull ? this.explain() : null
  }

  /** Read by clients and operators. */
  explain(): string {
    const { bytesMax } = this.size
    const room = bytesMax >= MIB ? `${Math.floor(bytesMax / MIB)} MiB` : `${bytesMax} bytes`
    return (
      `the state has filled the ${room} that max-state leaves for data; a write that would grow it is refused. ` +
      'Delete keys, or raise the limit: raft-p2p config set max-state=SIZE'
    )
  }
}
