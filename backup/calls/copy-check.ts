/**
 * The part of `backup verify` that reads both copies of each file that is stored twice. With
 * `--repair` it rewrites a bad copy from the good one.
 */

import { inParallel } from '../../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../../client/admin/cluster-calls.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import { repairCopies } from '../repair.ts'
import { otherCopyOf, PATHS, type Repository, type StoredBackup } from '../repository.ts'
import { nullIfRefused } from '../target.ts'
import { isTargetFull } from '../target-space.ts'

/**
 * If both copies of a file are bad, this class reports nothing, and verify.ts reports the backup.
 */
export class CopyCheck {
  /** The problem of each file whose other copy is intact. */
  readonly damaged: string[] = []
  repaired = 0
  /** The error of the first repair that failed. */
  failure: string | undefined
  /**
   * The number of files without a second copy, because an earlier version wrote them or the target
   * was full.
   */
  single = 0
  readonly #repository: Repository
  readonly #repairs: boolean
  readonly #damageOf: Repository['damageOf']
  readonly #seen = new Set<string>()
  /**
   * The id of the last backup whose run found the target full. That run may have removed the second
   * copies of earlier backups, so their absence is not damage.
   */
  #lastIdWithoutSpace = 0

  constructor(repository: Repository, repairs: boolean, damageOf: Repository['damageOf']) {
    this.#repository = repository
    this.#repairs = repairs
    this.#damageOf = damageOf
  }

  async checkTarget(names: readonly string[]): Promise<void> {
    for (const name of names) {
      // An unreadable manifest is ignored here, and reported when its backup is checked.
      const backup = await this.#repository.backup(name).catch(() => null)
      if (backup?.hasTwins === false) this.#lastIdWithoutSpace = backup.id
    }
    const file = await this.#repository.damagedConfig()
    if (file !== null && this.#repairs)
      await this.#repository.repairConfig().then(() => this.repaired++)
    else if (file !== null) this.damaged.push(`${file} is missing or damaged`)
    await this.#check(PATHS.settings, false)
  }

  async checkBackup(backup: StoredBackup): Promise<void> {
    const { name, stateBytes, isSegmented } = backup
    const expectsCopies = backup.hasTwins === true && backup.id > this.#lastIdWithoutSpace
    const pieces = isSegmented ? [] : chunksOfExtent({ blob: name, size: stateBytes })
    const paths = [
      PATHS.manifest(name),
      isSegmented ? PATHS.index(name) : PATHS.blobs(name),
      ...pieces.map((_, at) => PATHS.state(name, at)),
      ...(await this.#repository.segmentsOf(backup)).map(({ id }) => PATHS.segment(id)),
    ]
    await inParallel(paths, PARALLEL_CHUNKS, (path) =>
      this.#check(path, expectsCopies || path === PATHS.index(name)),
    )
  }

  async #check(path: string, expectsCopy: boolean): Promise<void> {
    if (this.#seen.has(path)) return
    this.#seen.add(path)
    const repository = this.#repository
    const otherCopy = `${otherCopyOf(path)}`
    const damagesOf = () => Promise.all([this.#damageOf(path), this.#damageOf(otherCopy)])
    let [first, second] = await damagesOf()
    if ((first === null) === (second === null)) return
    const isSingle = (): boolean => !expectsCopy && second?.fault === 'missing'
    if (this.#repairs) {
      const write = (one: string, content: Uint8Array): Promise<void> =>
        repository.write(one, content).then(() => void this.repaired++)
      // A write that fails must not end the check of the backups.
      const isRepaired = await repairCopies(repository, path, write).catch((error: Error) => {
        if (!isTargetFull(error)) nullIfRefused(error)
        if (!isSingle()) this.failure ??= error.message
      })
      ;[first, second] = await damagesOf()
      // A first copy that is still missing is the manifest of a backup whose prune was interrupted,
      // which is deliberately not restored (repair.ts).
      if (isRepaired && first?.fault === 'missing') return
    }
    const damage = first ?? second
    if (isSingle()) this.single++
    else if (damage !== null) this.damaged.push(damage.message)
  }
}
