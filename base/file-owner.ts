/** Looks up who owns a file. */
import { statSync } from 'node:fs'

/** Returns the owner's user id, or undefined if the path does not exist. */
export function ownerOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.uid
}
