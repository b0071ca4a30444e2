/** Compares and copies the date and the executable bit between a local file and an object. */
import { type BigIntStats, fchmodSync, fstatSync, futimesSync } from 'node:fs'
import type { FileInfo, FileMetadata } from '../../protocol/objects.ts'

export type DatedObject = Pick<FileInfo, 'metadata' | 'modifiedMs'>
type Dated = Pick<BigIntStats, 'mtimeNs' | 'mode'>

const SECOND_NS = 1_000_000_000n
/**
 * Two dates count as equal within this tolerance, because runtimes cannot set a date to the
 * nanosecond, and some keep only milliseconds.
 */
const TOLERANCE_MS = 2
const OWNER_EXECUTES = 0o100

export function metadataOf({ mtimeNs, mode }: Dated): FileMetadata {
  const [sign, ns] = mtimeNs < 0n ? ['-', -mtimeNs] : ['', mtimeNs]
  const fraction = `.${`${ns % SECOND_NS}`.padStart(9, '0')}`.replace(/\.?0+$/, '')
  return { mtime: `${sign}${ns / SECOND_NS}${fraction}`, mode: mode.toString(8) }
}

/**
 * Returns the object's date in seconds. As in rclone, an object without a stored date has that of
 * its upload.
 */
export function secondsOf({ metadata, modifiedMs }: DatedObject): number {
  return metadata?.mtime === undefined ? modifiedMs / 1000 : Number(metadata.mtime)
}

function hasDateOf(file: Dated, object: DatedObject): boolean {
  return Math.abs(Number(file.mtimeNs) / 1e6 - secondsOf(object) * 1000) < TOLERANCE_MS
}

function executes({ metadata }: DatedObject): boolean {
  return metadata?.mode !== undefined && hasBit(Number(`0o${metadata.mode}`))
}

/**
 * Whether the object is executable and the local file is not. The opposite case is left alone,
 * because the file's owner may have made it executable on this machine.
 */
function lacksBit(mode: number | bigint, object: DatedObject): boolean {
  return executes(object) && !hasBit(mode)
}

function hasBit(mode: number | bigint): boolean {
  return (Number(mode) & OWNER_EXECUTES) !== 0
}

/**
 * Whether `put` must update an object that has the file's content.
 */
export function objectNeedsUpdate(object: DatedObject, file: Dated): boolean {
  return !hasDateOf(file, object) || executes(object) !== hasBit(file.mode)
}

/**
 * Whether `get` must update a file that has the object's content. The file may be the original, so
 * the time of an upload never replaces its date.
 */
export function fileNeedsUpdate(file: Dated, object: DatedObject): boolean {
  const hasOtherDate = object.metadata?.mtime !== undefined && !hasDateOf(file, object)
  return hasOtherDate || lacksBit(file.mode, object)
}

/**
 * Gives an open file the object's date and executable bit. The other bits of a stored mode are
 * ignored, so that a writer of the bucket cannot make a file public or setuid.
 */
export function applyMetadata(fd: number, object: DatedObject, keepsDate = false): void {
  const seconds = secondsOf(object)
  // Node treats a negative number as the present time, so a date before 1970 is passed as a Date.
  if (!keepsDate) futimesSync(fd, new Date(), seconds < 0 ? new Date(seconds * 1000) : seconds)
  const mode = fstatSync(fd).mode & 0o777
  // Whoever may read the file may then also execute it.
  if (lacksBit(mode, object)) fchmodSync(fd, mode | OWNER_EXECUTES | ((mode & 0o044) >> 2))
}
