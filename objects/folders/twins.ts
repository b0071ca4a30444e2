/** Keeps two keys from sharing one local file. */
import { lstatSync } from 'node:fs'
import { CommandError } from '../../base/command-error.ts'

/**
 * Some file systems take names that differ only in case, in Unicode form or in final dots for one
 * name. Such files are written in turn, so that the inode shows whether this one does.
 */
export class Twins {
  /** The folded form of each name that has a twin. */
  readonly #folded = new Map<string, string>()
  readonly #earlier = new Map<string, Promise<readonly string[]>>()

  constructor(names: Iterable<string>) {
    const first = new Map<string, string>()
    for (const name of names) {
      const folded = name
        .toLowerCase()
        .toUpperCase()
        .normalize()
        .replace(/[. ]+(?=\/|$)/g, '')
      const twin = first.get(folded)
      if (twin === undefined) first.set(folded, name)
      else this.#folded.set(twin, folded).set(name, folded)
    }
  }

  has(name: string): boolean {
    return this.#folded.has(name)
  }

  run<T>(name: string, file: string, write: () => Promise<T>): Promise<T> {
    const folded = this.#folded.get(name)
    if (folded === undefined) return write()
    const earlier = this.#earlier.get(folded) ?? Promise.resolve([])
    const inodeOf = (path: string): bigint | undefined =>
      lstatSync(path, { bigint: true, throwIfNoEntry: false })?.ino
    const written = earlier.then((files) => {
      const twin = files.find((one) => inodeOf(one) === inodeOf(file))
      if (twin === undefined) return write()
      throw new CommandError('unwritable', `on this disk it would replace ${twin}, so get it alone`)
    })
    this.#earlier.set(
      folded,
      written.then(
        async () => [...(await earlier), file],
        () => earlier,
      ),
    )
    return written
  }
}
