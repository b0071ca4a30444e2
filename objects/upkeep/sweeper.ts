/** Deletes this node's files of the blobs that the catalog no longer knows. */
import { mark } from '../../base/pure/marks.ts'
import { isRetained } from '../../node/state/catalog/fallbacks.ts'
import type { StoreRecord } from '../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import type { Copies } from '../chunks/copies.ts'
import type { Host } from '../host.ts'
import { DAY_MS } from './expiry.ts'
import { PAUSE_MS_PER_CHUNK } from './repair.ts'

/**
 * The leader frees garbage within this time after it has asked the members whether they still read
 * those blobs.
 */
const FREEING_MS = 5000
/**
 * After a restore, unknown files are kept this long, because an old disk may have the only copy of
 * files that are newer than the backup.
 */
export const KEEPING_MS = 7 * DAY_MS
const SAVE_MS = 3_600_000

export class Sweeper {
  readonly #host: Host
  readonly #copies: Copies
  #sweptAllMs = Number.NEGATIVE_INFINITY
  #savedMs: number
  #isKeeping = false

  constructor(host: Host, copies: Copies) {
    this.#host = host
    this.#copies = copies
    this.#savedMs = host.nowMs()
  }

  async run({ id, isHeld, keepsFound = false }: StoreRecord): Promise<void> {
    const host = this.#host
    const { own } = this.#copies
    if (own.disk.fault !== null) return
    this.#isKeeping = keepsFound && this.#keptMs() < KEEPING_MS
    if (host.stateRoom().isLogFull) return this.#sweepAll(id)
    for (const names = isHeld ? [] : [...own.unlisted.keys()]; names.length > 0;) {
      const page = names.splice(0, BATCH_MAX)
      const { self } = host.view()
      const unknown = await host.read((catalog) =>
        page.filter(
          (name) =>
            !catalog.knowsChunk(name) && !this.#keeps(name) && !isRetained(catalog, name, self),
        ),
      )
      await this.#sweep(id, self, unknown)
      await host.sleep((page.length - unknown.length) * PAUSE_MS_PER_CHUNK)
    }
  }

  /** Counts this member's running time, so that neither downtime nor a wrong clock shortens it. */
  #keptMs(): number {
    const { notes } = this.#host
    const { self: member } = this.#host.view()
    const nowMs = this.#host.nowMs()
    const savedMs = notes.keeping?.member === member ? notes.keeping.ms : 0
    if (savedMs >= KEEPING_MS || nowMs < this.#savedMs + SAVE_MS) return savedMs
    notes.keeping = { member, ms: Math.floor(savedMs + nowMs - this.#savedMs) }
    this.#savedMs = nowMs
    return notes.keeping.ms
  }

  #keeps(name: string): boolean {
    return this.#isKeeping && this.#copies.own.found.has(name)
  }

  /**
   * A node whose log disk is full cannot apply deletes, although they would free the space that it
   * needs. So it asks the leader which of its files are still in use. The stand-by of an only voter
   * does not: if that voter were lost, the stand-by's catalog would still name the versions that it
   * had deleted (rule 66).
   */
  async #sweepAll(store: string): Promise<void> {
    const host = this.#host
    const copies = this.#copies
    const { leader, members } = host.view()
    const startMs = host.nowMs()
    if (members.filter(({ isVoter }) => isVoter).length === 1 && leader !== host.view().self) return
    if (leader === undefined || this.#sweptAllMs > copies.collectedMs + FREEING_MS) return
    for await (const [, names] of copies.own.shards(store)) {
      await host.sleep(names.length * PAUSE_MS_PER_CHUNK)
      while (names.length > 0)
        await this.#sweep(
          store,
          leader,
          names.splice(0, BATCH_MAX).filter((one) => !this.#keeps(one)),
        )
    }
    this.#sweptAllMs = startMs
  }

  async #sweep(store: string, judge: number, names: readonly string[]): Promise<void> {
    for (const name of names.length === 0 ? [] : await this.#copies.unknownTo(judge, names)) {
      mark('sweeper: the file of an unknown blob is deleted')
      await this.#copies.own.remove({ store, name })
    }
  }
}
