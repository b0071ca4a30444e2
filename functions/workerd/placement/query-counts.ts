/**
 * Counts the D1 queries of an instance, so that placement.ts can tell which requests would be
 * faster at the instance that runs the database. workerd does not tell which request has made a
 * query, so each request is credited with all that end while it is open.
 */
import type { Query } from './query-line.ts'

export interface Usage {
  readonly queries: readonly (Query & { readonly count: number })[]
  /** Whether no other request was open meanwhile. */
  readonly isExact: boolean
}

/** A function can print any line, so the number of names is limited. */
const DATABASES_MAX = 64

export class QueryCounts {
  readonly #databases = new Map<string, Usage['queries'][number]>()
  #begun = 0
  #ended = 0

  add(query: Query): void {
    const count = (this.#databases.get(query.database)?.count ?? 0) + 1
    if (count > 1 || this.#databases.size < DATABASES_MAX)
      this.#databases.set(query.database, { ...query, count })
  }

  /** Returns the instance that has answered the last query. */
  ownerOf(database: string): string | undefined {
    return this.#databases.get(database)?.owner
  }

  /**
   * Returns a function that tells the usage since this call. Call `end` once for each call of
   * `begin`.
   */
  begin(): () => Usage {
    const before = new Map(this.#databases)
    const ended = this.#ended
    this.#begun++
    return () => ({
      queries: [...this.#databases.values()].flatMap((one) => {
        const count = one.count - (before.get(one.database)?.count ?? 0)
        return count > 0 ? { ...one, count } : []
      }),
      isExact: this.#begun === ended + 1,
    })
  }

  end(): void {
    this.#ended++
  }
}
