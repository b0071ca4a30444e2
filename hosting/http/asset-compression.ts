/**
 * Compresses assets within a budget of memory and CPU time that all functions of a process share.
 */
import { createHash } from 'node:crypto'
import type { ServerResponse } from 'node:http'
import { promisify } from 'node:util'
import zlib from 'node:zlib'

/** Transforms a body piece by piece. Both methods return the bytes to send, if any. */
export interface BodyFilter {
  take(piece: Uint8Array): Uint8Array | undefined
  end(): Promise<Uint8Array | undefined>
}

export type Coding = 'br' | 'gzip'

const COMPRESSIBLE =
  /^text\/|[/+](json|xml|javascript|wasm|ttf|otf|bmp|vnd\.microsoft\.icon|vnd\.ms-fontobject)\s*(;|$)/i
/** A smaller file gains less than the added headers cost. */
const FILE_BYTES_MIN = 256
/**
 * The limit on the bytes of all answers that wait to be compressed, or to be read by their callers.
 */
const OPEN_BYTES_MAX = 32 * 2 ** 20
/** The compressed forms of assets that a host keeps in memory. */
const CACHE_BYTES_MAX = 16 * 2 ** 20
/** The memory overhead of one cache entry. */
const ENTRY_BYTES = 512
/** This quality takes about as long as gzip does. */
const BROTLI = { params: { [zlib.constants.BROTLI_PARAM_QUALITY]: 5 } }

/** The least recently used result comes first. */
const cache = new Map<string, Uint8Array>()
let cachedBytes = 0
let openBytes = 0
/** One file is compressed at a time, so that the other cores stay free. */
let queue: Promise<unknown> = Promise.resolve()

export function isCompressible(contentType: string, sizeBytes: number): boolean {
  return sizeBytes >= FILE_BYTES_MIN && COMPRESSIBLE.test(contentType)
}

/** Returns the coding that an Accept-Encoding prefers, or null for none. */
export function codingFor(accepted: string): Coding | null {
  const weights = new Map<string, number>()
  for (const item of accepted.toLowerCase().replaceAll(/\s/g, '').split(',')) {
    const [name = '', weight = '1'] = item.split(';q=')
    weights.set(name, Number(weight) || 0)
  }
  const weightOf = (name: string): number => weights.get(name) ?? weights.get('*') ?? 0
  const best = weightOf('br') >= weightOf('gzip') ? 'br' : 'gzip'
  return weightOf(best) > 0 && weightOf(best) >= weightOf('identity') ? best : null
}

/**
 * Returns null if the budget is used up. The file is then sent as it is. `knownHash` is the SHA-256
 * of a body that no function can have changed.
 */
export function compressing(
  coding: Coding,
  sizeBytes: number,
  outgoing: ServerResponse,
  knownHash?: string,
): BodyFilter | null {
  const isGone = outgoing.destroyed || outgoing.req.socket.destroyed
  // A pipelined answer has no socket yet. It would get no `close` event if its caller left, and so
  // never give its bytes back to the budget.
  if (isGone || outgoing.socket === null || openBytes + sizeBytes > OPEN_BYTES_MAX) return null
  let heldBytes = 0
  const hold = (bytes: number): void => {
    openBytes += bytes - heldBytes
    heldBytes = bytes
  }
  hold(sizeBytes)
  let work: Promise<unknown> = Promise.resolve()
  outgoing.once('close', () => void work.then(() => hold(0)))
  const pieces: Uint8Array[] = []
  // The ETag cannot be the key, because a function may change the content and keep the headers.
  const hash = knownHash === undefined ? createHash('sha256') : null
  return {
    take(piece) {
      hash?.update(piece)
      return void pieces.push(piece)
    },
    end() {
      const key = `${coding} ${knownHash ?? hash?.digest('hex')}`
      const result = compressed(key, coding, pieces.splice(0))
      work = result.then(({ length }) => hold(Math.min(length, heldBytes))).catch(() => {})
      return result
    },
  }
}

async function compressed(key: string, coding: Coding, pieces: Uint8Array[]): Promise<Uint8Array> {
  const compress = async (): Promise<Uint8Array> => {
    const plain = Buffer.concat(pieces.splice(0))
    const made =
      coding === 'br' ? promisify(zlib.brotliCompress)(plain, BROTLI) : promisify(zlib.gzip)(plain)
    // A small result is a view of a larger buffer, which the cache must not keep.
    return new Uint8Array(await made)
  }
  const find = async (): Promise<Uint8Array> => keep(key, cache.get(key) ?? (await compress()))
  if (cache.has(key)) return find()
  const result = queue.then(find)
  queue = result.then(
    () => {},
    () => {},
  )
  return result
}

function keep(key: string, bytes: Uint8Array): Uint8Array {
  if (!cache.delete(key)) cachedBytes += bytes.length + ENTRY_BYTES
  cache.set(key, bytes)
  for (const [oldest, { length }] of cache) {
    if (cachedBytes <= CACHE_BYTES_MAX || oldest === key) break
    cache.delete(oldest)
    cachedBytes -= length + ENTRY_BYTES
  }
  return bytes
}
