/** Waits for a condition in real time, with a deadline. */
import type { EventEmitter } from 'node:events'
import { patience } from './patience.ts'

/** The deadline is generous: it decides only how soon a failing test fails. */
export const DEADLINE_MS = 60_000
const PAUSE_MS_MIN = 5
const PAUSE_MS_SHORT = 100
/** In a long wait a pause is this share of the time so far, because each check costs CPU time. */
const PAUSE_SHARE = 1 / 10
const PAUSE_MS_MAX = 500
const CONNECTION_ERRORS = ['ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'UND_ERR_SOCKET']

type NotYet = undefined | null | false

/**
 * Returns the first result of `check` that is not undefined, null or false. A refused or broken
 * connection counts as "not yet", and any other error ends the wait. It checks again at each
 * `change` event of `changes`, or without an emitter after a pause that grows.
 */
export async function eventually<T>(
  what: string | (() => string),
  check: () => T | NotYet | Promise<T | NotYet>,
  deadlineMs = DEADLINE_MS,
  changes?: EventEmitter,
): Promise<T> {
  const limitMs = deadlineMs * patience()
  const startMs = Date.now()
  const endMs = startMs + limitMs
  for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = nextPauseMs(pauseMs, Date.now() - startMs)) {
    // The last check begins after the deadline, so that a stall of this process fails no test.
    const isLast = Date.now() >= endMs
    let cause: unknown
    try {
      const found = await check()
      if (found !== undefined && found !== null && found !== false) return found
    } catch (error) {
      if (!isConnectionError(error)) throw error
      cause = error
    }
    if (isLast) {
      const wanted = typeof what === 'string' ? what : what()
      throw new Error(`not within ${limitMs} ms: ${wanted}${cause ? `\n${cause}` : ''}`, { cause })
    }
    await pause(changes === undefined ? pauseMs : Math.max(1, endMs - Date.now()), changes)
  }
}

function nextPauseMs(lastMs: number, waitedMs: number): number {
  const shortMs = Math.min(PAUSE_MS_SHORT, 1.5 * lastMs)
  return Math.min(PAUSE_MS_MAX, Math.max(shortMs, PAUSE_SHARE * waitedMs))
}

function pause(ms: number, changes: EventEmitter | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      changes?.off('change', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    changes?.on('change', end)
  })
}

function isConnectionError(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code = '', cause } = error as NodeJS.ErrnoException
  return CONNECTION_ERRORS.includes(code) || isConnectionError(cause)
}
