/** Real ext4 on a device that takes 10 ms for a flush, and moves 20 MB/s (slow-disk.py). */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, ROOT, Running, temporaryDirectory } from '../../support/process/harness.ts'

const FLUSH_MS = 10
const BYTES_PER_SECOND = 20e6

/** Prints the reason to skip when it is false. */
export function haveSlowDisks(): boolean {
  const isThere = ['/dev/fuse', '/dev/loop-control', '/sbin/mkfs.ext4'].every(existsSync)
  if (!isThere) console.log('SKIP loop devices: not permitted here')
  return isThere
}

export async function slowDisk(): Promise<{ readonly path: string; remove(): void }> {
  const cwd = temporaryDirectory()
  const sh = (script: string): unknown => execFileSync('sh', ['-ec', script], { cwd })
  sh(`mkdir disk; touch device; truncate -s 8G image
    /sbin/mkfs.ext4 -q -E lazy_itable_init=1,lazy_journal_init=1 image`)
  const script = join(ROOT, 'test/process/homes/slow-disk.py')
  const command = ['python3', script, 'image', 'device', `${FLUSH_MS}`, `${BYTES_PER_SECOND}`]
  const device = new Running({ command, cwd })
  await eventually(
    () => `the slow disk\n${device.tail()}`,
    () => device.stdout.includes('ready'),
  )
  sh('mount -t ext4 -o loop,noatime,noinit_itable device disk')
  return {
    path: join(cwd, 'disk'),
    remove: () => void spawnSync('umount', ['--lazy', 'disk', 'device'], { cwd }),
  }
}
