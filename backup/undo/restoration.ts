/**
 * One undo from one source: it compares, takes a restore point, and writes the differences.
 *
 * An undo is a client of the cluster. Its source, a restore point or a backup, holds a snapshot of
 * the state. The undo needs the snapshot's rows (keys with their values) for the keys or files that
 * are to be restored. It asks the node for just those rows. If the source is a backup, or a restore
 * point in which the node cannot look rows up, it reads the snapshot as a stream instead. It merges
 * the rows with a listing of the present, and writes the differences. So each request and each pass
 * is safe to repeat.
 *
 * The plan notes the version of each key and file that differs, and each write is conditional on
 * that version (rule 63). The undo's own restore point is taken between the plan and the writes,
 * and so has everything that is replaced.
 */

import { createHash } from 'node:crypto'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { advice, joined, messageIn, plain, type Text } from '../../base/pure/advice.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import { safetyPoint } from '../../client/admin/safety-point.ts'
import { SYSTEM_CLOCK } from '../../client/coordination/clock.ts'
import { linkedSignal, NOT_NEEDED } from '../../client/signals.ts'
import { counted } from '../../diagnosis/objects.ts'
import { rollout } from '../../functions/deploy/rollout.ts'
import type { Access } from '../../hosting/access.ts'
import { pathOf } from '../../options/object-paths.ts'
import { BEFORE_UNDO } from '../../protocol/undo.ts'
import { AppUndo } from './app.ts'
import { type Counts, type Pass, Tally } from './differences.ts'
import { restoreFiles } from './files.ts'
import type { FrontEnd, Stage } from './front-end.ts'
import { restoreKeys } from './keys.ts'
import { insist } from './requests.ts'
import type { Source } from './sources.ts'
import { VolumeUndo } from './volume.ts'
import { commandAt, isWhole, type Wanted } from './wanted.ts'

/** The restore point number that an app's record has while it is restored from a backup. */
export const NO_POINT = 0
/**
 * The pauses before each further pass, which repeats the writes that found no space. Before the
 * first repeat, the removals have freed space. Before the second, so have the values that shrink.
 * Before the last, the leader has had time to evict restore points.
 */
const SPACE_PAUSES_MS = [0, 0, 12_000]
const NAMES_MAX = 10
const OTHER_BACKUP = 'Take what is damaged from another backup, with its path and --at'

export interface Job {
  readonly frontEnd: FrontEnd
  readonly access: Access
  readonly wanted: Wanted
  /** All restore points. */
  readonly newestFirst: readonly Source[]
}

export class Restoration {
  readonly app: AppUndo | null
  readonly volume: VolumeUndo | null
  /** The differences between the source and the current state. */
  plan = new Tally(() => {})
  readonly #job: Job
  readonly #source: Source
  #pointBefore: number | null = null
  /** The counts of the first writing pass, if it ran to its end. */
  #written: Counts | undefined
  #passes = 0

  private constructor(job: Job, source: Source, app: AppUndo | null, volume: VolumeUndo | null) {
    this.volume = volume
    this.#job = job
    this.#source = source
    this.app = app
  }

  /** Compares the source with the current state, without changing anything. */
  static async of(job: Job, source: Source): Promise<Restoration> {
    const { kind, from, to } = job.wanted
    const app = kind === 'app' ? await persistently(() => AppUndo.of(job, source, from, to)) : null
    const volume =
      kind === 'volume'
        ? await persistently(() => VolumeUndo.of(job.access.client, source, from, to))
        : null
    const restoration = new Restoration(job, source, app, volume)
    restoration.plan = await restoration.#compare()
    return restoration
  }

  /** Two plans have the same id if they replace the same versions from the same source. */
  get planId(): string {
    const { kind, from, to } = this.#job.wanted
    const { noun, id, atMs } = this.#source
    // Identify a database by the position of its last write, and not by its file names, which
    // change when a node merges its log files.
    const databases = Array.from(this.plan.databases.values(), ({ folder, session, end }) => [
      folder,
      session,
      end,
    ])
    const hash = createHash('sha256')
    hash.update(
      JSON.stringify([kind, from, to, noun, id, atMs, this.app?.plannedVersion, databases]),
    )
    for (const entry of this.plan.versions.entries()) hash.update(JSON.stringify(entry))
    return hash.digest('hex')
  }

  get wayBack(): string {
    const id = this.#pointBefore
    return id === null ? '' : `Point ${id} has the state from just before.`
  }

  /** `wasAsked` says that the user has confirmed the plan. */
  async run(wasAsked: boolean): Promise<Partial<Counts> & { readonly pointBefore: number | null }> {
    const { frontEnd, access, wanted } = this.#job
    const { app, volume } = this
    const { noun, id } = this.#source
    const command = commandAt(wanted, id)
    // Check a backup for damage first in two cases. An app cannot run on partial data, so it must
    // not be stopped for a damaged backup. And without a restore point, removals are final.
    const isFinal = this.plan.counts.removed > 0 && wanted.isWithoutPoint
    if ((isWhole(wanted.kind) || isFinal) && noun === 'backup')
      this.#requireWhole(await this.#pass('checking', { planned: null, readsData: true }))
    let isRunning = true
    const hasBegun = (): boolean =>
      volume?.mayHaveChanged ?? (this.#passes > 0 || app?.mayBeStopped === true)
    const afterWayBack = (text: Text): Text => joined([this.wayBack, text].filter(Boolean), ' ')
    const remedy = (): Text => afterWayBack(advice`Finish it with: ${command}`)
    const tellIfUnchanged = (): void => {
      if (volume && !hasBegun())
        frontEnd.warn('the volume is unchanged. If its program was stopped, it starts again')
    }
    const forget = frontEnd.atExit?.(() => {
      if (isRunning) tellIfUnchanged()
      if (isRunning && hasBegun()) frontEnd.warn(advice`the restore is not finished. ${remedy()}`)
    })
    const restoring = {
      is: 'restoring',
      point: noun === 'point' ? id : NO_POINT,
      command: plain(command),
    } as const
    let isPlanFinal = false
    // Called when the app has stopped. If nobody has confirmed the plan, compare again, so that the
    // app's writes since the plan are undone too.
    const secureApp = async (): Promise<void> => {
      if (isPlanFinal) return
      if (wasAsked) await this.#requireSameDatabases(commandAt(wanted, id, { yes: true }))
      else this.plan = await this.#compare()
      await this.#secure()
      isPlanFinal = true
    }
    const work =
      app?.run(frontEnd.signal, restoring, secureApp, this.#write) ??
      volume?.run(frontEnd.warn, this.#secure, this.#write) ??
      this.#secure().then(() => this.#write())
    const record = await work
      .catch((error) => {
        tellIfUnchanged()
        if (!hasBegun()) throw error
        const { code } = failureOf(error)
        const hint = code === 'bad-file' && app === null ? afterWayBack(OTHER_BACKUP) : remedy()
        const failure = new CommandError(
          code,
          advice`the restore is not finished: ${messageIn(error)}`,
          hint,
        )
        throw Object.assign(failure, { maybeApplied: true })
      })
      .finally(() => {
        isRunning = false
        forget?.()
      })
    try {
      for (const { node, reason } of record
        ? await persistently(() => rollout(access, record))
        : [])
        if (reason) frontEnd.warn(`${wanted.to} does not run on ${node}: ${reason}`)
      await this.#checkPointBefore()
    } catch (error) {
      frontEnd.warn(advice`all is written, but the checks afterwards failed: ${messageIn(error)}`)
    }
    return { ...this.#written, ...this.plan.versions.json, pointBefore: this.#pointBefore }
  }

  #compare(): Promise<Tally> {
    return this.#pass('comparing', { planned: null })
  }

  /**
   * Throws if the app has used a database since the plan. A database is restored only as a whole,
   * so the rows that the user has not seen in the plan could not be kept.
   */
  async #requireSameDatabases(command: Text): Promise<void> {
    const files = [...(await this.#compare()).databases.values()]
    if (!files.some((one) => this.plan.lacks(one))) return
    throw new CommandError(
      'compare-failed',
      `${this.#job.wanted.to} has used its databases since the plan, so nothing was changed`,
      advice`To go back all the same, with what it writes until it stops: ${command}`,
    )
  }

  readonly #secure = async (): Promise<void> => {
    const { frontEnd, access, wanted } = this.#job
    frontEnd.signal?.throwIfAborted()
    await frontEnd.whenStopped?.()
    if (wanted.isWithoutPoint) return
    this.#pointBefore ??= await safetyPoint(
      access.client,
      `${BEFORE_UNDO} ${wanted.kind} ${wanted.to}`,
    )
  }

  readonly #write = async (signal = this.#job.access.client.closed): Promise<void> => {
    for (const pauseMs of [...SPACE_PAUSES_MS, null]) {
      const isFirst = this.#passes++ === 0
      const tally = await this.#pass('restoring', { planned: this.plan.versions, signal })
      if (isFirst) this.#written = tally.counts
      if (tally.refusal === null) return this.#requireWhole(tally)
      if (pauseMs === null) throw tally.refusal
      await SYSTEM_CLOCK.wait(pauseMs, this.#job.frontEnd.signal)
    }
  }

  #pass(
    label: Stage['label'],
    how: Pick<Pass, 'planned' | 'readsData' | 'signal'>,
  ): Promise<Tally> {
    const { frontEnd, access, wanted } = this.#job
    const { kind, from, to, isMissingOnly, isExact } = wanted
    return frontEnd.inStage({ label, total: this.plan.total || null }, async (advance) => {
      const tally = new Tally(advance)
      const ended = linkedSignal(how.signal, frontEnd.signal)
      const { client } = access
      const pass = {
        client,
        source: this.#source,
        tally,
        isMissingOnly,
        isExact,
        ...how,
        signal: ended.signal,
      }
      const work =
        (this.app ?? this.volume)?.pass(pass) ??
        (kind === 'keys'
          ? restoreKeys(pass, from, to)
          : restoreFiles(pass, pathOf(from), pathOf(to)))
      await work.finally(() => ended.abort(NOT_NEEDED))
      return tally
    })
  }

  #requireWhole({ damaged }: Tally): void {
    if (damaged.length === 0) return
    const names =
      damaged.slice(0, NAMES_MAX).join(', ') + (damaged.length > NAMES_MAX ? ', ...' : '')
    throw new CommandError(
      'bad-file',
      `backup ${this.#source.id} has missing or damaged data for ${counted(damaged.length, 'file')}: ${names}`,
      'Nothing was changed. Choose another backup with --at',
    )
  }

  async #checkPointBefore(): Promise<void> {
    const { frontEnd, access } = this.#job
    const id = this.#pointBefore
    if (id === null || (await insist(access.client, 'points', {})).some((one) => one.id === id))
      return
    this.#pointBefore = null
    frontEnd.warn(`point ${id}, with the state from just before, was removed or had to make room`)
  }
}
