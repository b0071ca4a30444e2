/** Conditional requests and ranges, by RFC 9110, sections 13 and 14. */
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
    if (file !== null && isListed(file, tagsIn(headers['if-match']))) return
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
  const specs = /^bytes=(.+)$/i.exec(headers.range ?? '')?.[1].split(',') ?? []
  const wanted = specs.map((spec) => partOf(spec.trim(), file.bytes))
  if (wanted.length === 0 || wanted.includes(null) || !isSameVersion(headers, file)) return null
  const parts = wanted.filter(({ start, end }) => start <= end)
  // The last bytes of an empty file are that whole file.
  const isSatisfied = parts.length > 0 || specs.some((spec) => /^\s*-0*[1-9]/.test(spec))
  if (!isSatisfied) {
    const size = { 'content-range': `bytes */${file.bytes}` }
    throw problem(416, `the file has ${file.bytes} bytes`, size)
  }
  return parts.length === 1 ? parts[0] : null
}

/**
 * Whether a PUT has only a part of its file. `curl -C - -T` names the whole file as its range.
 * @param {Headers} headers
 */
export function isPartial(headers) {
  if (!('content-range' in headers)) return false
  const [, end, size] = /^\w+\s+0+-(\d+)\/(\d+)$/.exec(headers['content-range']) ?? []
  return !(Number(end) + 1 === Number(size) && Number(size) === Number(headers['content-length']))
}

/** Returns null for an invalid range. One that the file lacks ends before it starts. */
function partOf(spec, bytes) {
  const [, first = '', last = ''] = /^(\d*)-(\d*)$/.exec(spec) ?? []
  if (first === '') return last === '' ? null : { start: Math.max(0, bytes - last), end: bytes - 1 }
  if (last !== '' && BigInt(first) > BigInt(last)) return null
  return { start: Number(first), end: Math.min(bytes - 1, last === '' ? bytes : Number(last)) }
}

function isSameVersion({ 'if-range': known }, file) {
  const { etag, 'last-modified': date } = validatorsOf(file)
  // A date that two versions share could splice them.
  return !known || known === etag || (known === date && !file.sharesDate)
}

/** `If-None-Match` takes a weak tag for the strong one. */
function hasTag(headers, file) {
  const tags = tagsIn(headers['if-none-match']).map((tag) => tag.replace(/^W\/(?=")/, ''))
  return file !== null && isListed(file, tags)
}

function tagsIn(header = '') {
  return header.split(',').map((tag) => tag.trim())
}

/** A tag may lack its quotes, as when a shell has removed them. */
function isListed(file, tags) {
  return ['*', validatorsOf(file).etag, digestOf(file)].some((tag) => tags.includes(tag))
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
