/**
 * The part of `backup verify` that reads both files of each pair, and with `--repair` mends them.
 */

import type { CommandError } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { chunksOfExtent } from '../../objects/catalog/records.ts'
import { PARALLEL_CHUNKS } from '../cluster-calls.ts'
import { mend } from '../mending.ts'
import { PATHS, type Repository, type StoredBackup, twinOf } from '../repository.ts'

/** A pair of which neither file is whole is left to the check of its backup. */
export class TwinCheck {
  /** What is wrong with each file whose twin is whole. */
  readonly damaged: string[] = []
  repaired = 0
  /** Counts the files that an earlier version has written without a twin. */
  single = 0
  readonly #repository: Repository
  readonly #repairs: boolean
  readonly #problemOf: (error: CommandError) => string | null
  readonly #seen = new Set<string>()

  constructor(
    repository: Repository,
    repairs: boolean,
    problemOf: (error: CommandError) => string | null,
  ) {
    this.#repository = repository
    this.#repairs = repairs
    this.#problemOf = problemOf
  }

  async checkTarget(): Promise<void> {
    const file = await this.#repository.damagedConfig()
    if (file !== null && this.#repairs)
      await this.#repository.mendConfig().then(() => this.repaired++)
    else if (file !== null) this.damaged.push(`${file} is missing or damaged`)
    await this.#check(PATHS.settings, false)
  }

  async checkBackup(backup: StoredBackup): Promise<void> {
    const { name, stateBytes, isSegmented, hasTwins = false } = backup
    const pieces = isSegmented ? [] : chunksOfExtent({ blob: name, size: stateBytes })
    const paths = [
      PATHS.manifest(name),
      isSegmented ? PATHS.index(name) : PATHS.blobs(name),
      ...pieces.map((_, at) => PATHS.state(name, at)),
      ...(await this.#repository.segmentsOf(backup)).map(({ id }) => PATHS.segment(id)),
    ]
    await inParallel(paths, PARALLEL_CHUNKS, (path) =>
      this.#check(path, hasTwins || path === PATHS.index(name)),
    )
  }

  async #check(path: string, hasTwin: boolean): Promise<void> {
    if (this.#seen.has(path)) return
    this.#seen.add(path)
    const [repository, twin] = [this.#repository, `${twinOf(path)}`]
    const problemIn = (one: string): Promise<string | null> =>
      repository.readOne(one).then(() => null, this.#problemOf)
    const [first, second] = [await problemIn(path), await problemIn(twin)]
    if ((first === null) === (second === null)) return
    if (this.#repairs)
      await mend(repository, path, (one, content) =>
        repository.write(one, content).then(() => void this.repaired++),
      )
    else if (first === null && !hasTwin && (await repository.target.read(twin)) === null)
      this.single++
    else this.damaged.push(`${first ?? second}`)
  }
}
