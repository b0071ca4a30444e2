/**
 * Limits the concurrent transfers of a node, because each holds a chunk in memory. Anonymous
 * callers, users and the state of apps each have their own pool, so that none can starve another.
 */

import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import { appPartAt } from '../../protocol/app-storage.ts'
import { ObjectError } from '../errors.ts'
import { ANONYMOUS, type Caller } from '../host.ts'

const POOL_MAX = 256
/** Each user and app may run this many transfers, even if others have filled its pool. */
const OWN_MIN = 32

export interface Share {
  readonly pool: 'anonymous callers' | 'users' | 'apps'
  readonly owner: string
}

export const NODE_SHARE: Share = { pool: 'apps', owner: '' }

/**
 * Returns the pool and owner of a transfer. A slow visitor of an app can stall the transfer of an
 * R2 object, so R2 objects are in the pool of users, and not in that of the state of apps.
 */
export function shareOf(caller: Caller, { bucket, key }: ObjectPath): Share {
  const isState = ['state', 'volume'].includes(`${appPartAt(bucket, key)}`)
  return {
    pool: caller === ANONYMOUS ? 'anonymous callers' : isState ? 'apps' : 'users',
    owner: caller.name ?? '',
  }
}

export class Shares {
  readonly #counts = new Map<string, number>()

  /** Throws `SlowDown`, or returns the function that ends the transfer. Call that once. */
  take({ pool, owner }: Share): () => void {
    const own = `${pool}/${owner}`
    if (this.countOf(pool) >= POOL_MAX && this.countOf(own) >= OWN_MIN)
      throw new ObjectError(
        'SlowDown',
        `a node runs at most ${POOL_MAX} transfers of ${pool} at a time; try again, or use another node`,
      )
    const add = (step: number): void => {
      for (const name of [pool, own]) {
        if (this.#counts.set(name, this.countOf(name) + step).get(name) === 0)
          this.#counts.delete(name)
      }
    }
    add(1)
    return () => add(-1)
  }

  countOf(name: string): number {
    return this.#counts.get(name) ?? 0
  }
}
