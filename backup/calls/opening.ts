/**
 * Opens the target that a command or a program names. If the target or its key is omitted, that of
 * the cluster's backup schedule is used.
 */

import { CommandError, UsageError } from '../../base/command-error.ts'
import { TEXT } from '../../base/options/check.ts'
import { advice, onMachine } from '../../base/pure/advice.ts'
import { isObject } from '../../base/pure/shapes.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { memberOf } from '../../diagnosis/finding.ts'
import { CONFIG_FILE } from '../../protocol/backup-files.ts'
import { Repository, type RepositoryAccess } from '../repository.ts'
import type { Schedule, StoredSchedule } from '../schedule.ts'
import { isSameLocation } from '../target.ts'
import { addressOf, type Environment, isShared, kindOf } from '../targets/kinds.ts'
import type { BackupTarget } from './types.ts'

const KEY_CHARS = { min: 12, max: 1024 }

/** The validation rules for the options that name a target. They do not convert other types. */
export const PLACE = {
  target: { wanted: TEXT.wanted, fits: TEXT.fits },
  key: { wanted: TEXT.wanted, fits: TEXT.fits },
  env: { wanted: 'an object', fits: isObject },
}

export interface NamedTarget {
  /** Undefined stands for the scheduled target. */
  readonly target: string | undefined
  readonly env: Environment
  /** Whether the caller has given a key, or has said that there is none. */
  readonly namesKey: boolean
  /**
   * Returns the key, or null for no encryption. It is a function because the key file of a new
   * target may not exist yet. Throws unless `namesKey` is true.
   */
  key(): string | null
  readonly signal?: AbortSignal | undefined
  /** The user's command, for a hint to run it on another machine. Undefined for library calls. */
  readonly words?: string | undefined
}

/**
 * Validates a key, and normalises its white space, so that it does not depend on how an editor has
 * saved the file. `what` names the key in the error.
 */
export function checkedKey(given: string, what: string): string {
  const key = given.trim().replace(/\r\n?/g, '\n')
  if (key.length >= KEY_CHARS.min && key.length <= KEY_CHARS.max) return key
  throw new UsageError(
    `${what} must have ${KEY_CHARS.min} to ${KEY_CHARS.max} characters, but has ${key.length}`,
  )
}

export function accessOf(named: NamedTarget, schedule: Schedule | null): RepositoryAccess {
  const address = addressOf(named.target, named.env, schedule)
  const hasStoredKey =
    schedule && !named.namesKey && isSameLocation(address.location, schedule.location)
  return { ...address, key: hasStoredKey ? schedule.key : named.key() }
}

export async function openTarget(client: Client | null, named: NamedTarget): Promise<Repository> {
  const schedule = client && (await storedOf(client, named.signal)).schedule
  const access = accessOf(named, schedule)
  return Repository.open(access, { stop: named.signal }).catch(async (error: CommandError) => {
    const isScheduled = schedule && isSameLocation(access.location, schedule.location)
    if (!client || !isScheduled || error.code !== 'not-found') throw error
    const missing = await missingFolder(client, named, schedule)
    if (missing !== null || named.target !== undefined) throw missing ?? error
    throw new CommandError(error.code, error.message, kindOf(schedule.location).whenEmpty)
  })
}

/** Asks the cluster for its backup schedule. */
export function storedOf(client: Client, signal?: AbortSignal): Promise<StoredSchedule> {
  return persistently(() => callAdmin(client, 'backup.stored', {}) as Promise<StoredSchedule>, {
    signal,
  })
}

/**
 * Returns the error for a scheduled folder that this machine lacks, or null if the target is not a
 * folder on a member. A client cannot tell whether it runs on that member's machine, so the error
 * covers both cases. `more` is appended to the hint.
 */
export async function missingFolder(
  client: Client,
  { words }: NamedTarget,
  schedule: Schedule,
  more = '',
): Promise<CommandError | null> {
  if (isShared(schedule)) return null
  const status = await client.status()
  const name = memberOf(status, schedule.member)?.name
  if (name === undefined && status.backup?.isOfRemovedMember && !status.backup.isInherited)
    return new CommandError(
      'not-found',
      `the folder ${schedule.location} is on a machine that was removed, and this one has no ${CONFIG_FILE} at that path`,
      `Copy or mount that folder to this path${more}`,
    )
  if (name === undefined) return null
  const there = words ? advice`run: ${onMachine(name, words)}` : 'make the same call.'
  return new CommandError(
    'not-found',
    `the folder ${schedule.location} is on ${name}, but this machine has no ${CONFIG_FILE} at that path`,
    advice`On ${name}, ${there}\nIf this machine is ${name}, the disk is not mounted, or was emptied${more}`,
  )
}

export function namedOf({ target, key, env }: BackupTarget, signal: AbortSignal): NamedTarget {
  return {
    target: target ?? undefined,
    env: env ?? {},
    signal,
    namesKey: key !== undefined,
    key() {
      if (key !== undefined) return key === null ? null : checkedKey(key, '"key"')
      throw new UsageError('"key" must be the key of the backups, or null for none, but is missing')
    },
  }
}
