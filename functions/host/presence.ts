/**
 * Which machines run functions: each host (`raft-p2p serve`) publishes its status, encrypted, in a
 * key attached to its lease.
 */

import { setTimeout as pause } from 'node:timers/promises'
import type { Access } from '../../hosting/access.ts'
import { decrypt, encrypt } from '../../hosting/cipher.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'

export interface Presence {
  /** The name of the node beside the host. */
  readonly node: string
  readonly url: string
  /** Whether the host can run functions on workerd. */
  readonly hasWorkerd: boolean
  /** Whether the host knows private apps. `announce` sets it, and 0.7.0 does not. */
  readonly keepsPrivate?: true
  /** The status of each function, by name. */
  readonly functions: Readonly<Record<string, FunctionStatus>>
}

export interface FunctionStatus {
  /** The version that answers new requests, or null. */
  readonly version: number | null
  /** Where it answers on this host, the best address first. */
  readonly urls: readonly string[]
  /** The newest version, if it does not start here. */
  readonly failed: { readonly version: number; readonly reason: string } | null
  /**
   * The first start of a server's new code (start-check.ts). The field is absent once the server
   * listens.
   */
  readonly start?: 'pending' | { readonly error: string } | undefined
  /** It is set while the function has no version that starts, or keeps failing. */
  readonly lastError?: string | undefined
  /** Why its dedicated port or one of its host names is not served here. */
  readonly problems: readonly string[]
}

/** The leading dot keeps this prefix apart from function names. */
export const HOSTS_PREFIX = `${FUNCTIONS_PREFIX}.hosts/`

/** A host notices a new secret, and registers again, within this time. */
const REGISTER_MS_MAX = 4000
const POLL_MS = 100

/** Writes this host's key. Resolves with its revision. */
export async function announce(access: Access, presence: Presence, lease: number): Promise<number> {
  const key = `${HOSTS_PREFIX}${presence.node}`
  // Without `readsAssetFiles`, a command of 0.7.0 would store all assets among the keys.
  const value = encrypt(
    { ...presence, readsAssetFiles: true, keepsPrivate: true },
    key,
    access.adminToken,
  )
  return (await access.client.put(key, value, { lease })).revision
}

/**
 * Lists the hosts. One that crashed stays in the list until its lease ends. It waits for those
 * whose keys are still encrypted with the token from before a rotation.
 */
export async function hostsOf({ client, adminToken }: Access): Promise<Presence[]> {
  const awaited = new Set<string>()
  const endMs = performance.now() + REGISTER_MS_MAX
  for (;;) {
    const hosts: Presence[] = []
    for (const { key, value } of (await client.list(HOSTS_PREFIX)).items) {
      const host = decrypt(value, key, adminToken) as Presence | null
      if (host) {
        hosts.push(host)
        awaited.delete(key)
      } else awaited.add(key)
    }
    if (awaited.size === 0 || performance.now() > endMs) return hosts
    await pause(POLL_MS)
  }
}
