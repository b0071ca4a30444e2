/** What the host does while its node reaches no majority. */

import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/node.ts'
import { type Access, confirmAccess } from '../../hosting/access.ts'
import { HostLease } from '../../hosting/lease.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'

const RETRY_MS = 250

/** The message names the cause. The router answers it with 503. */
export class NoMajority extends Error {}

export function lacksLeader(error: unknown): boolean {
  return ['no-leader', 'timeout', 'disk-full'].includes(
    (error as { code?: string } | null)?.code ?? '',
  )
}

/**
 * Resolves at once while a leader is known, and otherwise after the election. Rejects with
 * NoMajority if none can be held.
 */
export async function requireMajority(client: Client, name: string): Promise<void> {
  if (client.leader()?.leaderId != null) return
  await client.getItem(FUNCTIONS_PREFIX).catch((error) => {
    if (error?.code === 'no-leader')
      throw new NoMajority(`the function ${name} has state, which is unavailable: ${error.message}`)
  })
  // A sole voter with a full disk can read without being leader, but a function that keeps data in
  // its bucket must also write.
  const { leaderId, alarms } = await client.status()
  if (leaderId === null && alarms.some(({ kind }) => kind === 'disk-full'))
    throw new NoMajority(`the function ${name} has state, but the disk of this node is full`)
}

/**
 * Grants the host's lease, for however long that takes. `meanwhile` runs after the first failure.
 * The connection stays open, because the functions load their code through it.
 */
export async function leaseOnceServed(
  access: Access,
  meanwhile: (reason: string) => Promise<void>,
  signal: AbortSignal,
): Promise<HostLease> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await HostLease.forKeys(access.client, signal)
    } catch (error) {
      if (!lacksLeader(error)) throw error
      if (isFirst) await meanwhile((error as Error).message)
    }
    await pause(RETRY_MS, null, { signal })
    await confirmAccess(access)
  }
}
