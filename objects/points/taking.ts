/** Takes restore points, on request and by the schedule. */
import { parseRetention } from '../../base/retention.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { KEYS, type Point } from '../../node/state/catalog/records.ts'
import { type PointInfo, RENEW_MS } from '../../protocol/points.ts'
import { errorOfOutcome, OutdatedError } from '../errors.ts'
import { propose } from '../host.ts'
import { encodeIndex, framedSize } from '../segments/segment-index.ts'
import type { ObjectStore } from '../store.ts'
import { changePoint, pointGone } from './changing.ts'
import { SegmentWriter } from './segment-writer.ts'

const RETRY_MS_MAX = 300_000
const FIRST_POINT_MS = 60_000
/**
 * The most attempts to take a restore point. One fails if the previous restore point, whose
 * segments it reuses, is removed meanwhile.
 */
const ATTEMPTS_MAX = 3

export function storedPoints(catalog: Catalog): (PointInfo & NonNullable<Point['stored']>)[] {
  return catalog
    .points()
    .flatMap(({ blob, stored }) =>
      stored ? { ...stored, blob, size: stored.snapshotBytes ?? stored.size } : [],
    )
}

/**
 * `keys` is the result of `Host.keysFingerprint` from before the call. If the keys change in
 * between, the schedule merely takes one restore point too many.
 */
export async function takePoint(store: ObjectStore, reason: string, keys = ''): Promise<PointInfo> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await attemptPoint(store, reason, keys)
    } catch (error) {
      if (!(error instanceof OutdatedError) || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

async function attemptPoint(store: ObjectStore, reason: string, keys: string): Promise<PointInfo> {
  const { host, transfers } = store
  const point = host.randomId()
  const renew = (): Promise<void> => changePoint(host, { type: 'renewPoint', point, isTaken: true })
  async function* renewing<Piece>(pieces: AsyncIterable<Piece>): AsyncGenerator<Piece> {
    let dueMs = 0
    for await (const piece of pieces) {
      if (host.nowMs() >= dueMs) dueMs = await renew().then(() => host.nowMs() + RENEW_MS)
      yield piece
    }
  }
  try {
    await changePoint(host, { type: 'beginPoint', point, store: host.randomId() })
    await host.catchUp()
    const atMs = host.wallClockMs()
    const facts = await host.read((catalog) => ({
      objects: catalog.counter(KEYS.usage('')).count,
      fingerprint: fingerprintOf(catalog, keys),
    }))
    const state = await host.openTables()
    const index = await new SegmentWriter(store, point)
      .write({ ...state, spans: renewing(state.spans) })
      .finally(state.close)
    const bytes = encodeIndex(index)
    const sizes = { size: bytes.length, snapshotBytes: framedSize(index.segments) }
    const summary = { ...facts, atMs, reason, ...sizes }
    await transfers.write(point, [bytes], ({ blob }) =>
      changePoint(host, { type: 'storePoint', blob, summary }),
    )
  } catch (error) {
    // If this fails too, the point expires.
    await propose(host, { type: 'removePoint', point }).catch(() => {})
    throw error
  }
  await host.catchUp()
  const taken = (await host.read(storedPoints)).find(({ blob }) => blob === point)
  if (taken === undefined) throw pointGone()
  return taken
}

function fingerprintOf(catalog: Catalog, keys: string): string {
  return `${catalog.counter(KEYS.fileChanges).count} ${keys}`
}

/** On the leader, takes a point in each period in which keys or files have changed. */
export class PointSchedule {
  readonly #store: ObjectStore
  /** When this node last looked for changes, or started. */
  #lookedMs: number
  /** Whether that look has found or taken a scheduled point, or has failed. */
  #hasLooked = false
  #isRunning = false

  constructor(store: ObjectStore) {
    this.#store = store
    this.#lookedMs = store.host.nowMs()
  }

  /** Call it about once a second. It never rejects. */
  async run(): Promise<void> {
    const { host } = this.#store
    if (this.#isRunning || !host.view().isLeader) return
    const tiers = parseRetention(host.settings().restorePoints ?? '')
    if (tiers === null) return
    const everyMs = Math.min(...tiers.map((one) => one.everyMs))
    this.#isRunning = true
    await this.#takeIfDue(everyMs).catch(({ message }: Error) => {
      this.#lookedMs = host.nowMs() - Math.max(0, everyMs - RETRY_MS_MAX)
      this.#hasLooked = true
      host.warn('no restore point could be taken', message)
    })
    this.#isRunning = false
  }

  async #takeIfDue(everyMs: number): Promise<void> {
    const { host } = this.#store
    const isEarly = host.nowMs() < this.#lookedMs + everyMs
    if (isEarly && this.#hasLooked) return
    const newest = async () =>
      (await host.read(storedPoints)).findLast(({ reason }) => reason === '')
    const last = await newest()
    // A restart does not postpone the next point.
    const isDue =
      last === undefined
        ? host.nowMs() >=
          this.#lookedMs + Math.min(everyMs, host.settings().firstPointMs ?? FIRST_POINT_MS)
        : Math.abs(host.wallClockMs() - last.atMs) >= everyMs
    if (!isDue) return
    this.#lookedMs = host.nowMs()
    const keys = await host.keysFingerprint()
    const known = (await newest())?.fingerprint
    const isNew = await host.read((catalog) =>
      known === undefined
        ? keys !== '' || catalog.has(KEYS.buckets)
        : known !== fingerprintOf(catalog, keys),
    )
    this.#hasLooked = isNew || last !== undefined
    // A full state has a small reserve, which is kept for the restore point that an undo takes
    // first.
    if (isNew && host.stateRoom().freeBytes <= 0) throw errorOfOutcome('catalog-full')
    if (isNew) await takePoint(this.#store, '', keys)
  }
}
