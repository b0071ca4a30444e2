/**
 * The schedule of backups inside a node. It is kept in notes (protocol/notes.ts). The leader
 * runs a backup to S3. One to a folder is run by the member that has the folder.
 */

import { type Checked, integer, isObject } from '../../base/pure/shapes.ts'
import type { Client } from '../../client/client.ts'
import type { Log } from '../../options/log.ts'
import { noteValue } from '../../protocol/notes.ts'
import {
  BACKUP_DONE_OPERATION,
  BACKUP_SCHEDULE_OPERATION,
  POINTS_LEVEL,
} from '../../protocol/points.ts'
import type { BackupStatus } from '../../protocol/status.ts'
import type { Feature } from '../features.ts'
import { refused } from '../local/note-admin.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import type { Runtime } from '../runtime/runtime.ts'
import {
  BACKUP_NOTES,
  isOutcome,
  isSchedule,
  isWanted,
  type Outcome,
  type Schedule,
} from './schedule.ts'

const INHERITED =
  'its schedule is from before a restore or recovery, and must be set again with --take-over'
const ORPHANED = 'the member with that folder was removed, so the schedule must be set again'
const HOUR_MS = 3_600_000
/** A backup is late when it has not ended within its period, clamped to these bounds. */
const LATE_MS = { min: 60_000, max: 6 * HOUR_MS }
const RETRY_MS = HOUR_MS / 4

interface NodeBackupsParts {
  readonly runtime: Runtime
  readonly memberId: () => number
  readonly openClient: () => Promise<Client>
  readonly log: Log
}

export class NodeBackups implements Feature {
  readonly #parts: NodeBackupsParts
  #running: { readonly sinceMs: number; readonly stop: AbortController } | null = null

  constructor(parts: NodeBackupsParts) {
    this.#parts = parts
  }

  admin(name: string, args: unknown): Promise<unknown> | null {
    if (name !== BACKUP_SCHEDULE_OPERATION && name !== BACKUP_DONE_OPERATION) return null
    const { runtime } = this.#parts
    if (featureLevelOf(runtime.replica?.committed ?? null) < POINTS_LEVEL)
      return refused(
        'unsupported',
        `backups need feature level ${POINTS_LEVEL}: upgrade all members first`,
      )
    const { atMs, schedule } = isObject(args) ? args : ({} as Record<string, unknown>)
    if (name === BACKUP_DONE_OPERATION)
      return integer(0)(atMs)
        ? this.#note('good', atMs)
        : refused('bad-request', '"atMs" must be a time in milliseconds')
    if (schedule === null) return this.#note('schedule', null)
    return isWanted(schedule)
      ? this.#begin(isWanted.pick(schedule))
      : refused(
          'bad-request',
          '"schedule" must be null, or have a location, a key, cron and keep within their limits',
        )
  }

  status(): { backup?: BackupStatus } {
    const [{ schedule, outcome, goodMs }, nowMs] = [this.#stored, Date.now()]
    const ageMs = goodMs === undefined ? null : Math.abs(nowMs - goodMs)
    if (schedule === null) return ageMs === null ? {} : { backup: { ageMs } }
    const { nextMs, endedMs } = outcome
    const { clusterId, replica } = this.#parts.runtime
    const owner = replica?.committed?.configuration.members.find(
      (one) => one.memberId === schedule.member,
    )
    const ofOwner = schedule.s3 || owner ? outcome.failure : ORPHANED
    const failure = schedule.clusterId === clusterId ? ofOwner : INHERITED
    const isLate = nowMs > nextMs + Math.min(LATE_MS.max, Math.max(LATE_MS.min, nextMs - endedMs))
    return {
      backup: {
        ageMs,
        cron: schedule.cron,
        target: schedule.location,
        keep: schedule.keep,
        ...(schedule.bytesPerSecond && { bytesPerSecond: schedule.bytesPerSecond }),
        isLate,
        ...(failure && { failure }),
      },
    }
  }

  tick(): void {
    const [{ runtime, memberId }, { schedule, outcome }, nowMs] = [
      this.#parts,
      this.#stored,
      Date.now(),
    ]
    const isMine =
      schedule?.clusterId === runtime.clusterId &&
      (schedule.s3 ? runtime.isLeader : schedule.member === memberId())
    if (!isMine || schedule.sinceMs !== this.#running?.sinceMs) this.#running?.stop.abort()
    // A run that seems to have ended in the future was noted by a wrong clock.
    const isDue =
      nowMs >= outcome.nextMs || nowMs < outcome.endedMs - HOUR_MS || outcome.endedMs === 0
    if (!isMine || !isDue || this.#running !== null || !runtime.readiness().ready) return
    const stop = new AbortController()
    this.#running = { sinceMs: schedule.sinceMs, stop }
    // If the outcome cannot be noted, the next try finds the backup of this tick on the target.
    void this.#run(schedule, outcome.nextMs, stop.signal)
      .catch(() => {})
      .finally(() => {
        this.#running = null
      })
  }

  drain(): void {
    this.#running?.stop.abort()
  }

  get #stored(): { schedule: Schedule | null; outcome: Outcome; goodMs: number | undefined } {
    const { notes } = this.#parts.runtime
    const schedule = noteValue(notes[BACKUP_NOTES.schedule] ?? '', isSchedule)
    const outcome = noteValue(notes[BACKUP_NOTES.outcome] ?? '', isOutcome)
    const goodMs = noteValue(notes[BACKUP_NOTES.good] ?? '', integer(0)) ?? undefined
    const sinceMs = schedule?.sinceMs ?? 0
    return {
      schedule,
      goodMs,
      outcome: outcome?.sinceMs === sinceMs ? outcome : { sinceMs, endedMs: 0, nextMs: sinceMs },
    }
  }

  async #note(name: keyof typeof BACKUP_NOTES, value: unknown): Promise<object> {
    await this.#parts.runtime.setNote({
      name: BACKUP_NOTES[name],
      text: value === null ? '' : JSON.stringify(value),
    })
    return {}
  }

  async #begin(wanted: Checked<typeof isWanted>): Promise<unknown> {
    const { runtime, memberId } = this.#parts
    const schedule = {
      ...wanted,
      sinceMs: Date.now(),
      member: memberId(),
      clusterId: `${runtime.clusterId}`,
    }
    const { checkSchedule } = await import('./scheduled-run.ts')
    await checkSchedule(schedule).catch(({ message }: Error) =>
      refused('bad-request', `on ${runtime.status().name}, ${message}`),
    )
    return this.#note('schedule', schedule)
  }

  async #run(schedule: Schedule, tickMs: number, signal: AbortSignal): Promise<void> {
    const { openClient, log } = this.#parts
    const { nextTickMs, runScheduled } = await import('./scheduled-run.ts')
    const client = await openClient()
    const result = await runScheduled(client, schedule, tickMs, signal)
      .catch((error: Error) => error)
      .finally(() => client.close())
    signal.throwIfAborted()
    const endedMs = Date.now()
    const outcome = { sinceMs: schedule.sinceMs, endedMs, nextMs: nextTickMs(schedule, endedMs) }
    if (result instanceof Error) {
      const failure = result.message.slice(0, 600)
      log('warn', 'backup.failed', { target: schedule.location, reason: failure })
      await this.#note('outcome', {
        ...outcome,
        failure,
        nextMs: Math.min(outcome.nextMs, endedMs + RETRY_MS),
      })
    } else {
      log('info', 'backup.made', { target: schedule.location, id: result.id, index: result.index })
      await this.#note('good', result.atMs)
      await this.#note('outcome', outcome)
    }
  }
}
