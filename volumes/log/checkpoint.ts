/**
 * A *checkpoint* has what a local copy keeps only in memory: its folders, its attributes and the
 * checksums of its blocks. With it, the copy can repair a cluster that has lost a part of the
 * volume. It has the form of a manifest, with checksums in place of pieces.
 */
import { BLOCK_BYTES, type Contents } from '../copy/contents.ts'
import { LocalCopy } from '../copy/local-copy.ts'
import { isFile } from '../copy/tree.ts'
import type { BaseRecord, LogEntry } from '../store.ts'
import { Turns } from '../turns.ts'
import {
  capture,
  decodeManifest,
  encodeManifest,
  type Header,
  type Manifest,
  treeOf,
} from './manifest.ts'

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

type Position = Origin & { readonly sequence: number }

export function encodeCheckpoint(copy: LocalCopy, origin: Origin): Promise<Buffer> {
  const { rows, files } = capture(copy.tree)
  for (const [id, attributes] of files)
    rows.push(JSON.stringify([attributes, copy.contents.sumsOf(id)]))
  const header: Header & Position = {
    ...origin,
    nextId: copy.tree.nextId,
    packs: [],
    sequence: copy.sequence,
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

  /** Reads all local files, and rejects if one has changed. */
  async open(contents: Contents, signal: AbortSignal): Promise<LocalCopy> {
    const turns = new Turns(signal)
    const tree = await treeOf(this.#manifest, turns)
    for (const [[id], content] of this.#manifest.rows()) {
      const inode = tree.get(id)
      if (!isFile(inode)) continue
      const sums = content as unknown as [number, number][]
      contents.expect(id, sums)
      for (const [block] of sums) {
        contents.read(inode, block * BLOCK_BYTES, BLOCK_BYTES)
        if (turns.isDue) await turns.next()
      }
    }
    return new LocalCopy(tree, contents, this.#manifest.sequence)
  }
}
