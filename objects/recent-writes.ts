/**
 * Remembers when this node began its latest writes of each row. Another member asks for that when
 * one of its own writes was delayed and overtaken (fenced-write.ts). Nothing here is replicated.
 *
 * A *row* is one entry of the catalog, such as that of an object, a part of an upload or a bucket.
 * A write *replaces* a row if it is an unconditional PUT or DELETE of that one object and does
 * nothing else, so that an earlier write of the object leaves no trace (`replacesWhole` in
 * node/state/catalog/fences.ts).
 */
import type { Outcome } from '../node/state/catalog/changes.ts'
import { KEYS } from '../node/state/catalog/records.ts'
import type { Host, Moment } from './host.ts'
import { longestSince, momentOn } from './moment.ts'

const ROWS_MAX = 8192

/** What one member knows of some rows. Ages are durations, so no two clocks are compared. */
export interface WriteReport {
  /** The version counter of its catalog. */
  readonly version: number
  /** It has begun no write of these rows for at least this long. */
  readonly quietMs: number
  /**
   * It has replaced the first row that was asked about, in an attempt that began at most this long
   * ago.
   */
  readonly replacedAgoMs?: number
}

export interface BegunWrite {
  readonly begunMs: number
  /** Before this write, the node had begun no write of the same rows since this time. */
  readonly earlierMs: number
}

interface Row {
  latest: BegunWrite
  /** It resolves when the latest attempt to replace the row has its outcome. */
  settled?: Promise<unknown>
  replaced?: Moment
}

export class RecentWrites {
  readonly #host: Host
  /** The rows are in the order in which their latest writes began. */
  readonly #rows = new Map<string, Row>()
  /** A row that is not listed may have been written until this time. */
  #forgottenMs: number

  constructor(host: Host) {
    this.#host = host
    this.#forgottenMs = host.nowMs()
  }

  begin(rows: readonly string[]): BegunWrite {
    const latest = { begunMs: this.#host.nowMs(), earlierMs: this.#lastBegunMs(rows) }
    for (const key of rows) {
      const row = this.#rows.get(key) ?? { latest }
      row.latest = latest
      this.#rows.delete(key)
      this.#rows.set(key, row)
    }
    if (this.#rows.size > ROWS_MAX) this.#forgetOlderHalf()
    return latest
  }

  /** Runs an attempt to replace the row, and notes its start if it succeeds. */
  replace(key: string, attempt: () => Promise<Outcome[]>): Promise<Outcome[]> {
    const replaced = momentOn(this.#host)
    const result = attempt()
    const row = this.#rows.get(key)
    if (row === undefined) return result
    row.settled = result.then(
      ([outcome]) => {
        if (outcome === 'done') row.replaced = replaced
      },
      () => {},
    )
    return result
  }

  /**
   * A write of this node passes itself as `asker`, and is left out of the report. It began some
   * time after its request arrived, so it would otherwise take itself for a later write.
   */
  async report(keys: readonly string[], asker?: BegunWrite): Promise<WriteReport> {
    const host = this.#host
    // This node's write may have overtaken the asker's while its own outcome is still on the way
    // here, so wait for that.
    await this.#rows.get(keys[0] ?? '')?.settled
    const version = await host.read((catalog) => catalog.counter(KEYS.versions).count)
    const quietMs = host.nowMs() - this.#lastBegunMs(keys, asker)
    const replaced = this.#rows.get(keys[0] ?? '')?.replaced
    return { version, quietMs, ...(replaced && { replacedAgoMs: longestSince(host, replaced) }) }
  }

  #lastBegunMs(keys: readonly string[], except?: BegunWrite): number {
    const times = keys.map((key) => {
      const latest = this.#rows.get(key)?.latest
      if (latest === undefined) return this.#forgottenMs
      return latest === except ? latest.earlierMs : latest.begunMs
    })
    return Math.max(0, ...times)
  }

  #forgetOlderHalf(): void {
    for (const [key, row] of this.#rows) {
      this.#rows.delete(key)
      this.#forgottenMs = row.latest.begunMs
      if (this.#rows.size <= ROWS_MAX / 2) return
    }
  }
}
