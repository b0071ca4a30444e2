/**
 * `bucket access`: grants a user a bucket or a prefix, and prints a configuration for an S3 client.
 * Only the configuration goes to stdout, so that it can be redirected. A caller with a *roaming
 * token*, a user's token that also finds the nodes from other networks, gets the S3 keys of its own
 * user.
 */

import { createHash } from 'node:crypto'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { isLoopbackHost } from '../../base/pure/loopback.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { INPUT_BYTES_MAX, readTextFile, readTextStream } from '../../base/text/read.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { shellWord } from '../../diagnosis/finding.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import { grantText } from '../../protocol/user-text.ts'
import { isS3Secret, ROOT_ROLE, S3_SECRET_RULE, type UserInfo } from '../../protocol/users.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { proxyFor } from '../proxy/running-proxy.ts'
import { CLIENT_CONFIGS, REGION } from './client-configs.ts'
import { type ObjectPath, pathOf, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'

export const access: Run = async (invocation) => {
  const path = pathOf(invocation.args[0])
  const { bucket, key: prefix } = path
  const format = textFlag(invocation, 'format') ?? 'rclone'
  const config = Object.hasOwn(CLIENT_CONFIGS, format) ? CLIENT_CONFIGS[format] : undefined
  if (config === undefined)
    throw new UsageError(`--format takes rclone, aws or env, not ${JSON.stringify(format)}`)
  const given = endpointFlag(invocation)
  const isReadOnly = switchFlag(invocation, 'read-only')
  const named = textFlag(invocation, 'user')
  const s3Secret = await secretOf(invocation)
  return withFiles(invocation, 'admin', async (client, view, target) => {
    const { token, finder } = target
    // Check that the bucket exists, because a grant on a misspelt name would go unnoticed.
    await ask(client, 'files.list', { bucket, prefix, delimiter: '/', after: '' })
    const own = named === null && !isReadOnly ? await roamingUser(client, token) : undefined
    const user = own ?? named ?? defaultUser(path, isReadOnly)
    const endsSecret = s3Secret !== null && (await hasOtherSecret(client, user, s3Secret))
    const loss = `The present S3 secret of ${user} ends for good, and the clients that use it are cut off.`
    const what = [
      own
        ? `This prints the keys of ${own}.`
        : `This lets the user ${user} ${isReadOnly ? 'only read' : 'read and write'} ${pathText(path)}.`,
      ...(endsSecret ? [loss] : []),
    ]
    // If the secret comes from stdin, the user cannot answer a prompt there.
    const isMinor = !endsSecret || textFlag(invocation, 'secret-file') === '-'
    if (!(await mayProceed(invocation, { what, isMinor, wasUnasked: true }))) return EXIT.ok
    const others = own
      ? []
      : await grant(invocation, client, user, prefix ? `${bucket}/${prefix}` : bucket, isReadOnly)
    if (!own) markDone(invocation, `the user ${user} has the grant`)
    if (s3Secret !== null) {
      await callAdmin(client, 'users.secret', { name: user, s3Secret })
      markDone(invocation, 'its secret key is set')
      if (endsSecret) warn(invocation.io, `the earlier S3 secret of ${user} has ended`)
    }
    const { accessKey, secretKey, endpoints } = await callAdmin(client, 'buckets.credentials', {
      user,
    })
    const granted = own
      ? `These are the keys of ${own}, with all its grants`
      : `The user ${user} may ${isReadOnly ? 'read' : 'read and write'} ${pathText(path)}`
    const direct = endpoints.find((url) => !isLoopback(url)) ?? endpoints[0]
    const proxy = own || finder ? await proxyFor(invocation.io, target, 's3') : null
    const proxied = `http://127.0.0.1:${proxy?.port}`
    const endpoint =
      given ?? (own || (finder && (!direct || roamingTokenOf(token))) ? proxied : direct)
    if (endpoint === undefined) {
      throw new CommandError(
        'no-s3',
        'an S3 client needs a node that runs with --s3, but no reachable node does',
        advice`Restart a node with --s3 added to its join, and repeat this command; \`${onCluster('files')}\` works without it\n${granted}`,
      )
    }
    const keys = { endpoint, accessKey, secretKey }
    const s3 = { ...keys, profile: user.replaceAll(/^\W|[^\w.-]/g, '_') }
    const code = report(
      invocation,
      { user, bucket, prefix, isReadOnly, ...keys, region: REGION, endpoints },
      config.lines(s3),
    )
    if (others.length > 0)
      warn(invocation.io, `the keys also carry the other grants of ${user}: ${others.join(', ')}`)
    if (view.json) return code
    const remarks = [
      granted,
      config.usage(s3, shellWord(`${bucket}/${prefix}`, `${bucket}/PREFIX`)),
      ...(given === null && endpoint === direct ? endpointRemarks(endpoint, endpoints) : []),
      ...(given === null && proxy
        ? [
            advice`From any network, the endpoint ${proxied} works while this runs: ${proxy.command}`,
          ]
        : []),
    ]
    for (const remark of remarks) view.remark(escapeControls(remark))
    return code
  })
}

async function hasOtherSecret(client: Client, user: string, secret: string): Promise<boolean> {
  const known = await userOf(client, user)
  if (!known?.hasToken && !known?.hasPassword) return false
  return (await callAdmin(client, 'buckets.credentials', { user })).secretKey !== secret
}

async function userOf(client: Client, name: string): Promise<UserInfo | undefined> {
  return (await callAdmin(client, 'users.show', { name }).catch((error) => {
    if (error?.code !== 'not-found') throw error
  })) as UserInfo | undefined
}

/**
 * Returns the user of a roaming token. Returns undefined for an administrator, whose own S3 keys
 * would open every bucket.
 */
async function roamingUser(client: Client, token: string | null): Promise<string | undefined> {
  const name = roamingTokenOf(token)?.name
  if (name === undefined) return undefined
  return callAdmin(client, 'users.show', { name }).then(
    () => undefined,
    (error) => (error?.code === 'unauthorised' ? name : Promise.reject(error)),
  )
}

/**
 * Returns the default user name. Each bucket, prefix and kind of access gets its own user, so that
 * keys which were printed earlier never gain rights. The names cannot collide, because a bucket
 * name has no underscore.
 */
function defaultUser({ bucket, key }: ObjectPath, isReadOnly: boolean): string {
  const prefix = key === '' ? '' : `_${createHash('sha256').update(key).digest('hex').slice(0, 12)}`
  return `s3_${bucket}${prefix}${isReadOnly ? '_read' : ''}`
}

/** Adds the user or the grant, and describes the user's other grants. */
async function grant(
  invocation: Invocation,
  client: Client,
  name: string,
  bucket: string,
  isReadOnly: boolean,
): Promise<string[]> {
  const user = await userOf(client, name)
  if (user !== undefined && !user.hasToken && !user.hasPassword) {
    throw new CommandError(
      'bad-request',
      `S3 keys need a user with a token or a password, but ${name} ${user.isRevoked ? 'is revoked' : 'has neither'}`,
      advice`Give it a new token with: ${onCluster(`user token ${shellWord(name, 'NAME')}`)}`,
    )
  }
  await callAdmin(client, user === undefined ? 'users.add' : 'users.grant', {
    name,
    [isReadOnly ? 'read' : 'write']: [{ bucket }],
  })
  const isSame = (keys: unknown): boolean => JSON.stringify(keys) === JSON.stringify({ bucket })
  if (isReadOnly && user?.grants.some(({ keys, access }) => isSame(keys) && access !== 'read'))
    warn(
      invocation.io,
      `${name} could write to ${bucket} until now, and --read-only has ended that`,
    )
  if (user?.roles.includes(ROOT_ROLE)) return ['everything (role root)']
  // List only grants on buckets, because S3 credentials give no access to the key-value store.
  return (user?.grants ?? [])
    .filter(({ keys }) => typeof keys === 'object' && 'bucket' in keys && keys.bucket !== bucket)
    .map(grantText)
}

async function secretOf(invocation: Invocation): Promise<string | null> {
  const file = textFlag(invocation, 'secret-file')
  if (file === null) return null
  if (!/^[^/%,]+$/.test(textFlag(invocation, 'user') ?? ''))
    throw new UsageError(
      '--secret-file needs the access key as --user, without a slash, percent sign or comma',
    )
  const text =
    file === '-'
      ? await readTextStream(invocation.io.stdin, 'stdin', INPUT_BYTES_MAX.secret)
      : readTextFile(file, INPUT_BYTES_MAX.secret)
  if (isS3Secret(text.trim())) return text.trim()
  throw new UsageError(
    `the secret in ${file === '-' ? 'stdin' : file} must be ${S3_SECRET_RULE}, but is not`,
  )
}

function endpointFlag(invocation: Invocation): string | null {
  const text = textFlag(invocation, 'endpoint')
  if (text === null) return null
  const url = URL.canParse(text) ? new URL(text) : null
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`)
    return url.origin
  throw new UsageError(
    `--endpoint takes http://HOST:PORT or https://HOST:PORT, not ${JSON.stringify(text)}`,
  )
}

function endpointRemarks(endpoint: string, endpoints: readonly string[]): string[] {
  const others = endpoints.filter((url) => url !== endpoint)
  return [
    others.length > 0 && `The same keys work at ${others.join(', ')}`,
    isLoopback(endpoint) &&
      `${endpoint} is reachable only on the node's machine. For other machines, start the node with --s3 HOST:PORT`,
    endpoint.startsWith('https:') &&
      "If the client does not trust the node's certificate, name its authority: rclone --ca-cert, aws --ca-bundle, restic --cacert",
  ].filter((remark) => remark !== false)
}

function isLoopback(url: string): boolean {
  return isLoopbackHost(new URL(url).hostname)
}
