/** What clients and nodes agree on about restore points and backups. Pure. */
import { integer } from '../base/pure/shapes.ts'
import { type ErrorBody, errorBody } from './protocol.ts'
import type { BackupStatus } from './status.ts'

/**
 * A restore point that is in use is renewed this often. It counts as unused after ten times as
 * long.
 */
export const RENEW_MS = 60_000

export interface PointInfo {
  /** The restore points of a cluster are numbered from 1. */
  readonly id: number
  readonly atMs: number
  /** Why the restore point was taken, or '' if by the schedule. */
  readonly reason: string
  readonly objects: number
  /**
   * The restore point's snapshot is stored as a blob with this id and size. The request `readChunk`
   * reads its chunks.
   */
  readonly blob: string
  readonly size: number
  /** Repeats `size` for a restore point that shares segments with others. */
  readonly snapshotBytes?: number | undefined
  /** The schedule compares this to see whether anything has changed since the restore point. */
  readonly fingerprint?: string | undefined
}

/** Whether a person has confirmed a bulk delete, or a script runs it. */
export type DeleteKind = 'confirmed' | 'script'
/** The reason of the restore point before such a delete is this, followed by what is deleted. */
export const DELETE_REASONS: Readonly<Record<DeleteKind, string>> = {
  confirmed: 'before the delete of ',
  script: "before a script's delete of ",
}
export const WHAT_CHARS_MAX = 150

export interface DeletePoint {
  /** Why no restore point is taken, or null if one is. */
  readonly obstacle: 'off' | 'full' | 'frequent' | null
  /** The number of the new restore point. It is null in a dry run too. */
  readonly point: number | null
  /** Whether the caller is a named user without the admin role, which an undo needs. */
  readonly isOfUser?: boolean
}

export function kindOfPoint(reason: string): 'scheduled' | 'requested' | DeleteKind {
  if (reason === '') return 'scheduled'
  if (reason.startsWith(DELETE_REASONS.script)) return 'script'
  return reason.startsWith(DELETE_REASONS.confirmed) ? 'confirmed' : 'requested'
}

/** Returns the age of the newest backup on any target, or null if there is none. */
export function newestBackupAgeMs({ ageMs, others = [] }: BackupStatus): number | null {
  const ages = [ageMs ?? [], others.map((one) => one.ageMs)].flat()
  return ages.length === 0 ? null : Math.min(...ages)
}

/**
 * Returns the name by which an operator knows a backup's *hold*: a restore point that only keeps
 * chunks from being collected. It has no snapshot, and so no number.
 */
export function holdName(blob: string): string {
  return `hold-${blob.slice(0, 8)}`
}

/**
 * Returns the error for a client that asks for a state of feature level `level`, but reads only the
 * levels up to `readsLevel`. Returns null if it can read that state.
 */
export function refusalOfReader(readsLevel: unknown, level: number): ErrorBody | null {
  if (!integer(1)(readsLevel))
    return errorBody(
      'bad-request',
      `"readsLevel" must be an integer of at least 1, but is ${JSON.stringify(readsLevel)}`,
    )
  if (readsLevel >= level) return null
  return errorBody(
    'unsupported',
    `this program reads feature levels up to ${readsLevel}, but the cluster uses ${level}. Upgrade raft-p2p on the machine that runs it`,
  )
}

/** Decides where a snapshot is cut into segments. */
export interface Cutting {
  /** The least size of a segment, in bytes. */
  readonly unit: number
  /** 24 random hex digits. */
  readonly seed: string
}

export type Revival = 'same' | 'added' | 'changed'

/** More rows may follow an answer of `readRows` only if it has at least this size. */
export const ROWS_PAGE_BYTES = 1024 * 1024
