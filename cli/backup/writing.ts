/** `backup init`, `run`, `schedule` and `prune`: the commands that change a target. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { parseRetention, RETENTION_RULE, type Tier } from '../../base/retention.ts'
import { parseBytes } from '../../base/text/numbers.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { persistently, SLOW } from '../../node/backup/cluster-calls.ts'
import { prune as pruneTo } from '../../node/backup/prune.ts'
import { Repository, type RepositoryAccess, targetAt } from '../../node/backup/repository.ts'
import {
  BackupRun,
  currentStatus,
  exclusively,
  type RunOptions,
  requireWhole,
} from '../../node/backup/run.ts'
import { CONFIG_FILE } from '../../node/backup/target.ts'
import { BACKUP_DONE_OPERATION, BACKUP_SCHEDULE_OPERATION } from '../../protocol/points.ts'
import type { BackupStatus } from '../../protocol/status.ts'
import {
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { checkCron } from '../functions/project/cron.ts'
import { withFiles } from '../objects/requests.ts'
import { withProgress } from '../output/progress.ts'
import { DEFAULTS } from './defaults.ts'
import { accessOf, addressOf, keyFileOf } from './given.ts'

const RATE_MIN = 1024

export const init: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const { location, key } = await prepare(invocation, client)
    return report(invocation, { target: location, isEncrypted: key !== null }, [
      `${location} is ready for the backups of this cluster. To make one, repeat this command with run in place of init.`,
    ])
  })

/** A key is made only for a new target, so a mistyped name of the key file is an error. */
async function prepare(invocation: Invocation, client: Client): Promise<RepositoryAccess> {
  const [address, file] = [addressOf(invocation), keyFileOf(invocation)]
  const clusterId = `${(await currentStatus(client)).clusterId}`
  if (
    file !== null &&
    !existsSync(file) &&
    (await (await targetAt(address)).read(CONFIG_FILE)) === null
  ) {
    writeWhole(file, `${randomBytes(32).toString('hex')}\n`)
    warn(
      invocation.io,
      `${file} has a new key. Keep a copy outside the cluster: without it no backup can be read`,
    )
  }
  const access = accessOf(invocation)
  const repository = await Repository.open(access, clusterId)
  if (switchFlag(invocation, 'take-over')) await repository.giveTo(clusterId)
  repository.requireOwner(clusterId)
  return access
}

export const run: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const bytesPerSecond = rateOf(invocation)
    const repository = await Repository.open(accessOf(invocation))
    const stage: RunOptions['stage'] = (label, total, work) =>
      withProgress(invocation, { label, unit: 'bytes', total }, work)
    const [backup, sentBytes] = await exclusively(client, repository, async (signal) => {
      const running = new BackupRun(client, repository, { signal, bytesPerSecond, stage })
      return [await running.run(), running.sentBytes] as const
    })
    requireWhole(backup)
    const { id, atMs, index, stateBytes, chunkBytes } = backup
    await persistently(() => client.admin(BACKUP_DONE_OPERATION, { atMs })).catch(
      ({ message }: Error) =>
        warn(invocation.io, `the backup is whole, but status will not show it: ${message}`),
    )
    return report(invocation, { id, atMs, index, stateBytes, chunkBytes, sentBytes }, [
      `OK backup ${id}  (${sizeText(stateBytes)} of state and ${sizeText(chunkBytes)} of larger files, ${sizeText(sentBytes)} sent)`,
    ])
  })

export const schedule: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    if (invocation.args[0] === 'off') {
      await client.admin(BACKUP_SCHEDULE_OPERATION, { schedule: null })
      return report(invocation, { target: null }, [
        'The cluster makes no more backups. Those on the target stay.',
      ])
    }
    const before = await scheduleOf(invocation, client)
    const [cron, [keep], bytesPerSecond] = [
      textFlag(invocation, 'cron') ?? before?.cron ?? DEFAULTS.cron,
      keepOf(invocation, before),
      textFlag(invocation, 'rate') === null ? before?.bytesPerSecond : rateOf(invocation),
    ]
    await checkCron({ text: cron, expression: cron }, '--cron')
    const access = await prepare(invocation, client)
    await client.admin(
      BACKUP_SCHEDULE_OPERATION,
      { schedule: { ...access, cron, keep, bytesPerSecond } },
      SLOW,
    )
    const runner = access.s3 ? 'The leader' : (await client.status()).name
    return report(invocation, { target: access.location, cron, keep }, [
      `${runner} backs up to ${access.location} now, and then at ${cron} in UTC, and keeps the last one of each period in ${keep}.`,
      'See the result with: raft-p2p status',
    ])
  })

export const prune: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const [, tiers] = keepOf(invocation, await scheduleOf(invocation, client))
    const repository = await Repository.open(accessOf(invocation))
    const pruned = await exclusively(client, repository, (signal, isAlone) =>
      pruneTo(repository, tiers, signal, isAlone),
    )
    return report(invocation, pruned, [
      `Removed ${counted(pruned.removed.length, 'backup')}, and freed ${sizeText(pruned.freedBytes)}.`,
    ])
  })

/**
 * Returns the cluster's schedule if it has this command's target. Its settings then stand in for
 * the defaults, which might remove backups that it keeps.
 */
async function scheduleOf(invocation: Invocation, client: Client): Promise<BackupStatus | null> {
  const { backup } = await currentStatus(client)
  const plain = (location = ''): string => location.replace(/\/+$/, '')
  return backup && plain(backup.target) === plain(addressOf(invocation).location) ? backup : null
}

function keepOf(
  invocation: Invocation,
  schedule: BackupStatus | null,
): [text: string, tiers: Tier[]] {
  const text = textFlag(invocation, 'keep') ?? schedule?.keep ?? DEFAULTS.keep
  const tiers = parseRetention(text)
  if (tiers === null)
    throw new UsageError(`--keep takes ${RETENTION_RULE}, not ${JSON.stringify(text)}`)
  return [text, tiers]
}

function rateOf(invocation: Invocation): number | undefined {
  const text = textFlag(invocation, 'rate')
  const rate =
    text === null || text === 'none' ? undefined : (parseBytes(text.replace(/\/s$/, '')) ?? 0)
  if (rate === undefined || rate >= RATE_MIN) return rate
  throw new UsageError(
    `--rate takes a size of at least 1KiB such as 5MB, or none, not ${JSON.stringify(text)}`,
  )
}
