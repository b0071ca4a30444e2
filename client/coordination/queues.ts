/**
 * Reads the queues of locks and elections: with a query for queues, or by listing their keys at a
 * node of 0.1.0, which lacks it.
 */
import { decodeUtf8, toBytes } from '../../protocol/kv/transaction.ts'
import { isClaim, type KvItem, type ListedQueue, queueLengthOf } from '../../protocol/protocol.ts'
import type { ListOptions, ReadOptions } from '../call-options.ts'
import type { LeaseClient } from './lease-client.ts'
import { isUnsupported } from './retry.ts'

/** All queues that begin with `prefix`, each with its `limit` oldest claims. */
export async function queuesUnder(
  db: LeaseClient,
  prefix: string,
  { limit, ...options }: ReadOptions & { readonly limit: number },
): Promise<ListedQueue[]> {
  const found: ListedQueue[] = []
  try {
    for (;;) {
      const after = found.at(-1)?.queue ?? null
      const query = { type: 'queues', prefix: toBytes(prefix), after, limit } as const
      const { queues, more } = await db.queuePage(query, options)
      for (const queue of queues) found.push(queue)
      if (!more) return found
    }
  } catch (error) {
    if (!isUnsupported(error)) throw error
    return grouped(await listedClaims(db, prefix, options), limit)
  }
}

/**
 * Lists the claims under `prefix`, the oldest first. A claim that is put between two pages may be
 * missed. That is harmless for a waiter, because such a claim is behind its own in the queue.
 */
export async function listedClaims(
  db: LeaseClient,
  prefix: string,
  options: ListOptions,
): Promise<KvItem[]> {
  const found: KvItem[] = []
  for (let after: Uint8Array | undefined; ;) {
    const page = await db.listBytes(prefix, after === undefined ? options : { ...options, after })
    for (const item of page.items) if (isClaim(item)) found.push(item)
    if (!page.more) return found.sort((a, b) => a.createRevision - b.createRevision)
    after = page.items.at(-1)?.key
  }
}

function grouped(claims: readonly KvItem[], limit: number): ListedQueue[] {
  const queues = new Map<string, KvItem[]>()
  for (const claim of claims) {
    const name = decodeUtf8(claim.key.subarray(0, queueLengthOf(claim.key)))
    const all = queues.get(name) ?? []
    queues.set(name, all)
    all.push(claim)
  }
  return [...queues]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, all]) => ({
      queue: toBytes(name),
      count: all.length,
      claims: all.slice(0, limit),
    }))
}
