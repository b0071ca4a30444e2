/**
 * Replacements for stdin and stdout that never lose data silently. Node's own streams ignore a
 * short write to a file, discard all output to a block device, and read a directory or a block
 * device as empty.
 */
import { closeSync, createReadStream, fstatSync } from 'node:fs'
import { Readable, Writable } from 'node:stream'
import { isatty } from 'node:tty'
import { UsageError } from '../base/command-error.ts'
import { writeAll } from '../base/files/write-all.ts'

const STDIN = 0
const STDOUT = 1

/**
 * The shell sets this variable for a command that it runs: to `asks` on a terminal, or `script`.
 */
export const IN_SHELL = 'RAFT_P2P_IN_SHELL'

let stdin: NodeJS.ReadStream | null = null
let isWholeOutputNeeded = false

export function standardInput(): NodeJS.ReadStream {
  if (stdin !== null) return stdin
  if (process.env[IN_SHELL]) {
    const refusal = new UsageError(
      'this reads standard input, which the shell does not pass on: use the command line',
    )
    const refusing: Readable = new Readable({ read: () => refusing.destroy(refusal) })
    return refusing as NodeJS.ReadStream
  }
  const kind = fstatSync(STDIN)
  const isMisread = kind.isDirectory() || kind.isBlockDevice()
  stdin = isMisread ? (createReadStream('', { fd: STDIN }) as never) : process.stdin
  return stdin
}

export function standardOutput(): NodeJS.WriteStream {
  const kind = fstatSync(STDOUT)
  if (kind.isFIFO() || kind.isSocket() || isatty(STDOUT)) return process.stdout
  const file = new Writable({
    write(chunk: Uint8Array, _encoding, done) {
      try {
        writeAll(STDOUT, chunk)
      } catch (error) {
        return done(error as Error)
      }
      done()
    },
  })
  return file as NodeJS.WriteStream
}

/**
 * Closes stdout if it is a file, and returns the error, if any. NFS reports a full disk or an
 * exceeded quota only at the close.
 */
export function closeOutput(): Error | null {
  try {
    if (fstatSync(STDOUT).isFile()) closeSync(STDOUT)
    return null
  } catch (error) {
    return error as Error
  }
}

/**
 * Makes a closed stdout pipe an error. For output that is useless when truncated, such as a backup.
 */
export function needWholeOutput(): void {
  isWholeOutputNeeded = true
}

/**
 * Whether the error only means that the reader closed the pipe early, as `head` does, and truncated
 * output is acceptable.
 */
export function isHarmless(error: Error): boolean {
  return (error as NodeJS.ErrnoException).code === 'EPIPE' && !isWholeOutputNeeded
}
