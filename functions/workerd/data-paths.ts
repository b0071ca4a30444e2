/** Where workerd keeps a D1 database or an R2 bucket in its function's bucket. */
import { createHmac, hash } from 'node:crypto'
import { R2_PREFIX } from '../../protocol/objects.ts'
import type { Store } from '../store/workerd-bindings.ts'

/** Each Durable Object, database, queue and Workflow has a folder NAMESPACE/ID/ below this. */
export const OBJECTS_PREFIX = 'v1/do/'
/** workerd derives both from the `uniqueKey` of the D1 service (config/services.ts). */
const D1 = { namespace: 'aCbXd75O5DhRRdvSdxDszA', key: hash('sha256', 'd1', 'buffer') }

export function prefixOfStore(store: Store): string {
  if (store.type === 'r2') return `${R2_PREFIX}${store.bucket}/`
  // This is `idFromName`: half an id from the name, and then the signature of that half.
  const half = (input: string | Buffer): Buffer =>
    createHmac('sha256', D1.key).update(input).digest().subarray(0, 16)
  const base = half(store.database)
  return `${OBJECTS_PREFIX}${D1.namespace}/${base.toString('hex')}${half(base).toString('hex')}/`
}
