/**
 * The private folder of one workerd process: its sockets, and its working copies of assets, objects
 * and cached responses. Nothing in it outlasts the process.
 */
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, symlinkSync } from 'node:fs'
import { readdir, rm, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { FOLDERS } from '../config/config.ts'

/** The address of a socket has at most 103 bytes on macOS, and its name takes the rest. */
const SOCKET_FOLDER_BYTES_MAX = 97
/** Each file takes at least a block, so this converts free inodes to bytes. */
const BLOCK_BYTES = 4096

export class WorkFolder {
  readonly path: string
  /** A path to the same folder that fits into the address of a socket. */
  readonly shortPath: string
  readonly #dropShortPath: () => void

  /** Creates a folder in `parent`. Its name has this process's pid, for `removeLeftovers`. */
  constructor(parent: string) {
    this.path = mkdtempSync(join(parent, `fn-${process.pid}-`))
    try {
      for (const name of Object.values(FOLDERS)) mkdirSync(join(this.path, name))
      ;[this.shortPath, this.#dropShortPath] = shortPathTo(this.path)
    } catch (error) {
      void removeFolder(this.path)
      throw error
    }
  }

  /** Call it once. It never rejects. */
  remove(): Promise<void> {
    this.#dropShortPath()
    return removeFolder(this.path)
  }
}

/** Returns how much may still be written at this path, or Infinity if the system does not tell. */
export async function roomBytesAt(path: string): Promise<number> {
  const disk = await statfs(path).catch(() => null)
  if (!disk?.blocks) return Number.POSITIVE_INFINITY
  const bytes = disk.bavail * disk.bsize
  return disk.files > 0 ? Math.min(bytes, disk.ffree * BLOCK_BYTES) : bytes
}

/** Removes the folders that a power cut has left. Call it before this process makes its first. */
export async function removeLeftovers(parent: string): Promise<void> {
  for (const name of await readdir(parent).catch(() => [])) {
    const pid = Number(/^fn-(\d+)-/.exec(name)?.[1])
    if (pid === process.pid || (pid > 0 && !isRunning(pid))) await removeFolder(join(parent, name))
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

function removeFolder(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true, maxRetries: 3 }).catch(() => {})
}

function shortPathTo(path: string): [path: string, drop: () => void] {
  if (Buffer.byteLength(path) <= SOCKET_FOLDER_BYTES_MAX) return [path, () => {}]
  if (process.platform === 'linux') {
    // The path keeps the folder's own name, so it leads nowhere once the descriptor is reused.
    const parent = openSync(dirname(path), 'r')
    return [`/proc/self/fd/${parent}/${basename(path)}`, () => closeSync(parent)]
  }
  const link = join(tmpdir(), `raft-p2p-${basename(path)}`)
  symlinkSync(path, link)
  return [link, () => rmSync(link, { force: true })]
}
