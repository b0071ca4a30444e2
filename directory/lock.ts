/**
 * Ensures that only one live process uses a data directory. The lock is a listening unix socket,
 * because a socket closes with its process however that ends, and works on Node, Bun and Deno, and
 * between containers that share a volume on one kernel (not over NFS). The lock must never be taken
 * from a live process.
 *
 * The socket is `lock/<pid>-<id>.sock`, the id random for each attempt. A *starter*, a process that
 * wants the lock, listens in a directory `lock.<id>`, and renames that directory onto `lock`: the
 * kernel does that in one step, and only when `lock` is absent or empty, so one of many starters
 * wins. A dead socket in `lock` is removed first, by its unique name. With one fixed name, a
 * starter that is suspended between its probe and the removal could remove the next holder's
 * socket.
 */

import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { basename, dirname, resolve } from 'node:path'
import { spareFolders } from '../base/files/spare-folders.ts'
import { advice, joined, locally } from '../base/pure/advice.ts'
import type { HostDisk } from './disk.ts'
import { holderLives } from './lock-holder.ts'
import { type LockSocket, listenAt } from './lock-socket.ts'
import { StorageError } from './storage-error.ts'

const LOCK_FOLDER = 'lock'
const SOCKET = '.sock'
/**
 * sun_path holds 108 bytes on Linux, 104 on macOS. Node truncates a longer path silently, Deno
 * throws.
 */
const SOCKET_PATH_BYTES_MAX = 100
/**
 * An attempt is repeated only after a race with another process. Losing this many in a row means
 * that something else is wrong.
 */
const ROUNDS_MAX = 1_000

export interface DirectoryLock {
  readonly directory: string
  /**
   * The name of the lock's socket, without its extension. It differs each time that the lock is
   * taken.
   */
  readonly name: string
  /** Idempotent. The lock is also released when the process ends without calling this. */
  release(): Promise<void>
}

interface Candidate {
  readonly folder: string
  /** The file name of the socket, without its extension. */
  readonly name: string
  readonly server: LockSocket
}

/** Throws StorageError `locked` when a live process holds the directory, which must exist. */
export async function acquireLock(disk: HostDisk, directory: string): Promise<DirectoryLock> {
  const dataPath = resolve(directory)
  const lock = `${dataPath}/${LOCK_FOLDER}`
  let candidate: Candidate | null = null
  try {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      if (await clearDead(disk, lock)) throw locked(dataPath)
      candidate ??= await makeCandidate(disk, dataPath)
      const moved =
        candidate === null
          ? 'vanished'
          : disk.moveOntoEmpty(`${dataPath}/${candidate.folder}`, lock)
      if (moved === 'moved' && candidate !== null) {
        const held = holding(disk, dataPath, candidate)
        candidate = null
        await removeStrays(disk, dataPath)
        return held
      }
      if (moved === 'vanished' && candidate !== null) {
        await candidate.server.close()
        candidate = null
      }
    }
    throw new StorageError(
      'io',
      `Could not lock ${dataPath}: other processes keep moving its lock. Start only one process with this data directory, and try again.`,
      {
        path: lock,
      },
    )
  } finally {
    if (candidate !== null) {
      disk.remove(`${dataPath}/${candidate.folder}`)
      await candidate.server.close()
    }
  }
}

/** Whether a live process holds the directory. Changes nothing. */
export async function isLocked(disk: HostDisk, directory: string): Promise<boolean> {
  return (await liveLockEntry(disk, directory)) !== null
}

/**
 * Returns the path of the live holder's socket, or null when no process holds the
 * directory. Changes nothing.
 */
export async function liveLockEntry(disk: HostDisk, directory: string): Promise<string | null> {
  const lock = `${resolve(directory)}/${LOCK_FOLDER}`
  for (const name of disk.list(lock).filter(isSocket)) {
    if ((await probe(disk, `${lock}/${name}`)) === 'live') return `${lock}/${name}`
  }
  return null
}

function locked(dataPath: string): StorageError {
  return new StorageError(
    'locked',
    joined([
      advice`Another live process uses the data directory ${dataPath}. Stop it first (\`${locally(`stop --data '${dataPath.replaceAll("'", "'\\''")}'`)}\`), or name another directory `,
      'with --data.',
    ]),
    { path: dataPath },
  )
}

function holding(disk: HostDisk, dataPath: string, candidate: Candidate): DirectoryLock {
  let release: Promise<void> | null = null
  return {
    directory: dataPath,
    name: candidate.name,
    release() {
      release ??= (async () => {
        disk.unlink(`${dataPath}/${LOCK_FOLDER}/${candidate.name}${SOCKET}`)
        await candidate.server.close()
      })()
      return release
    },
  }
}

/**
 * Returns true when a live process holds the lock. Otherwise it removes the sockets of dead
 * holders, and whatever else keeps the folder from being empty.
 */
async function clearDead(disk: HostDisk, lock: string): Promise<boolean> {
  const names = disk.list(lock)
  for (const name of names.filter(isSocket)) {
    const state = await probe(disk, `${lock}/${name}`)
    if (state === 'live') return true
    if (state === 'dead') disk.unlink(`${lock}/${name}`)
  }
  for (const name of names) if (!isSocket(name)) disk.remove(`${lock}/${name}`)
  return false
}

function isSocket(name: string): boolean {
  return name.endsWith(SOCKET)
}

/**
 * Listens in a new `lock.<id>` directory. Returns null when another process removed the directory
 * before the socket was in it.
 */
async function makeCandidate(disk: HostDisk, dataPath: string): Promise<Candidate | null> {
  const id = randomBytes(8).toString('hex')
  const folder = `${LOCK_FOLDER}.${id}`
  // The socket's file name is truncated to 16 characters, because a longer path would more often
  // need the symlink of `withShortPath`.
  const name = `${process.pid}-${id}`.slice(0, id.length)
  try {
    disk.makeEphemeralDirectory(`${dataPath}/${folder}`)
  } catch (error) {
    if ((error as StorageError).code !== 'disk-full') throw error
    // Removing the last holder's empty `lock` folder frees as much space as the new folder needs.
    disk.removeIfEmpty(`${dataPath}/${LOCK_FOLDER}`)
    disk.makeEphemeralDirectory(`${dataPath}/${folder}`)
  }
  const server = await withShortPath(
    disk,
    `${dataPath}/${folder}/${name}${SOCKET}`,
    listenAt,
  ).catch((error: Error) => error)
  if ('close' in server) return { folder, name, server }
  const failure = server
  // The error code does not help here, because libuv reports a missing directory as EACCES.
  if (disk.stat(`${dataPath}/${folder}`) === null) return null
  disk.remove(`${dataPath}/${folder}`)
  throw new StorageError(
    'io',
    `Could not make the lock in ${dataPath}: ${failure.message}. The directory must be writable, on a file system that supports Unix sockets.`,
    {
      path: `${dataPath}/${folder}`,
      cause: failure,
    },
  )
}

/**
 * Returns `dead` when the holder has ended, and `gone` when the socket does not exist. Every
 * unclear case counts as live, such as a socket of another user.
 */
async function probe(disk: HostDisk, path: string): Promise<'live' | 'dead' | 'gone'> {
  const answer = await knock(disk, path)
  if (answer !== 'refused') return answer
  return (await holderLives(disk, path)) ? 'live' : 'dead'
}

function knock(disk: HostDisk, path: string): Promise<'live' | 'refused' | 'gone'> {
  return withShortPath(
    disk,
    path,
    (short) =>
      new Promise((settle) => {
        const connection = connect(short)
        connection.once('connect', () => {
          connection.destroy()
          settle('live')
        })
        connection.on('error', (failure: NodeJS.ErrnoException) => {
          if (failure.code === 'ECONNREFUSED') settle('refused')
          else settle(failure.code === 'ENOENT' ? 'gone' : 'live')
        })
      }),
  )
}

/**
 * Calls `work` with a path to the same file that fits into a socket address: for a deep directory
 * through a symlink in the folder for temporary files, which is removed afterwards. The socket
 * itself is in the data directory either way, so that every process that shares the directory finds
 * it.
 */
async function withShortPath<T>(
  disk: HostDisk,
  path: string,
  work: (path: string) => Promise<T>,
): Promise<T> {
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return work(path)
  const link = linkToFolderOf(disk, path)
  try {
    return await work(`${link}/${basename(path)}`)
  } finally {
    disk.unlink(link)
  }
}

/**
 * Creates a short symlink to the folder of `path`. A symlink with a long target needs a disk block,
 * so if one temporary folder is full, the next is tried.
 */
function linkToFolderOf(disk: HostDisk, path: string): string {
  const failures: unknown[] = []
  for (const folder of spareFolders()) {
    const link = `${folder}/rp2p-${randomBytes(8).toString('hex')}`
    if (Buffer.byteLength(`${link}/${basename(path)}`) > SOCKET_PATH_BYTES_MAX) continue
    try {
      disk.makeSymlink(dirname(path), link)
      return link
    } catch (error) {
      failures.push(error)
    }
  }
  throw failures[0]
}

/**
 * Removes the `lock.<id>` folders of killed starters. A live starter that does not listen yet may
 * lose its folder too, and then retries.
 */
async function removeStrays(disk: HostDisk, dataPath: string): Promise<void> {
  for (const name of disk.list(dataPath)) {
    if (!name.startsWith(`${LOCK_FOLDER}.`)) continue
    const states: string[] = []
    for (const socket of disk.list(`${dataPath}/${name}`).filter(isSocket)) {
      states.push(await probe(disk, `${dataPath}/${name}/${socket}`))
    }
    try {
      if (!states.includes('live')) disk.remove(`${dataPath}/${name}`)
    } catch (error) {
      // A live starter has bound its socket meanwhile, and removes its folder itself.
      if (!(error instanceof StorageError)) throw error
    }
  }
}
