/** On the leader, deletes the objects and uploads that have expired by its wall clock. */
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { Change } from '../../node/state/catalog/changes.ts'
import { listObjects, listUploads, type Page } from '../../node/state/catalog/listing.ts'
import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import { appPartOf } from '../../node/state/catalog/public.ts'
import {
  type Content,
  KEYS,
  type LifecycleRule,
  type Pair,
  type UploadSummary,
} from '../../node/state/catalog/records.ts'
import { type Host, propose } from '../host.ts'

export const DAY_MS = 24 * 3_600_000
/** An upload that no rule covers expires when it has got no part for this long. */
const ABANDONED_MS = 7 * DAY_MS
const SWEEP_MS = 3_600_000
const PAGE = { prefix: '', delimiter: '', limit: 200 }
const PAGE_PAUSE_MS = 10

export class Expiry {
  readonly #host: Host
  #sweptMs = Number.NEGATIVE_INFINITY
  #bucketChanges = 0

  constructor(host: Host) {
    this.#host = host
  }

  /** Sweeps all buckets once an hour, and after a change of their settings. */
  async run(): Promise<void> {
    const host = this.#host
    const { count } = await host.read((catalog) => catalog.counter(KEYS.bucketChanges))
    if (
      !host.view().isLeader ||
      (count === this.#bucketChanges && host.nowMs() < this.#sweptMs + SWEEP_MS)
    )
      return
    for (const { name } of await host.read((catalog) => catalog.buckets())) {
      await this.#sweepObjects(name)
      await this.#sweepUploads(name)
    }
    this.#bucketChanges = count
    this.#sweptMs = host.nowMs()
  }

  async #sweepObjects(bucket: string): Promise<void> {
    const host = this.#host
    await this.#eachPage(bucket, (catalog, rules, from) => {
      if (rules.every(({ days, dateMs }) => (days ?? dateMs) === undefined))
        return { changes: [], next: null }
      const { entries, next } = listObjects(catalog, { ...PAGE, bucket, after: from.key })
      const objects = entries
        .filter((one) =>
          rules.some(
            (rule) =>
              hasExpired(rule, one, host.wallClockMs()) &&
              hasTags(catalog, { bucket, key: one.key }, rule.tags),
          ),
        )
        // A rule without a prefix is meant for an app's R2 objects, and not for its databases.
        .filter(({ key }) => appPartOf(catalog, { bucket, key }) === null)
        .map(({ key, version }) => ({ key, condition: { version } }))
      return { changes: objects.length === 0 ? [] : [{ type: 'delete', bucket, objects }], next }
    })
  }

  async #sweepUploads(bucket: string): Promise<void> {
    await this.#eachPage(bucket, (catalog, rules, from) => {
      const { entries, next } = listUploads(catalog, { ...PAGE, bucket, after: from.key }, from.id)
      const expired = entries.filter((one) => endOfUpload(rules, one) <= this.#host.wallClockMs())
      return {
        changes: expired.map(({ key, id, activeMs }) => ({
          type: 'abortUpload',
          bucket,
          key,
          upload: id,
          activeMs,
        })),
        next,
      }
    })
  }

  /** Reads the rules again for each page, so that a withdrawn rule stops at once. */
  async #eachPage(
    bucket: string,
    look: (
      catalog: Catalog,
      rules: readonly LifecycleRule[],
      from: NonNullable<Next>,
    ) => { changes: Change[]; next: Next },
  ): Promise<void> {
    const host = this.#host
    for (let next: Next = { key: '', id: '' }; next !== null;) {
      const from = next
      await host.catchUp()
      const page: ReturnType<typeof look> = await host.read((catalog) =>
        look(catalog, catalog.bucket(bucket)?.lifecycle?.rules ?? [], from),
      )
      await Promise.all(page.changes.map((change) => propose(host, change)))
      next = page.next
      await host.sleep(PAGE_PAUSE_MS)
    }
  }
}

type Next = Page<unknown>['next']

function hasExpired(
  rule: LifecycleRule,
  { key, size, modifiedMs }: Content & { readonly key: string },
  nowMs: number,
): boolean {
  const {
    prefix,
    largerThan = -1,
    smallerThan = Number.POSITIVE_INFINITY,
    days,
    dateMs = Number.POSITIVE_INFINITY,
  } = rule
  const endMs = days === undefined ? dateMs : midnightAfter(modifiedMs, days)
  return endMs <= nowMs && key.startsWith(prefix) && size > largerThan && size < smallerThan
}

function hasTags(catalog: Catalog, { bucket, key }: ObjectPath, wanted: readonly Pair[]): boolean {
  if (wanted.length === 0) return true
  const tags = new Map(catalog.object(bucket, key)?.attributes.tags)
  return wanted.every(([name, value]) => tags.get(name) === value)
}

function endOfUpload(
  rules: readonly LifecycleRule[],
  upload: UploadSummary & { readonly key: string },
): number {
  const days = rules.flatMap(({ prefix, uploadDays }) =>
    upload.key.startsWith(prefix) ? (uploadDays ?? []) : [],
  )
  return days.length === 0
    ? upload.activeMs + ABANDONED_MS
    : midnightAfter(upload.createdMs, Math.min(...days))
}

/** As in S3, an age in days is rounded up to the next midnight UTC. */
function midnightAfter(startMs: number, days: number): number {
  return (Math.ceil(startMs / DAY_MS) + days) * DAY_MS
}
