/** The line with which inside/d1.ts tells its host which instance has answered a query. */

export interface Query {
  readonly database: string
  /** The address of the instance that runs the database. */
  readonly owner: string
}

export function queryLine({ database, owner }: Query): string {
  return `raft-p2p query ${owner} ${encodeURIComponent(database)}`
}

/** The name of the database stays encoded. */
export function queryIn(line: string): Query | null {
  const [, owner, database] = /^raft-p2p query ([\d.:]{1,21}) ([!-~]+)$/.exec(line) ?? []
  return owner === undefined || database === undefined ? null : { database, owner }
}
