/** A disk that can lose power or fill up: ext4 on a loop device. Needs root, e2fsprogs and Perl. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryDirectory } from '../../support/process/harness.ts'

/**
 * Calls EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, as xfstests does to imitate a power
 * cut. It refuses a folder that is not a mount point, because the call would stop the file system
 * around it.
 */
const SHUT_DOWN = `
  open(my $disk, '<', $ARGV[0]) or die "$!";
  (stat $disk)[0] != (stat "$ARGV[0]/..")[0] or die "$ARGV[0] is not a mount point";
  my $flags = pack('L', 2);
  ioctl($disk, 0x8004587d, $flags) or die "$!"`

export class Disk {
  readonly path: string
  readonly #image: string

  constructor(bytes: number) {
    const folder = temporaryDirectory()
    this.path = join(folder, 'disk')
    this.#image = join(folder, 'image')
    mkdirSync(this.path)
    execFileSync('truncate', ['--size', `${bytes}`, this.#image])
    execFileSync('mkfs.ext4', [
      '-q',
      '-m',
      '0',
      '-b',
      '4096',
      '-E',
      'lazy_itable_init=0',
      this.#image,
    ])
    this.mount()
  }

  /** With these options ext4 does not make up for a missing fsync by itself. */
  mount(): void {
    execFileSync('mount', ['-o', 'loop,noauto_da_alloc,commit=600', this.#image, this.path])
  }

  /** Drops all data and metadata that are not synced. Until `remount`, every access fails. */
  cutPower(): void {
    execFileSync('perl', ['-e', SHUT_DOWN, this.path])
  }

  remount(): void {
    execFileSync('umount', [this.path])
    this.mount()
  }

  /** Leaves this many bytes free, and returns the function that frees the rest again. */
  fill(freeBytes: number): () => void {
    const filler = join(this.path, 'filler')
    const { bavail, bsize } = statfsSync(this.path)
    try {
      execFileSync('fallocate', ['--length', `${bavail * bsize - freeBytes}`, filler], {
        stdio: 'pipe',
      })
      while (freeBytes === 0) appendFileSync(filler, Buffer.alloc(bsize))
    } catch (error) {
      if (!/ENOSPC|No space left/.test(`${error}`)) throw error
    }
    return () => rmSync(filler)
  }

  destroy(): void {
    execFileSync('umount', [this.path])
    rmSync(this.#image)
  }
}
