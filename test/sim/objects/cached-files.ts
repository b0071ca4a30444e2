/** Files that are changed in place. A power cut undoes any of the sectors that are not synced. */
import type { Dice } from '../../../node/testing/dice.ts'
import { SECTOR_BYTES } from '../../../node/testing/sim-disk.ts'
import type { FileEdit } from '../../../objects/host.ts'

export function absent(path: string): never {
  throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' })
}

export function edited(before: Uint8Array, { length = before.length, writes }: FileEdit): Buffer {
  const joined = writes.map(({ at, pieces }) => ({ at, bytes: Buffer.concat(pieces) }))
  const after = Buffer.alloc(Math.max(length, ...joined.map(({ at, bytes }) => at + bytes.length)))
  after.set(before.subarray(0, length))
  for (const { at, bytes } of joined) after.set(bytes, at)
  return after
}

export function namesIn(paths: Iterable<string>, folder: string): string[] {
  const inside = [...paths].filter((path) => path.startsWith(`${folder}/`))
  return [...new Set(inside.map((path) => path.slice(folder.length + 1).split('/')[0] ?? ''))]
}

export class CachedFiles {
  /** What a process reads. The arrays are replaced, and never changed. */
  readonly shown: Map<string, Uint8Array>
  /** The durable content of each file that is not synced, or undefined for no file. */
  readonly #unsynced = new Map<string, Uint8Array | undefined>()

  constructor(shown = new Map<string, Uint8Array>()) {
    this.shown = shown
  }

  /** Without `bytes` it removes the file. */
  set(path: string, bytes?: Uint8Array): void {
    if (!this.#unsynced.has(path)) this.#unsynced.set(path, this.shown.get(path))
    if (bytes === undefined) this.shown.delete(path)
    else this.shown.set(path, bytes)
  }

  edit(path: string, edit: FileEdit): void {
    this.set(path, edited(this.shown.get(path) ?? absent(path), edit))
  }

  sync(path: string): void {
    this.#unsynced.delete(path)
  }

  afterPowerCut(dice: Dice): CachedFiles {
    const left = new Map(this.shown)
    for (const [path, before] of this.#unsynced) {
      const versions = [before, this.shown.get(path)]
      const chosen = dice.pick(versions)
      const isTorn = dice.below(2) === 0
      if (chosen === undefined) left.delete(path)
      else if (!isTorn || versions.includes(undefined)) left.set(path, chosen)
      else {
        const torn = Buffer.alloc(chosen.length)
        for (let at = 0; at < torn.length; at += SECTOR_BYTES)
          torn.set(
            dice.pick(versions)?.subarray(at, Math.min(torn.length, at + SECTOR_BYTES)) ?? [],
            at,
          )
        left.set(path, torn)
      }
    }
    return new CachedFiles(left)
  }
}
