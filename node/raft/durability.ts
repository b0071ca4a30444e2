/**
 * The state of this node's disk: the hard state, the one save in flight, and the promises (votes
 * and acknowledgements, see save-gate.ts) that wait for it. Only this class knows whether a {term,
 * vote} or an index is durable.
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { RaftLog } from './log.ts'
import type { Outgoing } from './messages.ts'
import type { Save } from './ready.ts'
import { SaveGate } from './save-gate.ts'
import type { HardState, Index, PeerId, Term } from './types.ts'

export class Durability {
  readonly #log: RaftLog
  readonly #electionTicks: number
  readonly #saveBytesMax: number
  readonly #gate = new SaveGate()
  #term: Term
  #vote: PeerId | null
  /** Counts the changes of {term, vote}. They are all on disk when it equals `#durableVersion`. */
  #version = 0
  #durableVersion = 0
  #durableCommit: Index
  #saving: { readonly batch: Save; readonly version: number } | null = null
  /**
   * Ticks since the save in flight was handed out, or since the disk last finished a step of it.
   */
  #savingTicks = 0
  /**
   * Above 0 from a save that failed on a full disk until one succeeds. Counts down to 1 in ticks,
   * and then the save is retried.
   */
  #fullTicks = 0
  readonly #commitSaveTicks: number
  /** For how many ticks no save has carried a commit index that is newer than the durable one. */
  #unsavedCommitTicks = 0

  constructor(parts: {
    hardState: HardState | null
    log: RaftLog
    electionTicks: number
    saveBytesMax: number
    commitSaveTicks?: number | undefined
  }) {
    this.#commitSaveTicks = parts.commitSaveTicks ?? Number.POSITIVE_INFINITY
    this.#log = parts.log
    this.#electionTicks = parts.electionTicks
    this.#saveBytesMax = parts.saveBytesMax
    this.#term = parts.hardState?.term ?? 0
    this.#vote = parts.hardState?.vote ?? null
    this.#durableCommit = parts.log.commitIndex
    invariant(parts.log.lastTerm <= this.#term, 'the log holds a term later than the hard state')
  }

  get term(): Term {
    return this.#term
  }

  get vote(): PeerId | null {
    return this.#vote
  }

  /** Whether the current {term, vote} is on disk. */
  get durable(): boolean {
    return this.#version === this.#durableVersion
  }

  /** Whether the save in flight has made no progress for an election timeout. */
  get stuck(): boolean {
    return this.#savingTicks >= this.#electionTicks
  }

  /** The disk had no space for the last save, and no save has succeeded since. */
  get full(): boolean {
    return this.#fullTicks > 0
  }

  tick(): void {
    if (this.#saving !== null) this.#savingTicks++
    if (this.#fullTicks > 1) this.#fullTicks--
    if (this.#saving === null && this.#hasUnsavedCommit) this.#unsavedCommitTicks++
  }

  /** Makes the next `take` save the commit index without the usual delay, if it is unsaved. */
  hurry(): void {
    if (this.#hasUnsavedCommit) this.#unsavedCommitTicks = Number.POSITIVE_INFINITY
  }

  /**
   * Whether a newer commit index is worth saving. It matters because a restart without a majority
   * applies the log only up to the durable commit index. A single `time` entry is not worth a save,
   * or an idle cluster would sync twice as often.
   */
  get #hasUnsavedCommit(): boolean {
    const log = this.#log
    const last = Math.min(log.commitIndex, log.stableIndex)
    if (last <= this.#durableCommit) return false
    return last > this.#durableCommit + 1 || log.entryAt(last)?.kind !== 'time'
  }

  change(term: Term, vote: PeerId | null): void {
    invariant(term >= this.#term, 'terms never fall')
    invariant(term > this.#term || this.#vote === null, 'one vote a term')
    // Drop the promises of an older term: the entries that they acknowledge may be rewritten before
    // they are saved.
    if (term > this.#term) {
      if (this.#gate.size > 0) mark('durability: promises of an older term are dropped')
      this.#gate.clear()
    }
    this.#term = term
    this.#vote = vote
    this.#version++
  }

  /**
   * Holds a vote or acknowledgement until the current {term, vote} and the log up to `index` are
   * durable; `release` then returns it.
   */
  hold(outgoing: Outgoing, index: Index): void {
    this.#gate.hold(outgoing, { hardVersion: this.#version, index })
  }

  release(): Outgoing[] {
    return this.#gate.release({ hardVersion: this.#durableVersion, index: this.#log.stableIndex })
  }

  /**
   * Returns the next save, or null when there is nothing to save, a save is in flight, or the disk
   * was full a moment ago.
   */
  take(): Save | null {
    if (this.#saving !== null || this.#fullTicks > 1) return null
    const base = this.#log.unsavedBase
    const from = (base?.index ?? this.#log.stableIndex) + 1
    const to = this.#log.lastIndex
    const isCommitDue = this.#unsavedCommitTicks >= this.#commitSaveTicks
    if (from > to && this.durable && base === null && !isCommitDue) return null
    this.#unsavedCommitTicks = 0
    const entries = from > to ? [] : this.#log.slice(from, to, this.#saveBytesMax)
    const savedTo = entries.at(-1)?.index ?? from - 1
    if (savedTo < to) mark('durability: a batch is cut to its size')
    const commit = Math.max(this.#durableCommit, Math.min(this.#log.commitIndex, savedTo))
    const hardState = { term: this.#term, vote: this.#vote, commit }
    const batch = base === null ? { hardState, entries } : { hardState, entries, base }
    this.#saving = { batch, version: this.#version }
    this.#savingTicks = 0
    return batch
  }

  saved(): void {
    invariant(this.#saving !== null, 'no save is in flight')
    const { batch, version } = this.#saving
    this.#saving = null
    this.#savingTicks = 0
    this.#fullTicks = 0
    this.#durableVersion = version
    this.#durableCommit = batch.hardState.commit
    this.#log.stabilise(batch.entries, batch.base)
  }

  /**
   * Notes progress of the save in flight. Creating a log segment takes many steps, which together
   * can take seconds on a busy disk.
   */
  progressed(): void {
    if (this.#saving !== null) this.#savingTicks = 0
  }

  /** The disk had no space for the save in flight; none of it is durable. */
  failed(): void {
    invariant(this.#saving !== null, 'no save is in flight')
    this.#saving = null
    this.#savingTicks = 0
    this.#fullTicks = this.#electionTicks
  }
}
