/** The actions of `lease`, for the command line and the shell. */

import { CommandError, EXIT, UsageError } from '../../base/command-error.ts'
import type { LeaseInfo } from '../../client/client.ts'
import { LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import type { ClientPlan } from '../declaration.ts'
import type { Action, ShellClient, View, Work } from '../output/types.ts'
import { jsonLine, success } from './keys.ts'

export const grant: Action<number> = async (client, ttlMs, view) => {
  if (ttlMs < LEASE_TTL_MS_MIN || ttlMs > LEASE_TTL_MS_MAX) {
    throw new UsageError(`the duration of a lease must be 1s to 24h, but is ${ttlMs} ms`)
  }
  const { lease } = await client.grantLease(ttlMs, { signal: view.signal })
  if (view.json || view.isShell) {
    return done(view, { lease, ttlMs }, `Lease ${lease} lives for ${ttlMs} ms`)
  }
  // For scripts: LEASE=$(raft-p2p lease grant 30s)
  await view.print(`${lease}\n`)
  return EXIT.ok
}

export const keepalive: Action<number> = async (client, lease, view) => {
  const { ttlMs } = await client.keepLease(lease, { signal: view.signal })
  return done(view, { lease, ttlMs }, `Lease ${lease} lives for another ${ttlMs} ms`)
}

export async function planRevocation(client: ShellClient, lease: number): Promise<ClientPlan> {
  const keys = await keysOf(client, lease)
  if (keys === null) return { what: [`There is no lease ${lease}.`], isMinor: true }
  const count = keys === undefined ? '' : `: ${keys}`
  const what = [
    `This ends the lease ${lease}, and deletes its keys${count}. No undo brings them back.`,
  ]
  const run: Work = async (_, view) => {
    const now = await keysOf(client, lease)
    if ((now ?? 0) <= (keys ?? 0)) return revoke(client, lease, view)
    throw new CommandError(
      'compare-failed',
      `the lease ${lease} has ${now} keys by now instead of ${keys}, so nothing was changed`,
      'Run the command again',
    )
  }
  return { what, value: { lease, keys }, isMinor: keys === 0, run }
}

/**
 * Returns the number of keys attached to the lease, or null if there is no such lease. Returns
 * undefined if the user may not list leases, which does not keep a named user from revoking its
 * own.
 */
async function keysOf(client: ShellClient, lease: number): Promise<number | null | undefined> {
  const page = await client.leases({ after: Math.max(0, lease - 1) }).catch((error) => {
    if (error?.code !== 'unauthorised') throw error
  })
  return page ? (page.leases.find((one) => one.lease === lease)?.keys ?? null) : undefined
}

export const revoke: Action<number> = async (client, lease, view) => {
  await client.revokeLease(lease, { signal: view.signal })
  return done(view, { lease }, `Lease ${lease} has ended`)
}

async function done(
  view: View,
  json: { lease: number; ttlMs?: number },
  sentence: string,
): Promise<number> {
  if (view.json) await view.print(jsonLine(json))
  else await view.print(view.isShell ? success(view, sentence) : `OK ${json.lease}\n`)
  return EXIT.ok
}

export async function list(client: ShellClient, view: View): Promise<number> {
  const all: LeaseInfo[] = []
  for (let hasMore = true; hasMore;) {
    const { leases, more } = await client.leases({
      after: all.at(-1)?.lease ?? 0,
      signal: view.signal,
    })
    all.push(...leases)
    hasMore = more
  }
  const rows = all.map((one) => [one.lease, one.ttlMs, one.remainingMs, one.keys].map(String))
  const head = ['LEASE', 'TTL MS', 'LEFT MS', 'KEYS']
  // Imported lazily, so that the command line starts without loading the table package.
  const { tableText } = await import('../output/tables.ts')
  await view.print(view.json ? jsonLine(all) : tableText(view, head, rows))
  return EXIT.ok
}
