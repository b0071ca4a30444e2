/** The inputs that locate a cluster, and helpers that read flags from them. */

import { UsageError } from '../../base/command-error.ts'
import { parseDurationMs } from '../../base/duration.ts'
import { plain, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { ConfigFile } from '../../options/config.ts'

const TIMEOUT_MS_DEFAULT = 10_000

export type Env = Readonly<Record<string, string | undefined>>

/**
 * The part of a command line that the search for a cluster reads. The client library makes one from
 * its options.
 */
export interface Wanted {
  readonly flags: Readonly<Record<string, unknown>>
  readonly config?: ConfigFile
  readonly io: {
    readonly env: Env
    readonly stderr?: NodeJS.WriteStream
    /** Adds the command's cluster flags to the commands that a warning advises. */
    readonly addClusterFlags?: (text: Text) => string
  }
}

/** Returns the value of a flag that takes a text, or null when it was not given. */
export function textFlag({ flags }: Pick<Wanted, 'flags'>, flag: string): string | null {
  const value = flags[flag]
  return typeof value === 'string' ? value : null
}

/** Prints a warning to `stderr`. Does nothing for the client library, which passes no `stderr`. */
export function warn({ stderr, addClusterFlags }: Omit<Wanted['io'], 'env'>, text: Text): void {
  stderr?.write(`raft-p2p: warning: ${escapeControls(addClusterFlags?.(text) ?? plain(text))}\n`)
}

export function timeoutOf(wanted: Wanted): number {
  const ms = durationOf(wanted, 'timeout') ?? TIMEOUT_MS_DEFAULT
  if (ms < 1) throw new UsageError('--timeout must be at least 1 ms')
  return ms
}

/** Returns a duration flag in milliseconds, or undefined if it was not given. */
export function durationOf(wanted: Wanted, flag: string): number | undefined {
  const text = textFlag(wanted, flag)
  if (text === null) return undefined
  const ms = parseDurationMs(text)
  if (ms !== null) return ms
  throw new UsageError(`--${flag} takes a duration such as 500ms or 10s, not "${text}"`)
}
