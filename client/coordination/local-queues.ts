/**
 * Orders the callers of one client that wait in the same queue. None can get the lock before the
 * older ones, so only the oldest few poll the node: ten thousand calls on one semaphore do not need
 * ten thousand long polls.
 */
import { onAbort } from '../signals.ts'
import type { LeaseClient } from './lease-client.ts'

/**
 * The cap on how many waiters of one queue poll at once. Up to this cap, one more waiter polls than
 * there are permits, so that the next one is already polling when a permit is freed.
 */
const ASKING_MAX = 64

interface Waiter {
  readonly token: number
  readonly wake: () => void
}

/** The waiters of each client by queue, the oldest first. */
const WAITERS = new WeakMap<LeaseClient, Map<string, Waiter[]>>()

/**
 * Resolves when this caller may poll, or when the signal aborts. The caller stays among the waiters
 * until the signal aborts.
 */
export function amongOldest(
  db: LeaseClient,
  { prefix, places, token }: { prefix: string; places: number; token: number },
  signal: AbortSignal,
): Promise<void> {
  const queues = WAITERS.getOrInsertComputed(db, () => new Map())
  const name = prefix + places
  const waiters = queues.getOrInsert(name, [])
  const asking = Math.min(places + 1, ASKING_MAX)
  return new Promise((wake) => {
    const waiter = { token, wake }
    // After a failover the answers may come in another order than the claims.
    let at = waiters.length
    while ((waiters[at - 1]?.token ?? 0) > token) at--
    waiters.splice(at, 0, waiter)
    if (at < asking) wake()
    onAbort(signal, () => {
      wake()
      waiters.splice(waiters.indexOf(waiter), 1)
      waiters[asking - 1]?.wake()
      if (waiters.length === 0) queues.delete(name)
    })
  })
}
