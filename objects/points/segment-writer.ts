/**
 * Stores the segments of a new restore point. A segment of the previous one is reused only after as
 * many members have read it as a write would need, so a lost segment is never inherited.
 */
import { inParallel } from '../../base/in-parallel.ts'
import { chunkName } from '../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { CopyCheck } from '../chunks/copy-check.ts'
import { ObjectError, OutdatedError } from '../errors.ts'
import { propose, type StateStream } from '../host.ts'
import { cutSegments, cuttingFor } from '../segments/cutter.ts'
import { PARALLEL_SEGMENTS, type Segment, type SegmentIndex } from '../segments/segment-index.ts'
import type { ObjectStore } from '../store.ts'
import { changePoint, pointGone } from './changing.ts'
import { readIndex } from './reading.ts'

export class SegmentWriter {
  readonly #store: ObjectStore
  readonly #point: string
  readonly #check: CopyCheck

  constructor(store: ObjectStore, point: string) {
    this.#store = store
    this.#point = point
    this.#check = new CopyCheck(store, (layout, holders) => layout.isEnough(holders))
  }

  /** Throws OutdatedError if the newest point was removed meanwhile. */
  async write(state: Pick<StateStream, 'spans' | 'estimatedBytes'>): Promise<SegmentIndex> {
    const base = await this.#newestIndex()
    const cutting = cuttingFor(state.estimatedBytes, base?.cutting, this.#point)
    const known = new Map(base?.segments.map(({ hash, id }) => [hash, id]))
    const segments: Segment[] = []
    const shared = new Set<string>()
    const before = cutting === base?.cutting ? base.segments : []
    for await (const batch of cutSegments(state.spans, cutting, before)) {
      const start = segments.length
      await inParallel(batch.entries(), PARALLEL_SEGMENTS, async ([at, { content, ...entry }]) => {
        let id = known.get(entry.hash)
        if (id !== undefined && (await this.#check.isDurable(chunkName(id, 0)))) shared.add(id)
        else id = await this.#add(content)
        segments[start + at] = { ...entry, id }
      })
    }
    await this.#share([...shared])
    return { cutting, segments }
  }

  /**
   * Returns the index of the newest restore point, or null if there is none or it is unreadable.
   */
  async #newestIndex(): Promise<SegmentIndex | null> {
    const points = await this.#store.host.read((catalog) => catalog.points())
    const newest = points.findLast(({ stored }) => stored?.snapshotBytes)
    if (!newest?.stored) return null
    return readIndex(this.#store, { blob: newest.blob, size: newest.stored.size }).catch(
      (error) => {
        if (error instanceof ObjectError) return null
        throw error
      },
    )
  }

  /**
   * Records the reused segments. It runs once at the end, because each log entry costs every member
   * an fsync.
   */
  async #share(ids: string[]): Promise<void> {
    const { host } = this.#store
    const point = this.#point
    while (ids.length > 0) {
      const blobs = ids.splice(0, BATCH_MAX)
      if ((await propose(host, { type: 'shareSegments', point, blobs })) === 'done') continue
      await host.catchUp()
      if ((await host.read((catalog) => catalog.point(point))) === null) throw pointGone()
      throw new OutdatedError(
        'ServiceUnavailable',
        'the previous restore point was removed meanwhile; try again',
      )
    }
  }

  /**
   * Stores a new segment. Its catalog rows are themselves part of the next snapshot. With random
   * ids they would be scattered over the catalog, and each would change another segment, without
   * end. A common prefix keeps them together. Placement hashes the first eight digits of an id, so
   * two of those stay random.
   */
  async #add(content: Uint8Array): Promise<string> {
    const { host, transfers } = this.#store
    const point = this.#point
    const id = `000${point.slice(-3)}${host.randomId().slice(6)}`
    await transfers.write(id, [content], ({ blob }) =>
      changePoint(host, { type: 'storeSegment', point, blob, size: content.length }),
    )
    return id
  }
}
