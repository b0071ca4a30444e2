/** Small disks for the tests that fill one. */
import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'

/**
 * Makes a disk of this size at `path`, and returns what removes it. Null, with the reason to skip,
 * where that is not permitted.
 */
export function mountDisk(path: string, bytes: number): (() => void) | null {
  mkdirSync(path, { recursive: true })
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', path]).status === 0) {
    return () => void spawnSync('umount', ['--lazy', path])
  }
  console.log('SKIP tmpfs mount: not permitted here')
  return null
}
