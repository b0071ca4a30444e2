/**
 * The space that chunks and volumes leave free on a disk, because the node must append to its log
 * even to delete them.
 */
import type { StatsFs } from 'node:fs'

const RESERVE_SHARE = 0.05
export const RESERVE_BYTES_MAX = 1024 ** 3

export interface Space {
  readonly freeBytes: number
  readonly reserveBytes: number
}

/** A disk counts as endless if it reports no size, as some file systems do. */
export function spaceOf(disk: StatsFs | null, reserveBytesMax = RESERVE_BYTES_MAX): Space {
  if (disk === null || !(disk.blocks > 0))
    return { freeBytes: Number.POSITIVE_INFINITY, reserveBytes: 0 }
  const { bavail, blocks, bsize } = disk
  const reserveBytes = Math.min(reserveBytesMax, RESERVE_SHARE * blocks * bsize)
  return { freeBytes: bavail * bsize, reserveBytes }
}
