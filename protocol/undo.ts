/** The result of an undo, as programs and the dashboard get it. */

/** The restore point that is taken before an undo has a reason that begins with this text. */
export const BEFORE_UNDO = 'before undo'

export interface UndoResult {
  /** The number of the restore point that was read. */
  readonly point?: number
  /** The number of the backup that was read. */
  readonly backup?: number
  /** How many deleted keys or files return. */
  readonly added: number
  /** How many get their earlier content. */
  readonly changed: number
  /** How many are removed, because they were added after the restore point or backup. */
  readonly removed: number
  /** How many stay as they are. */
  readonly same: number
  /** How many were left alone, because someone wrote them during the undo. Absent if none. */
  readonly changedSincePlan?: number
  /** Whether this is only a preview. */
  readonly dryRun: boolean
  /** The restore point with the state from just before the undo, or null if none was taken. */
  readonly pointBefore: number | null
  /** The lines of the preview, as the command prints them. */
  readonly plan: readonly string[]
  /** Identifies the planned changes, for `ifPlan`. */
  readonly planId: string
  /** What went wrong after all was written, such as a host on which the app does not start. */
  readonly warnings: readonly string[]
}
