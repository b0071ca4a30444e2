/** Detects name collisions, so that two keys are never written to the same local file. */
import { lstatSync } from 'node:fs'
import { CommandError } from '../../base/command-error.ts'

/**
 * Some file systems treat names as equal that differ only in case, in Unicode form or in trailing
 * dots. Files with such names are written one after the other, and their inodes show whether they
 * collide on this file system.
 */
export class NameCollisions {
  /** The folded form of each name that may collide with another. */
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
      const other = first.get(folded)
      if (other === undefined) first.set(folded, name)
      else this.#folded.set(other, folded).set(name, folded)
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
      const other = files.find((one) => inodeOf(one) === inodeOf(file))
      if (other === undefined) return write()
      throw new CommandError(
        'unwritable',
        `on this disk it would replace ${other}, so get it alone`,
      )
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
