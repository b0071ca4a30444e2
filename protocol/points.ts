/** What clients and nodes agree on about restore points and backups. Pure. */

export const POINTS_LEVEL = 4
/** From this level on, points and backups share segments (docs/internals/segments.md). */
export const SEGMENTS_LEVEL = 5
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
  /** `readChunk` gives its snapshot as the chunks of a blob with this id and size. */
  readonly blob: string
  readonly size: number
}

/** Returns the name by which an operator knows a point that has no snapshot, and so no number. */
export function holdName(blob: string): string {
  return `hold-${blob.slice(0, 8)}`
}

/** Decides where a snapshot is cut into segments. */
export interface Cutting {
  /** The least size of a segment, in bytes. */
  readonly unit: number
  /** 24 random hex digits. */
  readonly seed: string
}

export type Revival = 'same' | 'added' | 'changed'

/**
 * The requests of FILES_OPERATION by which a backup downloads what has changed of the state. They
 * need the admin role, and are tied to their connection. A node of 0.4.0 lacks them.
 */
export interface StateRequests {
  /**
   * Clones the state. The node keeps `cutting` if that still fits. Null asks for a snapshot file
   * instead. `readsLevel` is the highest feature level that the client reads; 0.5.0 omits it.
   */
  openState: [
    { readonly cutting?: Cutting | undefined; readonly readsLevel?: number },
    { readonly clusterId: string; readonly index: number; readonly cutting: Cutting } | null,
  ]
  /** The body of the answer is the index of the next batch. It has no segments at the end. */
  nextSegments: [object, null]
  /** The body of the answer is the content of a segment of that batch. */
  readSegment: [{ readonly segment: string }, null]
}

/** These are requests of FILES_OPERATION, and need the admin role. */
export interface PointRequests {
  /** Lists the points, the oldest first. */
  points: [object, readonly PointInfo[]]
  /** Lists the ids of the points that only hold chunks. A node of 0.4.0 lacks it. */
  holds: [object, readonly string[]]
  /**
   * Names the points that other values of `restore-points` and `restore-points-share` would remove:
   * at once, or when they are a week old. A node of 0.4.0 lacks it.
   */
  planPoints: [
    { readonly schedule?: string | undefined; readonly percent?: number | undefined },
    Readonly<Record<'atOnce' | 'later', readonly number[]>>,
  ]
  /** Ends the warning that a point was evicted. A node of 0.4.0 lacks it. */
  acknowledgeEviction: [object, null]
  takePoint: [{ readonly reason: string }, PointInfo]
  removePoint: [{ readonly blob: string }, null]
  /**
   * Keeps chunks from being collected. A backup sends `begin` with a random id, which makes a point
   * that stores no snapshot, and `taken` once it has read a snapshot of its own. A backup or an
   * undo sends `renew` while it uses a point, so that the point does not expire.
   */
  holdPoint: [{ readonly blob: string; readonly step: 'begin' | 'taken' | 'renew' }, null]
  /**
   * Returns those of the blobs that a file has, or can get back by an undo. A node before 0.6.0
   * lacks it.
   */
  usedBlobs: [{ readonly blobs: readonly string[] }, readonly string[]]
  /** Reads a whole chunk, which is the body of the answer. */
  readChunk: [{ readonly chunk: string }, null]
  /** Creates a bucket unless it exists. The request's body is the bucket's row in a point. */
  reviveBucket: [{ readonly bucket: string }, null]
  /**
   * Restores objects from a point. For each key, the request's body has the length of the object's
   * row in that point as u32, and then the row. `versions` has the version that each object must
   * have, or 0 if it must be absent; one with another is `kept`. Nodes before 0.6.0 ignore that.
   */
  reviveFiles: [
    {
      readonly bucket: string
      readonly keys: readonly string[]
      readonly isDryRun: boolean
      readonly isMissingOnly: boolean
      readonly versions?: readonly number[]
    },
    readonly (Revival | 'kept')[],
  ]
  /**
   * Begins the upload of an object of a backup, whose row is the request's body. `write` and
   * `commit` follow, as after `create`. `version` is a condition as in `reviveFiles`. A node of
   * 0.4.0 lacks the request.
   */
  importFile: [
    {
      readonly bucket: string
      readonly key: string
      readonly isMissingOnly: boolean
      readonly version?: number
    },
    null,
  ]
  /** Lists a page of the chunks without a reachable copy. */
  lostChunks: [
    { readonly after: string },
    { readonly chunks: readonly string[]; readonly next: string | null },
  ]
  /** The body is the piece of such a chunk from `start` on. The last piece stores the chunk. */
  refillChunk: [{ readonly chunk: string; readonly start: number }, null]
}
