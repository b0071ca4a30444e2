/**
 * Compresses the answers of a Node, Deno or Bun server that runs inside workerd. What the program
 * has written is flushed as soon as it pauses, so that no stream is held back.
 */
import { once } from 'node:events'
import zlib from 'node:zlib'
import {
  type Coding,
  codingFor,
  isCompressible,
} from '../../../../hosting/http/asset-compression.ts'
import type { Handler } from './listeners.ts'

const { Z_SYNC_FLUSH, BROTLI_OPERATION_FLUSH, BROTLI_PARAM_QUALITY, BROTLI_PARAM_LGWIN } =
  zlib.constants
/** The program's thread does the work, and each open stream keeps its window in memory. */
const BROTLI = { [BROTLI_PARAM_QUALITY]: 4, [BROTLI_PARAM_LGWIN]: 18 }
const BATCH_BYTES = 64 * 1024
/** While this many compressed streams are open, further answers go out uncompressed. */
const OPEN_STREAMS_MAX = 64
/** These headers describe the bytes as the program sent them. */
const OF_THE_BYTES = [
  'content-encoding',
  'content-range',
  'content-digest',
  'content-md5',
  'digest',
]
/**
 * Compressed bytes need a strong ETag of their own. It gets a suffix, because a weak tag would fail
 * If-Match. The program never sees the suffix, except in If-Range, which must not match.
 */
const TAG_SUFFIX = /\+as-(br|gzip)"/g
const CONDITIONS = ['if-none-match', 'if-match']

export class Compression {
  #openStreams = 0

  async answer(request: Request, handler: Handler): Promise<Response> {
    const asked = (name: string): string => request.headers.get(name) ?? ''
    const given = await handler(withOwnTags(request))
    const [knownAs] = asked('if-none-match').match(TAG_SUFFIX) ?? []
    if (given.status === 304 && knownAs) return new Response(null, headOf(given, knownAs))
    if (!mayCompress(given)) return given
    const coding = codingFor(asked('accept-encoding'))
    const isWanted = request.method !== 'HEAD' && !/no-transform/i.test(asked('cache-control'))
    if (!coding || !isWanted || !given.body || this.#openStreams >= OPEN_STREAMS_MAX)
      return new Response(given.body, headOf(given))
    const batches = new Batches(given.body)
    const first = await batches.ready()
    if (batches.hasEnded && !isCompressible(`${given.headers.get('content-type')}`, first.length))
      return new Response(first, headOf(given))
    const head = headOf(given, `+as-${coding}"`)
    head.headers.set('content-encoding', coding)
    for (const name of ['content-length', 'accept-ranges']) head.headers.delete(name)
    if (!batches.hasEnded) return new Response(this.#stream(coding, first, batches), head)
    const whole =
      coding === 'br' ? zlib.brotliCompressSync(first, { params: BROTLI }) : zlib.gzipSync(first)
    return new Response(whole, head)
  }

  #stream(coding: Coding, first: Buffer, batches: Batches): ReadableStream {
    const compressor =
      coding === 'br'
        ? zlib.createBrotliCompress({ flush: BROTLI_OPERATION_FLUSH, params: BROTLI })
        : zlib.createGzip({ flush: Z_SYNC_FLUSH })
    this.#openStreams++
    compressor.once('close', () => this.#openStreams--)
    const write = (bytes: Buffer) => new Promise((done) => compressor.write(bytes, done))
    return new ReadableStream({
      start(controller) {
        compressor.on('data', (bytes) => controller.enqueue(new Uint8Array(bytes)))
        return write(first)
      },
      async pull(controller) {
        const bytes = await batches.next().catch((error) => {
          compressor.destroy()
          throw error
        })
        if (compressor.destroyed) return
        if (!batches.hasEnded) return void (await write(bytes))
        await once(compressor.end(bytes), 'end')
        controller.close()
      },
      cancel(reason) {
        compressor.removeAllListeners('data').destroy()
        return batches.cancel(reason)
      },
    })
  }
}

function mayCompress({ status, headers }: Response): boolean {
  const type = headers.get('content-type') ?? ''
  return (
    isCompressible(type, Number(headers.get('content-length') ?? Number.POSITIVE_INFINITY)) &&
    ![101, 206].includes(status) &&
    !/^text\/event-stream/i.test(type) &&
    !/no-transform/i.test(headers.get('cache-control') ?? '') &&
    !OF_THE_BYTES.some((name) => headers.has(name))
  )
}

function withOwnTags(request: Request): Request {
  const names = CONDITIONS.filter((name) => request.headers.get(name)?.match(TAG_SUFFIX))
  if (names.length === 0) return request
  const headers = new Headers(request.headers)
  for (const name of names) headers.set(name, `${headers.get(name)}`.replace(TAG_SUFFIX, '"'))
  return new Request(request, { headers })
}

function headOf(response: Response, tagEnd = '"'): ResponseInit & { headers: Headers } {
  const headers = new Headers(response.headers)
  const etag = headers.get('etag')
  if (etag?.startsWith('"')) headers.set('etag', etag.replace(/"$/, tagEnd))
  if (!/accept-encoding|\*/i.test(headers.get('vary') ?? ''))
    headers.append('vary', 'Accept-Encoding')
  return { status: response.status, statusText: response.statusText, headers }
}

/** Reads a body in the portions between the program's pauses. */
class Batches {
  hasEnded = false
  readonly #reader: ReadableStreamDefaultReader<Uint8Array | ArrayBuffer | string>
  #read: Promise<ReadableStreamReadResult<Uint8Array | ArrayBuffer | string>> | null = null

  constructor(body: ReadableStream) {
    this.#reader = body.getReader()
  }

  /** Returns what can be read without waiting, which may be nothing. */
  async ready(): Promise<Buffer<ArrayBuffer>> {
    const pieces: Uint8Array[] = []
    let timer: NodeJS.Timeout | undefined
    const paused = new Promise<null>((resolve) => {
      timer = setTimeout(() => resolve(null))
    })
    for (let size = 0; size < BATCH_BYTES;) {
      this.#read ??= this.#reader.read()
      const result = await Promise.race([this.#read, paused])
      if (result === null) break
      this.hasEnded = result.done
      if (result.done) break
      this.#read = null
      const { value } = result
      const piece = ArrayBuffer.isView(value)
        ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
        : Buffer.from(value as string)
      // The piece is copied, because the program may fill the same buffer at the next read.
      pieces.push(new Uint8Array(piece))
      size += piece.length
    }
    clearTimeout(timer)
    return Buffer.concat(pieces)
  }

  /** Waits for more bytes, or for the end. */
  async next(): Promise<Buffer> {
    await this.#read
    const bytes = await this.ready()
    return bytes.length > 0 || this.hasEnded ? bytes : this.next()
  }

  cancel(reason: unknown): Promise<void> {
    return this.#reader.cancel(reason)
  }
}
