/**
 * On the leader, removes the points that have expired or must make room, and releases their blobs.
 */
import { parseRetention, retained } from '../../base/retention.ts'
import { POINTS_LEVEL, RENEW_MS } from '../../protocol/points.ts'
import type { PointsStatus } from '../../protocol/status.ts'
import { catalogBytesMax, crampedOf, isQuorumCramped } from '../admission.ts'
import type { Catalog } from '../catalog/catalog.ts'
import { BATCH_MAX } from '../catalog/changes.ts'
import { isNamedBy } from '../catalog/points.ts'
import { KEYS, type Point } from '../catalog/records.ts'
import { layoutOf } from '../chunks/placement.ts'
import { dataThatFits } from '../chunks/ranking.ts'
import { type Host, propose } from '../host.ts'
import { DAY_MS } from '../upkeep/expiry.ts'
import { storedPoints } from './taking.ts'

const UNUSED_MS = 10 * RENEW_MS
/** Points that were asked for stay for at least this long, unless there are too many. */
const REQUESTED = { ms: 7 * DAY_MS, countMax: 50 }
/**
 * A shortage must last this long after the last release, because the members first delete the
 * files and measure their disks. It is longer while garbage waits.
 */
const SHORTAGE_MS = { min: 5000, max: 60_000 }

export class PointKeeper {
  readonly #host: Host
  /** For each point, when this node last saw its renewals change. */
  #seen = new Map<string, { readonly renewals: number; readonly atMs: number }>()
  /** The era and the points at the last look at the kept blobs. */
  #released = ''
  #calmMs = 0

  constructor(host: Host) {
    this.#host = host
  }

  async run(): Promise<void> {
    const host = this.#host
    if (!host.view().isLeader) {
      this.#calmMs = host.nowMs()
      return
    }
    const [points, era] = await host.read(
      (catalog) => [catalog.points(), catalog.counter(KEYS.era).count] as const,
    )
    if (era === 0) return
    const unused = this.#unusedOf(points)
    const wanted = wantedOf(points, host)
    for (const { blob, renewals } of unused.filter((one) => !wanted.has(one)))
      await propose(host, { type: 'removePoint', point: blob, renewals })
    const state = `${era} ${points.map(({ from }) => from)}`
    if (state !== this.#released) await this.#releaseBlobs()
    this.#released = state
    await this.#makeRoom(unused[0] ?? points[0])
  }

  #unusedOf(points: readonly Point[]): Point[] {
    const nowMs = this.#host.nowMs()
    this.#seen = new Map(
      points.map(({ blob, renewals }) => {
        const before = this.#seen.get(blob)
        return [blob, before?.renewals === renewals ? before : { renewals, atMs: nowMs }]
      }),
    )
    // The first renewal is that of the node which took the point.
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

  async #makeRoom(oldest: Point | undefined): Promise<void> {
    const host = this.#host
    const [shortage, hasGarbage] = await host.read(
      (catalog) => [shortageOf(host, catalog), catalog.garbage('', 1).length > 0] as const,
    )
    if (shortage !== null && oldest !== undefined) {
      if (host.nowMs() < this.#calmMs + SHORTAGE_MS[hasGarbage ? 'max' : 'min']) return
      await propose(host, {
        type: 'removePoint',
        point: oldest.blob,
        evictedMs: host.wallClockMs(),
      })
      host.warn('the oldest restore point is removed early', shortage)
    }
    this.#calmMs = host.nowMs()
  }
}

function wantedOf(points: readonly Point[], host: Host): Set<Point> {
  const tiers = parseRetention(host.settings().restorePoints ?? '')
  const timeOf = ({ stored }: Point): number => stored?.atMs ?? 0
  const scheduled = points.filter(({ stored }) => tiers !== null && stored?.reason === '')
  const wanted = retained(scheduled, tiers ?? [], timeOf)
  const oldest = Math.min(...Array.from(wanted, ({ from }) => from))
  const others = points
    .filter((one) => one.stored && !scheduled.includes(one))
    .slice(-REQUESTED.countMax)
  for (const one of others)
    if (one.from > oldest || host.wallClockMs() < timeOf(one) + REQUESTED.ms) wanted.add(one)
  return wanted
}

function bytesOfPoints(catalog: Catalog): number {
  return storedPoints(catalog).reduce(
    (sum, { size }) => sum + size,
    catalog.counter(KEYS.keptUsage).bytes,
  )
}

/**
 * Returns why the points must shrink, or null if they need not, or if that would free nothing now.
 */
function shortageOf(host: Host, catalog: Catalog): string | null {
  const [layout, bytes] = [layoutOf(catalog, host), bytesOfPoints(catalog)]
  const { keepers, store, members } = layout
  const isAwaited = members.some(
    ({ memberId, isReachable }) => !isReachable && !store.away.includes(memberId),
  )
  if (bytes === 0 || store.isHeld || isAwaited) return null
  const copies = Math.min(layout.copiesWanted(), keepers.length)
  if (keepers.filter((one) => !store.full.includes(one)).length < copies)
    return 'the disks are full'
  const isStateFull =
    catalog.table.bytes >= catalogBytesMax(host, catalog) ||
    isQuorumCramped(layout, crampedOf(host, layout))
  if (isStateFull && catalog.has(KEYS.keptUsage)) return 'the state has no room for metadata'
  const capacity = dataThatFits(
    keepers.map((one) => layout.capacityOf(one) ?? Number.POSITIVE_INFINITY),
    copies,
  )
  return bytes > (capacity * host.settings().pointsPercent) / 100
    ? 'the points exceed restore-points-share'
    : null
}

export function pointsStatusOf(host: Host, catalog: Catalog): { points?: PointsStatus } {
  const { featureLevel, restorePoints: schedule } = host.settings()
  if (featureLevel < POINTS_LEVEL) return {}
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
