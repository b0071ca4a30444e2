/** Where workerd keeps a D1 database or an R2 bucket in its function's bucket. */
import { createHmac, hash } from 'node:crypto'
import { R2_PREFIX } from '../../protocol/objects.ts'
import type { Store } from '../store/workerd-bindings.ts'

/** Each Durable Object, database, queue and Workflow has a folder NAMESPACE/ID/ below this. */
export const OBJECTS_PREFIX = 'v1/do/'
/** workerd derives this NAMESPACE from the `uniqueKey` of the D1 service (config/services.ts). */
const D1_NAMESPACE = 'aCbXd75O5DhRRdvSdxDszA'

export function prefixOfStore(store: Store): string {
  if (store.type === 'r2') return `${R2_PREFIX}${store.bucket}/`
  // This is `idFromName`: half an id from the name, and then the signature of that half.
  const base = halfId('d1', store.database)
  return `${OBJECTS_PREFIX}${D1_NAMESPACE}/${base}${halfId('d1', Buffer.from(base, 'hex'))}/`
}

/** Whether an object belongs to the namespace of this `uniqueKey`, which has signed its id. */
export function isIdOf(uniqueKey: string, id: string): boolean {
  return id.slice(32) === halfId(uniqueKey, Buffer.from(id.slice(0, 32), 'hex'))
}

function halfId(uniqueKey: string, input: string | Buffer): string {
  const key = hash('sha256', uniqueKey, 'buffer')
  return createHmac('sha256', key).update(input).digest('hex').slice(0, 32)
}
