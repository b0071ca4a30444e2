/**
 * Locks, semaphores and elections. Each caller puts a *claim*, a key with a lease of its own, and the oldest claims hold the places. A claim's
 * `createRevision` is its place in the order and its fencing token. docs/guide/locks.md says what a lock can and cannot mean.
 */
import { LeaderLostError, RaftError } from '../../protocol/errors.ts'
import { type Compare, textOf } from '../../protocol/kv/transaction.ts'
import type { KvItem } from '../../protocol/protocol.ts'
import {
  type Clock,
  deletionUnder,
  KeptLease,
  LEASE_MS_DEFAULT,
  type LeaseClient,
  nullIfPassing,
  SYSTEM_CLOCK,
} from './kept-lease.ts'

export interface LockOptions {
  /** How long others wait after the holder has vanished: 1 second to 24 hours, 10 seconds by default. */
  readonly ttlMs?: number | undefined
  /** Fails with `timeout` when the lock is not free by then; 0 asks once. Without it the call waits as long as it takes. */
  readonly waitMs?: number | undefined
  /**
   * The work goes on in another process, such as a child, when this one is gone. Then others always wait for `ttlMs`. Without it a node on
   * the same machine frees the lock at once. Default false.
   */
  readonly outlivesProcess?: boolean | undefined
  /** The dashboard shows this name beside a lock or semaphore. Default: that of `connect`. */
  readonly caller?: string | undefined
  /** Ends the wait. While the lock is held, it aborts the signal of the work, and the lock is free when the work has ended. */
  readonly signal?: AbortSignal | undefined
}

export interface Held {
  /** Higher than that of every holder before. What the lock protects should refuse lower ones. */
  readonly token: number
  /** Aborts before another caller can get the lock. Stop then. */
  readonly signal: AbortSignal
  /** For transactions: `if: [proof]` holds only while the lock is held, so that a late write changes nothing. */
  readonly proof: Compare
  /** The lock ends with this lease. A key that is put with it is deleted then. */
  readonly lease: number
}

/** An office won in an election. With `await using` the caller resigns at the end of the block. */
export interface Office extends Held, AsyncDisposable {
  /** Gives it up at once. */
  resign(): Promise<void>
}

export interface Elected {
  /** What the leader gave to `elect`. */
  readonly value: string
  /** The leader's fencing token. */
  readonly token: number
}

type Work<T> = (held: Held) => T | Promise<T>

/** What `waitForLock` returns. */
interface HeldPlace {
  readonly held: Held
  readonly kept: KeptLease
}

interface Queue {
  /** What all its claims begin with. */
  readonly prefix: string
  /** So many of the oldest claims are holders. */
  readonly places: number
  readonly value: string
}

export async function withPlace<T>(
  db: LeaseClient,
  { name, places }: { readonly name: string; readonly places: number },
  work: Work<T>,
  options: LockOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<T> {
  if (!Number.isSafeInteger(places) || places < 1) {
    throw new TypeError(`a semaphore has at least 1 place, not ${places}`)
  }
  const { caller } = options
  // Only the dashboard reads this value.
  const value = places === 1 && caller === undefined ? '' : JSON.stringify({ caller, places })
  const queue = { prefix: prefixOf('lock', name), places, value }
  const { held, kept } = await waitForLock(db, queue, options, clock)
  try {
    const result = await work(held)
    if (!kept.isAlive()) throw kept.signal.reason
    return result
  } finally {
    await kept.release()
  }
}

export async function elect(
  db: LeaseClient,
  name: string,
  value: string,
  options: LockOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<Office> {
  const queue = { prefix: prefixOf('election', name), places: 1, value }
  const { held, kept } = await waitForLock(db, queue, options, clock)
  const resign = () => kept.release()
  const { signal } = options
  if (signal?.aborted) await resign()
  else signal?.addEventListener('abort', resign, { signal: kept.signal })
  return { ...held, resign, [Symbol.asyncDispose]: resign }
}

/** Yields the elected caller, now and after each change. Null: there is none. Quick changes may be left out. */
export async function* elected(
  db: LeaseClient,
  name: string,
  signal?: AbortSignal,
  clock: Clock = SYSTEM_CLOCK,
): AsyncGenerator<Elected | null, never, undefined> {
  const prefix = prefixOf('election', name)
  let shown: number | null = null
  for (;;) {
    const all = await nullIfPassing(claimsOf(db, prefix, { keysOnly: false, signal }), clock)
    if (all === null) continue
    const [first] = all
    const token = first?.createRevision ?? 0
    if (token !== shown) {
      shown = token
      yield first === undefined ? null : { value: textOf(first.value), token }
    }
    if (first !== undefined) {
      await deletionUnder(db, { key: first.key }, { from: token + 1, signal, clock })
    } else {
      // With the present claims first, none that came since the list is missed.
      await nullIfPassing(firstOf(db.watch(prefix, { initial: true, signal })), clock)
    }
  }
}

async function firstOf(events: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of events) return
}

/** A name may contain a slash; the claims of `a/b` must not look like claims of `a`. */
function prefixOf(kind: string, name: string): string {
  return `${kind}/${encodeURIComponent(name)}/`
}

/** Waits until this caller holds a place. */
async function waitForLock(
  db: LeaseClient,
  queue: Queue,
  { ttlMs = LEASE_MS_DEFAULT, waitMs, signal, outlivesProcess = false }: LockOptions,
  clock: Clock,
): Promise<HeldPlace> {
  const waitedMs = clock.measure()
  for (;;) {
    const endsWithProcess = !outlivesProcess
    const lease = await KeptLease.grant(db, ttlMs, { clock, signal, endsWithProcess })
    const leftMs = waitMs === undefined ? null : Math.max(0, waitMs - waitedMs())
    try {
      const place = await waitForPlace(db, queue, { lease, leftMs, signal, clock })
      if (place !== null) {
        const held = { ...place, lease: lease.id, signal: lease.signalWith(signal) }
        return { held, kept: lease }
      }
    } catch (error) {
      if (lease.isAlive() || signal?.aborted) {
        await lease.release()
        throw error
      }
    }
    // The lease was lost during the wait, and the place in the queue with it.
    await lease.release()
    if (leftMs === 0) throw taken(queue.prefix)
  }
}

/** Returns null when the lease was lost. */
async function waitForPlace(
  db: LeaseClient,
  { prefix, places, value }: Queue,
  {
    lease,
    leftMs,
    signal,
    clock,
  }: { lease: KeptLease; leftMs: number | null; signal: AbortSignal | undefined; clock: Clock },
): Promise<Pick<Held, 'token' | 'proof'> | null> {
  const key = prefix + lease.id
  const { revision: token } = await db.put(key, value, { lease: lease.id, signal })
  const late = new AbortController()
  const stop = AbortSignal.any([lease.signalWith(signal), late.signal])
  if (leftMs !== null) void clock.wait(leftMs, stop).then(() => late.abort())
  let from = token + 1
  try {
    for (;;) {
      const all = await claimsOf(db, prefix, { keysOnly: true, signal })
      if (!lease.isAlive()) return null
      const earlier = all.filter(({ createRevision }) => createRevision < token)
      if (earlier.length < places) return { token, proof: [key, 'createRevision', '=', token] }
      if (late.signal.aborted) throw taken(prefix)
      // One key for each caller of a lock: a holder that leaves wakes only the next one.
      const last = earlier.at(-1)
      const watched = places === 1 && last !== undefined ? { key: last.key } : prefix
      from = await deletionInQueue(db, watched, { from, signal: stop, clock })
    }
  } finally {
    late.abort()
  }
}

/** The caller's lease bounds this wait, so it keeps its place while its only node is cut off for a shorter time. */
async function deletionInQueue(...given: Parameters<typeof deletionUnder>): Promise<number> {
  for (;;) {
    try {
      return await deletionUnder(...given)
    } catch (error) {
      if (!(error instanceof LeaderLostError)) throw error
    }
  }
}

/** The oldest first. Pages are read one after the other, but a claim older than the caller's cannot appear between them. */
async function claimsOf(
  db: LeaseClient,
  prefix: string,
  options: { readonly keysOnly: boolean; readonly signal: AbortSignal | undefined },
): Promise<KvItem[]> {
  const found: KvItem[] = []
  for (;;) {
    const last = found.at(-1)
    const page = await db.listBytes(
      prefix,
      last === undefined ? options : { ...options, after: last.key },
    )
    found.push(...page.items)
    if (!page.more) return found.sort((a, b) => a.createRevision - b.createRevision)
  }
}

function taken(prefix: string): RaftError {
  const message = `${prefix.slice(0, -1)} is taken`
  return new RaftError({ code: 'timeout', message, retriable: true, maybeApplied: false })
}
