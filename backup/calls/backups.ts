/**
 * The library's API for backups and exports. It validates the options, and then calls the same code
 * as the commands.
 */

import { setMaxListeners } from 'node:events'
import { failureOf } from '../../base/command-error.ts'
import {
  checkFields,
  FLAG,
  FUNCTION,
  type Kind,
  NUMBER,
  type Rules,
  SIGNAL,
  TEXT,
} from '../../base/options/check.ts'
import { integer, isObject } from '../../base/pure/shapes.ts'
import { retentionWarning } from '../../base/retention.ts'
import type { Client } from '../../client/client.ts'
import { aborted } from '../../client/retry.ts'
import { linkedSignal, NOT_NEEDED } from '../../client/signals.ts'
import { checkCron } from '../../functions/build/project/cron.ts'
import { exportAll } from '../export/export.ts'
import { backupSource, clusterSource } from '../export/sources.ts'
import type { Repository } from '../repository.ts'
import type { Settings } from '../schedule.ts'
import type { Stage } from '../state-copy.ts'
import { backupAt, listBackups } from './list.ts'
import { namedOf, openTarget, PLACE } from './opening.ts'
import { findTarget, type Preparing } from './prepare.ts'
import { plannedPrune } from './prune.ts'
import { runBackup } from './run.ts'
import { endSchedule, plannedSchedule } from './schedule.ts'
import { BYTES_PER_SECOND_MIN, checkedKeep } from './settings.ts'
import type {
  BackupList,
  BackupProgress,
  BackupTarget,
  Exported,
  ExportOptions,
  InitBackupsOptions,
  MadeBackup,
  PreparedTarget,
  PruneBackupsOptions,
  PrunedBackups,
  RunBackupOptions,
  ScheduleBackupsOptions,
  ScheduledBackups,
  VerifiedBackups,
  VerifyBackupsOptions,
} from './types.ts'
import { noteDamage, verifyBackups } from './verify.ts'

/**
 * Unlike the general rules FLAG and TEXT (base/options/check.ts), these rules accept no value of
 * another type. Otherwise `secrets: 'no'` would count as true, and export the secrets.
 */
const BOOLEAN: Kind = { wanted: FLAG.wanted, fits: FLAG.fits }
const STRING: Kind = { wanted: TEXT.wanted, fits: TEXT.fits }
const OBJECT: Kind = { wanted: 'an object', fits: isObject }
const RATE: Kind = {
  wanted: `an integer of at least ${BYTES_PER_SECOND_MIN}`,
  fits: integer(BYTES_PER_SECOND_MIN),
}
const TARGET = { ...PLACE, signal: SIGNAL }
const INIT = { ...TARGET, takeOver: BOOLEAN, new: BOOLEAN, dryRun: BOOLEAN }

/**
 * The `backup` commands and `export --all` as methods. They run in this process, and never ask for
 * confirmation, so use `dryRun` to see what would be lost. An unknown option is a TypeError.
 */
export class Backups {
  readonly #given: Client | null

  /**
   * The client needs the admin role. Without a client, `list`, `verify` and `export` can still read
   * a target.
   */
  constructor(client: Client | null = null) {
    this.#given = client
  }

  /** Prepares a target for this cluster's backups. It is safe to repeat. */
  init(options: InitBackupsOptions): Promise<PreparedTarget> {
    return this.#call('init', options, INIT, async (signal) => {
      const found = await findTarget(this.#client, preparingOf(options, signal), 'init')
      if (!options.dryRun) await changing(signal, () => found.prepare())
      return { target: found.location, losses: found.losses }
    })
  }

  /** Makes a backup on a prepared target. Fails with `io` if the cluster has lost chunks. */
  run(options: RunBackupOptions = {}): Promise<MadeBackup> {
    const rules = { ...TARGET, bytesPerSecond: RATE, onProgress: FUNCTION }
    return this.#call('run', options, rules, (signal) =>
      runBackup(this.#client, {
        ...namedOf(options, signal),
        settings: settingsIn(options),
        stage: stageOf(options),
      }),
    )
  }

  /** Lists the backups of a target. */
  list(options: BackupTarget = {}): Promise<BackupList> {
    return this.#call('list', options, TARGET, async (signal) =>
      listBackups(await this.#open(options, signal), signal),
    )
  }

  /**
   * Reads all backups, and returns any damage in the result instead of throwing. Fails with
   * `not-found` if the target has no backup.
   */
  verify(options: VerifyBackupsOptions = {}): Promise<VerifiedBackups> {
    const rules = { ...TARGET, repair: BOOLEAN, onProgress: FUNCTION }
    return this.#call('verify', options, rules, async (signal) => {
      const repository = await this.#open(options, signal)
      const withCluster = async (work: (client: Client) => Promise<void>): Promise<void> =>
        work(this.#client)
      const verified = await verifyBackups(repository, {
        repairs: options.repair === true,
        withCluster,
        stage: stageOf(options),
        signal,
      })
      if (options.target == null) await noteDamage(withCluster, repository, verified)
      return verified
    })
  }

  /** Removes old backups, and the data that only they need. */
  prune(options: PruneBackupsOptions = {}): Promise<PrunedBackups> {
    const rules = { ...TARGET, keep: STRING, dryRun: BOOLEAN }
    return this.#call('prune', options, rules, async (signal) => {
      const plan = await plannedPrune(this.#client, namedOf(options, signal), settingsIn(options))
      const removed = plan.removed.map(({ id }) => id)
      const pruned = options.dryRun
        ? { keep: plan.keep, removed, freedBytes: 0, versionedBytes: 0, warnings: [] }
        : await changing(signal, () => plan.apply())
      return { ...pruned, warnings: [...warningsOf(options), ...pruned.warnings] }
    })
  }

  /**
   * Prepares a target, and has the cluster back up at once, and on a schedule from then on. Omitted
   * settings keep their values.
   */
  schedule(options: ScheduleBackupsOptions = {}): Promise<ScheduledBackups> {
    const rules = { ...INIT, cron: STRING, keep: STRING, bytesPerSecond: RATE, prune: BOOLEAN }
    return this.#call('schedule', options, rules, async (signal) => {
      const given = settingsIn(options)
      if (given.cron !== undefined)
        await checkCron({ text: given.cron, expression: given.cron }, '"cron"')
      const plan = await plannedSchedule(this.#client, preparingOf(options, signal), given)
      const warnings = [
        ...warningsOf(options),
        ...(options.dryRun ? [] : await changing(signal, plan.apply)),
      ]
      const { cron, keep } = plan.settings
      return { target: plan.location, cron, keep, losses: plan.losses, warnings }
    })
  }

  /** Ends the schedule. The backups and the settings on its target stay. */
  unschedule(options: Pick<BackupTarget, 'signal'> = {}): Promise<void> {
    return this.#call('unschedule', options, { signal: SIGNAL }, (signal) =>
      endSchedule(this.#client, signal),
    )
  }

  /**
   * Writes keys, files, databases and apps as plain files to a new folder, all as of one instant.
   * After a failure, or a result with `problems`, repeating the call resumes the export.
   */
  export(folder: string, options: ExportOptions = {}): Promise<Exported> {
    const rules = { secrets: BOOLEAN, from: OBJECT, signal: SIGNAL, onProgress: FUNCTION }
    return this.#call('export', options, rules, async (signal) => {
      const { from } = options
      if (typeof folder !== 'string' || folder === '')
        throw new TypeError('backups.export takes the path of a folder first')
      checkFields('"from" of backups.export', from, { ...PLACE, id: NUMBER })
      const repository = from && (await this.#open(from, signal))
      const when = from?.id == null ? null : { id: from.id }
      const source = repository
        ? backupSource(repository, await backupAt(repository, when), when !== null)
        : await clusterSource(this.#client, signal)
      return exportAll(source, folder, {
        hasSecrets: options.secrets === true,
        signal,
        stage: stageOf(options),
      })
    })
  }

  get #client(): Client {
    if (this.#given !== null) return this.#given
    throw new TypeError('this call needs a cluster, but Backups was made without a client')
  }

  /** If the caller gives both target and key, the cluster is not asked, so it may be down. */
  #open(options: BackupTarget, signal: AbortSignal): Promise<Repository> {
    const named = namedOf(options, signal)
    if (named.target === undefined) return openTarget(this.#client, named)
    return openTarget(named.namesKey ? null : this.#given, named)
  }

  async #call<Options extends Pick<BackupTarget, 'signal'>, Result>(
    name: string,
    options: Options,
    rules: NoInfer<Rules<Options>>,
    work: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    checkFields(`backups.${name}`, options, rules)
    const ended = linkedSignal(options.signal ?? undefined, this.#given?.closed)
    // Turn off the listener limit, because each request in flight listens to the signal.
    setMaxListeners(0, ended.signal)
    try {
      ended.signal.throwIfAborted()
      return await work(ended.signal)
    } catch (error) {
      if (!ended.signal.aborted) throw error
      // Keep `maybeApplied`, because a request that was in flight may still change the schedule.
      throw Object.assign(aborted(ended.signal), { maybeApplied: failureOf(error).maybeApplied })
    } finally {
      ended.abort(NOT_NEEDED)
    }
  }
}

/** Runs a change of several steps. If it is aborted, some of them may be done. */
async function changing<T>(signal: AbortSignal, change: () => Promise<T>): Promise<T> {
  signal.throwIfAborted()
  return change().catch((error) => {
    throw signal.aborted ? Object.assign(aborted(signal), { maybeApplied: true }) : error
  })
}

function preparingOf(options: InitBackupsOptions, signal: AbortSignal): Preparing {
  return {
    ...namedOf(options, signal),
    isTakeOver: options.takeOver === true,
    isNew: options.new === true,
    isDryRun: options.dryRun === true,
  }
}

/** Returns only the settings that are given. The value undefined removes a setting. */
function settingsIn({
  cron,
  keep,
  bytesPerSecond,
  prune,
}: ScheduleBackupsOptions): Partial<Settings> {
  return {
    ...(cron != null && { cron }),
    ...(keep != null && { keep: checkedKeep(keep, '"keep"') }),
    ...(bytesPerSecond !== undefined && { bytesPerSecond: bytesPerSecond ?? undefined }),
    ...(prune != null && { isAppendOnly: !prune || undefined }),
  } as Partial<Settings>
}

function warningsOf({ keep }: PruneBackupsOptions): string[] {
  const warning = keep && retentionWarning(keep)
  return warning ? [warning] : []
}

function stageOf({ onProgress }: BackupProgress): Stage {
  return (stage, total, work) => {
    let bytes = 0
    return work((more) => {
      bytes += more
      onProgress?.({ stage, bytes, total })
    })
  }
}
