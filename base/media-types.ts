/** Guesses the media type of a file from its name: for uploads, assets and servers alike. */
import { extname } from 'node:path'
import { lookup } from 'mime-types'

/**
 * For these extensions, browsers and workerd expect another type than the package mime-types
 * returns.
 */
const PREFERRED = new Map([
  ['.cjs', 'text/javascript'],
  ['.flac', 'audio/flac'],
])

/** Returns null for an unknown extension. */
export function mediaTypeOfName(name: string): string | null {
  const extension = extname(name).toLowerCase()
  return PREFERRED.get(extension) ?? (lookup(extension) || null)
}

/** Returns the `Content-Type` of an asset, whose text is taken to be UTF-8. */
export function assetTypeOf(name: string): string | null {
  const type = mediaTypeOfName(name)
  return type?.startsWith('text/') ? `${type}; charset=utf-8` : type
}
