/**
 * The table of the kinds of target. Other files look up what they need in a kind's row, and treat a
 * target's address as opaque. Every node and every command loads this file, so a row imports its
 * `Target` only in `open`. docs/internals/recipes.md says how to add a kind.
 */
import { resolve } from 'node:path'
import { UsageError } from '../../base/command-error.ts'
import { type Checked, objectOf, optional, type Shape, text } from '../../base/pure/shapes.ts'
import { expandHome } from '../../base/text/read.ts'
import { isSameLocation, type Target } from '../target.ts'

export type Environment = Readonly<Record<string, string | undefined>>

interface TargetKind<Credentials> {
  /** Completes "<target> is ..." in `--help`. */
  readonly help: string
  /** Must match both what an operator types and the location that `locationOf` makes of that. */
  readonly pattern: RegExp
  /**
   * Whether every member can reach such a target. If so, the leader runs the schedule. Otherwise
   * one fixed member does.
   */
  readonly isShared: boolean
  /** The advice for a target that had backups, and has none now. */
  readonly whenEmpty: string
  /**
   * The size of the probe file that tests whether deleting can free space (`deleteFreesSpace`). A
   * full disk accepts only an empty file. A bucket needs one byte, because some buckets accept an
   * empty file even when they are far above their quota.
   */
  readonly probeBytes: number
  /** Validates the credentials. A schedule stores them in a field that is named after the kind. */
  readonly isCredentials: Shape<Credentials>
  /** Returns the form that is stored and shown, which must hold no secret. Throws UsageError. */
  locationOf(given: string, env: Environment): string
  /** `stored` are the credentials of the schedule, if that has this location. Throws UsageError. */
  credentialsOf(env: Environment, stored: NoInfer<Credentials> | undefined): NoInfer<Credentials>
  /** `stop` ends all requests. */
  open(location: string, credentials: NoInfer<Credentials>, stop?: AbortSignal): Promise<Target>
}

const S3_FORM =
  'an S3 target must be https://HOST/BUCKET or https://BUCKET.HOST, perhaps with /PREFIX'

export const TARGET_KINDS = {
  folder: kind({
    help: 'a folder',
    // Exclude names such as `nas:/backups`, which the user hardly means as a local folder.
    pattern: /^(?![\w@.+-]+:)/,
    isShared: false,
    whenEmpty: 'Mount its disk',
    probeBytes: 0,
    isCredentials: (value) => value === undefined,
    locationOf: (given) => resolve(expandHome(given)),
    credentialsOf: () => undefined,
    open: async (location) => new (await import('./folder.ts')).FolderTarget(location),
  }),

  s3: kind({
    help: 'https://HOST/BUCKET/PREFIX or https://BUCKET.HOST/PREFIX with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and perhaps AWS_REGION in the environment',
    pattern: /^(https?|s3):/i,
    isShared: true,
    whenEmpty: 'Find out what has emptied the bucket',
    probeBytes: 1,
    isCredentials: objectOf({
      accessKeyId: text(256),
      secretAccessKey: text(256),
      sessionToken: optional(text(4096)),
      region: text(64),
    }),
    // Also accepts restic's `s3:URL`, and `s3://BUCKET` with AWS_ENDPOINT_URL.
    locationOf(given, env) {
      const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL
      if (/^s3:\/\//i.test(given) && !endpoint)
        throw new UsageError(
          `s3://BUCKET needs AWS_ENDPOINT_URL, which is not set; without it ${S3_FORM}`,
        )
      const whole = given
        .replace(/^s3:\/\//i, () => `${endpoint?.replace(/\/+$/, '')}/`)
        .replace(/^s3:/i, '')
      const url = /^https?:\/\//i.test(whole) && URL.canParse(whole) ? new URL(whole) : null
      // A URL without a path must have the bucket in its host name. An IP address or a single word
      // cannot contain one.
      const hasBucket =
        url?.pathname === '/' ? /\.[a-z]/.test(url.hostname) : !url?.pathname.startsWith('//')
      if (url && hasBucket && url.href === url.origin + url.pathname) return url.href
      throw malformed()
    },
    credentialsOf(env, stored) {
      const accessKeyId = env.AWS_ACCESS_KEY_ID?.trim()
      const secretAccessKey = env.AWS_SECRET_ACCESS_KEY?.trim()
      if (stored && !accessKeyId && !secretAccessKey) return stored
      if (!accessKeyId || !secretAccessKey)
        throw new UsageError(
          'an S3 target needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, but one is not set',
        )
      const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || stored?.region || 'us-east-1'
      const sessionToken = env.AWS_SESSION_TOKEN
      return { accessKeyId, secretAccessKey, region, ...(sessionToken && { sessionToken }) }
    },
    open: async (...given) => new (await import('./s3.ts')).S3Target(...given),
  }),
}

export type KindName = keyof typeof TARGET_KINDS
type CredentialsOf<Name extends KindName> = Checked<(typeof TARGET_KINDS)[Name]['isCredentials']>

/** A location, and the credentials under the name of its kind. */
export type TargetAddress = { readonly location: string } & {
  readonly [Name in KindName]?: CredentialsOf<Name> | undefined
}

type NamedKind = TargetKind<unknown> & { readonly name: KindName }

const KINDS = Object.entries(TARGET_KINDS).map(([name, row]) => ({ ...row, name }) as NamedKind)

/** The validators for the fields of an address, for use in stored records. */
export const ADDRESS_FIELDS = {
  location: text(2048),
  ...(Object.fromEntries(KINDS.map((one) => [one.name, optional(one.isCredentials)])) as {
    [Name in KindName]: Shape<CredentialsOf<Name> | undefined>
  }),
}

export function findKind(location: string): NamedKind | undefined {
  return KINDS.find(({ pattern }) => pattern.test(location))
}

/** Throws UsageError if no kind has such locations. */
export function kindOf(location: string): NamedKind {
  const found = findKind(location)
  if (found === undefined) throw malformed()
  return found
}

/** Unlike `kindOf` it never throws, so that no stored location can break a node's status. */
export function isShared({ location }: Pick<TargetAddress, 'location'>): boolean {
  return findKind(location)?.isShared === true
}

/**
 * Parses a target as an operator types it. Without `given`, it returns the scheduled target with
 * its stored credentials, because those in the environment may be for another server.
 */
export function addressOf(
  given: string | undefined,
  env: Environment,
  scheduled: TargetAddress | null = null,
): TargetAddress {
  if (given === undefined) {
    if (scheduled === null)
      throw new UsageError('a target is required, because the node names no schedule of backups')
    const { name } = kindOf(scheduled.location)
    return { location: scheduled.location, [name]: scheduled[name] }
  }
  if (given === '') throw new UsageError('the target must be a folder or a URL, but is empty')
  const { name, locationOf, credentialsOf } = kindOf(given)
  const location = locationOf(given, env)
  const stored = isSameLocation(location, scheduled?.location) ? scheduled?.[name] : undefined
  return { location, [name]: credentialsOf(env, stored) }
}

export async function targetAt(address: TargetAddress, stop?: AbortSignal): Promise<Target> {
  const { name, isCredentials, open } = kindOf(address.location)
  if (address[name] === undefined && !isCredentials(undefined))
    throw new UsageError(`${address.location} needs credentials in "${name}", but has none`)
  return open(address.location, address[name], stop)
}

/**
 * Returns the row unchanged. It lets TypeScript infer the type of the credentials from
 * `isCredentials`.
 */
function kind<Credentials>(row: TargetKind<Credentials>): TargetKind<Credentials> {
  return row
}

function malformed(): UsageError {
  return new UsageError(
    `${S3_FORM}, without credentials or a query`,
    'Write a folder with a colon in its name as ./NAME',
  )
}
