/** The valid keys of objects and names of blobs and chunks, for requests and for the catalog. */
import { hex, type Shape } from '../base/pure/shapes.ts'
import { utf8Length } from '../base/pure/utf8.ts'

/** The most objects or blobs that one change names. */
export const BATCH_MAX = 1000

export const OBJECT_KEY_BYTES_MAX = 1024

export const ID_DIGITS = 24

export const isId = hex(ID_DIGITS)

/** Accepts a key, or a prefix of keys. */
export const isObjectKey: Shape<string> = (value): value is string =>
  typeof value === 'string' &&
  value.length <= OBJECT_KEY_BYTES_MAX &&
  (!/[^ -~]/.test(value) ||
    (!/\p{Surrogate}/u.test(value) && utf8Length(value) <= OBJECT_KEY_BYTES_MAX))

export function isChunkName(name: unknown): name is string {
  return typeof name === 'string' && /^[0-9a-f]{24}-[0-9a-f]{4}$/.test(name)
}

/** An origin or a header in a bucket's CORS rule is printable ASCII with at most one star. */
export const CORS_PATTERN = /^[!-)+-~]*(\*[!-)+-~]*)?$/
