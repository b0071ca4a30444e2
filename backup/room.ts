/**
 * Lets twins give way on a full target. A twin guards against damage that may never come, so it
 * must not cost a backup. Nor does one go where that gains no room. `mendListed` adds the missing
 * ones when there is room again.
 */
import { CommandError } from '../base/command-error.ts'
import { Semaphore } from '../base/semaphore.ts'
import { nullIfDamaged } from './damage.ts'
import { mend, type Write } from './mending.ts'
import { PROBE_FILE } from './own-bucket.ts'
import { isSpareTwin, PATHS, type Repository, twinOf, withTwin } from './repository.ts'
import { nullIfRefused } from './target.ts'
import { kindOf } from './targets/kinds.ts'

/** A file may take this much more room than its size. */
const SLACK_BYTES = 64 * 1024

export function isTargetFull(error: unknown): boolean {
  return (error as CommandError | undefined)?.code === 'disk-full'
}

/**
 * Writes a tiny file, and removes it again. Returns whether that has freed its room, or null if the
 * target refuses either, as a bucket above its quota does.
 */
export async function deleteFreesRoom(
  { location, target }: Repository,
  signal?: AbortSignal,
): Promise<boolean | null> {
  const isWritten = await target
    .write(PROBE_FILE, [Buffer.alloc(kindOf(location).probeBytes)])
    .then(
      () => true,
      (error) => (isTargetFull(error) ? null : nullIfRefused(error)),
    )
  return (await target.remove(PROBE_FILE, signal).catch(nullIfRefused)) && isWritten
}

interface Storing {
  readonly signal: AbortSignal
  readonly bytes?: number
  readonly dueBytes?: () => number
}

/** The room of one attempt to make a backup. */
export class Room {
  /** The twins that it has skipped or removed. Once there is one, it writes no more. */
  readonly omitted = new Set<string>()
  readonly #repository: Repository
  readonly #own = new Set<string>()
  readonly #removed: string[] = []
  readonly #turns = new Semaphore(1)
  #mayRemove: boolean
  #isGainful: boolean | undefined
  #isFull = false
  #freedBytes = 0
  /** The size of the files that were to be written since the target has been full. */
  #wantedBytes = 0
  /** The listed twins that it has not yet examined, with their sizes. */
  #spare: [path: string, size: number][] = []

  constructor(repository: Repository, mayRemove: boolean) {
    this.#repository = repository
    this.#mayRemove = mayRemove
  }

  /** Notes a file that only the new backup has. */
  own(path: string): void {
    this.#own.add(path)
  }

  /** Call it when the backup has its manifest, after which it never gives way. */
  keepOwn(): void {
    this.#own.clear()
  }

  /**
   * Call it with the error of a backup that does not fit after all. The twins that were removed for
   * it get their room back. Returns the error to report, which says if that has failed.
   */
  async giveBack(error: Error, write: Write, signal: AbortSignal): Promise<Error> {
    // Writes that ran beside the failed one must not remove further twins.
    this.#mayRemove = false
    await this.#turns.run(async () => {})
    if (this.#removed.length === 0) return error
    const failures: unknown[] = []
    await this.#removeOwn(signal).catch(() => {})
    for (const path of this.#removed)
      await mend(this.#repository, path, write).catch((one) => failures.push(one))
    if (failures.length === 0) return error
    return new CommandError(
      'disk-full',
      `${error.message}. Earlier backups are whole, but second copies of their keys and metadata were removed to make room, and ${this.#repository.location} does not take them back`,
      'Make room there, or prune with a shorter --keep. The next run adds the copies',
    )
  }

  /**
   * Calls `write`, which stores `bytes` at `path`, until that fits. `dueBytes` returns how much the
   * backup is known to need still.
   */
  async store(
    path: string,
    write: () => Promise<unknown>,
    { signal, bytes = 1, dueBytes }: Storing,
  ): Promise<void> {
    for (let isFirst = true; ; isFirst = false) {
      if (this.#isFull && isSpareTwin(path)) return void this.omitted.add(path)
      const isCounted = this.#isFull || !isFirst
      if (isFirst && isCounted) this.#wantedBytes += bytes
      const freedBefore = this.#freedBytes
      try {
        return void (await write())
      } catch (error) {
        if (!isTargetFull(error)) throw error
        this.#isFull = true
        if (isSpareTwin(path)) continue
        if (!isCounted) this.#wantedBytes += bytes
        // What a parallel write has freed meanwhile counts too.
        await this.#turns.run(() => {
          // Less is free than this write needs. No twin must go for a run that fails anyway.
          const freeBytes = bytes + this.#freedBytes - freedBefore
          return this.#freeUpTo(freedBefore + bytes, (dueBytes?.() ?? 0) - freeBytes, signal)
        })
        if (this.#freedBytes === freedBefore) throw error
      }
    }
  }

  /** The manifest goes first. Its twin may have let another run share the segments. */
  async #removeOwn(signal: AbortSignal): Promise<void> {
    const repository = this.#repository.forPrune()
    const others = (await repository.names()).filter((one) => !this.#own.has(PATHS.manifest(one)))
    for (const backup of await repository.backups(others))
      for (const { id } of await repository.segmentsOf(backup)) this.#own.delete(PATHS.segment(id))
    for (const path of [...this.#own].reverse().flatMap(withTwin))
      await repository.target.remove(path, signal)
  }

  /** It ends early if no twin can go, or if all of them would not free `neededBytes`. */
  async #freeUpTo(totalBytes: number, neededBytes: number, signal: AbortSignal): Promise<void> {
    const repository = this.#repository
    let lackingBytes = neededBytes
    // A twin is written before its first file, so one that must stay now may go the next time.
    const examined = new Set<string>()
    while (this.#mayRemove && this.#freedBytes < totalBytes) {
      // Some servers count a bucket's size only now and then, so a delete gives no room for hours.
      if (this.#freedBytes > 2 * this.#wantedBytes + SLACK_BYTES) return
      if (this.#spare.length === 0) this.#spare = await this.#listSpare(examined)
      if (this.#spare.reduce((sum, [, size]) => sum + size, 0) < lackingBytes) return
      const [path, size = 0] = this.#spare.pop() ?? []
      if (path === undefined) return
      examined.add(path)
      this.#isGainful ??= (await deleteFreesRoom(repository, signal)) === true
      if (!this.#isGainful) return
      // The twin of a damaged file is the only copy.
      if ((await repository.readOne(`${twinOf(path)}`).catch(nullIfDamaged)) === null) continue
      const isFreed = await repository.target.remove(path, signal).catch(nullIfRefused)
      if (isFreed === null) return
      this.omitted.add(path)
      this.#removed.push(path)
      this.#freedBytes += size
      lackingBytes -= size
    }
  }

  /** The largest comes last, and goes first, so that few files lose their twin. */
  async #listSpare(examined: ReadonlySet<string>): Promise<[string, number][]> {
    const { target } = this.#repository
    return [...(await target.list('segments/')), ...(await target.list('states/'))]
      .filter(([path]) => isSpareTwin(path) && !examined.has(path))
      .sort(([, one], [, other]) => one - other)
  }
}
