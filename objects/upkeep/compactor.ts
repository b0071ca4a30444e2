/**
 * Erases the deleted records of packs, and frees their space (docs/internals/packs.md).
 *
 * A *pack* is a file that holds many small chunks, each as one *record*. To *erase* a record is to
 * overwrite it with zeros. To *compact* a pack is to move its live records to another.
 */
import { InvariantError } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { StoreRecord } from '../../node/state/catalog/records.ts'
import type { OwnCopies } from '../chunks/own-copies.ts'
import type { Host } from '../host.ts'
import { BLOCK_BYTES, blocksOf, decodeRecord, INDEX_BLOCKS, isWhole } from '../packs/format.ts'
import type { Pack } from '../packs/pack-table.ts'
import type { PackWriter } from '../packs/pack-writer.ts'
import type { Throttle } from './throttle.ts'

/**
 * A pack is compacted while at least this share of it is free. The share depends on whether its
 * records are still being deleted (`busy`) or not (`quiet`), or the disk is `short` of space.
 */
const FREE_SHARE = { busy: 1 / 2, quiet: 1 / 5, short: 1 / 100 }
const QUIET_MS = 5000
/** A disk is short of space if less than `share` of it is free, within these bounds. */
const SHORT = { share: 0.02, bytesMin: 16 * 2 ** 20, bytesMax: 2 ** 31 }
/**
 * A disk also counts as short of space once the free blocks inside its packs amount to `fromShare`
 * of its free space. That lasts until `ms` after they have fallen below `untilShare`.
 */
const WASTE = { fromShare: 1 / 4, untilShare: 1 / 100, ms: 60_000 }
const STEP_BLOCKS = 256
/** A run ends after this time, so that a long compaction delays no erasure. */
const RUN_MS = 3000
const RETRY_MS = { min: 1000, max: 600_000 }

interface Progress {
  liveBlocks: number
  /** When a record of the pack was last deleted. */
  deletedMs: number
  failures: number
  retryMs: number
}

export class Compactor {
  readonly #host: Host
  readonly #own: OwnCopies
  readonly #throttle: Throttle
  readonly #progress = new WeakMap<Pack, Progress>()
  #shortUntilMs = Number.NEGATIVE_INFINITY

  constructor(host: Host, own: OwnCopies, throttle: Throttle) {
    this.#host = host
    this.#own = own
    this.#throttle = throttle
  }

  /** Calls must not overlap. */
  async run({ id }: Pick<StoreRecord, 'id'>): Promise<void> {
    const host = this.#host
    const own = this.#own
    if (own.disk.space === null || own.disk.fault !== null) return
    const writer = await own.packsOf(id).loaded()
    const { table } = writer.reader
    this.#judgeRoom(writer)
    const due = (): Pack[] => table.packs.filter((pack) => this.#isDue(writer, pack))
    // Each refused write leaves an empty pack in the table, which has no file.
    const freeing = this.#isShort ? due().filter(({ rowCount }) => rowCount > 0) : []
    own.freeingBytes =
      BLOCK_BYTES * freeing.reduce((sum, one) => sum + one.blocks - one.liveBlocks, 0)
    // The emptiest packs go first, because they free the space that the work on the others needs.
    for (const pack of emptiestFirst(table.packs.filter((one) => !writer.isSettled(one))))
      await this.#attempt(pack, () => writer.settle(pack))
    const endMs = host.nowMs() + RUN_MS
    for (const pack of emptiestFirst(due())) {
      while (host.nowMs() < endMs && table.has(pack) && this.#isDue(writer, pack))
        await this.#attempt(pack, () => this.#step(writer, pack))
    }
  }

  get #isShort(): boolean {
    return this.#host.nowMs() < this.#shortUntilMs
  }

  #judgeRoom(writer: PackWriter): void {
    const { sizeBytes = 0, roomBytes = 0 } = this.#own.disk.space ?? {}
    const littleBytes = Math.min(SHORT.bytesMax, Math.max(SHORT.bytesMin, SHORT.share * sizeBytes))
    const wastedBlocks = writer.reader.table.packs.reduce(
      (sum, pack) => sum + Math.max(0, pack.blocks - INDEX_BLOCKS - pack.liveBlocks),
      0,
    )
    const share = this.#isShort ? WASTE.untilShare : WASTE.fromShare
    if (roomBytes < littleBytes || wastedBlocks * BLOCK_BYTES >= share * roomBytes)
      this.#shortUntilMs = this.#host.nowMs() + WASTE.ms
  }

  #isDue(writer: PackWriter, pack: Pack): boolean {
    const { deletedMs, retryMs } = this.#progressOf(pack)
    const nowMs = this.#host.nowMs()
    if (pack.isDoubted || nowMs < retryMs) return false
    const pace = this.#isShort ? 'short' : nowMs < deletedMs + QUIET_MS ? 'busy' : 'quiet'
    // The index of a closed pack counts as free, so that tiny packs are merged.
    const blocks = pack.blocks - (writer.isOpen(pack) ? INDEX_BLOCKS : 0)
    return blocks > 0 && blocks - pack.liveBlocks >= FREE_SHARE[pace] * blocks
  }

  #progressOf(pack: Pack): Progress {
    const { liveBlocks } = pack
    const nowMs = this.#host.nowMs()
    const known = this.#progress.getOrInsert(pack, {
      liveBlocks,
      deletedMs: nowMs,
      failures: 0,
      retryMs: 0,
    })
    if (liveBlocks < known.liveBlocks) Object.assign(known, { deletedMs: nowMs, retryMs: 0 })
    known.liveBlocks = liveBlocks
    return known
  }

  /** A pack that fails holds up no other. */
  async #attempt(pack: Pack, work: () => Promise<void>): Promise<void> {
    const host = this.#host
    const progress = this.#progressOf(pack)
    if (host.nowMs() < progress.retryMs) return
    await host.sleep(0)
    await work().catch((error: NodeJS.ErrnoException) => {
      // Somebody has deleted the pack, and perhaps others, so repair compares the whole disk.
      if (error.code === 'ENOENT' && pack.liveBlocks > 0) this.#own.comparedGeneration = -1
      if (error instanceof InvariantError) throw error
      host.warn('compaction will try again', error.message)
      const pauseMs = Math.min(RETRY_MS.max, RETRY_MS.min * 2 ** progress.failures++)
      progress.retryMs = host.nowMs() + pauseMs
    })
  }

  /** Moves the last records of the pack, and cuts them off. */
  async #step(writer: PackWriter, pack: Pack): Promise<void> {
    await writer.close(pack)
    const { reader } = writer
    const { places } = pack
    const progress = this.#progressOf(pack)
    const last = places.at(-1)
    if (last === undefined) return writer.settle(pack)
    // After a failure only one record is moved, because a nearly full disk may still have space for
    // one.
    const start = Math.max(0, last.block - (progress.failures > 0 ? 0 : STEP_BLOCKS))
    const bytes = await reader
      .readBlocks(pack, { start, end: blocksOf(last).end })
      .catch((error) => {
        // Only the last record is reported as suspect. After a failure each step reads just one
        // record, so the unreadable one is soon the last.
        this.#own.suspect(last.name)
        throw error
      })
    const moved = places
      .filter((place) => place.block >= start && reader.table.isCurrent(place))
      .map((from) => {
        const rest = bytes.subarray((from.block - start) * BLOCK_BYTES)
        const record = decodeRecord(pack.id, from.block, rest)
        if (isWhole(record)) return { ...record, pieces: [record.bytes], from }
        this.#own.suspect(from.name)
        throw new Error(`chunk ${from.name} is damaged in ${reader.pathOf(pack)}; check this disk`)
      })
    mark('compactor: records are moved')
    await Promise.all(moved.map((record) => writer.append(record, 'all')))
    progress.liveBlocks = pack.liveBlocks
    await writer.settle(pack)
    await this.#throttle.take(bytes.length)
  }
}

function emptiestFirst(packs: Pack[]): Pack[] {
  return packs.sort((a, b) => a.liveBlocks / a.blocks - b.liveBlocks / b.blocks)
}
