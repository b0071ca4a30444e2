/**
 * Lets twins give way on a full target. A twin guards against damage that may never come, so it
 * must not cost a backup. `mendListed` adds the missing ones when there is room again.
 */
import type { CommandError } from '../base/command-error.ts'
import { Semaphore } from '../base/semaphore.ts'
import { nullIfDamaged } from './damage.ts'
import { mendListed, type Write } from './mending.ts'
import { isSpareTwin, PATHS, type Repository, twinOf, withTwin } from './repository.ts'
import { nullIfRefused } from './target.ts'

export function isTargetFull(error: unknown): boolean {
  return (error as CommandError | undefined)?.code === 'disk-full'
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
  readonly #turns = new Semaphore(1)
  #mayRemove: boolean
  #isFull = false
  #freedBytes = 0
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

  /**
   * Call it if the backup does not fit after all, and has no manifest. The twins that were removed
   * for it get their room back, as far as that succeeds.
   */
  async giveBack(write: Write, signal: AbortSignal): Promise<void> {
    if (this.#freedBytes === 0) return
    const repository = this.#repository
    // Writes that ran beside the failed one must not remove further twins.
    this.#mayRemove = false
    for (const backup of await repository.backups(await repository.names()))
      for (const { id } of await repository.segmentsOf(backup)) this.#own.delete(PATHS.segment(id))
    for (const path of [...this.#own].flatMap(withTwin))
      await repository.target.remove(path, signal)
    await mendListed(repository, await repository.files(), write)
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
    for (;;) {
      if (this.#isFull && isSpareTwin(path)) return void this.omitted.add(path)
      const freedBefore = this.#freedBytes
      try {
        return void (await write())
      } catch (error) {
        if (!isTargetFull(error)) throw error
        this.#isFull = true
        if (isSpareTwin(path)) continue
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

  /** It ends early if no twin can go, or if all of them would not free `neededBytes`. */
  async #freeUpTo(totalBytes: number, neededBytes: number, signal: AbortSignal): Promise<void> {
    const repository = this.#repository
    let lackingBytes = neededBytes
    // A twin is written before its first file, so one that must stay now may go the next time.
    const examined = new Set<string>()
    while (this.#mayRemove && this.#freedBytes < totalBytes) {
      if (this.#spare.length === 0) this.#spare = await this.#listSpare(examined)
      if (this.#spare.reduce((sum, [, size]) => sum + size, 0) < lackingBytes) return
      const [path, size = 0] = this.#spare.pop() ?? []
      if (path === undefined) return
      examined.add(path)
      // The twin of a damaged file is the only copy.
      if ((await repository.readOne(`${twinOf(path)}`).catch(nullIfDamaged)) === null) continue
      const isFreed = await repository.target.remove(path, signal).catch(nullIfRefused)
      if (isFreed !== null) this.omitted.add(path)
      // A target that refuses deletes, or keeps old versions, gains no room from further ones.
      this.#mayRemove = isFreed === true
      if (isFreed) this.#freedBytes += size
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
