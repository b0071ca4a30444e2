/**
 * Compresses a response body as its Content-Encoding says (gzip, deflate or br), as Cloudflare's
 * runtime does, where a function sees uncompressed bodies. A function may also compress its
 * responses itself, so a body whose first bytes look compressed goes out unchanged.
 */
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import zlib from 'node:zlib'
import { bodyBytes } from './body.ts'

const { Z_SYNC_FLUSH, BROTLI_OPERATION_FLUSH, BROTLI_PARAM_QUALITY } = zlib.constants
/**
 * Brotli's default quality of 11 is meant for files that are compressed once, and is too slow for
 * responses.
 */
const BROTLI_QUALITY = 4
const SAMPLE_BYTES = 256

interface Coding {
  /**
   * Creates a compressor that flushes after each chunk, so that streamed data such as server-sent
   * events is not delayed.
   */
  readonly compressor: () => Duplex
  /** Throws unless the bytes can begin a compressed body. */
  readonly tryOn: (start: Uint8Array) => unknown
}

const CODINGS: ReadonlyMap<string, Coding> = new Map([
  [
    'gzip',
    {
      compressor: () => zlib.createGzip({ flush: Z_SYNC_FLUSH }),
      tryOn: (start) => zlib.gunzipSync(start, { finishFlush: Z_SYNC_FLUSH }),
    },
  ],
  [
    'deflate',
    {
      compressor: () => zlib.createDeflate({ flush: Z_SYNC_FLUSH }),
      tryOn: (start) => zlib.inflateSync(start, { finishFlush: Z_SYNC_FLUSH }),
    },
  ],
  [
    'br',
    {
      compressor: () =>
        zlib.createBrotliCompress({
          flush: BROTLI_OPERATION_FLUSH,
          params: { [BROTLI_PARAM_QUALITY]: BROTLI_QUALITY },
        }),
      tryOn: (start) => zlib.brotliDecompressSync(start, { finishFlush: BROTLI_OPERATION_FLUSH }),
    },
  ],
])

/**
 * Bodies that `fetch` has decompressed. They are compressed on the way out even if they look
 * compressed, as a .gz file does.
 */
export const decompressed = new WeakSet<ReadableStream>()

export function isKnownEncoding(encoding: string): boolean {
  return CODINGS.has(encoding.toLowerCase())
}

export function encoded(body: ReadableStream, encoding: string): ReadableStream<Uint8Array> {
  const coding = CODINGS.get(encoding.toLowerCase()) as Coding
  const made: Uint8Array[] = []
  const compressor = coding.compressor().on('data', (chunk) => made.push(chunk))
  let isPlain: boolean | undefined = decompressed.has(body) || undefined
  const compress = new TransformStream<BufferSource, Uint8Array>({
    async transform(chunk, output) {
      const bytes = bodyBytes(chunk)
      if (bytes.length === 0) return
      isPlain ??= !isCompressed(bytes.subarray(0, SAMPLE_BYTES), coding)
      if (!isPlain) return output.enqueue(bytes)
      await new Promise((resolve) => compressor.write(bytes, resolve))
      output.enqueue(Buffer.concat(made.splice(0)))
    },
    async flush(output) {
      await once(compressor.end(), 'end')
      if (isPlain !== false) output.enqueue(Buffer.concat(made))
    },
  })
  return body.pipeThrough(compress)
}

function isCompressed(start: Uint8Array, coding: Coding): boolean {
  // Treat valid UTF-8 as plain: Brotli has no magic number, and some text is a valid start.
  // `stream` allows for a character cut off at the end.
  if (!new TextDecoder().decode(start, { stream: true }).includes('\ufffd')) return false
  try {
    coding.tryOn(start)
    return true
  } catch {
    return false
  }
}
