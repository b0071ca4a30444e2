/** What a route of the store declares, and the parts that several routes share. */
import {
  type ErrorCode,
  LEASE_TTL_MS_MAX,
  LEASE_TTL_MS_MIN,
} from '../../../../protocol/protocol.ts'
import type { GatewayLimits } from '../../limits.ts'
import type { Store } from '../../requests/store.ts'
import { COUNT, inQuery, type Json, type Operation, oneOfWords } from '../openapi/openapi-parts.ts'
import type { Exchange, Method } from '../wire/exchange.ts'
import type { FindDelegate } from './locks.ts'

export interface StoreRoute {
  readonly method: Method
  /** Set when the route answers HEAD as well as `method`. */
  readonly hasHead?: true
  readonly path: string
  readonly role: 'read' | 'write'
  /**
   * Parses the request, calls the store, and sends the result. `delegate` gives the client that
   * waits for locks on the caller's behalf.
   */
  readonly run: (store: Store, exchange: Exchange, delegate: FindDelegate) => Promise<void>
  readonly describe: (limits: GatewayLimits) => Operation
}

export const CONSISTENCY = inQuery(
  'consistency',
  { ...oneOfWords('linearizable', 'stale'), default: 'linearizable' },
  'stale reads what this node has, also without a leader',
)
export const LEASE_TIME = { type: 'integer', minimum: LEASE_TTL_MS_MIN, maximum: LEASE_TTL_MS_MAX }
export const WRITE_ERRORS: readonly ErrorCode[] = [
  ...(['session-expired', 'too-large', 'disk-full', 'quota'] as const),
]

export function limitOf({ listItemsDefault, listItemsMax }: GatewayLimits): Json {
  const schema = { ...COUNT, default: listItemsDefault }
  return inQuery('limit', schema, `a page has at most ${listItemsMax} items`)
}
