/**
 * The user and the bucket of a function. They outlast the function, so a later deploy under the
 * same name finds its data.
 */

import { hash } from 'node:crypto'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { ASSETS_BUCKET } from '../../protocol/app-storage.ts'
import { FUNCTION_USER_PREFIX } from '../../protocol/host-ports.ts'
import { APP_BUCKET_PREFIX, isBucketName } from '../../protocol/objects.ts'
import type { GrantedKeys, UserInfo } from '../../protocol/users.ts'
import { prefixesOfNamespace } from '../bindings/kv-namespace.ts'
import { blobsPrefix, filesPrefix } from '../store/blobs.ts'
import type { FunctionRecord } from '../store/record.ts'
import { isStateful } from '../store/workerd-bindings.ts'

export function userOf(name: string): string {
  return FUNCTION_USER_PREFIX + name
}

/** Whether `deploy` has made this user. An operator may have given another one such a name. */
export function isFunctionUser({ name, grants }: UserInfo): boolean {
  const bucket = bucketOf(name.slice(FUNCTION_USER_PREFIX.length))
  const isOwn = (keys: GrantedKeys): boolean =>
    typeof keys === 'object' && 'bucket' in keys && keys.bucket === bucket
  return name.startsWith(FUNCTION_USER_PREFIX) && grants.some(({ keys }) => isOwn(keys))
}

/** The prefix of the keys and lock names that `env.kv` may use without a further grant. */
export function ownPrefixOf(name: string): string {
  return `apps/${name}/`
}

/**
 * A name that is too long, or ends with a hyphen, gets a hash. The dot keeps that apart from all
 * other functions' buckets.
 */
export function bucketOf(name: string): string {
  const bucket: string = APP_BUCKET_PREFIX + name
  if (isBucketName(bucket)) return bucket
  return `${APP_BUCKET_PREFIX}${name.slice(0, 40).replace(/-+$/, '')}.${hash('sha256', name).slice(0, 16)}`
}

/**
 * Adds the user, the grants and the bucket that a version lacks. No grant is taken away, because an
 * earlier version may still need it.
 */
export async function prepareAccount(
  client: Client,
  { name, bindings }: Pick<FunctionRecord, 'name' | 'bindings'>,
): Promise<void> {
  const user = userOf(name)
  const bucket = bucketOf(name)
  const known = (await usersOf(client)).find((one) => one.name === user)
  const granted = new Set(known?.grants.map(({ keys }) => JSON.stringify(keys)))
  const namespaces = Object.values(bindings.kv).flatMap(prefixesOfNamespace)
  const isMissing = (keys: GrantedKeys): boolean => !granted.has(JSON.stringify(keys))
  const write = [ownPrefixOf(name), ...new Set(namespaces), { bucket }].filter(isMissing)
  // On the built-in engine, the function's own process reads its assets.
  const needsAssets = bindings.assets && !bindings.workerd
  const assets = [blobsPrefix(name), { bucket: `${ASSETS_BUCKET}/${filesPrefix(name)}` }]
  const read = needsAssets ? assets.filter(isMissing) : []
  if (read.length + write.length > 0)
    await callAdmin(client, known ? 'users.grant' : 'users.add', { name: user, read, write })
  if (!isStateful(bindings.workerd)) return
  const { head: buckets } = await askFiles(client, 'buckets', {})
  if (buckets.some((one) => one.name === bucket)) return
  await askFiles(client, 'createBucket', { bucket, isPublic: false })
}

export async function usersOf(
  client: Pick<Client, 'admin'>,
  args?: { readonly stale: true },
): Promise<readonly UserInfo[]> {
  return (await callAdmin(client, 'users.list', args ?? {})).users
}
