/** Measures what the removal of restore points would free, and chooses as few as are enough. */

import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { isNamedBy } from '../../node/state/catalog/points.ts'
import { BLOB_CHUNKS_MAX, type Point } from '../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { kindOfPoint } from '../../protocol/points.ts'
import type { Host } from '../host.ts'

/**
 * The least bytes of state that a row takes: that of a chunk, and that of a restore point or of a
 * deleted blob that one keeps.
 */
const ROW_BYTES = { chunk: 82, blob: 68 }

export interface Amount {
  /** The size of one copy. */
  bytes: number
  stateBytes: number
  /** The size of the copies on each member. */
  readonly on: Map<number, number>
}

/** The blobs that exactly these restore points keep. They are freed when all of those are gone. */
export interface Holding extends Amount {
  readonly points: ReadonlySet<Point>
}

export async function holdingsOf(host: Host, points: readonly Point[]): Promise<Holding[]> {
  const holdings = new Map<string, Holding>()
  const add = (catalog: Catalog, blob: string, naming: readonly Point[]): void => {
    const key = `${naming.map(({ from }) => from)}`
    const holding = holdings.getOrInsertComputed(key, () => ({
      ...sumOf([]),
      points: new Set(naming),
    }))
    holding.stateBytes += ROW_BYTES.blob
    for (const { size, holders } of catalog.chunks(blob, '', BLOB_CHUNKS_MAX)) {
      holding.bytes += size
      holding.stateBytes += ROW_BYTES.chunk
      for (const one of holders) holding.on.set(one, (holding.on.get(one) ?? 0) + size)
    }
  }
  for (const point of points) await host.read((catalog) => add(catalog, point.blob, [point]))
  for (let after: string | undefined = ''; after !== undefined; await host.sleep(0)) {
    const from: string = after
    after = await host.read((catalog) => {
      const page = catalog.keptBlobs(from, BATCH_MAX)
      for (const [blob, kept] of page) {
        const naming = points.filter((one) => isNamedBy([one], kept))
        add(catalog, blob, naming)
      }
      return page[BATCH_MAX - 1]?.[0]
    })
  }
  return [...holdings.values()]
}

export function sumOf(holdings: readonly Holding[]): Amount {
  const sum: Amount = { bytes: 0, stateBytes: 0, on: new Map() }
  for (const { bytes, stateBytes, on } of holdings) {
    sum.bytes += bytes
    sum.stateBytes += stateBytes
    for (const [member, size] of on) sum.on.set(member, (sum.on.get(member) ?? 0) + size)
  }
  return sum
}

/**
 * Returns a minimal set of restore points whose removal frees enough, or none if even all together
 * free too little. It prefers to keep the later ones of `points`. Those that were taken before a
 * script's delete are given up first, unless one is the latest of all.
 *
 * Example: P1 and P4 keep nothing, and P2 and P3 both keep a deleted film. P2 and P3 are returned.
 */
export function fewestOf(
  points: readonly Point[],
  holdings: readonly Holding[],
  isEnough: (freed: Amount) => boolean,
): Point[] {
  if (!isEnough(sumOf(holdings))) return []
  const needed: Point[] = []
  let freed = holdings
  const isCheap = (one: Point): number =>
    Number(one !== points.at(-1) && kindOfPoint(one.stored?.reason ?? '') === 'script')
  for (const point of points.toReversed().sort((a, b) => isCheap(a) - isCheap(b))) {
    const rest = freed.filter((one) => !one.points.has(point))
    if (isEnough(sumOf(rest))) freed = rest
    else needed.unshift(point)
  }
  return needed
}
