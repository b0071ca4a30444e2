/** `Bun.file`, and the ranges with which Bun sends one. */
import fs from 'node:fs'
import { rangeOf } from '../../../../base/byte-range.ts'

interface Part {
  readonly blob: Blob
  readonly file: File
  /** The offset of the blob in the file. */
  readonly start: number
  /** Whether the program has given the Response headers of its own. */
  readonly hasHeaders?: boolean
}

/** The keys are files, their slices, and the bodies of the Responses that were made of either. */
const PARTS = new WeakMap<object, Part>()

/**
 * As in Bun, a missing file fails only when it is read. `new Response(file)` reads it by calling
 * `toString`.
 */
export function fileOf(path: string | URL, type: string, lastModified: number): object {
  const exists = fs.existsSync(path) && fs.statSync(path).isFile()
  const read = () => fs.readFileSync(path)
  const more = {
    exists: async () => exists,
    json: async () => JSON.parse(`${read()}`),
    stat: async () => fs.statSync(path),
  }
  if (exists) {
    const file = new File([read()], `${path}`, { type, lastModified })
    return Object.assign(noted({ blob: file, file, start: 0 }), more)
  }
  const fail = async () => read()
  const readers = { text: fail, bytes: fail, arrayBuffer: fail, stream: read, toString: read }
  return { ...more, ...readers, name: `${path}`, size: 0, type }
}

function noted(part: Part): Blob {
  const { blob, file } = part
  PARTS.set(blob, part)
  blob.slice = (from = 0, to = blob.size, type = blob.type) => {
    const start = part.start + (from < 0 ? Math.max(0, blob.size + from) : from)
    return noted({ blob: Blob.prototype.slice.call(blob, from, to, type), file, start })
  }
  return blob
}

/** A Response does not tell what its body was made of, so its constructor calls this. */
export function noteBody(response: Response, given: object, init?: ResponseInit): void {
  const part = given instanceof Blob && PARTS.get(given)
  if (part && response.body)
    PARTS.set(response.body, { ...part, hasHeaders: init?.headers !== undefined })
}

/** Returns the handler of a route that is a file, or null if the Response has another body. */
export function fileRoute(given: Response): ((request: Request) => Response) | null {
  const part = given.body && PARTS.get(given.body)
  if (!part) return null
  const { status } = given
  const headers = new Headers(given.headers)
  const modified = headers.get('last-modified') ?? new Date(part.file.lastModified).toUTCString()
  headers.set('last-modified', modified)
  return ({ method, headers: asked }) => {
    const isKnown = Date.parse(`${asked.get('if-modified-since')}`) >= Date.parse(modified)
    return isKnown && status === 200 && ['GET', 'HEAD'].includes(method)
      ? new Response(null, { status: 304, headers })
      : new Response(part.blob, { status, headers })
  }
}

export function withRange({ method, headers: asked }: Request, response: Response): Response {
  const part = response.body && PARTS.get(response.body)
  if (!part || response.status !== 200 || response.headers.has('content-range')) return response
  const { blob, file } = part
  const headers = new Headers(response.headers)
  const partial = (status: number, range: string, body: Blob | null): Response => {
    headers.delete('content-length')
    headers.set('content-range', `bytes ${range}`)
    headers.set('accept-ranges', 'bytes')
    return new Response(body, { status, headers })
  }
  if (blob.size < file.size) {
    if (part.hasHeaders || blob.size === 0) return response
    return partial(206, `${part.start}-${part.start + blob.size - 1}/*`, blob)
  }
  const known = asked.get('if-range') ?? undefined
  const validator = headers.get(known?.startsWith('"') ? 'etag' : 'last-modified') ?? ''
  const wanted = { range: asked.get('range') ?? '', 'if-range': known }
  // Bun applies a range to HEAD too, although HTTP defines ranges only for GET.
  const asGet = { method: method === 'HEAD' ? 'GET' : method, headers: wanted }
  const range = rangeOf(asGet, validator, file.size)
  if (range === null) return response
  const [start, end] = range
  if (start >= file.size) return partial(416, `*/${file.size}`, null)
  return partial(206, `${start}-${end - 1}/${file.size}`, blob.slice(start, end))
}
