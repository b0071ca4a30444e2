/**
 * Commits the deletes of database files in groups. After a snapshot workerd deletes each file of
 * the database's log with a request of its own, which would double the Raft log operations that a
 * write to the database costs. A request is still answered only after its commit, but no write to
 * the database waits for that answer.
 */

import type { Change, Outcome } from '../../node/state/catalog/changes.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { requireDone } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

/** The deletes that follow one snapshot arrive within about this time. */
const GATHER_MS = 5

type Deleted = Change<'delete'>['objects'][number]

interface Group {
  readonly bucket: string
  readonly objects: Deleted[]
  readonly callers: Caller[]
  readonly outcomes: Promise<Outcome[]>
}

export class GroupedDeletes {
  readonly #store: ObjectStore
  /**
   * The open group of each user. Users share no group, because a change is checked against the
   * grants of one user.
   */
  readonly #open = new Map<Caller['rights'], Group>()

  constructor(store: ObjectStore) {
    this.#store = store
  }

  /** Deletes the object, or throws why that was refused. */
  async delete(caller: Caller, bucket: string, object: Deleted): Promise<void> {
    const open = this.#open.get(caller.rights)
    const fits = open?.bucket === bucket && open.objects.length < BATCH_MAX
    const group = fits ? open : this.#begin(caller, bucket)
    group.callers.push(caller)
    const at = group.objects.push(object) - 1
    const outcomes = await group.outcomes
    // A change that is refused as a whole has one outcome.
    requireDone(outcomes[at] ?? outcomes[0] ?? 'malformed')
  }

  #begin(caller: Caller, bucket: string): Group {
    const objects: Deleted[] = []
    const callers: Caller[] = []
    const hasGivenUp = async (): Promise<boolean> =>
      (await Promise.all(callers.map((one) => one.hasGivenUp?.()))).includes(true)
    const fenceIfEnded = (): number | null => {
      const fences = callers.flatMap((one) => one.fenceIfEnded?.() ?? [])
      return fences.length === 0 ? null : Math.min(...fences)
    }
    const all = { ...caller, hasGivenUp, fenceIfEnded }
    const outcomes = this.#store.host
      .sleep(GATHER_MS)
      .finally(() => this.#open.delete(caller.rights))
      .then(() => this.#store.attempt(all, { type: 'delete', bucket, objects }))
    const group = { bucket, objects, callers, outcomes }
    this.#open.set(caller.rights, group)
    return group
  }
}
