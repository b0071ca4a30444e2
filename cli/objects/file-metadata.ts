/** Gives a downloaded file its date and executable bit, and warns if its disk refuses them. */
import { applyMetadata, type DatedObject } from '../../client/files/local-metadata.ts'
import { type Invocation, warn } from '../command.ts'

const warned = new WeakSet<Invocation>()

/** Gives the draft of `file` the object's date and executable bit, if its disk allows that. */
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
 * The content has arrived, so this is no failure. A disk that refuses the date of one file refuses
 * that of all, so a command warns once.
 */
export function warnOfMetadata(invocation: Invocation, file: string, error: unknown): void {
  if (warned.has(invocation)) return
  warned.add(invocation)
  const reason = (error as Error).message
  warn(invocation.io, `cannot set the date or mode of ${file}, and perhaps of others: ${reason}`)
}
