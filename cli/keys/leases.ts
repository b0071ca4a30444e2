/** The `lease` command, for the command line and the shell. */

import { EXIT, UsageError } from '../../base/command-error.ts'
import { parseDurationMs } from '../../base/duration.ts'
import type { LeaseInfo } from '../../client/client.ts'
import { LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import type { Run } from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import type { ReadLine } from '../declaration.ts'
import type { ShellClient, View, Work } from '../output/types.ts'
import { wholeNumber } from '../output/words.ts'
import { jsonLine, success } from './keys.ts'

export const lease: Run = async (invocation) => {
  const run = leaseCommand(invocation.args)
  const role = invocation.args[0] === 'list' ? 'read' : 'write'
  return withClient(invocation, role, run)
}

export const leaseLine: ReadLine = (line) => leaseCommand(line.words().map(({ text }) => text))

/** Parses the words after `lease`. Throws UsageError. */
function leaseCommand(words: readonly string[]): Work {
  const [name = '', value, ...more] = words
  const operation = name.toLowerCase()
  if (more.length > 0 || (operation === 'list' && value !== undefined)) {
    throw new UsageError(
      `lease ${operation} has too many arguments: list takes none, grant a duration, keepalive and revoke a lease id`,
    )
  }
  switch (operation) {
    case 'grant': {
      const ttlMs = parseDurationMs(value ?? '')
      if (ttlMs === null) throw new UsageError('lease grant takes a duration such as 30s')
      return (client, view) => grant(client, ttlMs, view)
    }
    case 'keepalive': {
      const lease = wholeNumber(value, 'lease keepalive')
      return async (client, view) => {
        const { ttlMs } = await client.keepLease(lease, { signal: view.signal })
        return done(view, { lease, ttlMs }, `Lease ${lease} lives for another ${ttlMs} ms`)
      }
    }
    case 'revoke': {
      const lease = wholeNumber(value, 'lease revoke')
      return async (client, view) => {
        await client.revokeLease(lease, { signal: view.signal })
        return done(view, { lease }, `Lease ${lease} has ended`)
      }
    }
    case 'list':
      return list
    default:
      throw new UsageError('lease takes grant, keepalive, revoke or list')
  }
}

async function grant(client: ShellClient, ttlMs: number, view: View): Promise<number> {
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

async function done(
  view: View,
  json: { lease: number; ttlMs?: number },
  sentence: string,
): Promise<number> {
  if (view.json) await view.print(jsonLine(json))
  else await view.print(view.isShell ? success(view, sentence) : `OK ${json.lease}\n`)
  return EXIT.ok
}

async function list(client: ShellClient, view: View): Promise<number> {
  const all: LeaseInfo[] = []
  for (let hasMore = true; hasMore; ) {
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
