/** Where short-lived files can go when their usual disk is full. */
import { tmpdir } from 'node:os'

/**
 * Returns the folders for short-lived files, the best first. The first two are often on the same
 * disk as the data, and so may be full. The last is in memory, and exists only on Linux.
 */
export function spareFolders(): string[] {
  return [...new Set([tmpdir(), '/tmp', '/dev/shm'])]
}
