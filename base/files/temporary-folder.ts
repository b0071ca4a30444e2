/** Creates folders in the system's temporary folder. */
import { tmpdir } from 'node:os'
import { CommandError } from '../command-error.ts'

/**
 * Runs `make`, which creates a folder in `tmpdir()`. A system error is rethrown with a hint for the
 * user.
 */
export function inTemporaryFolder<T>(make: (parent: string) => T): T {
  try {
    return make(tmpdir())
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === undefined) throw error
    throw new CommandError(
      'io',
      `a writable temporary folder is required, but ${tmpdir()} is none (${message}). Set TMPDIR to one`,
    )
  }
}
