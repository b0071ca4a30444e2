/** Compares and copies the date and the executable bit between a local file and an object. */
import { type BigIntStats, fchmodSync, fstatSync, futimesSync } from 'node:fs'
import type { FileInfo, FileMetadata } from '../../protocol/objects.ts'
import { type Invocation, warn } from '../command.ts'

type Dated = Pick<BigIntStats, 'mtimeNs' | 'mode'>

const SECOND_NS = 1_000_000_000n
/** A runtime cannot set a date to the nanosecond, and some keep only milliseconds. */
const TOLERANCE_MS = 2
const OWNER_EXECUTES = 0o100

const warned = new WeakSet<Invocation>()

export function metadataOf({ mtimeNs, mode }: Dated): FileMetadata {
  const [sign, ns] = mtimeNs < 0n ? ['-', -mtimeNs] : ['', mtimeNs]
  const fraction = `.${`${ns % SECOND_NS}`.padStart(9, '0')}`.replace(/\.?0+$/, '')
  return { mtime: `${sign}${ns / SECOND_NS}${fraction}`, mode: mode.toString(8) }
}

/** As in rclone, an object without a stored date has that of its upload. */
function secondsOf({ metadata, modifiedMs }: FileInfo): number {
  return metadata?.mtime === undefined ? modifiedMs / 1000 : Number(metadata.mtime)
}

function hasDateOf(file: Dated, object: FileInfo): boolean {
  return Math.abs(Number(file.mtimeNs) / 1e6 - secondsOf(object) * 1000) < TOLERANCE_MS
}

/** It is undefined if the object has no mode. */
function executes({ metadata }: FileInfo): boolean | undefined {
  return metadata?.mode === undefined ? undefined : hasBit(Number(`0o${metadata.mode}`))
}

function hasBit(mode: number | bigint): boolean {
  return (Number(mode) & OWNER_EXECUTES) !== 0
}

/** Whether `put` must update an object that has the file's content. An old node cannot. */
export function objectNeedsUpdate(object: FileInfo, file: Dated): boolean {
  if (object.metadata === undefined) return false
  return !hasDateOf(file, object) || (executes(object) ?? false) !== hasBit(file.mode)
}

/**
 * Whether `get` must update a file that has the object's content. The file may be the original, so
 * the time of an upload never replaces its date.
 */
export function fileNeedsUpdate(file: Dated, object: FileInfo): boolean {
  const hasOtherDate = object.metadata?.mtime !== undefined && !hasDateOf(file, object)
  return hasOtherDate || executes(object) === !hasBit(file.mode)
}

/**
 * Gives an open file the object's date and executable bit. The other bits of a stored mode are
 * ignored, so that a writer of the bucket cannot make a file public or setuid.
 */
export function applyMetadata(fd: number, object: FileInfo, keepsDate = false): void {
  const seconds = secondsOf(object)
  // Node takes a negative number for the present time.
  if (!keepsDate) futimesSync(fd, new Date(), seconds < 0 ? new Date(seconds * 1000) : seconds)
  const wanted = executes(object)
  if (wanted === undefined) return
  const mode = fstatSync(fd).mode & 0o777
  if (wanted === hasBit(mode)) return
  // Whoever may read the file may then also execute it.
  fchmodSync(fd, wanted ? mode | OWNER_EXECUTES | ((mode & 0o044) >> 2) : mode & ~0o111)
}

/** Gives the draft of `file` the object's date and executable bit, if its disk allows that. */
export function dateDownload(
  invocation: Invocation,
  file: string,
  fd: number,
  object: FileInfo,
): void {
  try {
    applyMetadata(fd, object)
  } catch (error) {
    warnOfMetadata(invocation, file, error)
  }
}

/**
 * The content has arrived, so this is no failure. A disk that refuses the date of one file refuses
 * that of all, so a command warns once.
 */
export function warnOfMetadata(invocation: Invocation, file: string, error: unknown): void {
  if (warned.has(invocation)) return
  warned.add(invocation)
  const reason = (error as Error).message
  warn(invocation.io, `cannot set the date or mode of ${file}, and perhaps of others: ${reason}`)
}
