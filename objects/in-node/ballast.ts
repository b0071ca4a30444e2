/**
 * A file that reserves some space on the disk for chunks. Compaction frees space in *packs*, the
 * files that hold many small chunks as records (docs/internals/packs.md). It must write a record
 * before it can free one. So when another program has filled the disk, this file is deleted to let
 * compaction begin.
 */
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { fillFile } from '../chunks/file-parts.ts'

/** A new pack with the largest record takes about half of this. */
const BALLAST_BYTES = 512 * 1024

export class Ballast {
  readonly #path: string
  #isWritten = false

  constructor(folder: string) {
    this.#path = join(folder, 'raft-p2p-ballast')
  }

  /** Writes the file once, if it takes at most half of the free space. It never rejects. */
  async keep(roomBytes: number): Promise<void> {
    if (this.#isWritten || roomBytes < 2 * BALLAST_BYTES) return
    this.#isWritten = true
    // The bytes are random, because zeros would take no space on a disk that compresses.
    await fillFile(this.#path, [randomBytes(BALLAST_BYTES)]).catch((error) =>
      isDiskFull(error) ? this.drop() : undefined,
    )
  }

  /** It never rejects. */
  async drop(): Promise<void> {
    this.#isWritten = false
    await rm(this.#path).catch(() => {})
  }
}
