/**
 * Builds the SQLite files of a Durable Object from its snapshot and its log, as workerd does when
 * another instance takes the object over. objects/databases/format.ts describes those files, and
 * defines *session* and *batch*.
 */

import {
  closeSync,
  copyFileSync,
  createReadStream,
  ftruncateSync,
  openSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { CommandError } from '../../base/command-error.ts'
import { isSystemError } from '../../base/files/system-error.ts'
import { decodeJsonObject } from '../../base/json.ts'
import { ContentReader, type DatabaseFile, type Frame } from '../../objects/databases/format.ts'

export interface LaneFile {
  readonly name: string
  readonly path: string
}

/** Returns the last session that an instance has opened, from the object's `leader.json`, or 0. */
export function sessionIn(owner: Uint8Array | null, path: string): number {
  const from = owner === null ? 0 : decodeJsonObject(owner)?.from
  if (typeof from === 'number') return from
  throw new CommandError('bad-file', `${path} must name a session, but is damaged`)
}

export class Replay {
  /** The number of the next frame, a numbered change in the log. All earlier frames are applied. */
  end = 0
  /** Whether a batch after a gap is applied too. The databases may then be corrupt. */
  bridgesGaps = false
  readonly #folder: string
  readonly #lanes = new Map<number, LaneFile>()

  constructor(folder: string) {
    this.#folder = folder
  }

  get lanes(): LaneFile[] {
    return [...this.#lanes.values()]
  }

  /**
   * Yields those of a session's files that lead to `goal`. They are given in the order of their
   * keys, and each must be applied before the next is asked for.
   */
  *needed<File extends DatabaseFile>(files: readonly File[], goal: number): Generator<File> {
    const snapshot = files.find(({ isSnapshot }) => isSnapshot)
    if (snapshot && (this.#lanes.size === 0 || snapshot.end > this.end)) yield snapshot
    for (const file of files) if (this.end < Math.min(goal, file.end)) yield file
  }

  /** The file is downloaded first, so that a failed transfer changes no database. */
  async applyStored(
    bucket: string,
    file: DatabaseFile,
    stored: AsyncIterable<Uint8Array>,
  ): Promise<void> {
    const packed = join(this.#folder, 'packed')
    await writeFile(packed, stored)
    // An error of either stream ends the reading.
    const content = pipeline(
      createReadStream(packed),
      createGunzip({ chunkSize: 2 ** 18 }),
      () => {},
    )
    try {
      await this.apply(file, new ContentReader(content))
    } catch (error) {
      if (isSystemError(error)) throw error
      throw new CommandError(
        'bad-file',
        `${bucket}/${file.key} is damaged: ${(error as Error).message}`,
      )
    } finally {
      content.destroy()
    }
  }

  /** A batch after a gap is skipped, because a later and wider one may cover both. */
  async apply(file: DatabaseFile, content: ContentReader): Promise<void> {
    if (file.isSnapshot) return this.#load(file, content)
    const start = this.end
    for await (const frame of content.frames()) {
      if (frame.first > this.end && !this.bridgesGaps) return
      if (frame.last < start) continue
      this.#change(frame)
      this.end = frame.last + 1
    }
  }

  async #load({ end }: DatabaseFile, content: ContentReader): Promise<void> {
    this.#lanes.clear()
    for (const [number, lane] of (await content.lanes()).entries()) {
      if (lane === null) continue
      const path = this.#create(number, lane.name)
      for await (const piece of content.pieces(lane.size)) writeFileSync(path, piece, { flag: 'a' })
    }
    // The checksum is verified at the end.
    if (!(await content.isAtEnd())) throw new RangeError('a snapshot is longer than its databases')
    this.end = end
  }

  #change(frame: Frame): void {
    if (frame.type === 'create') {
      const path = this.#create(frame.lane, frame.name)
      if (frame.copied !== undefined) copyFileSync(this.#pathOf(frame.copied), path)
      return
    }
    const path = this.#pathOf(frame.lane)
    if (frame.type === 'delete') return void this.#lanes.delete(frame.lane)
    if (frame.type === 'initialize') return writeFileSync(path, frame.image)
    const descriptor = openSync(path, 'r+')
    try {
      for (const [number, page] of frame.pages) {
        for (let at = 0; at < page.length;)
          at += writeSync(descriptor, page, at, page.length - at, (number - 1) * page.length + at)
      }
      const [, page] = frame.pages[0] ?? []
      if (page !== undefined) ftruncateSync(descriptor, frame.pageCount * page.length)
    } finally {
      closeSync(descriptor)
    }
  }

  #create(number: number, name: string): string {
    const path = join(this.#folder, `${number}.sqlite`)
    writeFileSync(path, '')
    this.#lanes.set(number, { name, path })
    return path
  }

  #pathOf(number: number): string {
    const lane = this.#lanes.get(number)
    if (lane !== undefined) return lane.path
    throw new RangeError(`a frame changes lane ${number}, which does not exist`)
  }
}
