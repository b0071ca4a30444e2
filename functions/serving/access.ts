/**
 * An admin connection to the cluster for managing and running functions, with the tokens that were
 * valid when it was opened.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/node.ts'
import type { EarlierTokens } from '../../protocol/host-answers.ts'
import { appTokenOf } from '../../protocol/host-ports.ts'

export interface Access {
  readonly client: Client
  /**
   * The token from which the keys for signing deployments and encrypting their secrets are derived.
   */
  readonly adminToken: string
  /** The token with which the functions access the cluster. */
  readonly writeToken: string
  /** Whether functions on the built-in engine get only the grants of their users. */
  readonly confinesApps?: boolean
}

interface TokenAnswer {
  readonly token: string
  readonly isStrict?: boolean
}

const LEASE_MS = 30_000
/** The interval at which the host checks whether the tokens were rotated. */
const TOKENS_MS = 2000

export async function accessOf(client: Client): Promise<Access> {
  const { token: adminToken, confinesApps } = await adminAccessOf(client)
  const { token: writeToken } = await tokenOf(client, 'write')
  return { client, adminToken, writeToken, confinesApps }
}

/**
 * Rejects if the admin token was rotated since the connection was opened, because signatures made
 * with the old token must not be accepted. Returns the present value of `confinesApps`.
 */
export async function confirmAccess({ client, adminToken }: Access): Promise<boolean> {
  const { token, confinesApps } = await adminAccessOf(client)
  if (token === adminToken) return confinesApps
  throw new Error(
    "the cluster's tokens were renewed meanwhile: a node fetches the new ones by itself, and a command must be run again",
  )
}

/** Rejects when the tokens or the setting `access` have changed, or the signal aborts. */
export async function confirmAlways(access: Access, signal: AbortSignal): Promise<never> {
  for (;;) {
    await pause(TOKENS_MS, null, { signal })
    if ((await confirmAccess(access)) !== access.confinesApps)
      throw new Error('the setting `access` has changed')
  }
}

/** Returns the token with which a function on the built-in engine reaches the cluster. */
export function tokenOfFunction(access: Access, name: string): string {
  return access.confinesApps ? appTokenOf(name, access.adminToken) : access.writeToken
}

async function adminAccessOf(client: Client): Promise<{ token: string; confinesApps: boolean }> {
  const { token, isStrict = false } = await tokenOf(client, 'admin')
  return { token, confinesApps: isStrict }
}

/** Returns the admin tokens from before a rotation. */
export async function earlierTokensOf({ client }: Pick<Access, 'client'>): Promise<EarlierTokens> {
  return await callAdmin(client, 'functions.earlier-tokens', {})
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

async function tokenOf(client: Client, role: 'admin' | 'write'): Promise<TokenAnswer> {
  return await callAdmin(client, 'token', { role })
}
