/**
 * On the leader, removes the restore points that have expired or must free space, and releases
 * their blobs.
 *
 * A point is *evicted*, that is removed before it expires, only while writes fail for lack of space
 * (shortages.ts). The leader then groups the kept blobs by the points that name them, and removes
 * as few points as end the shortage (holdings.ts). If even the removal of all would not end it, it
 * removes none.
 *
 * A file that could not fit even without any point is refused before its upload. A multipart upload
 * does not declare its size, so it can cause evictions and still fail.
 */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { isNamedBy } from '../../node/state/catalog/points.ts'
import { KEYS, type Point } from '../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { holdName, RENEW_MS } from '../../protocol/points.ts'
import type { PointsStatus } from '../../protocol/status.ts'
import { bytesOfPoints, crampedOf } from '../admission.ts'
import type { Copies } from '../chunks/copies.ts'
import { type Layout, layoutOf } from '../chunks/placement.ts'
import { type Host, propose } from '../host.ts'
import { DAY_MS } from '../upkeep/expiry.ts'
import { REFUSING_MS } from '../upkeep/member-marks.ts'
import { fewestOf, holdingsOf } from './holdings.ts'
import { PointAges, wantedOf } from './retention.ts'
import { beyondShare, type Shortage, shareBytesOf, shortagesOf } from './shortages.ts'
import { storedPoints } from './taking.ts'

const UNUSED_MS = 10 * RENEW_MS
/**
 * After blobs were released, a shortage must last this long before another restore point is
 * evicted, because the members first delete the files and measure their disks. `max` applies while
 * there is garbage left to collect.
 */
const SHORTAGE_MS = { min: 5000, max: 60_000 }
/**
 * If measuring the restore points finds none to evict, the next try waits this many times as long
 * as the measuring took.
 */
const REST_FACTOR = 20

export class PointKeeper {
  readonly #host: Host
  readonly #copies: Pick<Copies, 'roomOn'>
  readonly #ages: PointAges
  /**
   * For each point, when this node last saw its `renewals` change. A backup or undo that uses the
   * point raises that number periodically, so that the point does not expire.
   */
  #seen = new Map<string, { readonly renewals: number; readonly atMs: number }>()
  /**
   * The restore points and the catalog's *era*, a counter that rises when a point is taken, at the
   * time when `#releaseBlobs` last ran.
   */
  #released = ''
  #calmMs = 0
  #evictedMs = Number.NEGATIVE_INFINITY

  constructor(host: Host, copies: Pick<Copies, 'roomOn'>) {
    this.#host = host
    this.#copies = copies
    this.#ages = new PointAges(host)
  }

  async run(): Promise<void> {
    const host = this.#host
    const [points, era] = await host.read(
      (catalog) => [catalog.points(), catalog.counter(KEYS.era).count] as const,
    )
    this.#ages.observe(points)
    if (!host.view().isLeader || era === 0) {
      this.#calmMs = host.nowMs()
      // Nobody can renew a restore point while there is no leader, so a new leader starts the
      // timers anew.
      this.#seen.clear()
      return
    }
    const unused = this.#unusedOf(points)
    const wanted = wantedOf(points, host.settings().restorePoints, this.#ages.isYoung)
    const expired = unused.filter((one) => !wanted.has(one))
    for (const { blob, renewals } of expired)
      await propose(host, { type: 'removePoint', point: blob, renewals })
    const state = `${era} ${points.map(({ from }) => from)}`
    if (state !== this.#released) await this.#releaseBlobs()
    this.#released = state
    if (expired.length === 0) await this.#makeRoom(points, unused)
  }

  #unusedOf(points: readonly Point[]): Point[] {
    const nowMs = this.#host.nowMs()
    this.#seen = new Map(
      points.map(({ blob, renewals }) => {
        const before = this.#seen.get(blob)
        return [blob, before?.renewals === renewals ? before : { renewals, atMs: nowMs }]
      }),
    )
    // The first renewal comes from the node that took the restore point, and is no sign of use.
    return points.filter(
      ({ blob, stored, renewals }) =>
        (stored && renewals <= 1) || nowMs >= (this.#seen.get(blob)?.atMs ?? 0) + UNUSED_MS,
    )
  }

  async #releaseBlobs(): Promise<void> {
    const host = this.#host
    for (let after: string | undefined = ''; after !== undefined; await host.sleep(0)) {
      const from: string = after
      const [page, points] = await host.read(
        (catalog) => [catalog.keptBlobs(from, BATCH_MAX), catalog.points()] as const,
      )
      const blobs = page.filter(([, kept]) => !isNamedBy(points, kept)).map(([blob]) => blob)
      if (blobs.length > 0) {
        await propose(host, { type: 'releaseKept', blobs })
        this.#calmMs = host.nowMs()
      }
      after = page[BATCH_MAX - 1]?.[0]
    }
  }

  async #makeRoom(points: readonly Point[], unused: readonly Point[]): Promise<void> {
    const host = this.#host
    const { layout, bytes, hasGarbage } = await host.read((catalog) => ({
      layout: layoutOf(catalog, host),
      bytes: bytesOfPoints(catalog),
      hasGarbage: catalog.garbage('', 1).length > 0,
    }))
    const { members, store } = layout
    const isAwaited = members.some((one) => !one.isReachable && !store.away.includes(one.memberId))
    const canFree = bytes > 0 && !store.isHeld && !isAwaited
    const shortages = canFree ? await this.#shortages(layout) : []
    const shareBytes = shareBytesOf(layout, host.settings().pointsPercent)
    const startMs = host.nowMs()
    if (shortages.length === 0 && !(canFree && bytes > shareBytes)) this.#calmMs = startMs
    if (startMs < this.#calmMs + SHORTAGE_MS[hasGarbage ? 'max' : 'min']) return
    const holdings = await holdingsOf(host, points)
    const ranked = [...new Set([...unused, ...points])]
    const plan = [
      {
        text: 'the points exceed restore-points-share',
        going: beyondShare(unused, holdings, shareBytes),
      },
      ...shortages.map(({ text, isEndedBy }) => ({
        text,
        going: fewestOf(ranked, holdings, isEndedBy),
      })),
    ].find(({ going }) => going.length > 0)
    this.#calmMs = host.nowMs() + (plan ? 0 : REST_FACTOR * (host.nowMs() - startMs))
    if (plan) await this.#evict(plan.going, plan.text)
  }

  async #shortages(layout: Layout): Promise<Shortage[]> {
    const host = this.#host
    const marked = [...new Set([...layout.store.full, ...crampedOf(host, layout)])]
    const rooms = await Promise.all(
      marked
        .filter((one) => layout.isSound(one))
        .map(async (one) => [one, await this.#copies.roomOn(one)] as const),
    )
    // Chunks that were refused before the last eviction took effect must not cause another one.
    const refusalMs = Math.min(REFUSING_MS, host.nowMs() - this.#evictedMs - SHORTAGE_MS.min)
    return host.read((catalog) => shortagesOf(host, catalog, new Map(rooms), refusalMs))
  }

  async #evict(points: readonly Point[], why: string): Promise<void> {
    const host = this.#host
    const names: (number | string)[] = []
    for (const { blob: point, renewals, stored } of points) {
      const evictedMs = host.wallClockMs()
      // If one of the restore points has come into use, the plan is outdated, so stop.
      if ((await propose(host, { type: 'removePoint', point, renewals, evictedMs })) !== 'done')
        break
      names.push(stored?.id ?? holdName(point))
      this.#evictedMs = host.nowMs()
    }
    if (names.length > 0)
      host.warn('restore points are removed early', `${names.join(', ')}: ${why}`)
  }
}

export function pointsStatusOf(host: Host, catalog: Catalog): { points: PointsStatus } {
  const { restorePoints: schedule } = host.settings()
  const stored = storedPoints(catalog)
  const ageOf = (atMs?: number): number | null =>
    atMs === undefined ? null : Math.abs(host.wallClockMs() - atMs)
  const evictedMsAgo = ageOf(catalog.store?.evictedMs) ?? DAY_MS
  const newestAgeMs = ageOf(stored.at(-1)?.atMs)
  return {
    points: {
      schedule,
      count: stored.length,
      bytes: bytesOfPoints(catalog),
      newestAgeMs,
      ...(evictedMsAgo < DAY_MS && { evictedMsAgo }),
    },
  }
}
