/**
 * Frees space on a full target by skipping or removing second copies. Each file but a chunk is
 * stored twice (repository.ts). The second copy guards against damage that may never happen, so it
 * must not prevent a new backup. It is removed only if that really frees space. `repairListed` adds
 * the missing copies when there is space again.
 */
import { CommandError } from '../base/command-error.ts'
import { Semaphore } from '../base/semaphore.ts'
import { nullIfDamaged } from './damage.ts'
import { PROBE_FILE } from './own-bucket.ts'
import { repairCopies, type Write } from './repair.ts'
import { copiesOf, isOptionalCopy, otherCopyOf, PATHS, type Repository } from './repository.ts'
import { nullIfRefused } from './target.ts'
import { kindOf } from './targets/kinds.ts'

/** A file may take this much more space than its size. */
const SLACK_BYTES = 64 * 1024

export function isTargetFull(error: unknown): boolean {
  return (error as CommandError | undefined)?.code === 'disk-full'
}

/**
 * Tests whether deleting frees space, by writing and removing a tiny file. Returns null if the
 * target refuses either step, as a bucket above its quota does.
 */
export async function deleteFreesSpace(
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

/** Manages the target's space during one attempt to make a backup. */
export class TargetSpace {
  /** The second copies that were skipped or removed. Once there is one, no more are written. */
  readonly omitted = new Set<string>()
  readonly #repository: Repository
  readonly #own = new Set<string>()
  readonly #removed: string[] = []
  readonly #turns = new Semaphore(1)
  #mayRemove: boolean
  #isGainful: boolean | undefined
  #isFull = false
  #freedBytes = 0
  /** The total size of the writes that were attempted since the target became full. */
  #wantedBytes = 0
  /** The second copies that are candidates for removal, with their sizes. */
  #spare: [path: string, size: number][] = []

  constructor(repository: Repository, mayRemove: boolean) {
    this.#repository = repository
    this.#mayRemove = mayRemove
  }

  /** Notes a file that only the new backup has. */
  own(path: string): void {
    this.#own.add(path)
  }

  /** Call this once the backup has its manifest. Its files are then never removed by `giveBack`. */
  keepOwn(): void {
    this.#own.clear()
  }

  /**
   * Call this with the error of a backup that does not fit after all. It removes that backup's
   * files, and rewrites the second copies that were removed for it. Returns the error to report,
   * which also says if those could not be rewritten.
   */
  async giveBack(error: Error, write: Write, signal: AbortSignal): Promise<Error> {
    // Keep the writes that are still running from removing further copies, and wait for them.
    this.#mayRemove = false
    await this.#turns.run(async () => {})
    if (this.#removed.length === 0) return error
    const failures: unknown[] = []
    await this.#removeOwn(signal).catch(() => {})
    for (const path of this.#removed)
      await repairCopies(this.#repository, path, write).catch((one) => failures.push(one))
    if (failures.length === 0) return error
    return new CommandError(
      'disk-full',
      `${error.message}. Earlier backups are whole, but second copies of their keys and metadata were removed to make room, and ${this.#repository.location} does not take them back`,
      'Make room there, or prune with a shorter --keep. The next run adds the copies',
    )
  }

  /**
   * Calls `write`, which stores `bytes` at `path`. While the target is full, it frees space and
   * tries again. `dueBytes` returns how many more bytes the backup is known to need.
   */
  async store(
    path: string,
    write: () => Promise<unknown>,
    { signal, bytes = 1, dueBytes }: Storing,
  ): Promise<void> {
    for (let isFirst = true; ; isFirst = false) {
      if (this.#isFull && isOptionalCopy(path)) return void this.omitted.add(path)
      const isCounted = this.#isFull || !isFirst
      if (isFirst && isCounted) this.#wantedBytes += bytes
      const freedBefore = this.#freedBytes
      try {
        return void (await write())
      } catch (error) {
        if (!isTargetFull(error)) throw error
        this.#isFull = true
        if (isOptionalCopy(path)) continue
        if (!isCounted) this.#wantedBytes += bytes
        // Free space for one write at a time. What a parallel write has freed meanwhile counts too.
        await this.#turns.run(() => {
          // An upper bound on the free space, because this write has failed. It is used so that no
          // copy is removed for a backup that cannot fit anyway.
          const freeBytes = bytes + this.#freedBytes - freedBefore
          return this.#freeUpTo(freedBefore + bytes, (dueBytes?.() ?? 0) - freeBytes, signal)
        })
        if (this.#freedBytes === freedBefore) throw error
      }
    }
  }

  /**
   * Removes the files of the failed backup, the manifest first. It keeps the segments that other
   * backups name, because another run may have found the manifest's second copy and shared them.
   */
  async #removeOwn(signal: AbortSignal): Promise<void> {
    const repository = this.#repository.forPrune()
    const others = (await repository.names()).filter((one) => !this.#own.has(PATHS.manifest(one)))
    for (const backup of await repository.backups(others))
      for (const { id } of await repository.segmentsOf(backup)) this.#own.delete(PATHS.segment(id))
    for (const path of [...this.#own].reverse().flatMap(copiesOf))
      await repository.target.remove(path, signal)
  }

  /**
   * Removes second copies until `totalBytes` are freed in all. It stops early if none can be
   * removed, or if all of them together would not free `neededBytes`.
   */
  async #freeUpTo(totalBytes: number, neededBytes: number, signal: AbortSignal): Promise<void> {
    const repository = this.#repository
    let lackingBytes = neededBytes
    // This set lasts for one call only. A second copy is written before the first, so one that is
    // the only copy now may be removable later.
    const examined = new Set<string>()
    while (this.#mayRemove && this.#freedBytes < totalBytes) {
      // Stop if far more was freed than was needed. Some servers update a bucket's usage only now
      // and then, so a delete may have no effect for hours.
      if (this.#freedBytes > 2 * this.#wantedBytes + SLACK_BYTES) return
      if (this.#spare.length === 0) this.#spare = await this.#listSpare(examined)
      if (this.#spare.reduce((sum, [, size]) => sum + size, 0) < lackingBytes) return
      const [path, size = 0] = this.#spare.pop() ?? []
      if (path === undefined) return
      examined.add(path)
      this.#isGainful ??= (await deleteFreesSpace(repository, signal)) === true
      if (!this.#isGainful) return
      // Keep a second copy if the first is damaged.
      if ((await repository.readOne(`${otherCopyOf(path)}`).catch(nullIfDamaged)) === null) continue
      const isFreed = await repository.target.remove(path, signal).catch(nullIfRefused)
      if (isFreed === null) return
      this.omitted.add(path)
      this.#removed.push(path)
      this.#freedBytes += size
      lackingBytes -= size
    }
  }

  /**
   * Lists the removable second copies by size. The caller pops the largest first, so that few files
   * lose their second copy.
   */
  async #listSpare(examined: ReadonlySet<string>): Promise<[string, number][]> {
    const { target } = this.#repository
    return [...(await target.list('segments/')), ...(await target.list('states/'))]
      .filter(([path]) => isOptionalCopy(path) && !examined.has(path))
      .sort(([, one], [, other]) => one - other)
  }
}
