/**
 * Derives from the members' memory how far the state may grow, and who is too small to vote. The
 * leader copies the memory of small members from their reports into a note, so that the limit
 * outlasts their absence and its own leadership. Only admission of writes and the choice of voters
 * depend on it, never the result of applying an entry.
 */
import { integer, listOf, objectOf, text } from '../../base/pure/shapes.ts'
import { stateRoomOf } from '../../options/memory.ts'
import { NOTES_LEVEL, type NoteChange, noteValue } from '../../protocol/notes.ts'
import type { MemberReport, MemberStatus } from '../../protocol/status.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import { MEMBERS_MAX } from '../raft/configuration.ts'
import { majority } from '../raft/quorum.ts'
import type { ConfigurationRecord, Member } from '../raft/types.ts'
import { hasChosenMaxState, MAX_STATE_BYTES, maxStateOf } from '../state/state-limits.ts'
import type { MemoryLimit } from '../state/state-quota.ts'

const NOTE = 'memory'
/** The note names disks, because a restored cluster uses the member ids again. */
const isNoted = listOf(objectOf({ storageId: text(64), bytes: integer(1) }), MEMBERS_MAX)
/** Sessions open even in a full state, and all of them take this much. */
const OVERRUN_BYTES = 8 * 1024 * 1024
/** Machines of one nominal size differ a little, and must be able to replace each other. */
const ALIKE = 0.9

export interface MemoryBudgetParts {
  readonly record: () => ConfigurationRecord | null
  readonly reports: () => readonly Pick<MemberReport, 'memberId' | 'memoryBytes'>[]
}

export class MemoryBudget {
  readonly #parts: MemoryBudgetParts
  /** The configuration from which the fields below were computed. */
  #record: ConfigurationRecord | null = null
  /** The memory of each member that is known to have reported it, by storageId. */
  #bytes = new Map<string, number>()
  /** The voters' limits, the lowest first, up to the highest that a majority can hold. */
  #limits: readonly MemoryLimit[] = []

  constructor(parts: MemoryBudgetParts) {
    this.#parts = parts
  }

  /** Takes in the newest reports. */
  refresh(): void {
    const [record, reports] = [this.#parts.record(), this.#parts.reports()]
    this.#record = record
    if (record === null) return
    const { members, voters } = record.configuration
    const noted = noteValue(record.access?.notes?.[NOTE] ?? '', isNoted) ?? []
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

  /** Returns the limit on growth, or null if an operator has chosen `max-state`. */
  limit(stateBytes: number): MemoryLimit | null {
    const limit = this.#votersLimit(stateBytes)
    return hasChosenMaxState(this.#record?.settings) ? null : limit
  }

  /** Whether the member has no room for the state, and less than the voters that set the limit. */
  isTooSmall(member: Member, stateBytes: number): boolean {
    const { bytesMax = 0 } = this.#votersLimit(stateBytes) ?? {}
    return this.#roomOf(member) < Math.min(stateBytes, ALIKE * bytesMax)
  }

  /** Whether the member may be too small, and has yet to say so. Any machine holds a tiny state. */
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

  /** Returns the change that the leader should make, or null. Large machines need no note. */
  noteChange(): NoteChange | null {
    const record = this.#record
    if (record?.access === undefined || featureLevelOf(record) < NOTES_LEVEL) return null
    const small = record.configuration.members
      .filter((one) => this.#roomOf(one) < Math.max(MAX_STATE_BYTES, maxStateOf(record.settings)))
      .map(({ storageId }) => ({ storageId, bytes: this.#bytes.get(storageId) }))
    const ifText = record.access.notes?.[NOTE] ?? ''
    const text = small.length === 0 ? '' : JSON.stringify(small)
    return text === ifText ? null : { name: NOTE, text, ifText }
  }

  /**
   * A minority that the state has already outgrown sets no limit. Example: n3 comes back on a
   * smaller machine. Refusing writes would not make the state fit there, and n1 and n2 have room.
   */
  #votersLimit(stateBytes: number): MemoryLimit | null {
    if (this.#parts.record() !== this.#record) this.refresh()
    for (const limit of this.#limits) if (stateBytes <= limit.bytesMax + OVERRUN_BYTES) return limit
    return this.#limits.at(-1) ?? null
  }

  /** Members up to 0.4.0 report no memory, and so set no limit. */
  #roomOf(member: Member): number {
    return this.memoryOf(member)?.stateBytesMax ?? Number.MAX_SAFE_INTEGER
  }
}
