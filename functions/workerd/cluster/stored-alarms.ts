/**
 * Reads a function's alarms from its bucket, without workerd. An *alarm* is the stored timer of a
 * Durable Object, and queues and Workflows run on alarms too. Each object has its alarm in its own
 * database. An *index* (protocol/alarm-index.ts) tells which objects have one; its entries may be
 * early or stale, but are never late.
 */
import type { DatabaseSync } from 'node:sqlite'
import type { Client } from '../../../client/client.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { ALARM_FILES_PREFIX } from '../../../protocol/alarm-index.ts'
import { OBJECTS_PREFIX } from '../data-paths.ts'
import { listFiles } from '../files.ts'
import type { WorkFolder } from '../folder/work-folder.ts'

export interface StoredAlarmsParts {
  readonly bucket: string
  readonly indexFolder: () => string
  readonly admin: () => Client
  /** Opens a connection for one download, which then delays no other transfer of the host. */
  readonly openClient: () => Client
  readonly makeFolder: () => Promise<WorkFolder>
}

export interface AlarmFile {
  /** The folder of the object's database. */
  readonly folder: string
  readonly id: string
  readonly dueMs: number
}

/** The workerd of 0.7.0 writes all its files of alarms again at a start, so many count as due. */
const ALARM_FILES_MAX = 100
/** The time is a letter for its length, and the milliseconds in hex. */
const ALARM_FILE = /^v1\/alarms\/\w+\/[a-p]([\da-f]+)\/([^/]+\/([\da-f]{64})\/)/

export function alarmFileOf(key: string): AlarmFile | null {
  const [, time = '', path, id = ''] = ALARM_FILE.exec(key) ?? []
  if (path === undefined) return null
  return { folder: OBJECTS_PREFIX + path, id, dueMs: Number.parseInt(time, 16) }
}

export class StoredAlarms {
  readonly #parts: StoredAlarmsParts
  /** The first alarm in the index, and the files from which it was read. */
  #first = { files: '[]', dueMs: Number.POSITIVE_INFINITY }

  constructor(parts: StoredAlarmsParts) {
    this.#parts = parts
  }

  /** Returns the time of the next alarm, or Infinity. A file of unknown form counts as due. */
  async firstDueMs(): Promise<number> {
    const { admin, bucket } = this.#parts
    const page = { bucket, prefix: ALARM_FILES_PREFIX, delimiter: '', after: '' }
    const alarms = (await askFiles(admin(), 'list', page)).head.files
    if (alarms.length > ALARM_FILES_MAX) return 0
    const files = JSON.stringify(
      await listFiles(admin(), { bucket, key: this.#parts.indexFolder() }),
    )
    if (files !== this.#first.files) {
      const [first] = await this.#select(
        this.#parts.indexFolder(),
        'cluster_alarms',
        'min(due_ms) AS ms',
      )
      this.#first = { files, dueMs: Number(first?.ms ?? Number.POSITIVE_INFINITY) }
    }
    return Math.min(this.#first.dueMs, ...alarms.map(({ key }) => alarmFileOf(key)?.dueMs ?? 0))
  }

  /** Returns the times in the index, by the folders of their objects. */
  async indexed(signal?: AbortSignal): Promise<Map<string, number>> {
    const columns = 'namespace, actor, due_ms AS ms'
    const rows = await this.#select(this.#parts.indexFolder(), 'cluster_alarms', columns, signal)
    return new Map(
      rows.map(({ namespace, actor, ms }) => [
        `${OBJECTS_PREFIX}${namespace}/${actor}/`,
        Number(ms),
      ]),
    )
  }

  /** Returns the time of the alarm in an object's own database, or Infinity. */
  async dueMsOf(folder: string, signal: AbortSignal): Promise<number> {
    // The row with the key 1 has the time in nanoseconds.
    const columns = 'max(CASE key WHEN 1 THEN value / 1000000 END) AS ms'
    const [row] = await this.#select(folder, '_cf_METADATA', columns, signal)
    return Number(row?.ms ?? Number.POSITIVE_INFINITY)
  }

  /** A database or table that does not exist has no rows. */
  async #select(
    key: string,
    table: string,
    columns: string,
    signal?: AbortSignal,
  ): Promise<Record<string, unknown>[]> {
    // A host without a stateful function never needs SQLite.
    const [{ DatabaseSync }, { StoredObject }, { makeStandalone }] = await Promise.all([
      import('node:sqlite'),
      import('../../databases/stored-object.ts'),
      import('../../databases/sqlite-file.ts'),
    ])
    const { bucket, openClient, makeFolder } = this.#parts
    const folder = await makeFolder()
    const client = openClient()
    let database: DatabaseSync | undefined
    try {
      const place = { client, folder: folder.path, advance() {}, signal }
      const lanes = await new StoredObject(place, { bucket, key }).fetch()
      const path = lanes.find(({ name }) => name === 'db')?.path
      if (path === undefined) return []
      makeStandalone(path)
      database = new DatabaseSync(path, { readOnly: true })
      if (!database.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(table)) return []
      return database.prepare(`SELECT ${columns} FROM ${table}`).all()
    } finally {
      database?.close()
      client.close()
      await folder.remove()
    }
  }
}
