/**
 * Brings the alarms that the workerd of 0.7.0 has stored as files into the index of the present
 * workerd, which does not read those files (protocol/alarm-index.ts). They come from the time
 * before an upgrade, from a restore, or from an instance on a machine that is not upgraded yet.
 *
 * workerd puts an object's alarm into the index when it opens the object. So the host has it open
 * each object, and deletes the file only when it has seen that the index covers the alarm.
 */
import type { Client } from '../../../client/client.ts'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { listPages } from '../../../client/files/requests.ts'
import { ALARM_FILES_PREFIX } from '../../../protocol/alarm-index.ts'
import type { FileInfo, FilePage } from '../../../protocol/objects.ts'
import { bucketOf } from '../account.ts'
import type { WorkerdChild } from '../child.ts'
import { getFile } from '../files.ts'
import type { Membership } from './membership.ts'
import { NodeRecords, RECORDS_PREFIX } from './node-records.ts'
import { type AlarmFile, alarmFileOf, type StoredAlarms } from './stored-alarms.ts'

export interface AlarmImportParts {
  readonly end: AbortSignal
  readonly admin: () => Client
  readonly membership: Membership
  readonly child: Pick<WorkerdChild, 'ask'>
  readonly alarms: StoredAlarms
  readonly log: (line: string) => void
}

const CHECK_MS = 5000
/** While files are left, the pause between two attempts doubles up to this time. */
const RETRY_MS_MAX = 300_000
/** workerd writes to the index in the background, after it has opened an object. */
const INDEXING_MS = 1000

export class AlarmImport {
  readonly #parts: AlarmImportParts
  readonly #bucket: string
  #hasLogged = false

  constructor(parts: AlarmImportParts) {
    this.#parts = parts
    this.#bucket = bucketOf(parts.membership.instance.name)
  }

  /**
   * It never rejects. The instance must stay registered until it resolves, because an undo may then
   * bring files of the same names back.
   */
  async run(): Promise<void> {
    const { end, membership } = this.#parts
    let last = { instances: '', retryMs: 0, nextMs: 0 }
    while (!end.aborted) {
      const instances = membership.steadyInstances
      // Files lose their instance only when the set of instances changes.
      if (instances !== null && (instances !== last.instances || performance.now() > last.nextMs)) {
        const isDone = await this.#importAll().catch(() => false)
        const retryMs =
          instances === last.instances ? Math.min(2 * last.retryMs, RETRY_MS_MAX) : CHECK_MS / 2
        const nextMs = isDone ? Number.POSITIVE_INFINITY : performance.now() + retryMs
        last = { instances, retryMs, nextMs }
      }
      await SYSTEM_CLOCK.wait(CHECK_MS, end)
    }
  }

  /** Returns false if files are left. An instance that runs still needs its own. */
  async #importAll(): Promise<boolean> {
    const folders: string[] = []
    for await (const { prefixes } of this.#pages(ALARM_FILES_PREFIX, '/')) folders.push(...prefixes)
    if (folders.length === 0) return true
    const live = await new NodeRecords(this.#parts.admin, this.#bucket).live()
    let isDone = true
    for (const folder of folders) {
      const record = RECORDS_PREFIX + folder.slice(ALARM_FILES_PREFIX.length, -1)
      if (live.some(({ key }) => key.startsWith(record))) isDone = false
      else
        for await (const { files } of this.#pages(folder, ''))
          isDone = (await this.#import(files)) && isDone
    }
    return isDone
  }

  async #import(files: readonly FileInfo[]): Promise<boolean> {
    const { admin, alarms, child, end, log } = this.#parts
    const bucket = this.#bucket
    const opened = new Map<string, AlarmFile>()
    let isDone = true
    /** An object that cannot be read must not hold up the alarms of the others. */
    const passOver = ({ message }: Error): false => {
      end.throwIfAborted()
      if (!this.#hasLogged)
        log(`a stored alarm waits, because its object cannot be read: ${message}`)
      this.#hasLogged = true
      isDone = false
      return false
    }
    const open = async ({ key, size }: FileInfo, { id }: AlarmFile): Promise<boolean> => {
      // The content is the object's name, which its handler may need.
      const name = size === 0 ? '' : await getFile(admin(), { bucket, key })
      // The file of a class, queue or Workflow that this version lacks is kept for a later one.
      return `${await child.ask(`/open?${id}`, name)}` === 'true'
    }
    for (const file of files) {
      const alarm = alarmFileOf(file.key)
      if (alarm !== null && (await open(file, alarm).catch(passOver))) opened.set(file.key, alarm)
    }
    if (opened.size === 0) return isDone
    await SYSTEM_CLOCK.wait(INDEXING_MS, end)
    const index = await alarms.indexed(end)
    const isCovered = async ({ folder, dueMs }: AlarmFile): Promise<boolean> => {
      const indexedMs = index.get(folder) ?? Number.POSITIVE_INFINITY
      return indexedMs <= dueMs || indexedMs <= (await alarms.dueMsOf(folder, end))
    }
    const keys: string[] = []
    for (const [key, alarm] of opened) if (await isCovered(alarm).catch(passOver)) keys.push(key)
    end.throwIfAborted()
    if (keys.length > 0) await askFiles(admin(), 'remove', { bucket, keys })
    return isDone && keys.length === opened.size
  }

  #pages(prefix: string, delimiter: string): AsyncGenerator<FilePage> {
    return listPages(async (page) => (await askFiles(this.#parts.admin(), 'list', page)).head, {
      bucket: this.#bucket,
      prefix,
      delimiter,
    })
  }
}
