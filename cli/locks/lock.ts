/**
 * `raft-p2p lock` and `raft-p2p elect`: hold a lock or a leadership while another command runs, or
 * without a command until a signal arrives.
 */
import { advice, onCluster } from '../../base/pure/advice.ts'
import type { Client, Held, LockOptions } from '../../client/client.ts'
import { LEASE_MS_DEFAULT, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import {
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { durationOf, withClient } from '../connect/with-client.ts'
import { onEndingSignal } from '../signals.ts'
import { showElected, standForElection, watchElected } from './election.ts'
import { runHeldCommand } from './held-command.ts'
import { endOrphanedJob, ORPHAN_VARIABLE } from './watchdog.ts'

const OUTAGE_CHECK_MS = 3000

export const lock: Run = async (invocation) => {
  const orphaned = invocation.io.env[ORPHAN_VARIABLE]
  if (orphaned !== undefined) return endOrphanedJob(orphaned).then(() => EXIT.ok)
  const [name = '', ...command] = invocation.args
  const options = optionsOf(invocation)
  const { ttlMs, signal } = options
  const tokenVariable = 'RAFT_P2P_LOCK_TOKEN'
  return withClient(invocation, 'write', (client) => {
    warnOfOutage(invocation, client)
    if (command.length === 0) {
      return client.lock(name, (held) => holdUntilEnd(invocation, held, signal), options)
    }
    const work = (held: Held) =>
      runHeldCommand(invocation, { client, command, held, ttlMs, tokenVariable })
    return client.lock(name, work, { ...options, outlivesProcess: true })
  })
}

/**
 * Warns if the cluster has no quorum or a full disk. A lock request keeps waiting through an
 * outage, which would otherwise look as if another process held the lock.
 */
function warnOfOutage({ io }: Invocation, client: Client): void {
  const timer = setInterval(async () => {
    if (client.leader()?.leaderId != null) return
    const status = await client.status().catch(() => null)
    const cause = status?.alarms.find(({ kind }) => kind === 'no-quorum' || kind === 'disk-full')
    if (cause === undefined) return
    clearInterval(timer)
    warn(io, `waiting for the cluster: ${cause.detail}`)
  }, OUTAGE_CHECK_MS).unref()
}

async function holdUntilEnd(invocation: Invocation, held: Held, end: AbortSignal): Promise<number> {
  const { token } = held
  const code = await report(invocation, { token }, [`OK locked  (token ${token})`])
  await new Promise((resolve) => {
    for (const signal of [held.signal, end]) {
      if (signal.aborted) resolve(null)
      signal.addEventListener('abort', resolve)
    }
  })
  return code
}

export const elect: Run = async (invocation) => {
  const [name = '', value, ...command] = invocation.args
  const isWatched = switchFlag(invocation, 'watch')
  if (value === undefined) {
    for (const flag of ['ttl', 'wait'].filter((one) => invocation.flags[one] !== undefined))
      warn(invocation.io, `--${flag} has no effect here: it is for elect <name> <value>`)
    const show = isWatched ? watchElected : showElected
    return withClient(invocation, 'read', (client, view) => show(client, name, view))
  }
  if (isWatched)
    throw new UsageError(advice`--watch takes a name only: ${onCluster('elect NAME --watch')}`)
  const options = optionsOf(invocation)
  const { ttlMs, signal } = options
  const tokenVariable = 'RAFT_P2P_ELECT_TOKEN'
  return withClient(invocation, 'write', async (client, view) => {
    warnOfOutage(invocation, client)
    if (command.length === 0) {
      return standForElection(client, { name, value, ...options }, { ...view, signal })
    }
    const leadership = await client.elect(name, value, { ...options, outlivesProcess: true })
    try {
      const code = await runHeldCommand(invocation, {
        client,
        command,
        held: leadership,
        ttlMs,
        tokenVariable,
      })
      leadership.signal.throwIfAborted()
      return code
    } finally {
      await leadership.resign()
    }
  })
}

/**
 * Parses `--ttl` and `--wait`. The returned signal aborts when this process is told to terminate.
 */
function optionsOf(invocation: Invocation): LockOptions & { ttlMs: number; signal: AbortSignal } {
  const ttlMs = durationOf(invocation, 'ttl') ?? LEASE_MS_DEFAULT
  if (ttlMs < LEASE_TTL_MS_MIN || ttlMs > LEASE_TTL_MS_MAX) {
    throw new UsageError(`--ttl takes 1s to 24h, not ${ttlMs} ms`)
  }
  const stop = new AbortController()
  onEndingSignal(() => stop.abort())
  return { ttlMs, waitMs: durationOf(invocation, 'wait'), signal: stop.signal }
}
