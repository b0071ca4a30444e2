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
import type { BaseRecord, VolumeStore } from './store.ts'
import type { Term } from './term.ts'

export class Restorer {
  /** After `restore`, it has the files of the log. */
  readonly incoming: Incoming
  readonly #folder: VolumeFolder

  constructor(store: VolumeStore, folder: VolumeFolder) {
    this.incoming = new Incoming(store, folder.incoming)
    this.#folder = folder
  }

  restore(base: BaseRecord, signal: AbortSignal): Promise<LocalCopy> {
    const folder = this.#folder
    const { contents } = folder
    const beforeChanges = async (packs: readonly string[]): Promise<void> => {
      if (!contents.isEmpty || folder.checkpoint !== null)
        await this.incoming.fetch(base, packs, signal)
      folder.checkpoint = null
    }
    contents.close()
    return restore({ store: this.incoming, contents, signal, beforeChanges }, base)
  }

  /** Call it when the copy is no longer in use. `base` is the last one that it knew of. */
  async save(copy: LocalCopy, base: BaseRecord): Promise<void> {
    this.#folder.checkpoint = await encodeCheckpoint(copy, base)
  }

  /** Returns the saved checkpoint, if it has all changes that the cluster has stored. */
  async currentCheckpoint(store: VolumeStore, signal: AbortSignal): Promise<Checkpoint | null> {
    const bytes = this.#folder.checkpoint
    const base = bytes && (await store.base(signal))
    if (bytes === null || base === null) return null
    const checkpoint = await Checkpoint.decode(bytes)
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
}
