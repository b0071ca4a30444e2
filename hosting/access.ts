/**
 * An admin connection to the cluster for managing and running apps, with the tokens that were
 * valid when it was opened.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { callAdmin } from '../client/admin/call.ts'
import type { Client } from '../client/node.ts'
import type { EarlierTokens } from '../protocol/host-answers.ts'

export interface Access {
  readonly client: Client
  /**
   * The token from which the keys for signing deployments and encrypting their secrets are derived.
   */
  readonly adminToken: string
}

/** The interval at which the host checks whether the tokens were rotated. */
const TOKENS_MS = 2000

export async function accessOf(client: Client): Promise<Access> {
  return { client, adminToken: await tokenOf(client, 'admin') }
}

/**
 * Rejects if the admin token was rotated since the connection was opened, because signatures made
 * with the old token must not be accepted.
 */
export async function confirmAccess({ client, adminToken }: Access): Promise<void> {
  if ((await tokenOf(client, 'admin')) === adminToken) return
  throw new Error(
    "the cluster's tokens were renewed meanwhile: a node fetches the new ones by itself, and a command must be run again",
  )
}

/** Rejects when the tokens have changed, or the signal aborts. */
export async function confirmAlways(access: Access, signal: AbortSignal): Promise<never> {
  for (;;) {
    await pause(TOKENS_MS, null, { signal })
    await confirmAccess(access)
  }
}

/** Returns the admin tokens from before a rotation. */
export async function earlierTokensOf({ client }: Pick<Access, 'client'>): Promise<EarlierTokens> {
  return await callAdmin(client, 'functions.earlier-tokens', {})
}

export async function tokenOf(client: Client, role: 'admin' | 'write' | 'read'): Promise<string> {
  return (await callAdmin(client, 'token', { role })).token
}
