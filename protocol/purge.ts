/** What commands and nodes agree on about `snapshot purge` (docs/internals/snapshots.md). Pure. */
import { type Checked, hex, integer, listOf, objectOf } from '../base/pure/shapes.ts'

/** The name of the note (notes.ts) with the last purge. */
export const PURGE_NOTE = 'purge'

export const isPurge = objectOf({
  id: hex(16),
  /**
   * When a member applies the note, it empties its watch history if the history still has this
   * revision, or an earlier one.
   */
  revision: integer(0),
  /** The members that may still have older data in their logs and snapshots. */
  pending: listOf(integer(1), 1000),
  /**
   * A counter that a member raises when it needs one more log entry to finish its purge. Changing
   * the note appends that entry.
   */
  entries: integer(0),
})
export type Purge = Checked<typeof isPurge>
