/**
 * Remembers when the latest writes of each row arrived at this node. A member asks for that when
 * one of its own writes was delayed and overtaken (fenced-write.ts). Nothing here is replicated.
 *
 * A write is dated by the arrival of its request, and not by its attempts. An upload or a retry can
 * go on long after its caller has left, and would then seem later than that caller's next write.
 *
 * A *row* is one entry of the catalog, such as that of an object, a part of an upload or a bucket.
 * A write *replaces* a row if it is an unconditional PUT or DELETE of that one object and does
 * nothing else, so that an earlier write of the object leaves no trace (`replacesWhole` in
 * node/state/catalog/fences.ts).
 */
import type { Outcome } from '../node/state/catalog/changes.ts'
import { KEYS } from '../node/state/catalog/records.ts'
import type { ClusterView, Host, Moment } from './host.ts'
import { longestSince } from './moment.ts'

const ROWS_MAX = 8192

/** What one member knows of some rows. Ages are durations, so no two clocks are compared. */
export interface WriteReport {
  /** The version counter of its catalog. */
  readonly version: number
  /** The ids of the members, at least as recent as that version. */
  readonly members: readonly number[]
  readonly departures: ClusterView['departures']
  /** Each write of these rows that it has begun arrived at least this long ago. */
  readonly quietMs: number
  /**
   * It has replaced the first row that was asked about, for a request that arrived at most `agoMs`
   * ago by its own clocks. `attempt` is the number of the attempt that did it.
   */
  readonly replaced?: { readonly agoMs: number; readonly attempt: number }
}

interface Row {
  arrivedMs: number
  /** It resolves when the latest attempt to replace the row has its outcome. */
  settled?: Promise<unknown>
  replaced?: { readonly arrived: Moment; readonly attempt: number }
}

export class RecentWrites {
  /** How many attempts to replace a row this process has begun. It numbers them from 1. */
  attempts = 0
  readonly #host: Host
  /** The rows are in the order in which their latest writes began. */
  readonly #rows = new Map<string, Row>()
  /** A row that is not listed may have been written until this time. */
  #forgottenMs: number

  constructor(host: Host) {
    this.#host = host
    this.#forgottenMs = host.nowMs()
  }

  begin(rows: readonly string[], arrived: Moment): void {
    for (const key of rows) {
      const row = this.#rows.get(key) ?? { arrivedMs: this.#forgottenMs }
      row.arrivedMs = Math.max(row.arrivedMs, arrived.ms)
      this.#rows.delete(key)
      this.#rows.set(key, row)
    }
    if (this.#rows.size <= ROWS_MAX) return
    for (const [key, row] of this.#rows) {
      this.#rows.delete(key)
      this.#forgottenMs = Math.max(this.#forgottenMs, row.arrivedMs)
      if (this.#rows.size <= ROWS_MAX / 2) return
    }
  }

  /** Runs an attempt to replace the row, and notes its request's arrival if it succeeds. */
  replace(key: string, arrived: Moment, send: () => Promise<Outcome[]>): Promise<Outcome[]> {
    const attempt = ++this.attempts
    const result = send()
    const row = this.#rows.get(key)
    if (row === undefined) return result
    row.settled = result.then(
      ([outcome]) => {
        if (outcome === 'done' && arrived.ms >= (row.replaced?.arrived ?? arrived).ms)
          row.replaced = { arrived, attempt }
      },
      () => {},
    )
    return result
  }

  async report(keys: readonly string[]): Promise<WriteReport> {
    const host = this.#host
    // This node's write may have overtaken the asker's while its own outcome is still on the way
    // here, so wait for that.
    await this.#rows.get(keys[0] ?? '')?.settled
    const version = await host.read((catalog) => catalog.counter(KEYS.versions).count)
    const rows = keys.map((key) => this.#rows.get(key))
    const arrivedMs = Math.max(0, ...rows.map((row) => row?.arrivedMs ?? this.#forgottenMs))
    const replaced = rows[0]?.replaced
    const { members, departures } = host.view()
    return {
      version,
      members: members.map(({ memberId }) => memberId),
      departures,
      quietMs: host.nowMs() - arrivedMs,
      ...(replaced && {
        replaced: { agoMs: longestSince(host, replaced.arrived), attempt: replaced.attempt },
      }),
    }
  }
}
