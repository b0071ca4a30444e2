/** Deletes this node's files of the blobs that the catalog no longer knows. */
import { mark } from '../../base/pure/marks.ts'
import { BATCH_MAX } from '../catalog/changes.ts'
import type { StoreRecord } from '../catalog/records.ts'
import type { Copies } from '../chunks/copies.ts'
import type { Host } from '../host.ts'
import { PAUSE_MS_PER_CHUNK } from './repair.ts'

/** The leader frees garbage within this time after it has asked about it. */
const FREEING_MS = 5000

export class Sweeper {
  readonly #host: Host
  readonly #copies: Copies
  #sweptAllMs = Number.NEGATIVE_INFINITY

  constructor(host: Host, copies: Copies) {
    this.#host = host
    this.#copies = copies
  }

  async run({ id, isHeld }: StoreRecord): Promise<void> {
    const [host, { own }] = [this.#host, this.#copies]
    if (own.disk.fault !== null) return
    if (host.stateRoom().isLogFull) return this.#sweepAll(id)
    for (const names = isHeld ? [] : [...own.unlisted.keys()]; names.length > 0; ) {
      const page = names.splice(0, BATCH_MAX)
      const unknown = await host.read((catalog) => page.filter((name) => !catalog.knowsChunk(name)))
      await this.#sweep(id, host.view().self, unknown)
      await host.sleep((page.length - unknown.length) * PAUSE_MS_PER_CHUNK)
    }
  }

  /**
   * A node whose log is full never learns of deletes, although they would make the room that it
   * needs. So it asks the leader about all its files.
   */
  async #sweepAll(store: string): Promise<void> {
    const [host, copies] = [this.#host, this.#copies]
    const [{ leader }, startMs] = [host.view(), host.nowMs()]
    if (leader === undefined || this.#sweptAllMs > copies.collectedMs + FREEING_MS) return
    for await (const [, names] of copies.own.shards(store)) {
      await host.sleep(names.length * PAUSE_MS_PER_CHUNK)
      while (names.length > 0) await this.#sweep(store, leader, names.splice(0, BATCH_MAX))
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
