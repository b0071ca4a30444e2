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

interface Position {
  /** The last base that the copy knew of. */
  readonly base: string
  readonly sequence: number
}

/** An undo uses an earlier manifest again, so the generation counts too. */
const nameOf = ({ generation = 0, file }: BaseRecord): string => `${generation} ${file}`

export function encodeCheckpoint(copy: LocalCopy, base: BaseRecord): Promise<Buffer> {
  const { rows, files } = capture(copy.tree)
  for (const [id, attributes] of files)
    rows.push(JSON.stringify([attributes, copy.contents.sumsOf(id)]))
  const header: Header & Position = {
    nextId: copy.tree.nextId,
    packs: [],
    base: nameOf(base),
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
    const { sequence } = log.at(-1) ?? base
    return this.#manifest.base === nameOf(base) && this.#manifest.sequence >= sequence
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
