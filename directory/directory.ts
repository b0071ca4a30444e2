/**
 * Manages data directories: which one a node takes, which files it holds besides identity and log,
 * and how commands find the nodes of this host. It must never hand out a directory that a live
 * process holds.
 *
 * A slot is a numbered data directory under the user's data folder, which a node takes when
 * `--data` is not given.
 */

import { join, resolve } from 'node:path'
import { isTemporaryName } from '../base/files/atomic-file.ts'
import { homeFolder } from '../base/files/home.ts'
import { linkToSpare, removeQuietly, spareOf } from '../base/files/spare-link.ts'
import { decodeJson } from '../base/json.ts'
import { type Checked, flag, hex, integer, objectOf, optional, text } from '../base/pure/shapes.ts'
import type { Disk, HostDisk } from './disk.ts'
import {
  DRILL_FILE,
  IDENTITY_FILE,
  INVITATION_FILE,
  LOG_FOLDER,
  RESEEDED_FOLDER,
  RESEEDING_FOLDER,
  SNAPSHOT_FOLDER,
  TOPIC_FILE,
} from './file-names.ts'
import { membershipIn, standingIn } from './identity-file.ts'
import { acquireLock, type DirectoryLock, liveLockEntry } from './lock.ts'
import { holderWrote } from './lock-holder.ts'
import { StorageError } from './storage-error.ts'

/** A marker file in a data directory, which says that its node has left the cluster for good. */
const LEFT_FILE = 'left'
/**
 * A marker file named `retired-<host name>` says that the node of that host has left and must stay
 * out (`join --stay-left`).
 */
export const RETIRED_PREFIX = 'retired-'
const ENDPOINT_FILE = 'endpoint.json'
/**
 * Lists the *program's folders*, one per line: those that a program which embeds the node keeps in
 * the data directory.
 */
const FOLDERS_FILE = 'folders'
const ARCHIVE_PREFIX = 'archive-'
export const APPLICATION_FOLDER = 'raft-p2p'
export const DISCOVERY_DIGITS = 16
/** The most slots of one topic. That is far more nodes than a host can run. */
const SLOTS_MAX = 1_000
const SMALL_FILE_BYTES_MAX = 64 * 1024
const NOTHING = new Uint8Array(0)

export interface DataDirectory {
  readonly path: string
  readonly lock: DirectoryLock
  /** The number of the slot, null for `--data`. */
  readonly slot: number | null
  /** True when the slot held the data of a node that had left, and that data was archived. */
  readonly archived: boolean
  /**
   * True when the node of this `--data` directory has left its cluster. Unlike a slot's, its data
   * is not archived: that is up to the caller.
   */
  readonly left: boolean
}

const isEndpoint = objectOf({
  url: (value): value is string => text(SMALL_FILE_BYTES_MAX)(value) && /^wss?:\/\//.test(value),
  nodeKey: hex(64),
  pid: integer(0),
  /** The name of the node's directory lock. */
  lock: optional(text(SMALL_FILE_BYTES_MAX)),
  adminToken: optional(text(SMALL_FILE_BYTES_MAX)),
  writeToken: optional(text(SMALL_FILE_BYTES_MAX)),
  /** Tells containers apart that share a volume. Only on Linux. */
  pidNamespace: optional(text(SMALL_FILE_BYTES_MAX)),
  /** Whether the node leaves its port on ::1 to other programs. */
  isIPv4Only: optional(flag),
  /** The SHA-256 of the node's TLS certificate, in hex. It is absent without TLS. */
  fingerprint: optional(text(SMALL_FILE_BYTES_MAX)),
})
/** How commands reach a node that runs on this machine. */
export type Endpoint = Checked<typeof isEndpoint>

/** A data directory of this machine. */
export interface NodeDirectory {
  readonly path: string
  /** The first 16 hex digits of the topic's discovery key; empty where only the path is known. */
  readonly discovery: string
  /** Null for a directory that `--data` has named. */
  readonly slot: number | null
  /** A process holds the directory now. */
  readonly live: boolean
  readonly left: boolean
  /** The endpoint of the running node; null when none runs, or when it is not listening yet. */
  readonly endpoint: Endpoint | null
}

/**
 * Returns the user's data folder, which `RAFT_P2P_DATA_ROOT` overrides. Slots are in
 * `<root>/raft-p2p/<discovery>/<n>`.
 */
export function dataRoot(
  env: Readonly<Record<string, string | undefined>> = process.env,
  platform: string = process.platform,
): string {
  const own = env.RAFT_P2P_DATA_ROOT
  if (own !== undefined && own !== '') return resolve(own)
  const home = homeFolder(env)
  if (platform === 'darwin') return join(home, 'Library', 'Application Support')
  const xdg = env.XDG_DATA_HOME
  // The XDG specification says to ignore a relative path.
  return xdg?.startsWith('/') ? xdg : join(home, '.local', 'share')
}

/**
 * Creates and locks a data directory. That is `data` if given (StorageError `locked` when a live
 * process holds it). Otherwise it is the topic's lowest slot that is neither retired
 * (RETIRED_PREFIX) nor locked, so that a restart finds its old slot. `discoveryKey`: hex, at least
 * 16 digits. `check` may refuse a directory by throwing, before anything in it is touched.
 */
export async function takeDirectory(
  disk: HostDisk,
  wanted: { readonly data: string } | { readonly dataRoot: string; readonly discoveryKey: string },
  check?: (path: string) => Promise<void>,
): Promise<DataDirectory> {
  if ('data' in wanted) {
    const path = resolve(wanted.data)
    if (disk.stat(path)?.kind === 'file') {
      throw new StorageError('io', `${path} is a file, but the data path must be a directory.`, {
        path,
      })
    }
    makeDataDirectory(disk, path)
    await check?.(path)
    const lock = await lockAnew(disk, path)
    return { path, lock, slot: null, archived: false, left: hasLeft(disk, path) }
  }
  const topicFolder = slotsFolder(wanted.dataRoot, wanted.discoveryKey)
  for (const slot of slotsToTry(disk, topicFolder)) {
    const path = `${topicFolder}/${slot}`
    makeDataDirectory(disk, path)
    // A retired slot is skipped. Example: n1 has left slot 1. After a reboot n2 and n3 must take
    // slots 2 and 3, and not the blank slot 1.
    if (disk.list(path).some((name) => name.startsWith(RETIRED_PREFIX))) continue
    await check?.(path)
    const lock = await acquireUnlessLocked(disk, path)
    if (lock === null) continue
    try {
      const archived = hasLeft(disk, path)
      if (archived) archive(disk, path)
      return { path, lock, slot, archived, left: false }
    } catch (failure) {
      await lock.release()
      throw failure
    }
  }
  throw new StorageError(
    'locked',
    `All ${SLOTS_MAX} slots in ${topicFolder} are in use. A slot is the data directory of one node: name another directory with --data.`,
    {
      path: topicFolder,
    },
  )
}

/**
 * Yields the slots from the lowest on, but lets those of members go before that of a removed node.
 * A removed node never starts, and so never keeps its slot locked. Example: n1 in slot 1 was
 * removed. After a reboot all three processes would take slot 1, and n2 and n3 would stay down.
 */
function* slotsToTry(disk: HostDisk, topicFolder: string): Generator<number> {
  const isRemoved = (slot: number): boolean =>
    standingIn(disk, `${topicFolder}/${slot}`) === 'removed'
  for (let slot = 1; slot <= SLOTS_MAX; slot++) {
    if (isRemoved(slot))
      for (let later = slot + 1; later <= SLOTS_MAX; later++)
        if (membershipIn(disk, `${topicFolder}/${later}`) === 'member' && !isRemoved(later))
          yield later
    yield slot
  }
}

function makeDataDirectory(disk: HostDisk, path: string): void {
  try {
    disk.makeDirectory(path)
  } catch (failure) {
    if (!(failure instanceof StorageError) || failure.code === 'disk-full') throw failure
    const advice = 'Name a directory that this user may write to with --data DIR.'
    throw new StorageError(failure.code, `${failure.message}. ${advice}`, { path, cause: failure })
  }
}

/** Takes the lock, and removes the endpoint file that a killed node has left. */
async function lockAnew(disk: HostDisk, path: string): Promise<DirectoryLock> {
  const lock = await acquireLock(disk, path)
  try {
    // The endpoint file may be a symlink into a temporary folder (spare-link.ts). After a reboot
    // its target is gone, and any user could create it.
    if (readEndpoint(disk, path) !== null || spareOf(`${path}/${ENDPOINT_FILE}`) !== null)
      removeEndpoint(disk, path)
    return lock
  } catch (failure) {
    await lock.release()
    throw failure
  }
}

async function acquireUnlessLocked(disk: HostDisk, path: string): Promise<DirectoryLock | null> {
  try {
    return await lockAnew(disk, path)
  } catch (failure) {
    if (failure instanceof StorageError && failure.code === 'locked') return null
    throw failure
  }
}

export function slotsFolder(root: string, discoveryKey: string): string {
  const digits = discoveryKey.slice(0, DISCOVERY_DIGITS)
  if (!/^[0-9a-f]{16}$/.test(digits)) throw new Error('bug: a discovery key must be hex')
  return join(resolve(root), APPLICATION_FOLDER, digits)
}

/** Lists the slots of this host, of one topic or of all, in order. Changes nothing. */
export async function listSlots(
  disk: HostDisk,
  root: string,
  discoveryKey?: string,
): Promise<NodeDirectory[]> {
  const folder = join(resolve(root), APPLICATION_FOLDER)
  const wanted = discoveryKey?.slice(0, DISCOVERY_DIGITS)
  const slots: NodeDirectory[] = []
  for (const discovery of disk.list(folder)) {
    if (!/^[0-9a-f]{16}$/.test(discovery) || (wanted ?? discovery) !== discovery) continue
    const numbers = disk
      .list(`${folder}/${discovery}`)
      .filter((name) => /^[1-9]\d{0,5}$/.test(name))
      .map(Number)
      .sort((a, b) => a - b)
    for (const slot of numbers) {
      const path = `${folder}/${discovery}/${slot}`
      slots.push(await directoryAt(disk, path, { discovery, slot }))
    }
  }
  return slots
}

/** Describes the current state of a directory. Changes nothing. */
export async function directoryAt(
  disk: HostDisk,
  path: string,
  location: { readonly discovery: string; readonly slot: number | null },
): Promise<NodeDirectory> {
  const entry = await liveLockEntry(disk, path)
  const live = entry !== null
  const written = live ? readEndpoint(disk, path) : null
  const endpoint = live && written !== null && holderWrote(entry, written) ? written : null
  return { path, ...location, live, left: hasLeft(disk, path), endpoint }
}

/**
 * Called when the node's own removal is committed: the next start may reuse its slot for a blank
 * node.
 */
export function markLeft(disk: HostDisk, directory: string): void {
  disk.replace(`${directory}/${LEFT_FILE}`, new TextEncoder().encode('left\n'))
}

/**
 * Whether the node has left its cluster, according to the marker file or, if the node was killed
 * before writing that, its identity file.
 */
export function hasLeft(disk: HostDisk, directory: string): boolean {
  if (disk.stat(`${directory}/${LEFT_FILE}`) !== null) return true
  return membershipIn(disk, directory) === 'left'
}

/**
 * Whether the directory holds anything of a node: identity, the `left` marker, an unfinished
 * `recover`, or log segments.
 */
export function holdsNode(disk: HostDisk, directory: string): boolean {
  const names = [IDENTITY_FILE, LEFT_FILE, RESEEDING_FOLDER, RESEEDED_FOLDER]
  return (
    names.some((name) => disk.stat(`${directory}/${name}`) !== null) ||
    disk.list(`${directory}/${LOG_FOLDER}`).some((name) => /^\d{10}\.wal(\.tmp)?$/.test(name))
  )
}

/** Names that may exist in the directory of a new node. */
const HARMLESS =
  /^(lock|topic|former-topics\.json|functions\.d|objects\.json|alerts\.json|endpoint\.json|launch\.json|archive-\d+|lost\+found)$/

/**
 * Returns the entries that a new node could misread or destroy: all but harmless names, temporary
 * files and `own`, the caller's files.
 */
export function foreignNames(disk: HostDisk, directory: string, own: readonly string[]): string[] {
  if (disk.stat(directory) === null) return []
  return disk
    .list(directory)
    .filter((name) => !HARMLESS.test(name) && !isTemporaryName(name) && !own.includes(name))
}

/**
 * Moves log, snapshots and identity to `<directory>/archive-<n>` and returns that path; the caller
 * holds the lock. The topic stays. After a crash partway through, a second call moves the rest to a
 * new archive folder. Until then no node starts here, because the identity is bound and its log is
 * gone. The `left` marker moves last. `alongside` names further entries to archive. By default
 * these are the program's folders, and those of an interrupted `recover`, whose new cluster would
 * otherwise be installed later.
 */
export function archive(
  disk: Disk,
  directory: string,
  alongside: readonly string[] = [
    RESEEDING_FOLDER,
    RESEEDED_FOLDER,
    ...programFolders(disk, directory),
    FOLDERS_FILE,
    INVITATION_FILE,
    DRILL_FILE,
  ],
): string {
  const path = `${directory}/${ARCHIVE_PREFIX}${lastArchive(disk, directory) + 1}`
  disk.makeDirectory(path)
  removeEndpoint(disk, directory)
  for (const name of [LOG_FOLDER, SNAPSHOT_FOLDER, ...alongside, IDENTITY_FILE, LEFT_FILE]) {
    if (disk.stat(`${directory}/${name}`) !== null) {
      disk.rename(`${directory}/${name}`, `${path}/${name}`)
    }
  }
  return path
}

/** Returns the paths of the directory's archives. */
export function archivesIn(disk: Disk, directory: string): string[] {
  const names = disk.list(directory).filter((name) => name.startsWith(ARCHIVE_PREFIX))
  return names.map((name) => `${directory}/${name}`)
}

export function holdsDrill(disk: Disk, directory: string): boolean {
  return disk.stat(`${directory}/${DRILL_FILE}`) !== null
}

/** Returns the number of the newest archive, or 0 when there is none. */
function lastArchive(disk: Disk, directory: string): number {
  const numbers = disk
    .list(directory)
    .filter((name) => name.startsWith(ARCHIVE_PREFIX))
    .map((name) => Number(name.slice(ARCHIVE_PREFIX.length)))
    .filter((number) => Number.isSafeInteger(number))
  return Math.max(0, ...numbers)
}

/**
 * Whether a program may have a folder of this name in a data directory. The pattern allows no dot,
 * so a name such as `identity.json` cannot clash.
 */
export function isProgramFolder(name: unknown): name is string {
  const own = [LOG_FOLDER, SNAPSHOT_FOLDER, RESEEDING_FOLDER, RESEEDED_FOLDER, 'restoring']
  if (typeof name !== 'string' || !/^[a-z][a-z0-9-]{0,63}$/.test(name)) return false
  return (
    ![...own, LEFT_FILE, TOPIC_FILE, FOLDERS_FILE].includes(name) && !/^(archive|lock)\b/.test(name)
  )
}

function programFolders(disk: Disk, directory: string): string[] {
  const bytes = readSmall(disk, `${directory}/${FOLDERS_FILE}`) ?? NOTHING
  return new TextDecoder().decode(bytes).split('\n').filter(isProgramFolder)
}

/**
 * Creates the program's folders and records their names for `archive`; the caller holds the lock.
 * If the data directory is blank but such a folder has files, they are left over from an earlier
 * node, which `rejoin` archived without that folder. They are moved to that node's archive.
 */
export function openProgramFolders(
  disk: HostDisk,
  directory: string,
  names: readonly string[],
): void {
  const isBlank = !holdsNode(disk, directory)
  const last = lastArchive(disk, directory)
  for (const name of names) {
    const folder = `${directory}/${name}`
    if (isBlank && disk.list(folder).some((entry) => entry !== 'lost+found')) {
      const isFree = last > 0 && disk.stat(`${directory}/${ARCHIVE_PREFIX}${last}/${name}`) === null
      const path = `${directory}/${ARCHIVE_PREFIX}${isFree ? last : last + 1}`
      disk.makeDirectory(path)
      disk.rename(folder, `${path}/${name}`)
    }
    disk.makeDirectory(folder)
  }
  const known = programFolders(disk, directory)
  if (names.every((name) => known.includes(name))) return
  const lines = [...new Set([...known, ...names])].map((name) => `${name}\n`)
  disk.replace(`${directory}/${FOLDERS_FILE}`, new TextEncoder().encode(lines.join('')))
}

/**
 * The file is written once the node listens, and removed when it stops. Only the lock tells whether
 * the node still runs.
 */
export function writeEndpoint(disk: HostDisk, directory: string, endpoint: Endpoint): void {
  const bytes = new TextEncoder().encode(`${JSON.stringify(endpoint)}\n`)
  const path = `${directory}/${ENDPOINT_FILE}`
  const spare = spareOf(path)
  try {
    // `replace` would follow a symlink and write to its target, so a symlink is replaced by a
    // rename.
    disk.replace(spare === null ? path : `${path}.tmp`, bytes)
    if (spare !== null) disk.rename(`${path}.tmp`, path)
  } catch (error) {
    const isFull = error instanceof StorageError && error.code === 'disk-full'
    if (isFull && !Buffer.from(bytes).equals(disk.read(path) ?? NOTHING)) linkToSpare(path, bytes)
    throw error
  }
  removeQuietly(spare)
}

/**
 * Returns null when the file is missing or malformed. Commands then look for the node in other
 * ways.
 */
export function readEndpoint(disk: HostDisk, directory: string): Endpoint | null {
  const value = decodeJson(readSmall(disk, `${directory}/${ENDPOINT_FILE}`) ?? NOTHING)
  return isEndpoint(value) ? isEndpoint.pick(value) : null
}

export function removeEndpoint(disk: Disk, directory: string): void {
  const path = `${directory}/${ENDPOINT_FILE}`
  if (spareOf(path) !== null) for (const one of [spareOf(path), path]) removeQuietly(one)
  disk.remove(path)
}

export function readSmall(disk: Disk, path: string): Uint8Array | null {
  const bytes = disk.read(path)
  return bytes === null || bytes.length > SMALL_FILE_BYTES_MAX ? null : bytes
}
