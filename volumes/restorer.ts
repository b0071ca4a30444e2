/**
 * Brings a machine's copy to the cluster's base, or the cluster to that copy if only the copy is
 * whole. No local byte changes until all that replaces it is on the local disk.
 */

import type { LocalCopy } from './copy/local-copy.ts'
import { isFile } from './copy/tree.ts'
import type { VolumeFolder } from './folder.ts'
import { writeBase } from './log/base-writer.ts'
import { Checkpoint, encodeCheckpoint } from './log/checkpoint.ts'
import { Incoming } from './log/incoming.ts'
import { hasAllParts, readableParts } from './log/readable.ts'
import { type FileSource, restore } from './log/restore.ts'
import type { Room } from './room.ts'
import { type BaseRecord, Outdated, type VolumeStore } from './store.ts'
import type { Term } from './term.ts'
import { Turns } from './turns.ts'

export class Restorer {
  /** After `restore`, it has the files of the log. */
  readonly incoming: Incoming
  readonly #store: VolumeStore
  readonly #folder: VolumeFolder
  readonly #clusterId: string

  constructor(store: VolumeStore, folder: VolumeFolder, clusterId: string, room: Room) {
    const read: FileSource['read'] = (file, signal) =>
      room.require(signal).then(() => store.read(file, signal))
    this.incoming = new Incoming({ bucket: store.bucket, read }, folder.incoming)
    this.#store = store
    this.#folder = folder
    this.#clusterId = clusterId
  }

  /** Returns the copy as this machine has left it, if the log goes on from there. */
  async resume(base: BaseRecord, signal: AbortSignal): Promise<LocalCopy | null> {
    const { contents } = this.#folder
    const checkpoint = await this.#checkpoint()
    const store = this.#store.at(base.generation)
    if (!(await checkpoint?.leadsInto(base, store, this.#clusterId, signal))) return null
    // Without the manifest, all must be stored again. Only `repair` can start anew after a crash.
    if (!(await store.primary(signal)) && !(await readableParts(store, signal)).has(base.file))
      return null
    contents.reset()
    const copy = await checkpoint?.open(contents, signal).catch(() => signal.throwIfAborted())
    if (!copy) return null
    const files = new Map([...copy.tree.inodes].filter(([, one]) => isFile(one) && one.size > 0))
    // The files of `--local` are not in the checkpoint, and a successor may use their numbers.
    contents.removeAllBut((id) => files.has(id))
    const turns = new Turns(signal)
    for (const inode of files.values()) {
      contents.adopt(inode, true)
      if (turns.isDue) await turns.next()
    }
    // Up to here a stop leaves the checkpoint true, and a repair may need it.
    this.#folder.checkpoint = null
    return copy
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
    contents.reset()
    return restore({ store: this.incoming, contents, signal, beforeChanges }, base)
  }

  /** Whether the copy could not repair the cluster, and the cluster is whole without it. */
  async isNeedless(base: BaseRecord, signal: AbortSignal): Promise<boolean> {
    const store = this.#store.at(base.generation)
    return !(await this.currentCheckpoint(store, signal)) && hasAllParts(store, base, signal)
  }

  /** Removes the copy, so that the next restore needs no room for its files twice. */
  async discard(): Promise<void> {
    this.#folder.checkpoint = null
    this.#folder.contents.removeAllBut(() => false)
    await this.incoming.clear()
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
    copy.mark = null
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
