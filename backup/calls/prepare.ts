/** Prepares a target for this cluster's backups. */

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { currentStatus } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { CONFIG_FILE, isFolderLocation } from '../../protocol/backup-files.ts'
import type { Loss } from '../../protocol/status.ts'
import { refuseOwnBucket, sameBuckets } from '../own-bucket.ts'
import { Repository, type RepositoryAccess, requireUnused } from '../repository.ts'
import type { Schedule, UsedTarget } from '../schedule.ts'
import { isSameLocation } from '../target.ts'
import { hasConfig } from '../target-config.ts'
import { addressOf, kindOf, targetAt } from '../targets/kinds.ts'
import { accessOf, missingFolder, type NamedTarget, storedOf } from './opening.ts'

export interface Preparing extends NamedTarget {
  readonly isTakeOver: boolean
  /** Whether to begin anew where the cluster had backups before. */
  readonly isNew: boolean
  readonly isDryRun: boolean
  /** Creates the key file. Called only for a new target, before the key is needed. */
  readonly makeKey?: (() => void) | undefined
  readonly onOwned?: (location: string) => void
}

/** The result of inspecting a target. Nothing is changed until `prepare` is called. */
export interface FoundTarget {
  readonly location: string
  readonly schedule: Schedule | null
  /** Null if the target is new. */
  readonly repository: Repository | null
  /** What the operator must agree to. */
  readonly losses: readonly Loss[]
  prepare(): Promise<RepositoryAccess>
}

export async function findTarget(
  client: Client,
  given: Preparing,
  action: 'init' | 'schedule',
): Promise<FoundTarget> {
  const { isTakeOver, signal: stop } = given
  const status = await currentStatus(client, given)
  const clusterId = `${status.clusterId}`
  const { schedule, targets } = await storedOf(client)
  const address = addressOf(given.target, given.env, schedule)
  const { location } = address
  const target = await targetAt(address, stop)
  const access = (): RepositoryAccess => accessOf(given, schedule)
  // Fail on a missing key now, before the user is asked anything, unless a key will be created.
  if (!given.makeKey) access()
  const repository = (await hasConfig(target)) ? await Repository.open(access(), { stop }) : null
  const losses: Loss[] = []
  if (!given.isDryRun) await refuseOwnBucket(client, { location, target })
  else if ((await sameBuckets(client, location)).length > 0)
    losses.push({
      kind: 'target',
      text: `The cluster has a bucket of the same name, and refuses ${location} if it is that one. A dry run cannot tell, because it writes nothing.`,
    })
  if (repository === null) await requireUnused(location, target, true)
  else if (!isTakeOver || status.isDrill) repository.requireOwner(status)
  else if (repository.owner !== clusterId)
    losses.push({
      kind: 'target',
      text: `Cluster ${repository.owner} can no longer back up to ${location}.`,
    })

  if (repository === null && !given.isNew) {
    const isHere = (one: UsedTarget): boolean => isSameLocation(real(one.location), real(location))
    const scheduled = schedule && isHere(schedule) ? schedule : null
    const wasUsed = targets.some(isHere)
    const isMoved = isTakeOver && status.backup?.isInherited
    const anew = '. Only to begin anew without the earlier backups, add --new'
    const missing = scheduled && (await missingFolder(client, given, scheduled, anew))
    if (missing) throw missing
    if (scheduled || isMoved || (wasUsed && action === 'schedule'))
      throw new CommandError(
        'not-found',
        `${location} must have the earlier backups, but has no ${CONFIG_FILE}: it is not mounted, or was emptied`,
        kindOf(location).whenEmpty + anew,
      )
    // For `init` this is a warning and not an error, so that a script which empties a folder and
    // prepares it again keeps working.
    if (wasUsed)
      losses.push({
        kind: 'target',
        text: `${location} had backups, and has none now. If its disk is not mounted, the new ones go to the disk below it.`,
      })
  }

  const prepare = async (): Promise<RepositoryAccess> => {
    stop?.throwIfAborted()
    // Create a key only for a new target. For an existing one, a mistyped key file must be an
    // error.
    if (repository === null) given.makeKey?.()
    const opened = repository ?? (await Repository.open(access(), { newOwner: clusterId, stop }))
    if (isTakeOver) await opened.giveTo(clusterId)
    opened.requireOwner(status)
    if (repository === null || isTakeOver) given.onOwned?.(location)
    return access()
  }
  return { location, schedule, repository, losses, prepare }
}

/** Resolves the symbolic links in the part of a folder's path that exists. */
function real(location: string): string {
  if (!isFolderLocation(location)) return location
  return existsSync(location)
    ? realpathSync(location)
    : join(real(dirname(location)), basename(location))
}
