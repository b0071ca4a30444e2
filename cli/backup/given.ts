/** Reads the target, the key and `--at` of a `backup` command. The schedule has the defaults. */

import { currentStatus, persistently, waitListeners } from '../../backup/cluster-calls.ts'
import { Repository, type RepositoryAccess, type StoredBackup } from '../../backup/repository.ts'
import {
  BACKUP_STORED_OPERATION,
  type Schedule,
  type StoredSchedule,
} from '../../backup/schedule.ts'
import type { Stage } from '../../backup/state-copy.ts'
import { isSameLocation } from '../../backup/target.ts'
import { addressOf, kindOf } from '../../backup/targets/kinds.ts'
import { expandHome, INPUT_BYTES_MAX, readTextFile } from '../../base/text/read.ts'
import type { Client } from '../../client/client.ts'
import {
  CommandError,
  type Invocation,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { withProgress } from '../output/progress.ts'
import { isMeant, type When, whenOf } from '../undo/when.ts'

const KEY_CHARS = { min: 12, max: 1024 }
const NOTICE_EVERY_MS = 60_000

/** Asks the cluster for its schedule. A node of 0.4.0 tells only where that goes. */
export function storedOf(client: Client): Promise<StoredSchedule> {
  return persistently(() => client.admin(BACKUP_STORED_OPERATION) as Promise<StoredSchedule>).catch(
    async (error: CommandError) => {
      if (error.code !== 'bad-request') throw error
      const location = (await currentStatus(client)).backup?.target
      return { schedule: null, targets: location === undefined ? [] : [{ location }] }
    },
  )
}

export function namesKey(invocation: Invocation): boolean {
  return textFlag(invocation, 'key-file') !== null || switchFlag(invocation, 'no-encryption')
}

/** Returns null with `--no-encryption`. */
export function keyFileOf(invocation: Invocation): string | null {
  const file = textFlag(invocation, 'key-file')
  if ((file === null) === switchFlag(invocation, 'no-encryption')) return file && expandHome(file)
  throw new UsageError(
    `either --key-file FILE or --no-encryption is required, but ${file === null ? 'neither was' : 'both were'} given`,
  )
}

export function accessOf(
  invocation: Invocation,
  given: string | undefined,
  schedule: Schedule | null = null,
): RepositoryAccess {
  const address = addressOf(given, invocation.io.env, schedule)
  if (schedule && !namesKey(invocation) && isSameLocation(address.location, schedule.location))
    return { ...address, key: schedule.key }
  const file = keyFileOf(invocation)
  // The same key must come out however an editor has saved the file.
  const key =
    file === null ? null : readTextFile(file, INPUT_BYTES_MAX.secret).trim().replace(/\r\n?/g, '\n')
  if (key !== null && (key.length < KEY_CHARS.min || key.length > KEY_CHARS.max))
    throw new UsageError(
      `the key in ${file} must have ${KEY_CHARS.min} to ${KEY_CHARS.max} characters, but has ${key.length}`,
    )
  return { ...address, key }
}

/** Without a `client`, the cluster is asked only if no target is given. */
export async function openRepository(
  invocation: Invocation,
  given: string | undefined,
  client?: Client,
): Promise<Repository> {
  if (client === undefined && given === undefined)
    return withFiles(invocation, 'admin', (opened) => openRepository(invocation, given, opened))
  showWaits(invocation)
  const schedule = client ? (await storedOf(client)).schedule : null
  return Repository.open(accessOf(invocation, given, schedule)).catch(
    async (error: CommandError) => {
      if (!client || !schedule || given !== undefined || error.code !== 'not-found') throw error
      throw new CommandError(error.code, error.message, await mountHint(client, schedule))
    },
  )
}

/**
 * Says what to do about a target that had backups, and has none here. `more` is left out if another
 * member has the folder.
 */
export async function mountHint(
  client: Client,
  { location, member }: { readonly location: string; readonly member?: number },
  more = '',
): Promise<string> {
  const { members, memberId } = await currentStatus(client)
  const other = members.find((one) => one.memberId === member && one.memberId !== memberId)
  const { isShared, whenEmpty } = kindOf(location)
  return other && !isShared ? `Run this on ${other.name}, with the disk mounted` : whenEmpty + more
}

export function stageOf(invocation: Invocation): Stage {
  return (label, total, work) => withProgress(invocation, { label, unit: 'bytes', total }, work)
}

/** A command retries for minutes, and must not seem to hang meanwhile. */
export function showWaits({ io }: Invocation): void {
  let dueMs = 0
  waitListeners.clear()
  waitListeners.add(({ message }) => {
    if (performance.now() < dueMs) return
    dueMs = performance.now() + NOTICE_EVERY_MS
    warn(io, `still trying: ${message}`)
  })
}

export async function openBackup(
  invocation: Invocation,
  [given]: readonly (string | undefined)[] = invocation.args,
): Promise<[Repository, StoredBackup]> {
  const when = whenOf(invocation)
  const repository = await openRepository(invocation, given)
  return [repository, await backupAt(repository, when)]
}

export async function backupAt(repository: Repository, when: When | null): Promise<StoredBackup> {
  for (const name of (await repository.names()).reverse()) {
    // A damaged manifest must not hide the backup that is named by its number.
    if (when !== null && 'id' in when && Number.parseInt(name, 10) !== when.id) continue
    const backup = await repository.backup(name)
    if (when === null || isMeant(when, backup)) return backup
  }
  throw new CommandError(
    'not-found',
    `${repository.location} has no ${when === null ? '' : 'such '}backup`,
    '`backup list` on this target shows its backups',
  )
}
