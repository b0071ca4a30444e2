/** Reads and replaces the databases of one Durable Object in its bucket, without workerd. */
import { copyFileSync, createReadStream, createWriteStream, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline as connect } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createGzip } from 'node:zlib'
import { persistently } from '../../../backup/cluster-calls.ts'
import { decodeJsonObject } from '../../../base/json.ts'
import type { Client } from '../../../client/client.ts'
import { type LaneFile, Replay } from '../../../functions/databases/replay.ts'
import { findFile, listFiles } from '../../../functions/workerd/files.ts'
import { BATCH_MAX } from '../../../objects/catalog/changes.ts'
import {
  ContentReader,
  type DatabaseFile,
  databaseFileOf,
  snapshotHeadOf,
  snapshotKeyOf,
} from '../../../objects/databases/format.ts'
import { CommandError, failureOf, type Invocation } from '../../command.ts'
import { type ObjectPath, pathText } from '../../objects/paths.ts'
import { ask } from '../../objects/requests.ts'
import { receive, send, stallMsOf } from '../../objects/transfer.ts'
import { openSource } from '../../objects/upload-source.ts'
import type { Advance } from '../../output/progress.ts'

export interface Workplace {
  readonly invocation: Invocation
  readonly client: Client
  /** A private folder on this machine. */
  readonly folder: string
  /** It counts the transferred bytes. */
  readonly advance: Advance
}

/** A snapshot with this end hides each batch that a lost instance may still store. */
export const FINAL_END = 0x7fff_ffff
/** A running object may replace its files this often before one has been read. */
const FRUITLESS_MAX = 30

export interface Gap {
  /** When the last file before it was stored. */
  readonly sinceMs: number
  /** The databases up to the gap, and with the batches after it, if those can be applied. */
  readonly before: readonly LaneFile[]
  readonly across: readonly LaneFile[] | null
}

export class StoredObject {
  readonly #place: Workplace
  readonly #path: ObjectPath
  #replay: Replay
  #session = 0

  /** `path` is the object's folder. */
  constructor(place: Workplace, path: ObjectPath) {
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
        ;[this.#session, this.#replay, goal] = [session, new Replay(this.#place.folder), undefined]
      }
      const replay = this.#replay
      const before = replay.end
      const snapshot = files.find(({ isSnapshot }) => isSnapshot)
      goal ??= files.reduce((most, { end }) => Math.max(most, end), 0)
      try {
        if (snapshot && (replay.lanes.length === 0 || snapshot.end > before))
          await this.#apply(snapshot)
        for (const file of files) if (replay.end < Math.min(goal, file.end)) await this.#apply(file)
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

  /** Returns null unless the log has a gap. */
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
   * Replaces its databases in one step, and then deletes its earlier files. The function must have
   * been stopped since before the last `fetch`, and `confirm` throws if it may not be.
   */
  async replace(lanes: readonly LaneFile[], confirm: () => Promise<void>): Promise<void> {
    const [{ client }, { bucket }] = [this.#place, this.#path]
    const key = snapshotKeyOf(this.#path.key, this.#session, FINAL_END)
    const earlier = (await this.#files()).flatMap((one) => (one.key === key ? [] : one.key))
    await this.store(lanes, confirm)
    await confirm()
    while (earlier.length > 0) {
      const keys = earlier.splice(0, BATCH_MAX)
      await persistently(() => confirm().then(() => ask(client, 'remove', { bucket, keys })))
    }
  }

  /** Stores a snapshot that hides all files of the fetched session. A later session ignores it. */
  async store(lanes: readonly LaneFile[], confirm: () => Promise<void>): Promise<void> {
    const { invocation, client, folder, advance } = this.#place
    const [{ bucket }, session] = [this.#path, this.#session]
    if (session === 0)
      throw new CommandError(
        'bad-file',
        `${pathText(this.#recordPath)} must name a session, but is missing`,
      )
    const [key, packed] = [
      snapshotKeyOf(this.#path.key, session, FINAL_END),
      join(folder, 'packed'),
    ]
    async function* content(): AsyncGenerator<Uint8Array> {
      const sized = lanes.map(({ name, path }) => ({ name, size: statSync(path).size }))
      yield snapshotHeadOf(session, FINAL_END, sized)
      for (const { path } of lanes) yield* createReadStream(path)
    }
    await pipeline(content(), createGzip({ level: 1 }), createWriteStream(packed))
    const source = await openSource(invocation.io, packed)
    const upload = { bucket, key, source, mediaType: '', stallMs: stallMsOf(invocation), confirm }
    await persistently(() => send(client, upload, advance)).finally(source.close)
  }

  get #recordPath(): ObjectPath {
    return { ...this.#path, key: `${this.#path.key}leader.json` }
  }

  /** Returns the last session that an instance has opened, or 0. */
  async #openSession(): Promise<number> {
    const bytes = await persistently(() => findFile(this.#place.client, this.#recordPath))
    const from = bytes === null ? 0 : decodeJsonObject(bytes)?.from
    if (typeof from === 'number') return from
    throw new CommandError(
      'bad-file',
      `${pathText(this.#recordPath)} must name a session, but is damaged`,
    )
  }

  /** The batches of a session come in their order, and then its snapshots, the newest first. */
  async #files(): Promise<(DatabaseFile & { readonly modifiedMs: number })[]> {
    const all = await persistently(() => listFiles(this.#place.client, this.#path))
    return all.flatMap(({ key, modifiedMs }) => {
      const file = databaseFileOf(key)
      return file === null ? [] : { ...file, modifiedMs }
    })
  }

  /** The file is downloaded first, so that a failed transfer changes no database. */
  async #apply(file: DatabaseFile): Promise<void> {
    const { invocation, client, folder, advance } = this.#place
    const [path, packed] = [{ ...this.#path, key: file.key }, join(folder, 'packed')]
    writeFileSync(packed, '')
    const info = await persistently(() => ask(client, 'open', path))
    await receive(client, { path, info, stallMs: stallMsOf(invocation) }, async (piece) => {
      writeFileSync(packed, piece, { flag: 'a' })
      advance(piece.length)
    })
    // An error of either stream ends the reading.
    const content = connect(
      createReadStream(packed),
      createGunzip({ chunkSize: 2 ** 18 }),
      () => {},
    )
    try {
      await this.#replay.apply(file, new ContentReader(content))
    } catch (error) {
      if ('syscall' in (error as object)) throw error
      throw new CommandError(
        'bad-file',
        `${pathText(path)} is damaged: ${(error as Error).message}`,
      )
    } finally {
      content.destroy()
    }
  }
}
