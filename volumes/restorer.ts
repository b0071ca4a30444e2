/**
 * Brings a machine's copy to the cluster's base, or the cluster to that copy if only the copy is
 * whole. No local byte changes until all that replaces it is on the local disk.
 */
import type { LocalCopy } from './copy/local-copy.ts'
import type { VolumeFolder } from './folder.ts'
import { writeBase } from './log/base-writer.ts'
import { Checkpoint, encodeCheckpoint } from './log/checkpoint.ts'
import { Incoming } from './log/incoming.ts'
import { restore } from './log/restore.ts'
import { type BaseRecord, Outdated, type VolumeStore } from './store.ts'
import type { Term } from './term.ts'

export class Restorer {
  /** After `restore`, it has the files of the log. */
  readonly incoming: Incoming
  readonly #store: VolumeStore
  readonly #folder: VolumeFolder
  readonly #clusterId: string

  constructor(store: VolumeStore, folder: VolumeFolder, clusterId: string) {
    this.incoming = new Incoming(store, folder.incoming)
    this.#store = store
    this.#folder = folder
    this.#clusterId = clusterId
  }

  restore(base: BaseRecord, signal: AbortSignal): Promise<LocalCopy> {
    const folder = this.#folder
    const { contents } = folder
    const beforeChanges = async (packs: readonly string[]): Promise<void> => {
      const checkpoint = await this.#checkpoint()
      if (contents.isEmpty && checkpoint === null) return
      const log = await this.#store.at(base.generation).log(signal)
      if (checkpoint?.exceeds(base, log, this.#clusterId))
        throw new Outdated('the log lacks its last batches')
      await this.incoming.fetch(base, log, packs, signal)
      folder.checkpoint = null
    }
    contents.close()
    return restore({ store: this.incoming, contents, signal, beforeChanges }, base)
  }

  /** Call it when the copy is no longer in use. `term` is given if it was the primary. */
  async save(copy: LocalCopy, base: BaseRecord, term?: number): Promise<void> {
    this.#folder.checkpoint = await encodeCheckpoint(copy, {
      clusterId: this.#clusterId,
      base,
      term,
    })
  }

  /** Returns the saved checkpoint, if it has all changes that the cluster has stored. */
  async currentCheckpoint(store: VolumeStore, signal: AbortSignal): Promise<Checkpoint | null> {
    const checkpoint = await this.#checkpoint()
    const base = checkpoint && (await store.base(signal))
    if (checkpoint === null || base === null) return null
    return checkpoint.covers(base, await store.at(base.generation).log(signal)) ? checkpoint : null
  }

  /** Stores the whole copy as a new base. Returns null if the copy is not current. */
  async repair(term: Term): Promise<{ copy: LocalCopy; base: BaseRecord } | null> {
    const { store, ended } = term
    const checkpoint = await this.currentCheckpoint(store, ended)
    const last = await store.base(ended)
    if (checkpoint === null || last === null || (last.generation ?? 0) !== store.generation)
      return null
    const copy = await checkpoint.open(this.#folder.contents, ended)
    await store.renewBucket(ended)
    // A deposed primary's copy has more than the log, so no replica may take this base for its own.
    copy.sequence++
    const log = { cut: () => copy.sequence, stored: async () => {} }
    const { base } = await writeBase({ term, copy, log }, last)
    this.#folder.checkpoint = null
    await this.incoming.clear()
    return { copy, base }
  }

  /** A damaged checkpoint counts as none, because the cluster may well have the whole volume. */
  async #checkpoint(): Promise<Checkpoint | null> {
    const bytes = this.#folder.checkpoint
    return bytes && Checkpoint.decode(bytes).catch(() => null)
  }
}
