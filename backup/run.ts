/**
 * Copies the cluster to a repository, as a client. A point holds the chunks while it runs, and only
 * those that the target lacks are sent. So the next run continues an interrupted one.
 */

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError } from '../base/command-error.ts'
import { inParallel } from '../base/in-parallel.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import { RateLimit } from '../base/pure/rate-limit.ts'
import { callAdmin } from '../client/admin/call.ts'
import {
  currentStatus,
  holdPoint,
  PARALLEL_CHUNKS,
  persistently,
  reachableChunk,
  whileRenewing,
} from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import type { Segment } from '../objects/segments/segment-index.ts'
import { CONFIG_FILE } from '../protocol/backup-files.ts'
import type { EarlierTokens } from '../protocol/host-answers.ts'
import { ID_DIGITS } from '../protocol/object-names.ts'
import { POINTS_LEVEL, SEGMENTS_LEVEL } from '../protocol/points.ts'
import { exclusively, type Turn, untilUnlocked } from './exclusive.ts'
import { mendListed } from './mending.ts'
import { PROBE_FILE, refuseOwnBucket } from './own-bucket.ts'
import {
  absentChunks,
  encodeManifest,
  hasState,
  type Listing,
  type Manifest,
  MISSING_LISTED_MAX,
  PATHS,
  paddedSize,
  type Repository,
  type StoredBackup,
  twinOf,
  withTwin,
} from './repository.ts'
import { isTargetFull, Room } from './room.ts'
import { SEAL_BYTES } from './sealing.ts'
import { type CopiedState, type Copying, copyChanged, copyWhole, type Stage } from './state-copy.ts'

/** How often a run begins with a new snapshot, because its hold or its files were removed. */
const ATTEMPTS_MAX = 3
/** All chunks without a reachable copy share one wait, which lasts while a member is down. */
const HOLDER_MS = { step: 2000, max: 60_000 }
/** A command of 0.4.0 counts as in use for this long after its backup, for weekly jobs. */
const OLD_COMMAND_MS = 8 * 24 * 3_600_000

/** A state that is on the target. */
type Copied = CopiedState & Pick<StoredBackup, 'id' | 'name' | 'atMs'>

export interface RunOptions {
  readonly stop: AbortSignal
  readonly bytesPerSecond?: number | undefined
  readonly tickMs?: number
  /**
   * It reads only a share of the shared segments back, and takes the others from the node. That
   * suits a run inside the node, which a read-back follows.
   */
  readonly readsShare?: boolean
  /** It removes no twin to make room. */
  readonly isAppendOnly?: boolean | undefined
  readonly stage?: Stage
}

/** Returns a function that waits until the rate allows so many bytes. */
export function pacer(
  bytesPerSecond: number | undefined,
): (bytes: number, signal: AbortSignal) => Promise<void> {
  const limit = new RateLimit()
  return async (bytes, signal) => {
    if (bytesPerSecond !== undefined)
      await sleep(limit.book(bytes, { bytesPerSecond, nowMs: performance.now() }), null, { signal })
    signal.throwIfAborted()
  }
}

export class BackupRun {
  sentBytes = 0
  /** Whether files on the target are left without their twins, because it is full. */
  lacksRoom = false
  /** Why else files could not be given their twins, if so. */
  mendFailure: Error | undefined
  /** What follows the run may use it in place of a listing of its own. */
  listing: Listing | undefined
  /** Whether the backup has chunks that the target lacked. */
  hasNewChunks = false
  /** The time of the backup before this one, if the target has one. */
  previousMs: number | undefined
  readonly #client: Client
  readonly #repository: Repository
  readonly #options: RunOptions
  readonly #stage: Stage
  readonly #pace: ReturnType<typeof pacer>
  /** The point that holds the chunks. A custom state machine has neither. */
  #hold: string | null = null
  #readsAll: boolean
  #room: Room
  /** The size of the chunks that are still to be sent. */
  #dueBytes = 0

  constructor(client: Client, repository: Repository, options: RunOptions) {
    this.#client = client
    this.#repository = repository
    this.#options = options
    this.#readsAll = !options.readsShare
    this.#room = new Room(repository, !options.isAppendOnly)
    this.#pace = pacer(options.bytesPerSecond)
    this.#stage = options.stage ?? ((_label, _total, work) => work(() => {}))
  }

  /** The backup may lack chunks that the cluster has lost: see `requireWhole`. */
  async run(): Promise<StoredBackup> {
    const status = await currentStatus(this.#client, { signal: this.#options.stop })
    this.#repository.requireOwner(status)
    const probe = (): Promise<void> => refuseOwnBucket(this.#client, this.#repository)
    await this.#room.store(PROBE_FILE, probe, { signal: this.#options.stop })
    for (let attempt = 1; ; attempt++) {
      try {
        return await (status.machine === null ? this.#copyHeld() : this.#copy(async () => []))
      } catch (error) {
        if ((error as CommandError).code !== 'not-found' || attempt === ATTEMPTS_MAX) throw error
        // A shared segment may be lost, and only a run that reads it writes it again.
        this.#readsAll = true
      } finally {
        // A prune may make room before the next attempt.
        this.#room = new Room(this.#repository, !this.#options.isAppendOnly)
        await this.release()
      }
    }
  }

  /** Removes the hold. One that cannot be removed expires. */
  async release(): Promise<void> {
    const blob = this.#hold
    if (blob !== null) await askFiles(this.#client, 'removePoint', { blob }).catch(() => {})
    if (this.#hold === blob) this.#hold = null
  }

  async #copyHeld(): Promise<StoredBackup> {
    const client = this.#client
    const blob = randomBytes(ID_DIGITS / 2).toString('hex')
    const tokens = async (): Promise<readonly string[]> =>
      (
        (await persistently(() =>
          callAdmin(client, 'functions.earlier-tokens', {}),
        )) as EarlierTokens
      ).trusted
    const before = await tokens()
    this.#options.stop.throwIfAborted()
    this.#hold = blob
    await holdPoint(client, blob, 'begin', this.#options.stop)
    const taken = (): Promise<string[]> =>
      holdPoint(client, blob, 'taken', this.#options.stop).then(async () => [
        ...new Set([...before, ...(await tokens())]),
      ])
    return whileRenewing(client, blob, () => this.#copy(taken))
  }

  /**
   * `taken` runs after the snapshot, and returns the manifest's tokens. After a lost lock the copy
   * goes on with the state that it has.
   */
  #copy(taken: () => Promise<string[]>): Promise<StoredBackup> {
    const repository = this.#repository
    const { tickMs, stop } = this.#options
    let copied: Copied | undefined
    let tokens: string[] | undefined
    return exclusively(this.#client, repository, stop, async (turn) => {
      if (copied === undefined) {
        const newest = (await repository.names()).slice(-1)
        // Another node may have made this tick's backup, and been lost before it could say so.
        const [last] = await repository.backups(newest).catch(() => [])
        if (tickMs !== undefined && last?.tickMs === tickMs) return last
        this.previousMs = last?.atMs
        const id = Number.parseInt(newest[0] ?? '0', 10) + 1
        // An unread segment needs its twin, which that backup may lack.
        if (last && !last.hasTwins) this.#readsAll = true
        copied = await persistently(() => this.#copyState(id, last, turn.signal), turn).catch(
          (error) => this.#giveUp(error, turn.signal),
        )
      }
      tokens ??= await taken()
      return this.#complete(copied, tokens, turn)
    })
  }

  async #complete(copied: Copied, tokens: string[], turn: Turn): Promise<StoredBackup> {
    const repository = this.#repository
    const { tickMs } = this.#options
    const { signal } = turn
    const { id, name, blobs, segments: _, ...state } = copied
    let listed = await this.#list()
    if (!this.#readsAll) requireTwins(copied.segments, listed.files, this.#room.omitted)
    const absent = absentChunks(listed.files, blobs)
    const missing = await this.#copyChunks(absent, signal).catch((error) =>
      this.#giveUp(error, signal),
    )
    // Files may have vanished while the chunks were sent.
    this.hasNewChunks ||= absent.length > 0
    if (absent.length > 0) listed = await this.#list()
    let manifest: Manifest = {
      ...state,
      chunkBytes: blobs.reduce((sum, { size }) => sum + size, 0),
      missing: missing.slice(0, MISSING_LISTED_MAX),
      missingCount: missing.length,
      tokens,
      hasTwins: this.#room.omitted.size === 0,
      ...(tickMs !== undefined && { tickMs }),
    }
    await this.#requireStored(copied, missing, listed.files)
    const names = await this.#requireNewest(copied)
    this.#room.own(PATHS.manifest(name))
    await this.#send(PATHS.manifest(name), encodeManifest(manifest), signal).catch((error) =>
      this.#giveUp(error, signal),
    )
    this.#room.keepOwn()
    if (manifest.hasTwins && this.#room.omitted.size > 0) {
      // The manifest itself has cost twins, which `backup verify` must not take for damage.
      manifest = { ...manifest, hasTwins: false }
      // Its twin is replaced too, or mending might prefer the outdated one.
      const path = PATHS.manifest(name)
      const bytes = encodeManifest(manifest)
      await this.#sendOne(path, bytes, signal)
        .then(() => this.#write(`${twinOf(path)}`, bytes, signal))
        .catch(() => {})
    }
    if (!turn.isAlone && copied.isSegmented) {
      // A whole backup stays even beside a rival, because a prune may have kept no other.
      await this.#requireStored(copied, missing, await repository.files())
      await this.#requireNewest(copied)
    }
    if (!turn.isAlone && this.#hold !== null) {
      // A prune that began before the manifest was there takes these files for leftovers.
      await untilUnlocked(this.#client, repository, signal)
      await this.#requireStored(copied, missing, await repository.files())
    }
    // The listing may still have twins that were removed for the manifest.
    const isCurrent = turn.isAlone && this.#room.omitted.size === 0
    this.listing = isCurrent ? { ...listed, names: [...new Set([...names, name])] } : undefined
    // The new backup is whole, so a target without room for this does not fail the run.
    const mend = async (): Promise<void> =>
      mendListed(repository, await repository.filesAfter(this.listing), (path, bytes) =>
        this.#write(path, bytes, signal),
      )
    await mend().catch((error: Error) => {
      if (isTargetFull(error)) this.lacksRoom = true
      else this.mendFailure = error
    })
    return { ...manifest, name, id }
  }

  /** Throws the error of a run that has no manifest yet. */
  async #giveUp(error: unknown, signal: AbortSignal): Promise<never> {
    const write = (path: string, bytes: Uint8Array): Promise<void> =>
      this.#write(path, bytes, signal)
    throw isTargetFull(error) ? await this.#room.giveBack(error as Error, write, signal) : error
  }

  async #list(): Promise<Omit<Listing, 'names'>> {
    return { files: await this.#repository.files(), atMs: performance.now() }
  }

  /**
   * Another run may have taken the number while this one had no lock. A prune may then be removing
   * the backup before, with segments that this one shares. Returns the names of all backups.
   */
  async #requireNewest({ id, name }: Copied): Promise<string[]> {
    const names = await this.#repository.names()
    if (names.some((one) => one !== name && Number.parseInt(one, 10) >= id))
      throw new CommandError('not-found', `another run has made backup ${id} meanwhile`)
    return names
  }

  /** Withdraws the backup, and throws `not-found`, unless the target has all that was sent. */
  async #requireStored(
    copied: Copied,
    missing: readonly string[],
    files: Listing['files'],
  ): Promise<void> {
    const { location, target } = this.#repository
    const excused = new Set(missing)
    const absent = absentChunks(files, copied.blobs)
    if (hasState(files, copied, copied.segments) && absent.every(({ name }) => excused.has(name)))
      return
    for (const path of withTwin(PATHS.manifest(copied.name)))
      if (files.has(path)) await target.remove(path)
    throw new CommandError(
      'not-found',
      `files of the new backup have vanished from ${location}, so it was not made`,
      'Earlier backups are unharmed. Check what else deletes there',
    )
  }

  async #copyState(
    id: number,
    newest: StoredBackup | undefined,
    signal: AbortSignal,
  ): Promise<Copied> {
    const name = `${`${id}`.padStart(8, '0')}-${randomBytes(4).toString('hex')}`
    const atMs = Date.now()
    const client = this.#client
    const repository = this.#repository
    const copying: Copying = {
      ...{ client, repository, name, signal, stage: this.#stage },
      readsAll: this.#readsAll,
      pace: (bytes) => this.#pace(bytes, signal),
      send: (path, bytes) => {
        this.#room.own(path)
        return this.#send(path, bytes, signal)
      },
      sendOne: (path, bytes) => this.#sendOne(path, bytes, signal),
    }
    return { id, name, atMs, ...(await this.#copyInFormat(copying, newest)) }
  }

  async #copyInFormat(copying: Copying, newest: StoredBackup | undefined): Promise<CopiedState> {
    // Below that level, a member of 0.4.0 may have to make the next backup.
    if (
      (await currentStatus(this.#client, { signal: this.#options.stop })).featureLevel <
      SEGMENTS_LEVEL
    )
      return copyWhole(copying)
    if (await this.#sharesWithOldCommand()) {
      try {
        return await copyWhole(copying, POINTS_LEVEL)
      } catch (error) {
        // The cluster refuses that command too, so nothing is gained by keeping its format.
        if ((error as CommandError).code !== 'unsupported') throw error
      }
    }
    await this.#room.store(CONFIG_FILE, () => this.#repository.allowSegments(), copying)
    return this.#repository.allowsSegments ? copyChanged(copying, newest) : copyWhole(copying)
  }

  /** The schedule must not lock a cron job with the `backup run` of 0.4.0 out of their target. */
  async #sharesWithOldCommand(): Promise<boolean> {
    const repository = this.#repository
    if (this.#options.tickMs === undefined || repository.allowsSegments) return false
    const all = await repository.backups(await repository.names())
    const last = all.findLast(({ tickMs }) => tickMs === undefined)
    // Only the manifests of 0.4.0 lack this count.
    return !!last && last.missingCount === undefined && Date.now() - last.atMs < OLD_COMMAND_MS
  }

  /** Returns the names of the chunks of which the cluster has no copy. */
  async #copyChunks(
    absent: ReturnType<typeof absentChunks>,
    signal: AbortSignal,
  ): Promise<string[]> {
    const wanted = new Set(absent)
    const totalBytes = [...wanted].reduce((sum, { size }) => sum + size, 0)
    this.#dueBytes = totalBytes
    const copying = this.#stage('copying files', totalBytes, async (advance) => {
      const pass = (): Promise<void> =>
        inParallel([...wanted], PARALLEL_CHUNKS, async (chunk) => {
          const bytes = await reachableChunk(this.#client, chunk.name, signal)
          if (bytes === null) return
          await this.#send(PATHS.chunk(chunk.name), bytes, signal)
          wanted.delete(chunk)
          this.#dueBytes -= chunk.size
          advance(chunk.size)
        })
      await pass()
      const endMs = performance.now() + HOLDER_MS.max
      for (let isAwaited = true; wanted.size > 0 && isAwaited; await pass()) {
        const { members } = await currentStatus(this.#client, { signal: this.#options.stop })
        isAwaited = members.some(({ link }) => link === 'down') && performance.now() < endMs
        await sleep(HOLDER_MS.step, null, { signal })
      }
    })
    await copying.finally(() => {
      this.#dueBytes = 0
    })
    return Array.from(wanted, ({ name }) => name)
  }

  async #send(path: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    for (const one of withTwin(path)) await this.#sendOne(one, bytes, signal)
  }

  #sendOne(path: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    const write = (): Promise<void> => this.#write(path, bytes, signal)
    return this.#room.store(path, write, {
      signal,
      bytes: bytes.length,
      dueBytes: () => this.#dueBytes,
    })
  }

  async #write(path: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    await this.#pace(bytes.length, signal)
    await this.#repository.write(path, bytes)
    this.sentBytes += bytes.length + SEAL_BYTES
  }
}

/**
 * A segment that was not read counts only if the listing has both of its files whole. A twin is
 * `omitted` only beside a file that this run has written or read.
 */
function requireTwins(
  segments: readonly Segment[],
  files: Listing['files'],
  omitted: ReadonlySet<string>,
): void {
  for (const segment of segments)
    for (const path of withTwin(PATHS.segment(segment.id)))
      if (!omitted.has(path) && files.get(path) !== paddedSize(segment) + SEAL_BYTES)
        throw new CommandError('not-found', `${path} is missing or cut`)
}

/** Throws for a backup that was written, but lacks chunks. */
export function requireWhole({ id, missing, missingCount = missing.length }: StoredBackup): void {
  if (missingCount === 0) return
  throw new CommandError(
    'io',
    `backup ${id} is written, but lacks ${missingCount} of its chunks, of which the cluster has no reachable copy`,
    advice`List their files with: ${onCluster('files check')}`,
  )
}
