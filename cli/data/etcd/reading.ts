/**
 * Reads the keys, leases, roles and users of an etcd. Only keys can be read at a fixed revision;
 * the rest is read in its current state.
 */
import type { Long } from 'protobufjs'
import { ACCESS, keysOfPermission } from '../../../node/gateway/etcd/permissions.ts'
import {
  type Bytes,
  bigintOf,
  fieldBytes,
  int64Of,
  numberOf,
} from '../../../node/gateway/etcd/schema.ts'
import type { KeyValue } from '../../../protocol/etcd/messages.ts'
import { type Grant, ROOT_ROLE, type UserChange } from '../../../protocol/users.ts'
import type { EtcdConnection } from './connection.ts'

/**
 * For each page etcd counts all remaining keys, so small pages are slow. It also builds a page in
 * memory, and cannot limit its bytes. So the number of keys doubles after a page below PAGE_BYTES,
 * and halves after a larger one.
 */
const PAGE_KEYS = { min: 125, max: 8000 }
const PAGE_BYTES = 16 * 1024 * 1024
const CONCURRENT_CALLS = 64
const ZERO = Uint8Array.of(0)
const ALL_KEYS = { key: ZERO, rangeEnd: ZERO }

interface RangeResponse {
  readonly header: { readonly revision: Long }
  readonly kvs: (Record<'key' | 'value', Bytes> &
    Record<'createRevision' | 'modRevision' | 'version' | 'lease', Long>)[]
  readonly more: boolean
  readonly count: Long
}
type Permission = Record<'key' | 'rangeEnd', Bytes> & { readonly permType: 0 | 1 | 2 }

/** Everything that is needed to tell whether etcd has changed. */
export interface Inventory {
  readonly revision: number
  readonly keyCount: number
  readonly leaseIds: ReadonlySet<bigint>
  /** The changes that add etcd's roles, and then its users. */
  readonly accounts: readonly UserChange[]
}

export async function readInventory(etcd: EtcdConnection): Promise<Inventory> {
  // This linearizable read comes first, so that the member knows every lease that a key of this
  // revision names.
  const { header, count } = await etcd.call<RangeResponse>('KV/Range', {
    ...ALL_KEYS,
    countOnly: true,
  })
  const { leases } = await etcd.call<{ leases: { ID: Long }[] }>('Lease/LeaseLeases')
  return {
    revision: numberOf(header.revision),
    keyCount: numberOf(count),
    leaseIds: new Set(leases.map(({ ID }) => bigintOf(ID))),
    accounts: await readAccounts(etcd),
  }
}

/** Returns the TTL that each lease was granted with, and omits the leases that have ended. */
export async function readLeases(etcd: EtcdConnection, ids: Iterable<bigint>) {
  const leases = await mapConcurrently([...ids], async (id) => {
    const { grantedTTL } = await etcd.call<{ grantedTTL: Long }>('Lease/LeaseTimeToLive', {
      ID: int64Of(id),
    })
    return { id, ttlMs: numberOf(grantedTTL) * 1000 }
  })
  return leases.filter(({ ttlMs }) => ttlMs > 0)
}

/** Yields all keys as they were at the revision, in ascending order. */
export async function* readPages(
  etcd: EtcdConnection,
  revision: number,
): AsyncGenerator<KeyValue[]> {
  let limit = PAGE_KEYS.min
  for (let key: Uint8Array = ZERO; ;) {
    const { kvs, more } = await etcd.call<RangeResponse>('KV/Range', {
      ...ALL_KEYS,
      key,
      revision,
      limit,
    })
    yield kvs.map((kv) => ({
      key: fieldBytes(kv.key),
      value: fieldBytes(kv.value),
      createRevision: numberOf(kv.createRevision),
      modRevision: numberOf(kv.modRevision),
      version: numberOf(kv.version),
      lease: bigintOf(kv.lease),
    }))
    const last = kvs.at(-1)
    if (!more || last === undefined) return
    key = Buffer.concat([fieldBytes(last.key), ZERO])
    const isSmall = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0) < PAGE_BYTES
    limit = isSmall ? Math.min(2 * limit, PAGE_KEYS.max) : Math.max(limit / 2, PAGE_KEYS.min)
  }
}

async function readAccounts(etcd: EtcdConnection): Promise<UserChange[]> {
  const readRole = async (name: string): Promise<UserChange> => {
    const { perm } = await etcd.call<{ perm: Permission[] }>('Auth/RoleGet', { role: name })
    return { action: 'add', of: 'role', name, grants: name === ROOT_ROLE ? [] : grantsOf(perm) }
  }
  const readUser = async (name: string): Promise<UserChange> => {
    const { roles } = await etcd.call<{ roles: string[] }>('Auth/UserGet', { name })
    return { action: 'add', of: 'user', name, roles }
  }
  const { roles } = await etcd.call<{ roles: string[] }>('Auth/RoleList')
  const { users } = await etcd.call<{ users: string[] }>('Auth/UserList')
  return [...(await mapConcurrently(roles, readRole)), ...(await mapConcurrently(users, readUser))]
}

/**
 * A role in etcd can have several permissions for one range, which add up. In raft-p2p a range has
 * one grant, so they are merged.
 */
function grantsOf(permissions: readonly Permission[]): Grant[] {
  const grants = new Map<string, Grant>()
  for (const { permType, key, rangeEnd } of permissions) {
    const range = keysOfPermission({ key, rangeEnd })
    const id = JSON.stringify(range)
    const access = ACCESS[permType]
    const before = grants.get(id)?.access ?? access
    grants.set(id, { ...range, access: before === access ? access : 'readwrite' })
  }
  return [...grants.values()]
}

async function mapConcurrently<T, R>(
  all: readonly T[],
  read: (one: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < all.length; at += CONCURRENT_CALLS) {
    results.push(...(await Promise.all(all.slice(at, at + CONCURRENT_CALLS).map(read))))
  }
  return results
}
