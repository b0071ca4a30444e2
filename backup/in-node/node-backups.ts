/**
 * Runs the backup schedule inside a node. The schedule is stored in replicated notes
 * (protocol/notes.ts). The leader runs backups to a shared target, such as S3. Backups to a folder
 * are run by the member that has the folder.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { CommandError } from '../../base/command-error.ts'
import { type Checked, integer } from '../../base/pure/shapes.ts'
import { portableRetention } from '../../base/retention.ts'
import type { Client } from '../../client/client.ts'
import type { Feature } from '../../node/features.ts'
import { refused } from '../../node/local/note-admin.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Backup } from '../../node/service.ts'
import type { Log } from '../../options/log.ts'
import type { BACKUP_OPERATIONS } from '../../protocol/admin/features.ts'
import type { Handlers } from '../../protocol/admin/row.ts'
import { CONFIG_FILE } from '../../protocol/backup-files.ts'
import { noteValue } from '../../protocol/notes.ts'
import type { BackupStatus, FolderRisks } from '../../protocol/status.ts'
import { withOwnPlaces } from '../folder-places.ts'
import {
  BACKUP_NOTES,
  isOutcome,
  isPlaces,
  isSameTarget,
  isSchedule,
  isUsedTarget,
  isUsedTargets,
  isVerified,
  isWanted,
  type Outcome,
  type Place,
  type Schedule,
  type StoredSchedule,
  TARGETS_MAX,
  type UsedTarget,
} from '../schedule.ts'
import { isSameLocation } from '../target.ts'
import { isShared } from '../targets/kinds.ts'

const INHERITED =
  'its schedule is from before a restore or recovery, and must be set again with --take-over'
const ORPHANED = 'the member with that folder was removed, so the schedule must be set again'
const HOUR_MS = 3_600_000
/**
 * A backup is late if it has not finished one period after it was due. That allowance is clamped to
 * these bounds.
 */
const LATE_MS = { min: 60_000, max: 6 * HOUR_MS }
const RETRY_MS = HOUR_MS / 4
/**
 * How long a request waits for the check of the backup folders. That check hangs if the server of a
 * mounted folder is down.
 */
const LOOK_MS_MAX = 3000

interface NodeBackupsParts {
  readonly runtime: Runtime
  readonly directory: string
  readonly memberId: () => number
  readonly openClient: () => Promise<Client>
  readonly log: Log
}

export class NodeBackups implements Feature {
  readonly #parts: NodeBackupsParts
  #running: { readonly sinceMs: number; readonly stop: AbortController } | null = null
  /**
   * The members and notes at the last check of the backup folders. It is repeated when they change.
   */
  #lookedAt = ''
  #looking: Promise<void> | null = null

  constructor(parts: NodeBackupsParts) {
    this.#parts = parts
  }

  readonly operations: Handlers<typeof BACKUP_OPERATIONS> = {
    'backup.stored': async (): Promise<StoredSchedule> => {
      const { schedule, targets, outcome } = this.#stored
      return { schedule, targets, damaged: outcome.readBack?.damaged }
    },
    'backup.done': (done) =>
      isUsedTarget(done)
        ? this.#noteDone(done.atMs, isUsedTarget.pick(done))
        : refused('bad-request', '"location" must name the target of the backup'),
    'backup.verified': async ({ damagedFiles, ...target }) => {
      const { schedule } = this.#stored
      if (!schedule || !isSameTarget(schedule, target) || damagedFiles === this.#verifiedDamage)
        return {}
      const { sinceMs } = schedule
      return this.#note('verified', damagedFiles === 0 ? null : { sinceMs, damagedFiles })
    },
    'backup.schedule': ({ schedule }) => {
      if (schedule === null) return this.#replace(null)
      if (isWanted(schedule)) return this.#begin(isWanted.pick(schedule))
      return refused(
        'bad-request',
        '"schedule" must be null, or have a location, a key, cron and keep within their limits',
      )
    },
  }

  async completeSnapshot(snapshot: Backup, signal: AbortSignal): Promise<Backup> {
    const { wholeSnapshot } = await import('./whole-snapshot.ts')
    const whole = await wholeSnapshot(this.#parts, snapshot, signal)
    const { lacks } = whole.info
    if (lacks !== undefined)
      this.#parts.log('warn', 'snapshot.incomplete', { text: `a snapshot lacks ${lacks}` })
    return whole
  }

  status(): { backup?: BackupStatus } {
    const { schedule, outcome, goodMs, targets } = this.#stored
    const nowMs = Date.now()
    const others = targets.flatMap((one) =>
      one.atMs === undefined || (schedule && isSameTarget(one, schedule))
        ? []
        : { target: one.location, ageMs: Math.abs(nowMs - one.atMs), ...this.#risksOf(one) },
    )
    const ageMs = goodMs === undefined ? null : Math.abs(nowMs - goodMs)
    const ages = { ageMs, ...(others.length > 0 && { others }) }
    if (schedule === null) return ageMs === null && others.length === 0 ? {} : { backup: ages }
    const { nextMs, endedMs, pruneFailure, readFailure, lacksRoom, isVersioned } = outcome
    const { clusterId, replica } = this.#parts.runtime
    const owner = replica?.committed?.configuration.members.find(
      (one) => one.memberId === schedule.member,
    )
    const ofOwner = isShared(schedule) || owner ? outcome.failure : ORPHANED
    const isInherited = schedule.clusterId !== clusterId
    const failure = isInherited ? INHERITED : ofOwner
    const damagedFiles =
      this.#verifiedDamage || (outcome.hasNewDamage && outcome.readBack?.damaged.length)
    const isLate = nowMs > nextMs + Math.min(LATE_MS.max, Math.max(LATE_MS.min, nextMs - endedMs))
    return {
      backup: {
        ...ages,
        cron: schedule.cron,
        target: schedule.location,
        keep: schedule.keep,
        ...(schedule.bytesPerSecond && { bytesPerSecond: schedule.bytesPerSecond }),
        isLate,
        ...(failure && { failure }),
        ...this.#risksOf(schedule, isShared(schedule) ? undefined : schedule.member),
        ...(!isShared(schedule) && owner && { memberId: owner.memberId }),
        ...(schedule.isAppendOnly && { isAppendOnly: true }),
        ...(isInherited
          ? { isInherited }
          : {
              ...(pruneFailure && { pruneFailure }),
              ...(readFailure && { readFailure }),
              ...(lacksRoom && { lacksRoom }),
              ...(isVersioned && { isVersioned }),
              ...(damagedFiles && { damagedFiles }),
            }),
      },
    }
  }

  /**
   * Starts the scheduled backup if it is due on this node, and resolves when that has ended. It
   * never rejects.
   */
  async tick(): Promise<void> {
    const { runtime, memberId } = this.#parts
    const { schedule, outcome } = this.#stored
    const nowMs = Date.now()
    const isMine =
      schedule?.clusterId === runtime.clusterId &&
      (isShared(schedule) ? runtime.isLeader : schedule.member === memberId())
    if (!isMine || schedule.sinceMs !== this.#running?.sinceMs) this.#running?.stop.abort()
    if (runtime.readiness().ready) void this.#look()
    // A run is also due if the last one seems to have ended in the future, because a wrong clock
    // has then recorded it.
    const isDue =
      nowMs >= outcome.nextMs || nowMs < outcome.endedMs - HOUR_MS || outcome.endedMs === 0
    if (!isMine || !isDue || this.#running !== null || !runtime.readiness().ready) return
    const stop = new AbortController()
    this.#running = { sinceMs: schedule.sinceMs, stop }
    // A failure to record the outcome is ignored. The next attempt finds this tick's backup on the
    // target, and does not repeat it.
    await this.#run(schedule, outcome, stop.signal)
      .catch(() => {})
      .finally(() => {
        this.#running = null
      })
  }

  drain(): void {
    this.#running?.stop.abort()
  }

  get #stored(): StoredSchedule & { outcome: Outcome; goodMs: number | undefined } {
    const { notes } = this.#parts.runtime
    const schedule = noteValue(notes[BACKUP_NOTES.schedule] ?? '', isSchedule)
    const outcome = noteValue(notes[BACKUP_NOTES.outcome] ?? '', isOutcome)
    const goodMs = noteValue(notes[BACKUP_NOTES.good] ?? '', integer(0)) ?? undefined
    const sinceMs = schedule?.sinceMs ?? 0
    return {
      schedule,
      goodMs,
      targets: noteValue(notes[BACKUP_NOTES.targets] ?? '', isUsedTargets) ?? [],
      outcome:
        outcome?.sinceMs === sinceMs
          ? outcome
          : {
              sinceMs,
              endedMs: 0,
              nextMs: sinceMs,
              ...(outcome?.readBack && { readBack: outcome.readBack }),
            },
    }
  }

  get #verifiedDamage(): number {
    const found = noteValue(this.#parts.runtime.notes[BACKUP_NOTES.verified] ?? '', isVerified)
    return found !== null && found.sinceMs === this.#stored.schedule?.sinceMs
      ? found.damagedFiles
      : 0
  }

  get #places(): readonly Place[] {
    return noteValue(this.#parts.runtime.notes[BACKUP_NOTES.places] ?? '', isPlaces) ?? []
  }

  get #memberIds(): number[] {
    const members = this.#parts.runtime.replica?.committed?.configuration.members ?? []
    return members.map(({ memberId }) => memberId)
  }

  /** `runner` is the member that has the folder, as far as the schedule knows. */
  #risksOf(target: UsedTarget, runner?: number): FolderRisks {
    const { member = runner, isBesideData } =
      this.#places.find((one) => isSameTarget(one, target)) ?? {}
    if (member !== undefined && !this.#memberIds.includes(member))
      return { isOfRemovedMember: true }
    // Report the member only for a target other than the scheduled one. For that one, `status`
    // takes the member from the schedule.
    const isNamed = member !== undefined && runner === undefined
    return { ...(isNamed && { memberId: member }), ...(isBesideData && { isBesideData }) }
  }

  #look(): Promise<void> {
    this.#looking ??= this.#notePlaces().finally(() => {
      this.#looking = null
    })
    return this.#looking
  }

  /**
   * Checks which backup folders are on this machine, and records that. It does so only after a
   * backup or a change of the members, and never rejects.
   */
  async #notePlaces(): Promise<void> {
    const { runtime, directory, memberId } = this.#parts
    const ids = this.#memberIds
    const { schedule, targets } = this.#stored
    const all = [...(schedule ? [schedule] : []), ...targets]
    const facts =
      all.length === 0
        ? ''
        : `${ids} ${Object.values(BACKUP_NOTES).map((name) => runtime.notes[name])}`
    if (facts === this.#lookedAt) return
    try {
      const looking = {
        directory,
        memberId: memberId(),
        isMember: (id: number) => ids.includes(id),
      }
      const known = this.#places
      const places = await withOwnPlaces(known, all, looking)
      if (JSON.stringify(places) !== JSON.stringify(known)) await this.#note('places', places)
      this.#lookedAt = facts
    } catch {
      // The next tick tries again.
    }
  }

  async #note(name: keyof typeof BACKUP_NOTES, value: unknown): Promise<object> {
    const text = value === null ? '' : JSON.stringify(value)
    await this.#parts.runtime.setNote({ name: BACKUP_NOTES[name], text })
    return {}
  }

  /** Records a manual backup. */
  async #noteDone(atMs: number, target: UsedTarget): Promise<object> {
    const { schedule } = this.#stored
    const isScheduled = schedule && isSameTarget(schedule, target)
    if (!isScheduled) await this.#noteTarget(target)
    if (schedule === null || isScheduled) await this.#note('good', atMs)
    // Check the folders again before answering. A check that is already running may not know this
    // target, and the user may unplug its disk as soon as the command has ended.
    const looked = Promise.resolve(this.#looking).then(() => this.#look())
    await Promise.race([looked, sleep(LOOK_MS_MAX, null, { ref: false })])
    return {}
  }

  #noteTarget(target: UsedTarget): Promise<object> {
    const others = this.#stored.targets.filter((one) => !isSameTarget(one, target))
    return this.#note('targets', [...others, target].slice(-TARGETS_MAX))
  }

  /**
   * Replaces the schedule. The time of the last good backup is remembered for the old target, and
   * looked up for the new one.
   */
  async #replace(next: Schedule | null): Promise<object> {
    const { schedule, goodMs, targets } = this.#stored
    if (schedule && !isSameLocation(schedule.location, next?.location))
      await this.#noteTarget(isUsedTarget.pick({ ...schedule, ...(goodMs && { atMs: goodMs }) }))
    if (next && !(schedule && isSameTarget(schedule, next)))
      await this.#note('good', targets.find((one) => isSameTarget(one, next))?.atMs ?? null)
    return this.#note('schedule', next)
  }

  async #begin(wanted: Checked<typeof isWanted>): Promise<unknown> {
    const { runtime, memberId } = this.#parts
    const schedule = {
      ...wanted,
      keep: portableRetention(wanted.keep),
      sinceMs: Date.now(),
      member: wanted.member ?? memberId(),
      clusterId: `${runtime.clusterId}`,
    }
    const { adoptTarget } = await import('./scheduled-run.ts')
    const repository = await adoptTarget(schedule).catch(({ code, message }: CommandError) => {
      const { name } = runtime.status()
      return refused(
        'bad-request',
        code === 'not-found' && !isShared(schedule)
          ? `a scheduled folder must be on a member, but ${name} has no ${CONFIG_FILE} in ${schedule.location}`
          : `on ${name}, ${message}`,
      )
    })
    return this.#replace({ ...schedule, repository })
  }

  async #run(schedule: Schedule, before: Outcome, signal: AbortSignal): Promise<void> {
    const { openClient, log } = this.#parts
    const { nextTickMs, runScheduled } = await import('./scheduled-run.ts')
    const client = await openClient()
    const { made, ...outcome } = await runScheduled(client, schedule, before, signal).finally(() =>
      client.close(),
    )
    if (signal.aborted || this.#stored.schedule?.sinceMs !== schedule.sinceMs) return
    const endedMs = Date.now()
    const target = schedule.location
    if (made) {
      log('info', 'backup.made', { target, id: made.id, index: made.index })
      await this.#note('good', made.atMs)
    } else log('warn', 'backup.failed', { target, reason: outcome.failure })
    const nextMs = Math.min(nextTickMs(schedule, endedMs), made ? Infinity : endedMs + RETRY_MS)
    await this.#note('outcome', { ...outcome, endedMs, nextMs })
  }
}
