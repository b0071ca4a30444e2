/** Input that can be read only once: stdin for `-`, a named pipe, or the shell's `<(command)`. */
import { createReadStream, statSync } from 'node:fs'
import { unreadable } from '../../base/files/file-errors.ts'
import { CommandError, type Io, UsageError } from '../command.ts'

export interface InputStream {
  /** The name used in messages. */
  readonly name: string
  /** Iterating throws CommandError `io` if a read fails. */
  readonly chunks: AsyncIterable<Uint8Array>
}

/**
 * Returns a stream for stdin, a pipe or a device, and null for a regular file. Throws CommandError
 * `no-data` if the path is missing or is a directory, and UsageError for stdin on a terminal.
 */
export function inputStream(io: Io, file: string): InputStream | null {
  if (['-', '/dev/stdin', '/dev/fd/0'].includes(file)) {
    if (io.stdin.isTTY === true)
      throw new UsageError('stdin is a terminal: redirect it, or name a file')
    return { name: 'stdin', chunks: chunksOf('stdin', () => io.stdin) }
  }
  const found = statOf(file)
  if (found === undefined || found.isDirectory()) {
    throw new CommandError(
      'no-data',
      `there is no file ${file}`,
      found && `${file} is a folder: name one file`,
    )
  }
  return found.isFile()
    ? null
    : { name: file, chunks: chunksOf(file, () => createReadStream(file)) }
}

function statOf(file: string): ReturnType<typeof statSync> {
  try {
    return statSync(file, { throwIfNoEntry: false })
  } catch (error) {
    throw unreadable(file, error)
  }
}

async function* chunksOf(
  name: string,
  open: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of open()) yield chunk
  } catch (error) {
    throw unreadable(name, error)
  }
}
