/**
 * Applies a range or compression to an asset as it is sent, which workerd does not do. This works
 * on the finished answer. So a function always reads complete, uncompressed files from its assets
 * binding, and a file that it passes on is treated like any asset.
 */
import type { ServerResponse } from 'node:http'
import { type Range, rangeOf } from '../../base/byte-range.ts'
import { type BodyFilter, codingFor, compressing, isCompressible } from './asset-compression.ts'

export interface Delivery {
  readonly status: number
  /** The headers to replace. Null removes one. */
  readonly headers: Readonly<Record<string, string | null>>
  /** Null leaves the body as it is. */
  readonly filter: BodyFilter | null
}

/** Returns the SHA-256 of an answer with this ETag, if it is known without reading the body. */
export type KnownHash = (etag: string) => string | undefined

/** On both engines the middle of an asset's ETag is its size. */
const ASSET_TAG = /^"[\da-f]{1,16}-([\da-f]{1,7})-[\da-f]{15,16}"$/
const NO_TRANSFORM = /\bno-transform\b/i

/** Returns null unless the ETag is that of an asset. */
export function sizeInTag(etag: string): number | null {
  const hex = ASSET_TAG.exec(etag)?.[1]
  return hex === undefined ? null : Number.parseInt(hex, 16)
}

/**
 * Returns how to change the answer, whose headers `header` reads. Returns null unless the answer is
 * a complete asset.
 */
export function deliveryOf(
  outgoing: ServerResponse,
  status: number,
  header: (name: string) => string | undefined,
  knownHash?: KnownHash,
): Delivery | null {
  const etag = header('etag') ?? ''
  const sizeBytes = sizeInTag(etag)
  if (sizeBytes === null || ![200, 304, 404].includes(status)) return null
  const { method, headers: asked } = outgoing.req
  if ((method !== 'GET' && method !== 'HEAD') || header('content-encoding')) return null
  if (status !== 304 && header('content-length') !== `${sizeBytes}`) return null

  const headers: Record<string, string | null> = {}
  const varies =
    isCompressible(header('content-type') ?? '', sizeBytes) &&
    !NO_TRANSFORM.test(header('cache-control') ?? '')
  const vary = header('vary') ?? ''
  if (varies && !/accept-encoding|\*/i.test(vary))
    headers.vary = `${vary && `${vary}, `}Accept-Encoding`
  const known = asked['if-none-match'] ?? ''
  // workerd handles `If-None-Match` only if it has a single tag.
  const isListed = known === '*' || (known.includes(',') && known.includes(etag))
  if (status === 304 || (status === 200 && isListed)) {
    if (varies && known.includes(`W/${etag}`)) headers.etag = `W/${etag}`
    return { status: 304, headers: { ...headers, 'content-length': null }, filter: slicing(0, 0) }
  }
  if (status === 200 && header('accept-ranges') !== 'none') {
    headers['accept-ranges'] = 'bytes'
    const range = rangeOf(outgoing.req, etag, sizeBytes)
    if (range !== null) return partOf(range, sizeBytes, headers)
  }
  const mayCompress = varies && !NO_TRANSFORM.test(asked['cache-control'] ?? '')
  const coding = mayCompress ? codingFor(`${asked['accept-encoding'] ?? ''}`) : null
  const filter =
    coding && method === 'GET' ? compressing(coding, sizeBytes, outgoing, knownHash?.(etag)) : null
  if (coding === null || (filter === null && method === 'GET')) return { status, headers, filter }
  // The weak tag keeps a caller from resuming compressed bytes with a range of the plain ones.
  const coded = { etag: `W/${etag}`, 'content-encoding': coding, 'content-length': null }
  return { status, headers: { ...headers, ...coded }, filter }
}

function partOf([start, end]: Range, size: number, headers: Delivery['headers']): Delivery {
  if (start >= size) {
    const none = {
      'content-range': `bytes */${size}`,
      'cache-control': null,
      'content-length': '0',
    }
    return { status: 416, headers: { ...headers, ...none }, filter: slicing(0, 0) }
  }
  const part = {
    'content-range': `bytes ${start}-${end - 1}/${size}`,
    'content-length': `${end - start}`,
  }
  return { status: 206, headers: { ...headers, ...part }, filter: slicing(start, end) }
}

export function slicing(start: number, end: number): BodyFilter {
  let position = 0
  return {
    take(piece) {
      const part = piece.subarray(Math.max(0, start - position), Math.max(0, end - position))
      position += piece.length
      return part.length === 0 ? undefined : part
    },
    end: async () => undefined,
  }
}
