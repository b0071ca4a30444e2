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
 *
 * On macOS a refused connection does not prove that the holder is dead (lock-holder.ts), but 0.1.0
 * assumes so and removes the socket. There a guard, `<pid>-<id>.held`, is created beside the
 * socket: 0.1.0 leaves it alone, and cannot rename onto a `lock` that is not empty.
 */

import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { basename, dirname, resolve } from 'node:path'
import { spareFolders } from '../base/files/spare-folders.ts'
import { advice, joined, locally } from '../base/pure/advice.ts'
import type { HostDisk } from './disk.ts'
import { holderLives, socketTable } from './lock-holder.ts'
import { type LockSocket, listenAt } from './lock-socket.ts'
import { StorageError } from './storage-error.ts'

const LOCK_FOLDER = 'lock'
const SOCKET = '.sock'
const GUARD = '.held'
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
   * The name of the lock's entries, without their extensions. It differs each time that the lock is
   * taken.
   */
  readonly name: string
  /** Idempotent. The lock is also released when the process ends without calling this. */
  release(): Promise<void>
}

interface Candidate {
  readonly folder: string
  /** The file name of the socket and the guard, without their extensions. */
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
 * Returns the path of the live holder's socket or guard, or null when no process holds the
 * directory. Changes nothing.
 */
export async function liveLockEntry(disk: HostDisk, directory: string): Promise<string | null> {
  const lock = `${resolve(directory)}/${LOCK_FOLDER}`
  for (const name of entries(disk, lock)) {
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
        const path = `${dataPath}/${LOCK_FOLDER}/${candidate.name}`
        removeEntry(disk, path + GUARD)
        removeEntry(disk, path + SOCKET)
        await candidate.server.close()
      })()
      return release
    },
  }
}

/**
 * Returns true when a live process holds the lock. Otherwise it removes the entries of dead
 * holders.
 */
async function clearDead(disk: HostDisk, lock: string): Promise<boolean> {
  for (const name of entries(disk, lock)) {
    const path = `${lock}/${name}`
    const state = await probe(disk, path)
    if (state === 'live') return true
    if (state === 'dead') removeEntry(disk, path)
  }
  return false
}

/** Lists sockets before guards, because a socket can be probed without inspecting the process. */
function entries(disk: HostDisk, folder: string): string[] {
  const names = disk.list(folder)
  return [SOCKET, GUARD].flatMap((kind) => names.filter((name) => name.endsWith(kind)))
}

function removeEntry(disk: HostDisk, path: string): void {
  if (path.endsWith(SOCKET)) disk.unlink(path)
  else if (disk.stat(path) !== null) disk.remove(path)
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
  const server = await listenIn(disk, `${dataPath}/${folder}/${name}`).catch(
    (error: Error) => error,
  )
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

function listenIn(disk: HostDisk, path: string): Promise<LockSocket> {
  return withShortPath(disk, path + SOCKET, (short) => {
    if (socketTable(disk) === null) disk.makeEphemeralDirectory(path + GUARD)
    return listenAt(short)
  })
}

/**
 * Returns `dead` when the holder has ended, and `gone` when the socket does not exist. Every
 * unclear case counts as live, such as a socket of another user.
 */
async function probe(disk: HostDisk, path: string): Promise<'live' | 'dead' | 'gone'> {
  const answer = path.endsWith(SOCKET) ? await knock(disk, path) : 'refused'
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
    for (const socket of entries(disk, `${dataPath}/${name}`)) {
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
