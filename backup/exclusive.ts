/** A lock in the cluster that lets only one backup run or prune use a target at a time. */
import { CommandError } from '../base/command-error.ts'
import { currentStatus, isPassing, persistently } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { queueNamed } from '../protocol/protocol.ts'
import type { Repository } from './repository.ts'

/**
 * How long to wait for the lock. It is longer than the lease of a run whose machine has lost power.
 */
const LOCK_WAIT_MS = 30_000
const FAILED_CLAIMS_MAX = 5

export interface Turn {
  /** Aborts when the lock is lost, or the work is stopped. */
  readonly signal: AbortSignal
  /**
   * Whether the lock is held. The work runs without it on a custom state machine, which has no
   * locks, and if the state is too full to store one.
   */
  readonly isAlone: boolean
}

/**
 * Runs `work` while no other run or prune uses the repository. If the lock is lost, as while no
 * node answers, it is taken anew and `work` is called again.
 */
export async function exclusively<T>(
  client: Client,
  repository: Repository,
  stop: AbortSignal,
  work: (turn: Turn) => Promise<T>,
): Promise<T> {
  for (let failedClaims = 0; ;) {
    const status = await currentStatus(client, { signal: stop })
    repository.requireOwner(status)
    if (status.machine !== null) return work({ signal: stop, isAlone: false })
    let hasBegun = false
    let isLost = false
    const locked = ({ signal }: Pick<Turn, 'signal'>): Promise<T> => {
      ;[hasBegun, failedClaims] = [true, 0]
      return work({ signal, isAlone: true }).finally(() => {
        isLost = signal.aborted
      })
    }
    // If the state is full, make the first attempt short. `lock` retries for its whole wait, even
    // if the state refuses each request.
    const isFull = failedClaims === 0 && status.alarms.some(({ kind }) => kind === 'quota')
    try {
      return await client.lock(lockOf(repository), locked, {
        waitMs: isFull ? 1 : LOCK_WAIT_MS,
        signal: stop,
      })
    } catch (error) {
      stop.throwIfAborted()
      const { code, cause } = error as { code?: string; cause?: { code?: string } }
      if (isLost || code === 'lock-lost') continue
      if (!hasBegun && cause?.code === 'quota') return work({ signal: stop, isAlone: false })
      if (hasBegun || !isPassing(error) || ++failedClaims > FAILED_CLAIMS_MAX) throw error
      // Give up only after a second failure. The first wait may have fallen into an outage, after
      // which this run's own old claim still holds the lock.
      if (failedClaims > 1 && (await isLocked(client, repository))) throw inUse(repository)
    }
  }
}

/**
 * Resolves when nobody holds the lock, so that every prune which began under it has ended. It only
 * reads, and so works while the state is full.
 */
export function untilUnlocked(
  client: Client,
  repository: Repository,
  signal: AbortSignal,
): Promise<void> {
  const attempt = async (): Promise<void> => {
    if (await isLocked(client, repository)) throw inUse(repository)
  }
  return persistently(attempt, { signal })
}

function lockOf({ id }: Repository): string {
  return `raft-p2p/backup/${id}`
}

function isLocked(client: Client, repository: Repository): Promise<boolean> {
  return persistently(async () => {
    for await (const _ of client.listBytes(queueNamed('lock', lockOf(repository)))) return true
    return false
  })
}

function inUse({ location }: Repository): CommandError {
  return new CommandError(
    'overloaded',
    `another backup or prune is using ${location}`,
    'Try again when it has ended',
  )
}
