/**
 * The log of one node: the entries after its base. One prefix is stable (durable on this disk),
 * another is committed; a follower may hear of a commit before its own save ends. A snapshot holds
 * everything up to the base. The log keeps some entries that the snapshot covers as well, so that a
 * follower that is a little behind needs no snapshot.
 *
 *   base | firstIndex .. snapshotIndex | .. lastIndex    in the newest snapshot | not
 *   firstIndex .. stableIndex | .. lastIndex             stable | unstable
 *   firstIndex .. appliedIndex .. commitIndex | ..       committed | not yet
 *   firstIndex .. unloadedIndex | .. lastIndex           on disk only | in memory too
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { decodeConfigurationRecord } from './configuration.ts'
import type { ConfigurationRecord, Entry, EntryId, Index, Term } from './types.ts'

/** A configuration and the entry that brought it. */
export interface ConfigurationAt {
  readonly index: Index
  readonly record: ConfigurationRecord
}

export class RaftLog {
  /** The terms and payload sizes of the entries from `firstIndex` to `unloadedIndex`. */
  #unloadedTerms: Term[] = []
  #unloadedSizes: number[] = []
  #unloadedBytes = 0
  /** #entries[i] has index unloadedIndex + 1 + i. */
  #entries: Entry[]
  /**
   * The last entry that was compacted away, or {0, 0}. Its term is kept, so that an Append can
   * follow it.
   */
  #base: EntryId
  /**
   * The new base after a leader's snapshot was installed, until it is saved: the disk still holds
   * the old log. Otherwise null.
   */
  #unsavedBase: EntryId | null = null
  /**
   * The last index that the newest snapshot on this disk covers. Never below the base, which would
   * leave a gap (rule 8).
   */
  #snapshotIndex: Index
  #payloadBytes = 0
  #unappliedBytes = 0
  /**
   * The newest configuration at or before the base, then those in the log, ascending; the last one
   * is in force.
   */
  #configurations: ConfigurationAt[] = []
  #stableIndex: Index
  #commitIndex: Index
  #appliedIndex: Index

  constructor(recovered: {
    base: EntryId
    entries: readonly Entry[]
    commitIndex: Index
    /**
     * The snapshot that the state was restored from. Null when the state is empty and the log
     * reaches back to the first entry.
     */
    snapshot?: { readonly id: EntryId; readonly configuration: ConfigurationAt } | null
  }) {
    const { base, snapshot = null } = recovered
    this.#base = base
    this.#entries = [...recovered.entries]
    const configuration = snapshot?.configuration ?? null
    if (configuration !== null && configuration.index <= base.index) {
      this.#configurations.push(configuration)
    }
    this.#entries.forEach((entry, position) => {
      invariant(entry.index === base.index + 1 + position, 'recovered entries have a gap')
      this.#payloadBytes += entry.payload.length
      this.#noteConfiguration(entry)
    })
    this.#stableIndex = this.lastIndex
    this.#snapshotIndex = snapshot?.id.index ?? 0
    // A snapshot covers only committed entries, so its index overrides a lower commit hint from
    // disk.
    this.#commitIndex = Math.max(recovered.commitIndex, this.#snapshotIndex)
    this.#appliedIndex = this.#snapshotIndex
    for (const { index, payload } of this.#entries) {
      if (index > this.#appliedIndex) this.#unappliedBytes += payload.length
    }
    invariant(this.#snapshotIndex >= base.index, 'there is a gap between the snapshot and the log')
    invariant(snapshot === null || this.matches(snapshot.id), 'the log does not know the snapshot')
    invariant(
      this.#commitIndex >= base.index && this.#commitIndex <= this.lastIndex,
      'the recovered commit index lies outside the log',
    )
  }

  /** The last entry before the log. */
  get base(): EntryId {
    return this.#base
  }

  /** Set while the base is not durable: the next save carries it, and replaces the log on disk. */
  get unsavedBase(): EntryId | null {
    return this.#unsavedBase
  }

  /** The last index that the newest snapshot on this disk covers, or 0 without a snapshot. */
  get snapshotIndex(): Index {
    return this.#snapshotIndex
  }

  /** The total payload size of all entries, including those that are on disk only. */
  get payloadBytes(): number {
    return this.#payloadBytes
  }

  /** The payload size of the entries that are not applied yet, committed or not. */
  get unappliedBytes(): number {
    return this.#unappliedBytes
  }

  get firstIndex(): Index {
    return this.#base.index + 1
  }

  /** Entries up to here are applied and durable, and not in memory any more. */
  get unloadedIndex(): Index {
    return this.#base.index + this.#unloadedTerms.length
  }

  get lastIndex(): Index {
    return this.unloadedIndex + this.#entries.length
  }

  get lastTerm(): Term {
    return this.termAt(this.lastIndex) as Term
  }

  /**
   * Everything up to here is durable on this node's disk. Below the base only while the base is not
   * durable.
   */
  get stableIndex(): Index {
    return this.#stableIndex
  }

  get commitIndex(): Index {
    return this.#commitIndex
  }

  /** Everything up to here was handed to the state machine. Never beyond commitIndex. */
  get appliedIndex(): Index {
    return this.#appliedIndex
  }

  /** The configuration in force: the newest in the log, from the moment it is appended. */
  get configuration(): ConfigurationAt | null {
    return this.#configurations.at(-1) ?? null
  }

  /** The newest configuration at or before `index`. */
  configurationAt(index: Index): ConfigurationAt | null {
    for (let i = this.#configurations.length - 1; i >= 0; i--) {
      const found = this.#configurations[i] as ConfigurationAt
      if (found.index <= index) return found
    }
    return null
  }

  /**
   * Returns undefined outside the log. The base's term is known too, so that an Append can follow
   * it.
   */
  termAt(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term
    if (index > this.unloadedIndex) return this.entryAt(index)?.term
    return this.#unloadedTerms[index - this.firstIndex]
  }

  /** Returns the payload size of the entry, or 0 outside the log. */
  bytesAt(index: Index): number {
    if (index > this.unloadedIndex) return this.entryAt(index)?.payload.length ?? 0
    return this.#unloadedSizes[index - this.firstIndex] ?? 0
  }

  /** Returns undefined when the entry is not in memory. */
  entryAt(index: Index): Entry | undefined {
    return this.#entries[index - this.unloadedIndex - 1]
  }

  matches(id: EntryId): boolean {
    return this.termAt(id.index) === id.term
  }

  /**
   * Whether a log with this last entry is at least as up to date as this one: compares the terms,
   * then the lengths (paper 5.4.1).
   */
  isUpToDate(lastTerm: Term, lastIndex: Index): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)
  }

  /** Entries from..to inclusive, as many as fit into `bytesMax`, and at least one. */
  slice(from: Index, to: Index, bytesMax: number): Entry[] {
    invariant(from > this.unloadedIndex && to <= this.lastIndex, 'slice outside the log in memory')
    return sliceOf(this.#entries, { from, to, bytesMax })
  }

  /** Appends one entry at the end. */
  append(entry: Entry): void {
    invariant(entry.index === this.lastIndex + 1, 'append leaves a gap')
    invariant(entry.term >= this.lastTerm, 'terms in a log never fall')
    this.#entries.push(entry)
    this.#payloadBytes += entry.payload.length
    this.#unappliedBytes += entry.payload.length
    this.#noteConfiguration(entry)
  }

  /**
   * Merges a leader's entries into a follower's log, which matches at `prevIndex`: skips known
   * entries, removes a conflicting suffix (paper 5.3), appends the rest. Returns the index up to
   * which the two logs now agree.
   */
  merge(entries: readonly Entry[], prevIndex: Index): Index {
    const last = entries.at(-1)?.index ?? prevIndex
    const firstNew = entries.findIndex((entry) => !this.matches(entry))
    if (firstNew === -1) return last
    const conflict = entries[firstNew] as Entry
    if (conflict.index <= this.lastIndex) this.#truncate(conflict.index)
    for (let i = firstNew; i < entries.length; i++) this.append(entries[i] as Entry)
    return last
  }

  #truncate(from: Index): void {
    invariant(from > this.#commitIndex, 'a committed entry would be truncated')
    mark('log: a suffix is truncated')
    if (from <= this.#stableIndex) mark('log: a stable suffix is truncated')
    for (const entry of this.#entries.splice(from - this.unloadedIndex - 1)) {
      this.#payloadBytes -= entry.payload.length
      this.#unappliedBytes -= entry.payload.length
    }
    this.#stableIndex = Math.min(this.#stableIndex, from - 1)
    while ((this.#configurations.at(-1)?.index ?? 0) >= from) this.#configurations.pop()
  }

  /**
   * When the applied entries in memory exceed `bytesMax`, evicts the oldest durable ones until at
   * most `bytesMax / 2` bytes of them remain.
   */
  unload(bytesMax: number): void {
    const appliedBytes = this.#payloadBytes - this.#unappliedBytes
    if (appliedBytes - this.#unloadedBytes <= bytesMax) return
    const to = Math.min(this.#appliedIndex, this.#stableIndex)
    let count = 0
    while (this.unloadedIndex < to && appliedBytes - this.#unloadedBytes > bytesMax / 2) {
      const { term, payload } = this.#entries[count++] as Entry
      this.#unloadedTerms.push(term)
      this.#unloadedSizes.push(payload.length)
      this.#unloadedBytes += payload.length
    }
    this.#entries.splice(0, count)
  }

  /** A snapshot of the state as of `index` is durable on this disk. */
  noteSnapshot(index: Index): void {
    invariant(index >= this.#snapshotIndex, 'a snapshot older than the one before')
    invariant(index <= this.#appliedIndex, 'a snapshot beyond the applied index')
    // Entries can be applied before they are durable here. A snapshot that covers such entries
    // would, after a crash, leave a gap between the end of the log and the snapshot (rule 45).
    invariant(index <= this.#stableIndex, 'a snapshot past the durable log')
    this.#snapshotIndex = index
  }

  /** Forgets the prefix up to `index`, which a durable snapshot covers. */
  compactTo(index: Index): void {
    if (index <= this.#base.index) return
    invariant(index <= this.#snapshotIndex, 'compacted beyond the snapshot')
    const count = index - this.#base.index
    this.#base = { term: this.termAt(index) as Term, index }
    const unloaded = this.#unloadedTerms.splice(0, count).length
    for (const bytes of this.#unloadedSizes.splice(0, count)) {
      this.#unloadedBytes -= bytes
      this.#payloadBytes -= bytes
    }
    const forgotten = this.#entries.splice(0, count - unloaded)
    for (const { payload } of forgotten) this.#payloadBytes -= payload.length
    const newest = this.configurationAt(index)
    this.#configurations = this.#configurations.filter((one) => one.index >= (newest?.index ?? 0))
  }

  /**
   * Empties the log, which then starts after a leader's snapshot. This log must not hold the
   * snapshot's last entry, so every entry here is covered by the snapshot or conflicts with
   * committed ones (paper, section 7).
   */
  reset(id: EntryId, configuration: ConfigurationAt): void {
    invariant(id.index > this.#commitIndex, 'the snapshot is behind the commit index')
    invariant(configuration.index <= id.index, 'a snapshot carries a later configuration')
    // Keep `stableIndex` below the snapshot, so that its acknowledgement waits until the new base
    // is durable.
    this.#stableIndex = Math.min(this.#stableIndex, id.index - 1)
    this.#unloadedTerms = []
    this.#unloadedSizes = []
    this.#unloadedBytes = 0
    this.#entries = []
    this.#payloadBytes = 0
    this.#unappliedBytes = 0
    this.#base = id
    this.#unsavedBase = id
    this.#configurations = [configuration]
    this.#snapshotIndex = id.index
    this.#commitIndex = id.index
    this.#appliedIndex = id.index
  }

  /**
   * A save of `entries`, after `base` if it carried one, is durable. Only entries that still have
   * the same (index, term) count: the log may have been rewritten during the save (rule 43).
   */
  stabilise(entries: readonly Entry[], base: EntryId | null = null): void {
    if (this.#unsavedBase !== null) {
      if (base?.index !== this.#unsavedBase.index) {
        return mark('log: a save ends after a snapshot replaced the log')
      }
      this.#unsavedBase = null
      this.#stableIndex = base.index
    }
    for (let i = entries.length - 1; i >= 0; i--) {
      const entry = entries[i] as Entry
      if (!this.matches(entry)) {
        mark('log: a save ends after its entries were rewritten')
        continue
      }
      this.#stableIndex = Math.max(this.#stableIndex, entry.index)
      return
    }
  }

  commitTo(index: Index): void {
    invariant(index <= this.lastIndex, 'commit beyond the end of the log')
    if (index > this.#commitIndex) this.#commitIndex = index
  }

  /**
   * Returns up to `countMax` committed entries that were not applied yet, and counts them as
   * applied.
   */
  takeCommitted(countMax: number): Entry[] {
    if (this.#appliedIndex === this.#commitIndex) return []
    const to = Math.min(this.#commitIndex, this.#appliedIndex + countMax)
    const taken = this.slice(this.#appliedIndex + 1, to, Number.POSITIVE_INFINITY)
    this.#appliedIndex += taken.length
    for (const { payload } of taken) this.#unappliedBytes -= payload.length
    return taken
  }

  /**
   * Log backtracking (paper 5.3, last paragraphs): returns the largest index up to `index` whose
   * term is at most `term`. Entries with a later term cannot match, so one rejected Append skips
   * whole terms.
   */
  lastIndexNotAfter(index: Index, term: Term): Index {
    let found = Math.min(index, this.lastIndex)
    while (found > this.#base.index && (this.termAt(found) as Term) > term) found--
    return found
  }

  #noteConfiguration(entry: Entry): void {
    if (entry.kind !== 'configuration') return
    const record = decodeConfigurationRecord(entry.payload)
    invariant(record !== null, `entry ${entry.index} is not a valid configuration`)
    this.#configurations.push({ index: entry.index, record })
  }
}

/**
 * Returns the entries from..to inclusive, as many as fit into `bytesMax`, and at least one.
 * `entries` must be consecutive.
 */
export function sliceOf(
  entries: readonly Entry[],
  { from, to, bytesMax }: { readonly from: Index; readonly to: Index; readonly bytesMax: number },
): Entry[] {
  const firstIndex = entries[0]?.index ?? from
  const start = from - firstIndex
  let end = start
  let bytes = 0
  while (end <= to - firstIndex) {
    bytes += (entries[end] as Entry).payload.length
    if (bytes > bytesMax && end > start) break
    end++
  }
  return entries.slice(start, end)
}
