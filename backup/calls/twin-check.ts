/**
 * The part of `backup verify` that reads both files of each pair, and with `--repair` mends them.
 */

import { inParallel } from '../../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../../client/admin/cluster-calls.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import { mend } from '../mending.ts'
import { PATHS, type Repository, type StoredBackup, twinOf } from '../repository.ts'
import { isTargetFull } from '../room.ts'
import { nullIfRefused } from '../target.ts'

/** A pair of which neither file is whole is left to the check of its backup. */
export class TwinCheck {
  /** What is wrong with each file whose twin is whole. */
  readonly damaged: string[] = []
  repaired = 0
  /** Why the first file could not be repaired. */
  failure: string | undefined
  /** Counts the files that have no twin, because of an earlier version or a lack of room. */
  single = 0
  readonly #repository: Repository
  readonly #repairs: boolean
  readonly #damageOf: Repository['damageOf']
  readonly #seen = new Set<string>()
  /** The number of the last backup whose run lacked room. It may have removed earlier twins. */
  #lastCramped = 0

  constructor(repository: Repository, repairs: boolean, damageOf: Repository['damageOf']) {
    this.#repository = repository
    this.#repairs = repairs
    this.#damageOf = damageOf
  }

  async checkTarget(names: readonly string[]): Promise<void> {
    for (const name of names) {
      // The check of that backup reports a manifest that cannot be read.
      const backup = await this.#repository.backup(name).catch(() => null)
      if (backup?.hasTwins === false) this.#lastCramped = backup.id
    }
    const file = await this.#repository.damagedConfig()
    if (file !== null && this.#repairs)
      await this.#repository.mendConfig().then(() => this.repaired++)
    else if (file !== null) this.damaged.push(`${file} is missing or damaged`)
    await this.#check(PATHS.settings, false)
  }

  async checkBackup(backup: StoredBackup): Promise<void> {
    const { name, stateBytes, isSegmented } = backup
    const hasTwins = backup.hasTwins === true && backup.id > this.#lastCramped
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
    const repository = this.#repository
    const twin = `${twinOf(path)}`
    const damagesOf = () => Promise.all([this.#damageOf(path), this.#damageOf(twin)])
    let [first, second] = await damagesOf()
    if ((first === null) === (second === null)) return
    const isSingle = (): boolean => !hasTwin && second?.fault === 'missing'
    if (this.#repairs) {
      const write = (one: string, content: Uint8Array): Promise<void> =>
        repository.write(one, content).then(() => void this.repaired++)
      // A write that fails must not end the check of the backups.
      const isMended = await mend(repository, path, write).catch((error: Error) => {
        if (!isTargetFull(error)) nullIfRefused(error)
        if (!isSingle()) this.failure ??= error.message
      })
      ;[first, second] = await damagesOf()
      // The manifest of a backup that a prune was removing stays missing.
      if (isMended && first?.fault === 'missing') return
    }
    const damage = first ?? second
    if (isSingle()) this.single++
    else if (damage !== null) this.damaged.push(damage.message)
  }
}
