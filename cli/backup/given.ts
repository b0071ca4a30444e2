/** Reads the target, the key and `--at` of a `backup` command. The schedule has the defaults. */
import { resolve } from 'node:path'
import { currentStatus, persistently, waitListeners } from '../../backup/cluster-calls.ts'
import { Repository, type RepositoryAccess, type StoredBackup } from '../../backup/repository.ts'
import {
  BACKUP_STORED_OPERATION,
  type Schedule,
  type StoredSchedule,
} from '../../backup/schedule.ts'
import { isSameLocation, type TargetAddress } from '../../backup/target.ts'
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
import { isMeant, type When, whenOf } from '../undo/when.ts'

const KEY_CHARS = { min: 12, max: 1024 }
const NOTICE_EVERY_MS = 60_000
const URL_FORM = 'an S3 target must be https://HOST/BUCKET or https://HOST/BUCKET/PREFIX'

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

/**
 * It also takes restic's `s3:URL`, and `s3://BUCKET` with AWS_ENDPOINT_URL. Without `given` it is
 * the scheduled target with its own S3 keys, because those of the environment may be another
 * server's.
 */
export function addressOf(
  { io: { env } }: Invocation,
  given: string | undefined,
  schedule: Schedule | null = null,
): TargetAddress {
  if (given === undefined) {
    if (schedule !== null) return { location: schedule.location, s3: schedule.s3 }
    throw new UsageError('a target is required, because the node names no schedule of backups')
  }
  if (given === '') throw new UsageError('the target must be a folder or a URL, but is empty')
  // A name such as `nas:/backups` must not become a local folder.
  if (!/^[\w@.+-]+:/.test(given)) return { location: resolve(expandHome(given)) }
  const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL
  if (/^s3:\/\//i.test(given) && !endpoint)
    throw new UsageError(
      `s3://BUCKET needs AWS_ENDPOINT_URL, which is not set; without it ${URL_FORM}`,
    )
  const text = given
    .replace(/^s3:\/\//i, () => `${endpoint?.replace(/\/+$/, '')}/`)
    .replace(/^s3:/i, '')
  const url = /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : null
  if (url === null || !/^\/[^/]/.test(url.pathname) || url.href !== url.origin + url.pathname)
    throw new UsageError(
      `${URL_FORM}, without credentials or a query`,
      'Write a folder with a colon in its name as ./NAME',
    )
  const [accessKeyId, secretAccessKey] = [
    env.AWS_ACCESS_KEY_ID?.trim(),
    env.AWS_SECRET_ACCESS_KEY?.trim(),
  ]
  const stored = isSameLocation(url.href, schedule?.location) ? schedule?.s3 : undefined
  if (stored && !accessKeyId && !secretAccessKey) return { location: url.href, s3: stored }
  if (!accessKeyId || !secretAccessKey)
    throw new UsageError(
      'an S3 target needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, but one is not set',
    )
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || stored?.region || 'us-east-1'
  return {
    location: url.href,
    s3: { accessKeyId, secretAccessKey, region, sessionToken: env.AWS_SESSION_TOKEN || undefined },
  }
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
  const address = addressOf(invocation, given, schedule)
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
      if (!client || given !== undefined || error.code !== 'not-found') throw error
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
  schedule: Schedule | null,
  more = '',
): Promise<string> {
  const { members, memberId } = await currentStatus(client)
  const other = members.find(
    (one) => one.memberId === schedule?.member && one.memberId !== memberId,
  )
  if (schedule?.s3) return `Find out what has emptied the bucket${more}`
  return other ? `Run this on ${other.name}, with the disk mounted` : `Mount its disk${more}`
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
