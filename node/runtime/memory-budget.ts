/**
 * Derives from the members' memory how far the state may grow, and who is too small to vote.
 * Members report their memory size. The leader stores the sizes of those with little memory in a
 * note, so that the limit still holds while they are down, and under the next leader. Only
 * admission of writes and the choice of voters depend on it, never the result of applying an entry.
 */
import { integer, listOf, objectOf, text } from '../../base/pure/shapes.ts'
import { stateRoomOf } from '../../options/memory.ts'
import { type NoteChange, noteValue } from '../../protocol/notes.ts'
import type { MemberReport, MemberStatus } from '../../protocol/status.ts'
import { MEMBERS_MAX } from '../raft/configuration.ts'
import { majority } from '../raft/quorum.ts'
import type { ConfigurationRecord, Member } from '../raft/types.ts'
import { hasChosenMaxState, MAX_STATE_BYTES, maxStateOf } from '../state/state-limits.ts'
import type { MemoryLimit } from '../state/state-quota.ts'
import { type AutomaticLimit, neededBytesOf, nextBytesMax } from './automatic-limit.ts'

const NOTE = 'memory'
const LIMIT_NOTE = 'state limit'
/**
 * A limit that exceeds what the memory fits is lowered once the state has not needed it for this
 * long. Until then a delete can be undone, and a job that empties the store can fill it again.
 */
const UNNEEDED_MS = 8 * 24 * 3_600_000
/** The note lists members by storageId, because a restored cluster uses the member ids again. */
const isNoted = listOf(objectOf({ storageId: text(64), bytes: integer(1) }), MEMBERS_MAX)
const isAutomaticLimit = objectOf<AutomaticLimit>({ roomBytes: integer(0), bytesMax: integer(0) })
/**
 * How far the state may exceed its limit. Sessions can be opened even in a full state, and all of
 * them together take this much.
 */
const OVERRUN_BYTES = 8 * 1024 * 1024
/**
 * Two memory sizes count as equal down to this ratio. Machines of one nominal size differ a little,
 * and must be able to replace each other.
 */
const ALIKE = 0.9

export interface MemoryBudgetParts {
  readonly record: () => ConfigurationRecord | null
  readonly reports: () => readonly Pick<MemberReport, 'memberId' | 'memoryBytes'>[]
  /** The part of the state that is metadata of files, and small files. */
  readonly catalogBytes: () => number
  readonly nowMs: () => number
}

export class MemoryBudget {
  readonly #parts: MemoryBudgetParts
  /** The configuration from which the fields below were computed. */
  #record: ConfigurationRecord | null = null
  /** The memory of each member that is known to have reported it, by storageId. */
  #bytes = new Map<string, number>()
  /** The voters' limits, the lowest first, up to the highest that a majority can hold. */
  #limits: readonly MemoryLimit[] = []
  #noted: AutomaticLimit | null = null
  /**
   * When the state last needed more than the voters' memory fits, or else when this node started.
   */
  #neededMs: number

  constructor(parts: MemoryBudgetParts) {
    this.#parts = parts
    this.#neededMs = parts.nowMs()
  }

  /** Takes in the newest reports. */
  refresh(): void {
    const record = this.#parts.record()
    const reports = this.#parts.reports()
    this.#record = record
    if (record === null) return
    const { members, voters } = record.configuration
    const noted = noteValue(record.access?.notes?.[NOTE] ?? '', isNoted) ?? []
    this.#noted = noteValue(record.access?.notes?.[LIMIT_NOTE] ?? '', isAutomaticLimit)
    this.#bytes = new Map()
    for (const { memberId, storageId } of members) {
      const bytes =
        reports.find((one) => one.memberId === memberId)?.memoryBytes ??
        noted.find((one) => one.storageId === storageId)?.bytes
      if (bytes !== undefined) this.#bytes.set(storageId, bytes)
    }
    this.#limits = members
      .filter(({ memberId }) => voters.includes(memberId))
      .map((member) => ({ member, bytesMax: this.#roomOf(member) }))
      .sort((a, b) => a.bytesMax - b.bytesMax)
      .slice(0, voters.length - majority(voters.length) + 1)
  }

  /** Returns the limit on growth, or null if only `max-state` applies. */
  limit(stateBytes: number): MemoryLimit | null {
    const room = this.#limitingRoom(stateBytes)
    if (room === null) return null
    const neededBytes = neededBytesOf(stateBytes, this.#parts.catalogBytes())
    const bytesMax = nextBytesMax(this.#noted, { roomBytes: room.bytesMax, neededBytes })
    return { member: room.member, bytesMax }
  }

  /**
   * Whether the state does not fit into the member's memory, and the member has less memory than
   * the voters that set the limit.
   */
  isTooSmall(member: Member, stateBytes: number): boolean {
    const { bytesMax = 0 } = this.#votersLimit(stateBytes) ?? {}
    return this.#roomOf(member) < Math.min(stateBytes, ALIKE * bytesMax)
  }

  /**
   * Whether the member's memory may be too small, and it has not reported that yet. A tiny state
   * fits on any machine.
   */
  isAwaited({ memberId }: Member, stateBytes: number): boolean {
    return (
      stateBytes > OVERRUN_BYTES && !this.#parts.reports().some((one) => one.memberId === memberId)
    )
  }

  memoryOf({ storageId }: Member): MemberStatus['memory'] {
    const bytes = this.#bytes.get(storageId)
    if (bytes === undefined) return undefined
    const historyBytes = Number(this.#record?.settings.historyBytes) || 0
    return { bytes, stateBytesMax: stateRoomOf(bytes, historyBytes) }
  }

  /**
   * Returns the change of a note that the leader should make, or null. Large machines need no
   * notes. Call it periodically on every member, so that the next leader knows how long the state
   * has fitted.
   */
  review(stateBytes: number): NoteChange | null {
    this.refresh()
    const record = this.#record
    if (record?.access === undefined) return null
    const small = record.configuration.members
      .filter((one) => this.#roomOf(one) < Math.max(MAX_STATE_BYTES, maxStateOf(record.settings)))
      .map(({ storageId }) => ({ storageId, bytes: this.#bytes.get(storageId) }))
    const limit = this.#limitToNote(stateBytes)
    // The note with the memory sizes is written first: a new leader that knew of no small voter
    // would remove the limit.
    return this.#change(NOTE, small.length === 0 ? null : small) ?? this.#change(LIMIT_NOTE, limit)
  }

  #change(name: string, value: object | null): NoteChange | null {
    const ifText = this.#record?.access?.notes?.[name] ?? ''
    const text = value === null ? '' : JSON.stringify(value)
    return text === ifText ? null : { name, text, ifText }
  }

  #limitToNote(stateBytes: number): AutomaticLimit | null {
    const roomBytes = this.#limitingRoom(stateBytes)?.bytesMax
    if (roomBytes === undefined) return null
    const neededBytes = neededBytesOf(stateBytes, this.#parts.catalogBytes())
    const nowMs = this.#parts.nowMs()
    if (neededBytes > roomBytes) this.#neededMs = nowMs
    if (nowMs - this.#neededMs > UNNEEDED_MS) return { roomBytes, bytesMax: roomBytes }
    return { roomBytes, bytesMax: nextBytesMax(this.#noted, { roomBytes, neededBytes }) }
  }

  #limitingRoom(stateBytes: number): MemoryLimit | null {
    const room = this.#votersLimit(stateBytes)
    if (room === null || room.bytesMax >= MAX_STATE_BYTES) return null
    return hasChosenMaxState(this.#record?.settings) ? null : room
  }

  /**
   * Returns the limit of the smallest voter that the state still fits on. A minority that the state
   * has already outgrown sets no limit. Example: n3 comes back on a smaller machine. Refusing
   * writes would not make the state fit there, and n1 and n2 have enough memory. The leader also
   * stores the limit in a note (automatic-limit.ts). If that limit is above a voter's memory, that
   * voter does not count as outgrown while the state stays within that limit.
   */
  #votersLimit(stateBytes: number): MemoryLimit | null {
    if (this.#parts.record() !== this.#record) this.refresh()
    const noted = this.#noted && this.#noted.bytesMax > this.#noted.roomBytes ? this.#noted : null
    for (const limit of this.#limits) {
      const admitted = noted && limit.bytesMax >= ALIKE * noted.roomBytes ? noted.bytesMax : 0
      if (stateBytes <= Math.max(limit.bytesMax, admitted) + OVERRUN_BYTES) return limit
    }
    return this.#limits.at(-1) ?? null
  }

  /** A member that has not reported its memory yet sets no limit. */
  #roomOf(member: Member): number {
    return this.memoryOf(member)?.stateBytesMax ?? Number.MAX_SAFE_INTEGER
  }
}
