/**
 * The names of the files in which workerd stores a database (objects/databases/format.ts). Pure.
 */
import { APP_BUCKET_PREFIX } from '../../../protocol/objects.ts'
import type { Catalog } from './catalog.ts'
import { KEYS } from './records.ts'

/**
 * A place in the history of a database. A *session* is the time during which one workerd instance
 * owns the database, and its changes are numbered. The position lies after those changes of
 * `session` whose numbers are below `end`.
 */
export interface Position {
  readonly session: number
  readonly end: number
}

/**
 * A snapshot of the database, or a batch of changes from its log. Either one reaches up to its
 * Position.
 */
export interface DatabaseFile extends Position {
  readonly key: string
  readonly folder: string
  readonly isSnapshot: boolean
}

export const DATABASES_PREFIX = 'v1/do/'
/** The file in a database's folder that names its owner and its session. */
export const OWNER_FILE = 'leader.json'

const FILE = /^(v1\/do\/[^/]+\/[^/]+\/)(log|snapshot)\/[s-z]([\da-f]+)\/[a-z]([\da-f]+)$/
const FOLDER = /^v1\/do\/[^/]+\/[^/]+\//

export function databaseFileOf(key: string): DatabaseFile | null {
  const [, folder, kind, session = '', end = ''] = FILE.exec(key) ?? []
  if (folder === undefined) return null
  const isSnapshot = kind === 'snapshot'
  return {
    key,
    folder,
    isSnapshot,
    session: Number.parseInt(inverted(session), 16),
    end: Number.parseInt(isSnapshot ? inverted(end) : end, 16),
  }
}

/** Returns the folder of the database that an object belongs to, or null. */
export function databaseFolderOf(bucket: string, key: string): string | null {
  return (bucket.startsWith(APP_BUCKET_PREFIX) && FOLDER.exec(key)?.[0]) || null
}

export function snapshotKeyOf(folder: string, session: number, end: number): string {
  return `${folder}snapshot/${descending(session)}/${descending(end)}`
}

export function isBefore(a: Position, b: Position): boolean {
  return a.session === b.session ? a.end < b.end : a.session < b.session
}

/** Returns the files of a database's newest version: its snapshot, if any, and then its batches. */
export function newestFiles(catalog: Catalog, bucket: string, folder: string): DatabaseFile[] {
  const [snapshot] = filesUnder(catalog, bucket, `${folder}snapshot/`)
  const [batch] = filesUnder(catalog, bucket, `${folder}log/`)
  const session = Math.max(snapshot?.session ?? 0, batch?.session ?? 0)
  const files = snapshot?.session === session ? [snapshot] : []
  const start = files[0]?.end ?? 0
  for (const one of filesUnder(catalog, bucket, `${folder}log/${descending(session)}/`))
    if (one.end > start) files.push(one)
  return files
}

export function* filesUnder(
  catalog: Catalog,
  bucket: string,
  prefix: string,
): Generator<DatabaseFile> {
  const start = KEYS.object(bucket, '').length
  for (const { key } of catalog.table.scan(KEYS.object(bucket, prefix))) {
    const file = databaseFileOf(key.slice(start))
    if (file !== null) yield file
  }
}

/** Sessions and snapshots are numbered downwards, so that a listing begins with the newest. */
function descending(number: number): string {
  const hex = number.toString(16)
  return `${'zyxwvuts'[hex.length - 1]}${inverted(hex)}`
}

function inverted(hex: string): string {
  return hex.replace(/./g, (digit) => (15 - Number.parseInt(digit, 16)).toString(16))
}
