/**
 * Remembers the ETag of each local file by its *stamp*: device, inode, size, mtime and ctime. So a
 * folder copy need not read unchanged files. A line of the cache says only that this version of the
 * file has that ETag; the bucket is still listed on every run.
 *
 * The cache must never vouch for a file that has changed:
 *
 * - A write that keeps the size and restores the mtime still changes the ctime.
 * - A write while the file is read is noticed, because the stamp is taken before and after.
 * - A write in the same clock tick as the one before leaves the stamp as it is. So a hash is kept
 *   only if the ctime was older than TICK_MS when the reading began.
 * - A write just after `files get` has renamed the file replaces the mtime that the download has
 *   set (`noteWritten`).
 * - Lines are kept only for file systems whose stamps can be trusted (TRUSTED_TYPES).
 *
 * One case remains for downloads: a program that writes the same size and also restores the mtime,
 * all within the clock tick of the rename, which is at most 10 ms. Noticing that would take a
 * second reading of every downloaded file.
 */
import { type BigIntStats, lstatSync, statfsSync } from 'node:fs'
import type { CacheFile } from './cache-file.ts'

/** The fields of a file's `lstat` that copying needs. */
export interface LocalFile extends Pick<BigIntStats, 'mtimeNs' | 'mode'> {
  readonly size: number
  readonly stamp: string
}

/**
 * The Linux file systems (by `statfs` type) that have stable inodes, and that update the ctime on
 * each write, using this machine's clock. FAT does neither. NFS, SMB and FUSE guarantee neither.
 */
const TRUSTED_TYPES = Object.values({
  ext4: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  bcachefs: 0xca451a4e,
  tmpfs: 0x01021994,
  overlay: 0x794c7630,
})
/**
 * Two writes this close may get the same timestamp. The kernel's clock for files ticks every 10 ms
 * at worst, and some disks keep only whole seconds.
 */
const TICK_MS = { fine: 100, whole: 2100 }

export function localFileOf(found: BigIntStats): LocalFile {
  const { size, mtimeNs, mode } = found
  return { size: Number(size), mtimeNs, mode, stamp: stampOf(found) }
}

export class KnownHashes {
  readonly #file: Pick<CacheFile, 'load' | 'save'>
  /** Each line is a stamp and an ETag. */
  readonly #loaded: ReadonlySet<string>
  readonly #used = new Set<string>()
  readonly #trustedDevices = new Map<bigint, boolean>()
  #hasNews = false

  constructor(file: Pick<CacheFile, 'load' | 'save'>) {
    this.#file = file
    this.#loaded = new Set(file.load())
  }

  vouchesFor({ stamp }: LocalFile, etag: string): boolean {
    const line = `${stamp} ${etag}`
    if (!this.#loaded.has(line)) return false
    this.#used.add(line)
    return true
  }

  /**
   * Runs `read`, which reads the file and returns its ETag. The ETag is cached only if the file's
   * last change was more than a clock tick ago. A second write within the same tick would not
   * change the stamp.
   */
  async learn(path: string, read: () => Promise<string>): Promise<string> {
    const nowMs = Date.now()
    const before = lookAt(path)
    const etag = await read()
    const after = lookAt(path)
    if (!before || !after || stampOf(before) !== stampOf(after)) return etag
    const tickMs = hasWholeSeconds(before) ? TICK_MS.whole : TICK_MS.fine
    if (nowMs - Number(before.ctimeMs) > tickMs) this.#add(path, before, etag)
    return etag
  }

  /**
   * Caches the ETag of a file that this run has just written and renamed. `own` is its `fstat`
   * before the rename. Its ctime is from this very tick, so only the mtime can reveal another
   * write. That works only if the mtime was set to a clearly different time.
   */
  noteWritten(path: string, own: BigIntStats, etag: string): void {
    const now = lookAt(path)
    if (now?.ino !== own.ino || now.size !== own.size || now.mtimeNs !== own.mtimeNs) return
    const isApart = Math.abs(Number(now.ctimeMs - now.mtimeMs)) > TICK_MS.fine
    if (isApart && !hasWholeSeconds(now)) this.#add(path, now, etag)
  }

  /** Saves only the lines that this run has used, so that the cache does not keep deleted files. */
  save(): void {
    if (this.#hasNews) this.#file.save([...this.#used])
  }

  #add(path: string, found: BigIntStats, etag: string): void {
    const isTrusted = this.#trustedDevices.get(found.dev) ?? isOnTrustedDisk(path)
    this.#trustedDevices.set(found.dev, isTrusted)
    if (!isTrusted || !found.isFile() || !found.ino || !found.ctimeNs) return
    this.#used.add(`${stampOf(found)} ${etag}`)
    this.#hasNews = true
  }
}

function stampOf({ dev, ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return `${dev} ${ino} ${size} ${mtimeNs} ${ctimeNs}`
}

function hasWholeSeconds({ ctimeNs }: BigIntStats): boolean {
  return Number(ctimeNs) > 0 && ctimeNs % 1_000_000_000n === 0n
}

function lookAt(path: string): BigIntStats | undefined {
  try {
    return lstatSync(path, { bigint: true })
  } catch {
    return undefined
  }
}

function isOnTrustedDisk(path: string): boolean {
  try {
    const { type } = statfsSync(path)
    // macOS has no fixed type numbers, so compare with the type of the system disk, which is APFS.
    if (process.platform === 'darwin') return type === statfsSync('/').type
    return process.platform === 'linux' && TRUSTED_TYPES.includes(type >>> 0)
  } catch {
    return false
  }
}
