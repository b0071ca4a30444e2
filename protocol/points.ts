/** What clients and nodes agree on about restore points and backups. Pure. */

export const POINTS_LEVEL = 4
/** A point that is in use is renewed this often. It counts as unused after ten times as long. */
export const RENEW_MS = 60_000
/** The admin operation that sets or ends the schedule of backups. */
export const BACKUP_SCHEDULE_OPERATION = 'backup.schedule'
/** The admin operation by which a command reports a whole backup. */
export const BACKUP_DONE_OPERATION = 'backup.done'

export interface PointInfo {
  /** The points of a cluster are numbered from 1. */
  readonly id: number
  readonly atMs: number
  /** Why it was taken, or '' if by the schedule. */
  readonly reason: string
  readonly objects: number
  /** The blob with its snapshot, and the size of that. */
  readonly blob: string
  readonly size: number
}

export type Revival = 'same' | 'added' | 'changed'

/** These are requests of FILES_OPERATION, and need the admin role. */
export interface PointRequests {
  /** Lists the points, the oldest first. */
  points: [object, readonly PointInfo[]]
  takePoint: [{ readonly reason: string }, PointInfo]
  removePoint: [{ readonly blob: string }, null]
  /**
   * A backup begins a point without a snapshot under a random id, and says when it has `taken` its
   * own. Any user of a point renews it.
   */
  holdPoint: [{ readonly blob: string; readonly step: 'begin' | 'taken' | 'renew' }, null]
  /** The body of the answer is the whole chunk. */
  readChunk: [{ readonly chunk: string }, null]
  /** Creates a bucket, unless it exists. The body is its row in a point. */
  reviveBucket: [{ readonly bucket: string }, null]
  /** The body has the row in a point for each key, after its length as u32. */
  reviveFiles: [
    {
      readonly bucket: string
      readonly keys: readonly string[]
      readonly isDryRun: boolean
      readonly isMissingOnly: boolean
    },
    readonly Revival[],
  ]
  /** Lists a page of the chunks without a reachable copy. */
  lostChunks: [
    { readonly after: string },
    { readonly chunks: readonly string[]; readonly next: string | null },
  ]
  /** The body is the piece of such a chunk from `start` on. The last piece stores the chunk. */
  refillChunk: [{ readonly chunk: string; readonly start: number }, null]
}
