/**
 * Copies the cluster to a repository, as a client of the cluster. During the run, a *hold* (a
 * temporary restore point) keeps the cluster from deleting chunks. Only the chunks that the target
 * lacks are sent, so the next run continues an interrupted one.
 *
 * A target stores each file but a chunk twice, as a first and a *second copy* (repository.ts). In
 * *format 1* a backup has a whole snapshot of its own. In *format 2* the snapshot is cut into
 * segments, which backups share.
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
import { exclusively, type Turn, untilUnlocked } from './exclusive.ts'
import { PROBE_FILE, refuseOwnBucket } from './own-bucket.ts'
import { repairListed } from './repair.ts'
import {
  absentChunks,
  copiesOf,
  encodeManifest,
  hasState,
  type Listing,
  type Manifest,
  MISSING_LISTED_MAX,
  otherCopyOf,
  PATHS,
  paddedSize,
  type Repository,
  type StoredBackup,
} from './repository.ts'
import { SEAL_BYTES } from './sealing.ts'
import { type CopiedState, type Copying, copyChanged, copyWhole, type Stage } from './state-copy.ts'
import { isTargetFull, TargetSpace } from './target-space.ts'

/**
 * How many attempts a run makes. It starts over with a new snapshot if its hold or its files on the
 * target were removed.
 */
const ATTEMPTS_MAX = 3
/** While a member is down, a run waits up to `max` in total for chunks without a reachable copy. */
const HOLDER_MS = { step: 2000, max: 60_000 }

/** A snapshot of the state that has been copied to the target. */
type Copied = CopiedState & Pick<StoredBackup, 'id' | 'name' | 'atMs'>

export interface RunOptions {
  readonly stop: AbortSignal
  readonly bytesPerSecond?: number | undefined
  readonly tickMs?: number
  /**
   * Reads back only a share of the segments that the previous backup has too, and gets the others
   * from the node. This is for scheduled runs, which are followed by a read-back (read-back.ts).
   */
  readonly readsShare?: boolean
  /** If true, the run never removes second copies to free space. */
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
  /** Whether some files were left without a second copy, because the target is full. */
  lacksRoom = false
  /** The error if second copies could not be repaired for another reason. */
  repairFailure: Error | undefined
  /** The run's listing of the target. The read-back and the prune that follow may reuse it. */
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
  /**
   * The id of the hold that protects the chunks. A custom state machine has no chunks and no hold.
   */
  #hold: string | null = null
  #readsAll: boolean
  #space: TargetSpace
  /** The size of the chunks that are still to be sent. */
  #dueBytes = 0

  constructor(client: Client, repository: Repository, options: RunOptions) {
    this.#client = client
    this.#repository = repository
    this.#options = options
    this.#readsAll = !options.readsShare
    this.#space = new TargetSpace(repository, !options.isAppendOnly)
    this.#pace = pacer(options.bytesPerSecond)
    this.#stage = options.stage ?? ((_label, _total, work) => work(() => {}))
  }

  /** Makes the backup. It may lack chunks that the cluster has lost: see `requireWhole`. */
  async run(): Promise<StoredBackup> {
    const status = await currentStatus(this.#client, { signal: this.#options.stop })
    this.#repository.requireOwner(status)
    const probe = (): Promise<void> => refuseOwnBucket(this.#client, this.#repository)
    await this.#space.store(PROBE_FILE, probe, { signal: this.#options.stop })
    for (let attempt = 1; ; attempt++) {
      try {
        return await (status.machine === null ? this.#copyHeld() : this.#copy(async () => []))
      } catch (error) {
        if ((error as CommandError).code !== 'not-found' || attempt === ATTEMPTS_MAX) throw error
        // A shared segment may be missing. The next attempt reads all of them, and so rewrites it.
        this.#readsAll = true
      } finally {
        // Forget that the target was full, because a prune may free space before the next attempt.
        this.#space = new TargetSpace(this.#repository, !this.#options.isAppendOnly)
        await this.release()
      }
    }
  }

  /** Removes the hold. A failure is ignored, because the hold expires by itself. */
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
   * Copies the state and the chunks under the target's lock. If the lock is lost and taken again, a
   * state that is already copied is kept. `taken` is called after the snapshot, and returns the
   * tokens for the manifest.
   */
  #copy(taken: () => Promise<string[]>): Promise<StoredBackup> {
    const repository = this.#repository
    const { tickMs, stop } = this.#options
    let copied: Copied | undefined
    let tokens: string[] | undefined
    return exclusively(this.#client, repository, stop, async (turn) => {
      if (copied === undefined) {
        const newest = (await repository.names()).slice(-1)
        // Another node may have made this scheduled backup already, and failed before it could
        // record that.
        const [last] = await repository.backups(newest).catch(() => [])
        if (tickMs !== undefined && last?.tickMs === tickMs) return last
        this.previousMs = last?.atMs
        const id = Number.parseInt(newest[0] ?? '0', 10) + 1
        // The run may reuse a segment without reading it back only if that has two copies. If the
        // last backup may lack second copies, read all segments.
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
    if (!this.#readsAll) requireBothCopies(copied.segments, listed.files, this.#space.omitted)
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
      hasTwins: this.#space.omitted.size === 0,
      ...(tickMs !== undefined && { tickMs }),
    }
    await this.#requireStored(copied, missing, listed.files)
    const names = await this.#requireNewest(copied)
    this.#space.own(PATHS.manifest(name))
    await this.#send(PATHS.manifest(name), encodeManifest(manifest), signal).catch((error) =>
      this.#giveUp(error, signal),
    )
    this.#space.keepOwn()
    if (manifest.hasTwins && this.#space.omitted.size > 0) {
      // Second copies were dropped to make space for the manifest itself. Rewrite it to say so, or
      // `backup verify` would report them as damage.
      manifest = { ...manifest, hasTwins: false }
      // Replace the manifest's second copy too, or a repair might restore the outdated content.
      const path = PATHS.manifest(name)
      const bytes = encodeManifest(manifest)
      await this.#sendOne(path, bytes, signal)
        .then(() => this.#write(`${otherCopyOf(path)}`, bytes, signal))
        .catch(() => {})
    }
    if (!turn.isAlone && copied.isSegmented) {
      // Without the lock, a prune or another run may have interfered. If another run has taken the
      // same id, this complete backup is left in place, because a prune may have kept no other.
      await this.#requireStored(copied, missing, await repository.files())
      await this.#requireNewest(copied)
    }
    if (!turn.isAlone && this.#hold !== null) {
      // A prune that began before the manifest existed treats this backup's files as unused. Wait
      // for it to end, and check that they are still there.
      await untilUnlocked(this.#client, repository, signal)
      await this.#requireStored(copied, missing, await repository.files())
    }
    // Do not pass on the listing if second copies were dropped, because it may still show them.
    const isCurrent = turn.isAlone && this.#space.omitted.size === 0
    this.listing = isCurrent ? { ...listed, names: [...new Set([...names, name])] } : undefined
    // Add missing second copies. The new backup is complete, so a failure here does not fail the
    // run.
    const repair = async (): Promise<void> =>
      repairListed(repository, await repository.filesAfter(this.listing), (path, bytes) =>
        this.#write(path, bytes, signal),
      )
    await repair().catch((error: Error) => {
      if (isTargetFull(error)) this.lacksRoom = true
      else this.repairFailure = error
    })
    return { ...manifest, name, id }
  }

  /**
   * Throws the error of a run that has no manifest yet. If the target is full, it first restores
   * the second copies that the run has removed.
   */
  async #giveUp(error: unknown, signal: AbortSignal): Promise<never> {
    const write = (path: string, bytes: Uint8Array): Promise<void> =>
      this.#write(path, bytes, signal)
    throw isTargetFull(error) ? await this.#space.giveBack(error as Error, write, signal) : error
  }

  async #list(): Promise<Omit<Listing, 'names'>> {
    return { files: await this.#repository.files(), atMs: performance.now() }
  }

  /**
   * Throws if another run has taken this backup's id while this one had no lock. A prune may then
   * be removing the previous backup, with segments that this one shares. Returns the names of all
   * backups.
   */
  async #requireNewest({ id, name }: Copied): Promise<string[]> {
    const names = await this.#repository.names()
    if (names.some((one) => one !== name && Number.parseInt(one, 10) >= id))
      throw new CommandError('not-found', `another run has made backup ${id} meanwhile`)
    return names
  }

  /**
   * Checks that the target still has all that was sent. If not, it removes the manifest and throws
   * `not-found`.
   */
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
    for (const path of copiesOf(PATHS.manifest(copied.name)))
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
      client,
      repository,
      name,
      signal,
      stage: this.#stage,
      readsAll: this.#readsAll,
      pace: (bytes) => this.#pace(bytes, signal),
      send: (path, bytes) => {
        this.#space.own(path)
        return this.#send(path, bytes, signal)
      },
      sendOne: (path, bytes) => this.#sendOne(path, bytes, signal),
    }
    await this.#space.store(CONFIG_FILE, () => repository.allowSegments(), copying)
    // A target that lets no file be replaced stays at format 1.
    const state = repository.allowsSegments ? copyChanged(copying, newest) : copyWhole(copying)
    return { id, name, atMs, ...(await state) }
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
    for (const one of copiesOf(path)) await this.#sendOne(one, bytes, signal)
  }

  #sendOne(path: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    const write = (): Promise<void> => this.#write(path, bytes, signal)
    return this.#space.store(path, write, {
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
 * Throws unless the listing has both copies of each segment, at the right size. This is for runs
 * that have not read all segments. A copy in `omitted` may be missing, because this run has written
 * or read its other copy.
 */
function requireBothCopies(
  segments: readonly Segment[],
  files: Listing['files'],
  omitted: ReadonlySet<string>,
): void {
  for (const segment of segments)
    for (const path of copiesOf(PATHS.segment(segment.id)))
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
