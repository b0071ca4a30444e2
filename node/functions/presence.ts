/** Which machines run functions: each host has a key that ends with its lease. */
import type { Access } from './access.ts'
import { decrypt, encrypt } from './cipher.ts'
import { FUNCTIONS_PREFIX } from './record.ts'

export interface Presence {
  /** The name of the node beside the host. */
  readonly node: string
  readonly url: string
}

/** No function has such a name. */
const HOSTS_PREFIX = `${FUNCTIONS_PREFIX}.hosts/`

/** Resolves with the revision of the key. */
export async function announce(access: Access, presence: Presence, lease: number): Promise<number> {
  const key = `${HOSTS_PREFIX}${presence.node}`
  const value = encrypt(presence, key, access.adminToken)
  return (await access.client.put(key, value, { lease })).revision
}

/** A host that crashed stays in the list until its lease ends. */
export async function hostsOf({ client, adminToken }: Access): Promise<Presence[]> {
  const { items } = await client.list(HOSTS_PREFIX)
  return items.flatMap(({ key, value }) => (decrypt(value, key, adminToken) as Presence) ?? [])
}
