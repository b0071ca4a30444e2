/**
 * Decides which restore points the settings keep. None expires by the wall clock.
 *
 * - For scheduled points, the retention counts the periods that have a point, and not their age. So
 *   a point that was taken while the clock was wrong takes the place of only one other in each pair
 *   of the setting, such as `1h:1d`.
 * - For the other points, each member counts on its monotonic clock how long it has known them
 *   (`PointAges`). Downtime and new members can therefore only make them stay longer.
 */
import { parseRetention, retained } from '../../base/retention.ts'
import type { Point } from '../../node/state/catalog/records.ts'
import type { PointRequests } from '../../protocol/admin/table.ts'
import { kindOfPoint } from '../../protocol/points.ts'
import { layoutOf } from '../chunks/placement.ts'
import type { Host } from '../host.ts'
import { DAY_MS } from '../upkeep/expiry.ts'
import { holdingsOf } from './holdings.ts'
import { beyondShare, shareBytesOf } from './shortages.ts'

/**
 * A restore point that was taken on request stays for at least `ms`, unless its kind has more than
 * `countMax`.
 */
const REQUESTED = { ms: 7 * DAY_MS, countMax: 50 }
const SAVE_MS = 3_600_000

/**
 * Counts for how long this node has run since it first saw each point, and keeps that over a
 * restart. The count never exceeds the true age, whatever any wall clock has said.
 */
export class PointAges {
  readonly #host: Host
  #sinceMs: ReadonlyMap<string, number>
  #savedMs: number

  constructor(host: Host) {
    this.#host = host
    this.#savedMs = host.nowMs()
    this.#sinceMs = new Map(host.notes.points?.map(({ blob, ms }) => [blob, this.#savedMs - ms]))
  }

  observe(points: readonly Point[]): void {
    const { notes } = this.#host
    const nowMs = this.#host.nowMs()
    const present = points.map(({ blob }) => [blob, this.#sinceMs.get(blob) ?? nowMs] as const)
    // A node that is replaying its log does not see all restore points yet. So the ages of absent
    // ones are dropped only at the hourly save.
    const isDue = nowMs >= this.#savedMs + SAVE_MS
    this.#sinceMs = new Map(isDue ? present : [...this.#sinceMs, ...present])
    if (!isDue || present.length === 0) return
    this.#savedMs = nowMs
    notes.points = present.map(([blob, sinceMs]) => ({ blob, ms: Math.floor(nowMs - sinceMs) }))
  }

  readonly isYoung = ({ blob }: Point): boolean =>
    this.#host.nowMs() < (this.#sinceMs.get(blob) ?? Number.POSITIVE_INFINITY) + REQUESTED.ms
}

export function wantedOf(
  points: readonly Point[],
  schedule: string | null,
  isYoung: (point: Point) => boolean,
): Set<Point> {
  const tiers = parseRetention(schedule ?? '')
  const ofKind = (kind: string): Point[] =>
    points.filter(({ stored }) => stored && kindOfPoint(stored.reason) === kind)
  const scheduled = ofKind('scheduled')
  // Each kind has its own limit, so that the restore points of many deletes do not push out the one
  // that was taken before a migration.
  const requested = ['requested', 'confirmed', 'script'].flatMap((kind) =>
    ofKind(kind).slice(-REQUESTED.countMax),
  )
  if (tiers === null) return new Set([...scheduled, ...requested].filter(isYoung))
  const wanted = retained(scheduled, tiers, ({ stored }) => stored?.atMs ?? 0)
  const oldest = Math.min(...Array.from(wanted, ({ from }) => from))
  for (const one of requested) if (one.from > oldest || isYoung(one)) wanted.add(one)
  return wanted
}

/** Returns the numbers of the points that would go because of these settings. */
export async function planPoints(
  host: Host,
  { schedule, percent }: PointRequests['planPoints'][0],
): Promise<PointRequests['planPoints'][1]> {
  const { restorePoints, pointsPercent } = host.settings()
  const [points, layout] = await host.read(
    (catalog) => [catalog.points(), layoutOf(catalog, host)] as const,
  )
  const lost = (isYoung: boolean): Point[] => {
    const before = wantedOf(points, restorePoints, () => isYoung)
    const after = wantedOf(points, schedule ?? restorePoints, () => isYoung)
    return points.filter((one) => before.has(one) && !after.has(one))
  }
  const atOnce = lost(true)
  if (percent !== undefined && percent < pointsPercent) {
    const rest = points.filter((one) => one.stored && !atOnce.includes(one))
    atOnce.push(...beyondShare(rest, await holdingsOf(host, rest), shareBytesOf(layout, percent)))
  }
  const idsOf = (some: Point[]): number[] => some.flatMap(({ stored }) => stored?.id ?? [])
  return { atOnce: idsOf(atOnce), later: idsOf(lost(false).filter((one) => !atOnce.includes(one))) }
}
