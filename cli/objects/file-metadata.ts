/** Gives a downloaded file its date and executable bit, and warns if its disk refuses them. */
import { applyMetadata, type DatedObject } from '../../client/files/local-metadata.ts'
import { type Invocation, warn } from '../command.ts'

const warned = new WeakSet<Invocation>()

/**
 * Sets the object's date and executable bit on the temporary file `fd`, which will become `file`.
 * If the file system refuses, it warns.
 */
export function dateDownload(
  invocation: Invocation,
  file: string,
  fd: number,
  object: DatedObject,
): void {
  try {
    applyMetadata(fd, object)
  } catch (error) {
    warnOfMetadata(invocation, file, error)
  }
}

/**
 * Warns that a date or mode could not be set. That is not a failure, because the content has
 * arrived. It warns once per command, because the file system will refuse the other files too.
 */
export function warnOfMetadata(invocation: Invocation, file: string, error: unknown): void {
  if (warned.has(invocation)) return
  warned.add(invocation)
  const reason = (error as Error).message
  warn(invocation.io, `cannot set the date or mode of ${file}, and perhaps of others: ${reason}`)
}
