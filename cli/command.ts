/**
 * What the commands share: the options that cli.ts read for them, and how results and failures are
 * printed. It must never print a topic, a token or a stack trace by itself.
 */

import { EXIT, failureOf, failureText } from '../base/command-error.ts'
import { escapeControls } from '../base/text/escape.ts'
import type { ConfigFile } from '../options/config.ts'

export { CommandError, EXIT, failureOf, UsageError } from '../base/command-error.ts'
export { textFlag, warn } from '../locate/wanted.ts'
export { dataFlag } from '../options/data-flag.ts'

export type ExitCode = number

/** One parsed command line. */
export interface Invocation {
  readonly args: readonly string[]
  /**
   * Flag values by name, without the leading `--`. A flag without a value (a switch) is `true`.
   * Repeated values of a list flag are joined by commas, those of `--cron` by newlines. The grants
   * of `user` are arrays.
   */
  readonly flags: Readonly<Record<string, unknown>>
  readonly json: boolean
  readonly io: Io
  readonly config?: ConfigFile
}

export interface Io {
  readonly stdin: NodeJS.ReadStream
  readonly stdout: NodeJS.WriteStream
  readonly stderr: NodeJS.WriteStream
  readonly env: Readonly<Record<string, string | undefined>>
}

/** Runs one command. Resolves with the exit code, and throws on failure. */
export type Run = (invocation: Invocation) => Promise<ExitCode>

/**
 * Prints a failure and returns its exit code. With --json it prints one JSON value on stdout, and
 * otherwise text on stderr.
 */
export function reportFailure(
  error: unknown,
  where: { readonly io: Io; readonly json: boolean; readonly debug: boolean },
): ExitCode {
  const { io, json, debug } = where
  const failure = failureOf(error)
  const { exitCode, ...shown } = failure
  if (json) printJson(io, shown)
  else io.stderr.write(`raft-p2p: ${escapeControls(failureText(failure), 'layout')}`)
  if (debug && error instanceof Error) io.stderr.write(`${error.stack}\n`)
  return exitCode
}

/** Prints the result of a successful command: `value` with --json, and otherwise `lines`. */
export function report(
  { io, json }: Pick<Invocation, 'io' | 'json'>,
  value: unknown,
  lines: readonly string[],
): ExitCode {
  if (json) printJson(io, value)
  else for (const line of lines) io.stdout.write(`${line}\n`)
  return EXIT.ok
}

export function printJson(io: Io, value: unknown): void {
  io.stdout.write(`${JSON.stringify(value)}\n`)
}

export function switchFlag(invocation: Invocation, flag: string): boolean {
  return invocation.flags[flag] === true
}
