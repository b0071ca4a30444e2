/**
 * How the store tells of failures: to the caller with an HTTP status, and to the operator on
 * stderr.
 */
import { printable } from './printable.js'

const REPEAT_MS = 60_000

/** @type {Map<string, number>} */
const warnedMs = new Map()

/**
 * @param {number} status
 * @param {string} message
 * @param {Record<string, string>} [headers]
 */
export function problem(status, message, headers) {
  return Object.assign(new Error(message), { status, headers })
}

/**
 * Prints each `what` at most once a minute.
 * @param {string} what
 * @param {string} detail
 */
export function warn(what, detail) {
  if (performance.now() < (warnedMs.get(what) ?? -REPEAT_MS) + REPEAT_MS) return
  warnedMs.set(what, performance.now())
  console.error(printable(`files: ${what}: ${detail}`))
}
