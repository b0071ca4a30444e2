/**
 * Applies committed entries for as long as a turn has time. A large entry, such as a delete of a
 * million keys, takes several turns, between which the node goes on sending and answering
 * heartbeats. The applied index rises only with the entry's last slice (rule 13). Pure.
 */
import { mark } from '../../base/pure/marks.ts'
import type { Sliced } from '../../base/pure/slices.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry } from '../raft/types.ts'

type Outcomes = readonly Uint8Array[]

interface ApplierParts {
  /** The Raft core. Its `takeCommitted` must take one entry at a time. */
  readonly raft: Pick<Raft, 'log' | 'takeCommitted'>
  /** The most slices in one turn. A small entry is one slice. */
  readonly slicesMax: number
  readonly begin: (entry: Entry) => Sliced<Outcomes>
  readonly applied: (entry: Entry, outcomes: Outcomes) => void
}

export class Applier {
  readonly #parts: ApplierParts
  /**
   * The remaining slices of the partly applied entry (appliedIndex + 1), or null between entries.
   */
  #work: Sliced<Outcomes> | null = null

  constructor(parts: ApplierParts) {
    this.#parts = parts
  }

  /** Whether an entry is applied in part. The state must not be shown to anyone then. */
  get isMidEntry(): boolean {
    return this.#work !== null
  }

  /** Drops the entry that has begun, because a snapshot has replaced the state. */
  abandon(): void {
    this.#work = null
  }

  /** Runs one slice if there is any, and then more while `hasTime` allows. */
  run(hasTime: () => boolean): void {
    const { raft, slicesMax, begin, applied } = this.#parts
    const { log } = raft
    const isResumed = this.isMidEntry
    if (isResumed) mark('replica: an entry takes several turns')
    for (let left = slicesMax; log.appliedIndex < log.commitIndex;) {
      this.#work ??= begin(log.entryAt(log.appliedIndex + 1) as Entry)
      const step = this.#work.next()
      if (step.done) {
        this.#work = null
        applied(raft.takeCommitted()[0] as Entry, step.value)
        // This entry took several turns, and reads have waited for it. Stop so that they can run,
        // or a series of large entries would starve them.
        if (isResumed) return
      }
      if (--left <= 0 || log.appliedIndex === log.commitIndex || !hasTime()) return
    }
  }
}
