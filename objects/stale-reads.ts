/**
 * Decides how current the catalog must be for the reads of one request. Only a front end makes a
 * `StaleReads`, and only for a request that changes nothing (rule 71).
 */
import { mark } from '../base/pure/marks.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import { touches } from '../node/state/catalog/grants.ts'
import type { FileConsistency, Staleness } from '../protocol/objects.ts'
import { ObjectError } from './errors.ts'
import type { Caller, Host } from './host.ts'

/** The failures of a read index that mean that no leader with a majority answers. */
const CUT_OFF = ['no-leader', 'timeout']

export class StaleReads {
  /** It is set once the request has read a catalog that may be old. */
  staleness: Staleness | null = null
  readonly #host: Host
  readonly #consistency: FileConsistency
  readonly #mayFallBack: (catalog: Catalog) => boolean

  constructor(
    host: Host,
    consistency: FileConsistency,
    mayFallBack: (catalog: Catalog) => boolean,
  ) {
    this.#host = host
    this.#consistency = consistency
    this.#mayFallBack = mayFallBack
  }

  /**
   * Use it in place of `Host.catchUp`. Once a request has fallen back to stale reads, it does not
   * wait for a leader again.
   */
  async catchUp(): Promise<void> {
    const host = this.#host
    if (this.staleness !== null) return
    if (this.#consistency === 'stale') {
      this.staleness = await host.lastKnown()
      return
    }
    try {
      await host.catchUp()
    } catch (error) {
      if (!(error instanceof ObjectError && CUT_OFF.includes(error.body.code))) throw error
      const staleness = await host.lastKnown()
      if (!(await host.read(this.#mayFallBack))) throw error
      mark('stale reads: a read falls back')
      this.staleness = staleness
    }
  }
}

/**
 * Returns the test of whether the bucket's setting lets a request fall back to stale reads when no
 * leader answers.
 */
export function allowedBy(bucket: unknown): (catalog: Catalog) => boolean {
  return (catalog) => typeof bucket === 'string' && catalog.bucket(bucket)?.staleReads === true
}

/** The list of buckets may fall back if one of those that the caller may read allows it. */
export function allowedFor(callerOf: () => Caller): (catalog: Catalog) => boolean {
  return (catalog) => {
    const { read } = callerOf().rights()
    return catalog.buckets().some(({ name, staleReads }) => staleReads && touches(read, name))
  }
}
