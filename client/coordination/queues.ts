/** Reads the queues of locks and elections. */
import { toBytes } from '../../protocol/kv/transaction.ts'
import type { ListedQueue } from '../../protocol/protocol.ts'
import type { ReadOptions } from '../call-options.ts'
import type { LeaseClient } from './lease-client.ts'

/** All queues that begin with `prefix`, each with its `limit` oldest claims. */
export async function queuesUnder(
  db: LeaseClient,
  prefix: string,
  { limit, ...options }: ReadOptions & { readonly limit: number },
): Promise<ListedQueue[]> {
  const found: ListedQueue[] = []
  for (;;) {
    const after = found.at(-1)?.queue ?? null
    const query = { type: 'queues', prefix: toBytes(prefix), after, limit } as const
    const { queues, more } = await db.queuePage(query, options)
    for (const queue of queues) found.push(queue)
    if (!more) return found
  }
}
