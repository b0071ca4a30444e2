/**
 * Lists the data directories of all nodes that this user runs: the *slots*, which are the numbered
 * default directories of a topic, and those that `--data DIR` has named, which can be anywhere. A
 * node records such a directory in the user's data folder, so that every command finds it. A record
 * holds no secret: address and token are in the data directory itself.
 */
import { createHash } from 'node:crypto'
import { join, resolve } from 'node:path'
import { decodeJson } from '../base/json.ts'
import { type Checked, hex, objectOf, text } from '../base/pure/shapes.ts'
import {
  APPLICATION_FOLDER,
  DISCOVERY_DIGITS,
  directoryAt,
  listSlots,
  type NodeDirectory,
} from './directory.ts'
import type { HostDisk } from './disk.ts'

const RECORDS_FOLDER = 'directories'
const RECORD_CHARS_MAX = 16 * 1024

const isRecord = objectOf({
  /** The absolute path of the data directory. */
  path: (value): value is string => text(RECORD_CHARS_MAX)(value) && value.startsWith('/'),
  discovery: hex(DISCOVERY_DIGITS),
})
export type DirectoryRecord = Checked<typeof isRecord>

/**
 * Records a `--data` directory, replacing any record of the same path, and removes the records of
 * directories that no longer exist.
 */
export function recordDirectory(
  disk: HostDisk,
  root: string,
  node: { readonly path: string; readonly discoveryKey: string },
): void {
  const folder = recordsFolder(root)
  disk.makeDirectory(folder)
  for (const name of disk.list(folder)) {
    const record = readRecord(disk, `${folder}/${name}`)
    if (record !== null && !isDirectory(disk, record.path)) disk.remove(`${folder}/${name}`)
  }
  const path = resolve(node.path)
  const name = createHash('sha256').update(path).digest('hex').slice(0, DISCOVERY_DIGITS)
  const record: DirectoryRecord = { path, discovery: node.discoveryKey.slice(0, DISCOVERY_DIGITS) }
  disk.replace(`${folder}/${name}.json`, new TextEncoder().encode(`${JSON.stringify(record)}\n`))
}

/**
 * Lists the directories of one topic, or of all: slots in order, then the `--data` directories.
 * Changes nothing.
 */
export async function listNodes(
  disk: HostDisk,
  root: string,
  discoveryKey?: string,
): Promise<NodeDirectory[]> {
  const found = await listSlots(disk, root, discoveryKey)
  const wanted = discoveryKey?.slice(0, DISCOVERY_DIGITS)
  const folder = recordsFolder(root)
  const records = disk.list(folder).flatMap((name) => readRecord(disk, `${folder}/${name}`) ?? [])
  records.sort((a, b) => (a.path < b.path ? -1 : 1))
  for (const record of records) {
    if ((wanted ?? record.discovery) !== record.discovery) continue
    // `--data` may name a slot.
    if (found.some(({ path }) => path === record.path) || !isDirectory(disk, record.path)) continue
    found.push(await directoryAt(disk, record.path, { discovery: record.discovery, slot: null }))
  }
  return found
}

function recordsFolder(root: string): string {
  return join(resolve(root), APPLICATION_FOLDER, RECORDS_FOLDER)
}

/** Whether `path` is a directory that this user may read. */
function isDirectory(disk: HostDisk, path: string): boolean {
  try {
    // The listing only tests the permission that every later step needs. It throws without that
    // permission.
    return disk.stat(path)?.kind === 'directory' && disk.list(path).length >= 0
  } catch {
    return false
  }
}

function readRecord(disk: HostDisk, file: string): DirectoryRecord | null {
  const bytes = file.endsWith('.json') ? disk.read(file) : null
  return bytes === null ? null : parseDirectoryRecord(bytes)
}

/** Returns null when the bytes are not a valid record. */
export function parseDirectoryRecord(bytes: Uint8Array): DirectoryRecord | null {
  const value = bytes.length > RECORD_CHARS_MAX ? null : decodeJson(bytes)
  return isRecord(value) ? isRecord.pick(value) : null
}
