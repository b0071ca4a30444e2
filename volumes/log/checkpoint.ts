/**
 * A *checkpoint* has what a local copy keeps only in memory: its folders, its attributes and the
 * checksums of its blocks. With it, the next start goes on where the copy has stopped, and the copy
 * can repair a cluster that has lost a part of the volume. It has the form of a manifest, with
 * checksums in place of spans.
 */

import { BLOCK_BYTES, type Contents } from '../copy/contents.ts'
import { PIECE_BYTES, pieceAt, type SavedDirty } from '../copy/dirty.ts'
import { LocalCopy } from '../copy/local-copy.ts'
import { isFile } from '../copy/tree.ts'
import type { BaseRecord, LogEntry, VolumeStore } from '../store.ts'
import { Turns } from '../turns.ts'
import {
  capture,
  decodeManifest,
  encodeManifest,
  type Header,
  type Manifest,
  treeOf,
} from './manifest.ts'
import { hasBatch } from './replay.ts'

/** Where a copy has got its state. */
export interface Origin {
  /** A restored or recovered cluster has another id. */
  readonly clusterId: string
  /**
   * The last base that the copy has read. If it was the primary, it has all bases of its term too.
   */
  readonly base: Pick<BaseRecord, 'generation' | 'file'>
  readonly term?: number | undefined
}

/** `mark` is set if the copy holds exactly the batches up to `sequence`. */
type Position = Origin & Pick<LocalCopy, 'sequence' | 'mark'>
type Content = readonly [sums: readonly [number, number][], dirty: SavedDirty | null]

export function encodeCheckpoint(copy: LocalCopy, origin: Origin): Promise<Buffer> {
  const { rows, files } = capture(copy.tree)
  // The number of a batch that was never stored will be given to other changes.
  const mark = copy.reach <= copy.sequence ? copy.mark : null
  for (const [id, attributes] of files)
    rows.push(JSON.stringify([attributes, [copy.contents.sumsOf(id), mark && copy.dirty.save(id)]]))
  const header: Header & Position = {
    ...origin,
    nextId: copy.tree.nextId,
    packs: [],
    sequence: copy.sequence,
    mark,
  }
  return encodeManifest(header, rows)
}

export class Checkpoint {
  readonly #manifest: Manifest & Position

  static async decode(bytes: Buffer): Promise<Checkpoint> {
    return new Checkpoint((await decodeManifest(bytes)) as Manifest & Position)
  }

  private constructor(manifest: Manifest & Position) {
    this.#manifest = manifest
  }

  /** Whether the copy has all changes that the cluster has stored. */
  covers(base: BaseRecord, log: readonly LogEntry[]): boolean {
    const { base: own, term, sequence } = this.#manifest
    const isKnown = base.file === own.file || base.file.startsWith(`manifests/${term}-`)
    // An undo uses an earlier manifest again.
    const isSameLog = (base.generation ?? 0) === (own.generation ?? 0)
    return isKnown && isSameLog && sequence >= (log.at(-1) ?? base).sequence
  }

  /** Whether this same cluster has lost the end of the log that the copy holds. */
  exceeds(base: BaseRecord, log: readonly LogEntry[], clusterId: string): boolean {
    const own = this.#manifest
    const isLonger = own.sequence > (log.at(-1) ?? base).sequence
    return isLonger && own.clusterId === clusterId && this.covers(base, log)
  }

  /** Whether the copy holds a beginning of this log, and nothing else. */
  async leadsInto(
    base: BaseRecord,
    store: VolumeStore,
    clusterId: string,
    signal: AbortSignal,
  ): Promise<boolean> {
    const own = this.#manifest
    const isSameLog = own.clusterId === clusterId && (own.base.generation ?? 0) === store.generation
    if (!own.mark || !isSameLog || own.sequence <= base.sequence) return false
    const { entries } = await store.logPage(own.sequence, signal)
    return hasBatch(entries, own, (file) => store.read(file, signal))
  }

  /** Reads all local files, and rejects if one has changed. It changes none. */
  async open(contents: Contents, signal: AbortSignal): Promise<LocalCopy> {
    const turns = new Turns(signal)
    const { sequence, mark } = this.#manifest
    const copy = new LocalCopy(await treeOf(this.#manifest, turns), contents, sequence)
    copy.mark = mark
    for (const [[id], content] of this.#manifest.rows()) {
      const inode = copy.tree.get(id)
      if (!isFile(inode)) continue
      const [sums, dirty] = content as unknown as Content
      contents.expect(id, sums)
      if (dirty !== null) copy.dirty.load(id, dirty)
      // A power cut may have left old bytes where the file should have zeros.
      const pieces = contents.mayHave(inode)
        ? Array(Math.ceil(inode.size / PIECE_BYTES)).keys()
        : new Set(sums.map(([block]) => pieceAt(block * BLOCK_BYTES)))
      for (const piece of pieces) {
        contents.read(inode, piece * PIECE_BYTES, PIECE_BYTES)
        if (turns.isDue) await turns.next()
      }
    }
    return copy
  }
}
