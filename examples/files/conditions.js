/** Conditional requests and ranges, by RFC 9110, sections 13 and 14. */
import { IfMatch } from '@remix-run/headers/if-match'
import { IfNoneMatch } from '@remix-run/headers/if-none-match'
import { IfRange } from '@remix-run/headers/if-range'
import { Range } from '@remix-run/headers/range'
import { digestOf } from './catalog.js'
import { problem } from './problem.js'

/**
 * @typedef {import('./catalog.js').File} File
 * @typedef {import('node:http').IncomingHttpHeaders} Headers
 */

/** @param {File} file */
export function validatorsOf(file) {
  return { etag: `"${digestOf(file)}"`, 'last-modified': new Date(file.at).toUTCString() }
}

/**
 * The preconditions of a PUT or a DELETE; undefined if it has none.
 * @param {Headers} headers
 * @returns {import('./store.js').Condition | undefined}
 */
export function conditionOf(headers) {
  if (!['if-match', 'if-none-match', 'if-unmodified-since'].some((name) => name in headers)) return
  return (file) => {
    requireUnchanged(headers, file)
    if (hasTag(headers, file)) throw problem(412, 'If-None-Match has failed: the file is there')
  }
}

/**
 * Throws 412 when `If-Match` or `If-Unmodified-Since` fails.
 * @param {Headers} headers
 * @param {File | null} file
 */
export function requireUnchanged(headers, file) {
  if ('if-match' in headers) {
    if (file !== null && IfMatch.from(headers['if-match']).matches(validatorsOf(file).etag)) return
    throw problem(412, 'If-Match has failed: the file has changed')
  }
  if (file !== null && modifiedMs(file) > msOf(headers['if-unmodified-since'])) {
    throw problem(412, 'If-Unmodified-Since has failed: the file has changed')
  }
}

/**
 * Whether the client of a GET or a HEAD has this version.
 * @param {Headers} headers
 * @param {File} file
 */
export function isCached(headers, file) {
  if ('if-none-match' in headers) return hasTag(headers, file)
  return modifiedMs(file) <= msOf(headers['if-modified-since'])
}

/**
 * The part that a GET asks for, with `end` included. Null: the whole file, which may answer any
 * invalid or multiple ranges.
 * @param {Headers} headers
 * @param {File} file
 * @returns {{ start: number, end: number } | null}
 */
export function rangeOf(headers, file) {
  const range = Range.from(headers.range ?? null)
  if (range.unit.toLowerCase() !== 'bytes' || range.ranges.length === 0) return null
  // A date that two versions share could splice them.
  const lastModified = file.sharesDate ? null : modifiedMs(file)
  const { etag } = validatorsOf(file)
  if (!IfRange.from(headers['if-range'] ?? null).matches({ etag, lastModified })) return null
  if (!range.canSatisfy(file.bytes)) {
    const size = { 'content-range': `bytes */${file.bytes}` }
    throw problem(416, `the file has ${file.bytes} bytes`, size)
  }
  const parts = range.normalize(file.bytes)
  return parts.length === 1 ? parts[0] : null
}

function hasTag(headers, file) {
  const tags = IfNoneMatch.from(headers['if-none-match'] ?? null)
  return file !== null && tags.matches(validatorsOf(file).etag)
}

/** HTTP dates have whole seconds. */
function modifiedMs({ at }) {
  return new Date(at).setUTCMilliseconds(0)
}

/**
 * NaN, which fails every comparison, for what is no HTTP date. One of its three formats names no
 * zone.
 */
function msOf(date = '') {
  return /^[A-Z][a-z]+,? .* \d\d:\d\d:\d\d /.test(date)
    ? Date.parse(date.replace(/( GMT)?$/, ' GMT'))
    : Number.NaN
}
