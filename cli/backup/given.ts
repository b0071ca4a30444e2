/** Reads the target, the key and `--at` of a `backup` command. */
import { resolve } from 'node:path'
import { expandHome, INPUT_BYTES_MAX, readTextFile } from '../../base/text/read.ts'
import {
  Repository,
  type RepositoryAccess,
  type StoredBackup,
} from '../../node/backup/repository.ts'
import type { TargetAddress } from '../../node/backup/target.ts'
import { CommandError, type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { isMeant, whenOf } from '../undo/when.ts'

const KEY_CHARS = { min: 12, max: 1024 }
const URL_FORM = 'an S3 target must be https://HOST/BUCKET or https://HOST/BUCKET/PREFIX'

/** It also takes restic's `s3:URL`, and `s3://BUCKET` with AWS_ENDPOINT_URL. */
export function addressOf({ args: [given = ''], io: { env } }: Invocation): TargetAddress {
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
  if (!accessKeyId || !secretAccessKey)
    throw new UsageError(
      'an S3 target needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, but one is not set',
    )
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || 'us-east-1'
  return {
    location: url.href,
    s3: { accessKeyId, secretAccessKey, region, sessionToken: env.AWS_SESSION_TOKEN || undefined },
  }
}

/** Returns null with `--no-encryption`. */
export function keyFileOf(invocation: Invocation): string | null {
  const file = textFlag(invocation, 'key-file')
  if ((file === null) === switchFlag(invocation, 'no-encryption')) return file && expandHome(file)
  throw new UsageError(
    `either --key-file FILE or --no-encryption is required, but ${file === null ? 'neither was' : 'both were'} given`,
  )
}

export function accessOf(invocation: Invocation): RepositoryAccess {
  const [address, file] = [addressOf(invocation), keyFileOf(invocation)]
  // The same key must come out however an editor has saved the file.
  const key =
    file === null ? null : readTextFile(file, INPUT_BYTES_MAX.secret).trim().replace(/\r\n?/g, '\n')
  if (key !== null && (key.length < KEY_CHARS.min || key.length > KEY_CHARS.max))
    throw new UsageError(
      `the key in ${file} must have ${KEY_CHARS.min} to ${KEY_CHARS.max} characters, but has ${key.length}`,
    )
  return { ...address, key }
}

export async function openBackup(invocation: Invocation): Promise<[Repository, StoredBackup]> {
  const when = whenOf(invocation)
  const repository = await Repository.open(accessOf(invocation))
  for (const name of (await repository.names()).reverse()) {
    // A damaged manifest must not hide the backup that is named by its number.
    if (when !== null && 'id' in when && Number.parseInt(name, 10) !== when.id) continue
    const backup = await repository.backup(name)
    if (when === null || isMeant(when, backup)) return [repository, backup]
  }
  throw new CommandError(
    'not-found',
    `${repository.location} has no ${when === null ? '' : 'such '}backup`,
    'See: raft-p2p backup list <target> --key-file <file>',
  )
}
