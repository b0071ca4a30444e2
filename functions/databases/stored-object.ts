/**
 * Reads and replaces the databases of one Durable Object in its bucket, without workerd.
 *
 * Export, import and vacuum rebuild the SQLite files on the machine of the command. Inside workerd
 * an export would block the app, an import would have to fit into memory and 30 s, and VACUUM is
 * refused.
 *
 * An export reads up to the end of the log that it has first listed. A vacuum or an import replaces
 * the database:
 *
 * 1. It stores a version of the function that is stopped, and waits until no instance is
 *    registered.
 * 2. It reads the rest of the log, and uploads one snapshot whose end is above every batch
 *    (FINAL_END). That PUT is the commit.
 * 3. It deletes the earlier files, and starts the function again.
 *
 * The command holds no lock, because SQLite blocks the command's event loop for seconds, during
 * which it could not renew a lock's lease. Instead it checks the function's version before and
 * after the commit. If another command has started the function meanwhile, the database runs in a
 * new session, which ignores the late snapshot.
 *
 * objects/databases/format.ts describes the stored files, and defines *session*, *batch* and the
 * *end* of a file.
 */

import { copyFileSync, createReadStream, createWriteStream, statSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { DamagedDownloadError, Download } from '../../client/files/download.ts'
import { askToRead, type FilePath } from '../../client/files/requests.ts'
import type { UploadSource } from '../../client/files/sources.ts'
import { upload } from '../../client/files/upload.ts'
import {
  type DatabaseFile,
  databaseFileOf,
  snapshotHeadOf,
  snapshotKeyOf,
} from '../../objects/databases/format.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { findFile, listFiles } from '../workerd/files.ts'
import { type LaneFile, Replay, sessionIn } from './replay.ts'

export interface Workplace {
  /**
   * This client's connection must carry no other file transfer while the object is read or
   * replaced.
   */
  readonly client: Client
  /** A private folder on this machine. */
  readonly folder: string
  /** Called with the number of bytes of each transferred piece. */
  readonly advance: (bytes: number) => void
  /** A transfer fails after this long without progress. */
  readonly stallMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * The end position of a snapshot that replaces a database. It is so high that any batch that a lost
 * instance may still store counts as older.
 */
export const FINAL_END = 0x7fff_ffff
/**
 * A running object may replace its files while they are read. The read is tried this often without
 * progress before it fails.
 */
const FRUITLESS_MAX = 30

export interface Gap {
  /** When the last file before the gap was stored. */
  readonly sinceMs: number
  /** The databases up to the gap, and with the batches after it, if those can be applied. */
  readonly before: readonly LaneFile[]
  readonly across: readonly LaneFile[] | null
}

export class StoredObject {
  readonly #place: Workplace
  readonly #path: FilePath
  #replay: Replay
  #session = 0

  /** `path` is the object's folder. */
  constructor(place: Workplace, path: FilePath) {
    this.#place = place
    this.#path = path
    this.#replay = new Replay(place.folder)
  }

  /**
   * Returns its databases as of one instant, with every write that was acknowledged before the
   * call. A second call fetches only the changes, so the files must not be changed in between.
   */
  async fetch(): Promise<LaneFile[]> {
    let goal: number | undefined
    for (let fruitless = 0; fruitless < FRUITLESS_MAX; fruitless++) {
      const session = await this.#openSession()
      const files = (await this.#files()).filter((one) => one.session === session)
      if (session !== (await this.#openSession())) continue
      if (session !== this.#session) {
        this.#session = session
        this.#replay = new Replay(this.#place.folder)
        goal = undefined
      }
      const replay = this.#replay
      const before = replay.end
      goal ??= files.reduce((most, { end }) => Math.max(most, end), 0)
      try {
        for (const file of replay.needed(files, goal)) await this.#apply(file)
        if (replay.end >= goal) return replay.lanes
      } catch (error) {
        if (!['not-found', 'compare-failed'].includes(failureOf(error).code)) throw error
      }
      if (replay.end > before) fruitless = 0
    }
    throw new CommandError(
      'io',
      `${pathText(this.#path)} must hold a whole log, but a part was missing in ${FRUITLESS_MAX} attempts`,
      'Try again while the app writes less',
    )
  }

  /** Returns the databases before and across a gap in the log, or null if it has none. */
  async fetchAroundGap(): Promise<Gap | null> {
    this.#session = await this.#openSession()
    const replay = this.#replay
    const files = (await this.#files()).filter(({ session }) => session === this.#session)
    const snapshot = files.filter(({ isSnapshot }) => isSnapshot).slice(0, 1)
    const batches = files.filter(({ isSnapshot }) => !isSnapshot)
    let sinceMs = files[0]?.modifiedMs ?? 0
    for (const file of [...snapshot, ...batches]) {
      if (file.isSnapshot || replay.end < file.end) await this.#apply(file)
      if (replay.end === file.end) sinceMs = file.modifiedMs
    }
    const later = batches.filter(({ end }) => end > replay.end)
    if (later.length === 0) return null
    const before = replay.lanes.map(({ name, path }) => {
      copyFileSync(path, `${path}.before`)
      return { name, path: `${path}.before` }
    })
    replay.bridgesGaps = true
    try {
      for (const file of later) await this.#apply(file)
    } catch (error) {
      if (failureOf(error).code !== 'bad-file') throw error
      return { sinceMs, before, across: null }
    }
    return { sinceMs, before, across: replay.lanes }
  }

  /**
   * Replaces the object's databases in one step, and then deletes its earlier files. The function
   * must have been stopped since before the last `fetch`. `confirm` must throw if it may be running
   * again.
   */
  async replace(lanes: readonly LaneFile[], confirm: () => Promise<void>): Promise<void> {
    const { client } = this.#place
    const { bucket } = this.#path
    const key = snapshotKeyOf(this.#path.key, this.#session, FINAL_END)
    const earlier = (await this.#files()).flatMap((one) => (one.key === key ? [] : one.key))
    await this.store(lanes, confirm)
    await confirm()
    while (earlier.length > 0) {
      const keys = earlier.splice(0, BATCH_MAX)
      await persistently(
        () => confirm().then(() => askFiles(client, 'remove', { bucket, keys })),
        this.#place,
      )
    }
  }

  /**
   * Stores a snapshot that supersedes all files of the fetched session. A later session ignores it.
   */
  async store(lanes: readonly LaneFile[], confirm: () => Promise<void>): Promise<void> {
    const { client, folder, advance, stallMs, signal } = this.#place
    const { bucket } = this.#path
    const session = this.#session
    if (session === 0)
      throw new CommandError(
        'bad-file',
        `${pathText(this.#recordPath)} must name a session, but is missing`,
      )
    const key = snapshotKeyOf(this.#path.key, session, FINAL_END)
    const packed = join(folder, 'packed')
    async function* content(): AsyncGenerator<Uint8Array> {
      const sized = lanes.map(({ name, path }) => ({ name, size: statSync(path).size }))
      yield snapshotHeadOf(session, FINAL_END, sized)
      for (const { path } of lanes) yield* createReadStream(path)
    }
    await pipeline(content(), createGzip({ level: 1 }), createWriteStream(packed))
    const size = statSync(packed).size
    // The file is opened only when it is read, so an attempt that fails earlier leaves none open.
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield* createReadStream(packed)
    }
    const source: UploadSource = {
      isRepeatable: true,
      read: async () => ({ size, chunks: chunks() }),
    }
    const begin = () => askFiles(client, 'create', { bucket, key, size, mediaType: '' })
    let shownBytes = 0
    const onProgress = (bytes: number): void => {
      advance(bytes - shownBytes)
      shownBytes = bytes
    }
    await persistently(
      () => upload(client, { source, begin, confirm, stallMs, signal, onProgress }),
      { signal },
    )
  }

  get #recordPath(): FilePath {
    return { ...this.#path, key: `${this.#path.key}leader.json` }
  }

  /** Returns the last session that an instance has opened, or 0. */
  async #openSession(): Promise<number> {
    const bytes = await persistently(
      () => findFile(this.#place.client, this.#recordPath),
      this.#place,
    )
    return sessionIn(bytes, pathText(this.#recordPath))
  }

  /** The batches of a session come in their order, and then its snapshots, the newest first. */
  async #files(): Promise<(DatabaseFile & { readonly modifiedMs: number })[]> {
    const all = await persistently(() => listFiles(this.#place.client, this.#path), this.#place)
    return all.flatMap(({ key, modifiedMs }) => {
      const file = databaseFileOf(key)
      return file === null ? [] : { ...file, modifiedMs }
    })
  }

  #apply(file: DatabaseFile): Promise<void> {
    const { bucket } = this.#path
    return this.#replay.applyStored(bucket, file, this.#download({ bucket, key: file.key }))
  }

  async *#download(path: FilePath): AsyncGenerator<Uint8Array> {
    const { client, advance, stallMs, signal } = this.#place
    const reopen = (start: number) => askToRead(client, 'open', { ...path, start }, { signal })
    const info = await persistently(() => reopen(0), { signal })
    const download = new Download(client, { path, info, reopen, stallMs, signal })
    try {
      while (!download.isDone) {
        const piece = await download.read()
        advance(piece.length)
        yield piece
      }
    } catch (error) {
      throw error instanceof DamagedDownloadError
        ? new CommandError('io', error.message, 'Try again')
        : error
    } finally {
      download.suspend()
    }
  }
}

function pathText({ bucket, key }: FilePath): string {
  return `${bucket}/${key}`
}
