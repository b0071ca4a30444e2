/**
 * The output file of a command, or stdout for `-`. A file gets its final name only when the command
 * has succeeded.
 */

import { AtomicFile, type AtomicFileOptions } from '../../base/files/atomic-file.ts'
import { unwritable } from '../../base/files/file-errors.ts'
import type { Text } from '../../base/pure/advice.ts'
import { type ExitCode, type Invocation, report } from '../command.ts'
import { atAnyEnd } from '../signals.ts'

/** Writes bytes, with backpressure. */
export type Write = (bytes: Uint8Array) => Promise<void>

export interface OutputOptions extends Pick<AtomicFileOptions, 'isSwept'> {
  /**
   * Called with the complete temporary file, before it is synced and renamed. Not called for
   * stdout.
   */
  readonly finish?: (fd: number) => void
  /**
   * Skips the sync of the file's folder. The caller must call `syncOutputFolder` after its last
   * file.
   */
  readonly isOneOfMany?: boolean
}

export function isStdout(file: string): boolean {
  return ['-', '/dev/stdout', '/dev/fd/1'].includes(file)
}

/**
 * Runs `work` with a writer for `file`. The file is opened before `work` begins, so a wrong path
 * fails first. Throws CommandError `unwritable`.
 */
export async function withOutput<T>(
  { io }: Invocation,
  file: string,
  work: (write: Write) => Promise<T>,
  { finish, isOneOfMany, ...options }: OutputOptions = {},
): Promise<T> {
  if (isStdout(file)) {
    // After a write error the promise never resolves, because cli.ts ends the process.
    return work(
      (bytes) => new Promise((done) => io.stdout.write(bytes, (error) => error ?? done())),
    )
  }
  const orUnwritable = <R>(step: () => R): R => {
    try {
      return step()
    } catch (error) {
      throw unwritable(file, error)
    }
  }
  let draft: AtomicFile | undefined
  const discard = atAnyEnd(() => draft?.discard())
  try {
    const opened = orUnwritable(() => new AtomicFile(file, { ...options, isOutput: true }))
    draft = opened
    const result = await work(async (bytes) => orUnwritable(() => opened.write(bytes)))
    orUnwritable(() => finish?.(opened.fd))
    if (!isOneOfMany) orUnwritable(() => opened.commit())
    else await opened.commitContent().catch((error) => Promise.reject(unwritable(file, error)))
    return result
  } finally {
    discard()
  }
}

/** Like `report`, but prints to stderr if the data went to stdout. */
export function reportOutput(
  { io, json }: Invocation,
  file: string,
  value: unknown,
  lines: readonly Text[],
): ExitCode {
  const { stdout, stderr, env, addClusterFlags } = io
  const beside = { stdout: isStdout(file) ? stderr : stdout, stderr, env, addClusterFlags }
  return report({ io: beside as Invocation['io'], json }, value, lines)
}
