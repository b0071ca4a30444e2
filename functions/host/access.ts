/**
 * An admin connection to the cluster for managing and running functions, with the tokens that were
 * valid when it was opened.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/node.ts'
import { EARLIER_TOKENS_OPERATION, type EarlierTokens } from '../../protocol/host-ports.ts'

export interface Access {
  readonly client: Client
  /**
   * The token from which the keys for signing deployments and encrypting their secrets are derived.
   */
  readonly adminToken: string
  /** The token with which the functions access the cluster. */
  readonly writeToken: string
}

const LEASE_MS = 30_000

export async function accessOf(client: Client): Promise<Access> {
  const adminToken = await tokenOf(client, 'admin')
  return { client, adminToken, writeToken: await tokenOf(client, 'write') }
}

/**
 * Rejects if the admin token was rotated since the connection was opened, because signatures made
 * with the old token must not be accepted.
 */
export async function confirmAccess({ client, adminToken }: Access): Promise<void> {
  if ((await tokenOf(client, 'admin')) !== adminToken)
    throw new Error(
      "the cluster's tokens were renewed meanwhile: a node fetches the new ones by itself, and a command must be run again",
    )
}

/** A node before 0.4.0 knows none. */
export async function earlierTokensOf({ client }: Pick<Access, 'client'>): Promise<EarlierTokens> {
  return (await client.admin(EARLIER_TOKENS_OPERATION).catch((error) => {
    if (error?.code !== 'bad-request') throw error
    return { trusted: [], retired: [] }
  })) as EarlierTokens
}

/** Grants a lease for keys that must not outlive this process. */
export async function grantLease(client: Client): Promise<number> {
  return (await client.grantLease(LEASE_MS, { endsWithProcess: true })).lease
}

/**
 * Keeps the lease alive, also through periods without a leader. Rejects when the signal aborts or
 * the lease has ended.
 */
export async function keepLease(
  client: Client,
  lease: number,
  signal: AbortSignal,
): Promise<never> {
  for (;;) {
    await pause(LEASE_MS / 3, null, { signal })
    await client.keepLease(lease, { signal }).catch((error) => {
      if (error.code === 'not-found') throw error
    })
  }
}

async function tokenOf(client: Client, role: 'admin' | 'write'): Promise<string> {
  return ((await client.admin('token', { role })) as { readonly token: string }).token
}
