/** What tells where the cluster is, and how long to wait for it. Flags win over the environment. */
import { parseDurationMs } from '../base/duration.ts'
import { type Invocation, type Io, textFlag, UsageError } from '../cli/command.ts'

const TIMEOUT_MS_DEFAULT = 10_000

export type Env = Readonly<Record<string, string | undefined>>

export interface Wanted extends Pick<Invocation, 'flags' | 'config'> {
  readonly io: Pick<Io, 'env'> & Partial<Pick<Io, 'stderr'>>
}

export function timeoutOf(wanted: Wanted): number {
  const ms = durationOf(wanted, 'timeout') ?? TIMEOUT_MS_DEFAULT
  if (ms < 1) throw new UsageError('--timeout takes more than 0 ms')
  return ms
}

/** Undefined when the flag is not there. */
export function durationOf(wanted: Wanted, flag: string): number | undefined {
  const text = textFlag(wanted, flag)
  if (text === null) return undefined
  const ms = parseDurationMs(text)
  if (ms !== null) return ms
  throw new UsageError(`--${flag} takes a duration such as 500ms or 10s, not "${text}"`)
}
