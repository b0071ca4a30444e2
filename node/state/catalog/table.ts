/**
 * The ordered table in which the replicated state keeps the catalog. It is separate from the keys,
 * so no other API can read or write it. Types only.
 */

export interface Row {
  readonly key: string
  readonly value: Uint8Array
}

/**
 * Where a scan begins: after the key `after`, or with `isPrefix` after all keys that begin with it.
 */
export interface ScanStart {
  readonly after: string
  readonly isPrefix?: boolean
}

/** Keys are ordered by their UTF-8 bytes. Values and scans are valid only until the next change. */
export interface Table {
  /** What the rows count towards `max-state`. */
  readonly bytes: number
  /** Decoded rows, which are no part of the state. The table forgets each when it changes. */
  readonly decoded: Map<string, unknown>
  get(key: string): Uint8Array | null
  /** Yields the rows whose keys begin with `prefix`. */
  scan(prefix: string, start?: ScanStart): Iterable<Row>
  /** Stores a copy of the value. */
  set(key: string, value: Uint8Array): void
  delete(key: string): void
}
