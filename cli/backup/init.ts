/** `backup init`, and the same preparation of a target for `backup schedule`. */

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { currentStatus } from '../../backup/cluster-calls.ts'
import { newBackupKey } from '../../backup/new-key.ts'
import { refuseOwnBucket } from '../../backup/own-bucket.ts'
import { Repository, type RepositoryAccess, requireUnused } from '../../backup/repository.ts'
import type { Schedule, UsedTarget } from '../../backup/schedule.ts'
import { CONFIG_FILE, hasConfig, isSameLocation } from '../../backup/target.ts'
import { addressOf, targetAt } from '../../backup/targets/kinds.ts'
import { writeWhole } from '../../base/files/atomic-file.ts'
import type { Client } from '../../client/client.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  warn,
} from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { accessOf, keyFileOf, mountHint, namesKey, showWaits, storedOf } from './given.ts'
import { isAgreed } from './losses.ts'

export const KEEP_OUTSIDE =
  "Keep the cluster's topic outside the cluster, with the keys of this target. Under another topic a restored cluster has other S3 keys and role tokens."

/** A target as it was found. Nothing is changed before `prepare`. */
interface Found {
  readonly location: string
  readonly schedule: Schedule | null
  /** Null if the target is new. */
  readonly repository: Repository | null
  /** What the operator must agree to. */
  readonly losses: readonly string[]
  prepare(): Promise<RepositoryAccess>
}

export const init: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const { location, losses, prepare } = await findTarget(invocation, client, 'init')
    const what = [`This prepares ${location} for the backups of this cluster.`]
    if (!(await isAgreed(invocation, { what, losses, value: { target: location } }))) return EXIT.ok
    const { key } = await prepare()
    return report(invocation, { target: location, isEncrypted: key !== null }, [
      `${location} is ready for the backups of this cluster. To make one, repeat this command with run in place of init.`,
      KEEP_OUTSIDE,
    ])
  })

export async function findTarget(
  invocation: Invocation,
  client: Client,
  action: 'init' | 'schedule',
): Promise<Found> {
  showWaits(invocation)
  const [[given], isTakeOver] = [invocation.args, switchFlag(invocation, 'take-over')]
  const status = await currentStatus(client)
  const [{ schedule, targets }, clusterId] = [await storedOf(client), `${status.clusterId}`]
  const address = addressOf(given, invocation.io.env, schedule)
  const [{ location }, target] = [address, await targetAt(address)]
  const access = (): RepositoryAccess => accessOf(invocation, given, schedule)
  const file = namesKey(invocation) ? keyFileOf(invocation) : null
  if (file === null) access()
  const repository = (await hasConfig(target)) ? await Repository.open(access()) : null
  await refuseOwnBucket(client, { location, target })
  const losses: string[] = []
  if (repository === null) await requireUnused(location, target, true)
  else if (!isTakeOver || status.isDrill) repository.requireOwner(status)
  else if (repository.owner !== clusterId)
    losses.push(`Cluster ${repository.owner} can no longer back up to ${location}.`)

  if (repository === null && !switchFlag(invocation, 'new')) {
    const isHere = (one: UsedTarget): boolean => isSameLocation(real(one.location), real(location))
    const [isScheduled, wasUsed] = [schedule && isHere(schedule), targets.some(isHere)]
    const isMoved = isTakeOver && status.backup?.isInherited
    if (isScheduled || isMoved || (wasUsed && action === 'schedule'))
      throw new CommandError(
        'not-found',
        `${location} must have the earlier backups, but has no ${CONFIG_FILE}: it is not mounted, or was emptied`,
        await mountHint(
          client,
          schedule && isScheduled ? schedule : address,
          '. Only to begin anew without them, add --new',
        ),
      )
    // A script that empties a folder and prepares it again keeps working.
    if (wasUsed)
      losses.push(
        `${location} had backups, and has none now. If its disk is not mounted, the new ones go to the disk below it.`,
      )
  }

  const prepare = async (): Promise<RepositoryAccess> => {
    // A key is made only for a new target, so a mistyped name of the key file is an error.
    if (repository === null && file !== null && !existsSync(file)) {
      writeWhole(file, `${newBackupKey()}\n`)
      warn(
        invocation.io,
        `${file} has a new key. Keep a copy outside the cluster: without it no backup can be read`,
      )
    }
    const opened = repository ?? (await Repository.open(access(), { newOwner: clusterId }))
    if (isTakeOver) await opened.giveTo(clusterId)
    opened.requireOwner(status)
    if (repository === null || isTakeOver)
      markDone(invocation, `${location} belongs to this cluster`)
    return access()
  }
  return { location, schedule, repository, losses, prepare }
}

/** Resolves the symbolic links in the part of a folder's path that exists. */
function real(location: string): string {
  if (!isAbsolute(location)) return location
  return existsSync(location)
    ? realpathSync(location)
    : join(real(dirname(location)), basename(location))
}
