/** The HTTP interface of the store: `/` is the list, and every other path is a file. */
import { pipeline } from 'node:stream/promises'
import {
  conditionOf,
  isCached,
  isPartial,
  rangeOf,
  requireUnchanged,
  validatorsOf,
} from './conditions.js'
import { printable } from './printable.js'
import { problem, warn } from './problem.js'

/**
 * @typedef {object} Exchange
 * @property {import('./store.js').FileStore} store
 * @property {import('node:http').IncomingMessage} request
 * @property {import('node:http').ServerResponse} response
 * @property {boolean} awaitsContinue The client sends its body only after a 100.
 */

const LIST = { GET: list, HEAD: list }
const FILE = { GET: get, HEAD: get, PUT: put, DELETE: remove }

/** By the `code` of the cluster's errors. */
const STATUSES = { 'too-large': 413, 'disk-full': 507, quota: 507 }

/**
 * Never rejects.
 * @param {Exchange} exchange
 */
export async function answer(exchange) {
  const { request, response } = exchange
  try {
    // A page of another site must not reach this server through a name that it has pointed here.
    const isHere = /^(127\.0\.0\.1|localhost)(:\d+)?$/i.test(request.headers.host ?? '')
    if (!isHere) throw problem(421, 'this server is for programs on this machine')
    const target = targetOf(request.url)
    const methods = target.name === '' ? LIST : FILE
    const allow = Object.keys(methods).join(', ')
    if (!(request.method in methods)) throw problem(405, `this path takes ${allow}`, { allow })
    await methods[request.method](exchange, target)
  } catch (error) {
    if (response.headersSent) return void response.destroy()
    const status = error.status ?? STATUSES[error.code] ?? (error.retriable ? 503 : 500)
    const doubt = error.maybeApplied ? '; the change may still take effect' : ''
    response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', ...error.headers })
    response.end(`${printable(error.message)}${doubt}\n`)
    // A client that still sends would not read the answer.
    request.resume()
  }
}

/** Not with `new URL`, which reads `//a/b` and `/a/../b` as `/b`: another file. */
function targetOf(url) {
  const [, path, query = ''] = /^(?:http:\/\/[^/]*)?\/([^?#]*)(\?[^#]*)?$/i.exec(url) ?? []
  if (path === undefined) throw problem(400, 'that is no path; in a name, write # as %23')
  if (/(^|\/)(\.|%2e){1,2}(\/|$)/i.test(path)) throw problem(400, '"." and ".." are no names')
  try {
    return { name: decodeURIComponent(path), query }
  } catch {
    throw problem(400, 'the path is not percent-encoded UTF-8; in a name, write % as %25')
  }
}

/** @param {Exchange} exchange */
async function list({ store, response }, { query }) {
  const body = query === '?here' ? store.holdings() : await store.list()
  response.setHeader('content-type', 'application/json').end(printable(JSON.stringify(body)))
}

/** @param {Exchange} exchange */
async function get({ store, request, response }, { name }) {
  const file = await store.find(name)
  if (file === null) throw noFile(name)
  requireUnchanged(request.headers, file)
  // Without `no-cache`, a cache would guess a lifetime from the date, and serve a replaced file.
  const validators = { ...validatorsOf(file), 'cache-control': 'no-cache' }
  if (isCached(request.headers, file)) return response.writeHead(304, validators).end()
  const range = request.method === 'GET' ? rangeOf(request.headers, file) : null
  const { start, end } = range ?? { start: 0, end: file.bytes - 1 }
  const headers = {
    ...validators,
    'accept-ranges': 'bytes',
    'content-length': end + 1 - start,
    'content-type': 'application/octet-stream',
    ...(range && { 'content-range': `bytes ${start}-${end}/${file.bytes}` }),
  }
  if (request.method === 'HEAD') return response.writeHead(200, headers).end()
  const pieces = store.read(file, start, end + 1)
  try {
    // Before the head, so that a file that cannot be read gets an error and no 200.
    const first = await pieces.next()
    response.writeHead(range ? 206 : 200, headers)
    if (!first.done) response.write(first.value)
    await pipeline(pieces, response)
  } catch (error) {
    if (error.status !== undefined) warn('a download has failed', `${name}: ${error.message}`)
    throw error
  } finally {
    await pieces.return()
  }
}

/** @param {Exchange} exchange */
async function put(exchange, { name, query }) {
  const { store, request, response } = exchange
  refuseQuery(query)
  if (name.endsWith('/')) throw problem(400, `"${name}" is no name of a file: it ends with /`)
  if (isPartial(request.headers)) {
    throw problem(400, 'an upload cannot be resumed: send the whole file, without Content-Range')
  }
  const file = await store.put(name, bodyOf(exchange), conditionOf(request.headers))
  response.writeHead(201, validatorsOf(file)).end()
}

/** @param {Exchange} exchange */
async function remove({ store, request, response }, { name, query }) {
  refuseQuery(query)
  const isThere = (await store.find(name)) !== null
  if (!isThere || !(await store.remove(name, conditionOf(request.headers)))) throw noFile(name)
  response.writeHead(204).end()
}

/** @param {Exchange} exchange */
async function* bodyOf({ request, response, awaitsContinue }) {
  if (awaitsContinue) response.writeContinue()
  // The connection must outlive a failed upload, to carry the error.
  yield* request.iterator({ destroyOnReturn: false })
  if (!request.complete) throw problem(400, 'the upload was cut')
}

/** `PUT /film?part=2` must not replace the film. */
function refuseQuery(query) {
  if (query !== '') throw problem(400, 'a write takes no query; in a name, write ? as %3F')
}

function noFile(name) {
  return problem(404, `there is no file "${name}"`)
}
