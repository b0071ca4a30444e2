/**
 * Serves a range of very many keys in key order. Read in one turn, 300,000 keys would hold up heartbeats for a second. So it is read in pages,
 * all at the same revision and each as a separate read in the read budget, and the encoded pages are joined.
 */
import {
  type RangeRequest,
  type RangeResult,
  SORT_ORDER,
  SORT_TARGET,
} from '../../../protocol/etcd/messages.ts'
import { refuseEtcd } from '../requests/etcd/etcd-checks.ts'
import { Refusal } from '../requests/refusal.ts'
import { detached, type UnaryRpc } from './rpc.ts'
import { keyValueOf } from './schema.ts'
import { STOPPED } from './status.ts'

export const PAGE_KEYS = 5000
/** The same size limit as for a range that the store answers in one piece. */
const RESPONSE_BYTES_MAX = 128 * 1024 * 1024

/** For each backend, a promise for the end of its last long range. They run one at a time, so that only one unfinished response is in memory. */
const queues = new WeakMap<object, Promise<unknown>>()

export function mayBeLong({ rangeEnd, limit, sortOrder, sortTarget }: RangeRequest): boolean {
  const isInOrder = sortTarget === SORT_TARGET.key && sortOrder !== SORT_ORDER.descend
  return rangeEnd.length > 0 && isInOrder && (limit <= 0 || limit > PAGE_KEYS)
}

/** Reads the range page by page. Resolves with null when its revision is compacted away in the meantime. */
export function inPages(rpc: UnaryRpc, request: RangeRequest): Promise<Uint8Array | null> {
  const response = Promise.resolve(queues.get(rpc.backend)).then(() => joinedPages(rpc, request))
  queues.set(
    rpc.backend,
    response.then(
      () => {},
      () => {},
    ),
  )
  return response
}

async function joinedPages(rpc: UnaryRpc, request: RangeRequest): Promise<Uint8Array | null> {
  const { backend } = rpc
  const parts: Uint8Array[] = []
  let [keysLeft, bytes] = [request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY, 0]
  let next: RangeRequest | null = request
  let count: number | null = null
  const print = (page: RangeResult): RangeRequest | null => {
    const header = count === null ? backend.header(page.revision) : null
    const revision = next !== null && next.revision > 0 ? next.revision : page.revision
    count ??= page.count
    keysLeft -= page.kvs.length
    const last = page.more && keysLeft > 0 ? page.kvs.at(-1) : undefined
    const totals = last === undefined ? { more: page.more, count } : {}
    const part = rpc.encode({ header, kvs: page.kvs.map(keyValueOf), ...totals })
    parts.push(part)
    bytes += part.length
    if (bytes > RESPONSE_BYTES_MAX) throw refuseEtcd('answer-too-large')
    if (last === undefined) return null
    return {
      ...request,
      key: Buffer.concat([last.key, Buffer.of(0)]),
      revision,
      serializable: true,
    }
  }
  try {
    while (next !== null) {
      if (rpc.call.isOver) throw STOPPED
      const page: RangeRequest = { ...next, limit: Math.min(PAGE_KEYS, keysLeft) }
      // The page is read on behalf of no client. Otherwise a client with many unread answers would block it, and every long range behind it.
      next = await detached(backend, (call) => backend.store.etcd.kv(call, page, print))
    }
  } catch (error) {
    if (error instanceof Refusal && error.details.etcd === 'compacted') return null
    throw error
  }
  return rpc.join(parts)
}
