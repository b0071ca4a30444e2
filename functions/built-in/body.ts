/**
 * What `Request` and `Response` share. A body becomes a stream only on demand, because a stream
 * costs more than all the rest of a small request.
 */
import { randomUUID } from 'node:crypto'
import { Readable } from 'node:stream'

const NativeResponse = globalThis.Response

export type Content = string | Uint8Array | Blob | ReadableStream<Uint8Array> | null

/**
 * The lengths of streams whose length is known, such as uploads, so that they keep their
 * Content-Length when passed on.
 */
export const streamLengths = new WeakMap<ReadableStream, number>()

/**
 * The content behind each stream that the `body` getter created. Middleware often wraps
 * `response.body` in a new response. If nobody has read that stream, the original content is sent
 * instead, in one write.
 */
const sources = new WeakMap<ReadableStream, Content>()

export abstract class Body {
  abstract readonly headers: Headers
  #content: Content
  #isTaken = false

  constructor(content: Content) {
    this.#content = content
  }

  /**
   * Returns the content and marks the body as used. Throws if it was used before. A null body never
   * counts as used.
   */
  static take(body: Body): Content {
    const content = Body.#unused(body)
    body.#isTaken = content !== null
    if (!(content instanceof ReadableStream) || !sources.has(content)) return content
    void content.getReader().cancel()
    return sources.get(content) as Content
  }

  /** Returns the content for a clone, without marking the body as used. A stream is teed. */
  static copy(body: Body): Content {
    const content = Body.#unused(body)
    if (!(content instanceof ReadableStream)) return content
    const length = lengthOf(content)
    const [own, other] = content.tee()
    if (length !== undefined) streamLengths.set(own, length).set(other, length)
    body.#content = own
    return other
  }

  static #unused(body: Body): Content {
    if (!body.bodyUsed) return body.#content
    throw new TypeError('Body has already been used. Use clone() if you need to read it twice.')
  }

  get body(): ReadableStream<Uint8Array> | null {
    if (this.#content === null || this.#content instanceof ReadableStream) return this.#content
    const stream = streamOf(this.#content)
    if (this.#isTaken) void stream.getReader().cancel()
    else sources.set(stream, this.#content)
    this.#content = stream
    return stream
  }

  get bodyUsed(): boolean {
    return this.#isTaken || (this.#content instanceof ReadableStream && isDisturbed(this.#content))
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const content = Body.take(this)
    const source = content instanceof ReadableStream ? ofBytes(content) : content
    return new NativeResponse(source as BodyInit).arrayBuffer()
  }

  async bytes(): Promise<Uint8Array> {
    return new Uint8Array(await this.arrayBuffer())
  }

  async text(): Promise<string> {
    return new TextDecoder().decode(await this.arrayBuffer())
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text())
  }

  async blob(): Promise<Blob> {
    return new Blob([await this.arrayBuffer()], { type: this.headers.get('content-type') ?? '' })
  }

  async formData(): Promise<FormData> {
    const headers = { 'content-type': this.headers.get('content-type') ?? '' }
    return new NativeResponse(await this.arrayBuffer(), { headers }).formData()
  }
}

/**
 * Converts the body argument of a `Request` or `Response` constructor, and adds its Content-Type to
 * `headers` unless they have one.
 */
export function contentOf(given: unknown, headers: Headers): Content {
  const typed = (content: Content, type: string): Content => {
    if (type !== '' && !headers.has('content-type')) headers.set('content-type', type)
    return content
  }
  if (given === undefined || given === null) return null
  if (typeof given !== 'object') return typed(`${given}`, 'text/plain;charset=UTF-8')
  if (given instanceof ArrayBuffer || ArrayBuffer.isView(given)) return bodyBytes(given).slice()
  if (given instanceof ReadableStream) {
    if (isDisturbed(given)) throw new TypeError('This ReadableStream has already been read from.')
    return given
  }
  if (given instanceof Blob) return typed(given, given.type)
  if (given instanceof URLSearchParams) {
    return typed(`${given}`, 'application/x-www-form-urlencoded;charset=UTF-8')
  }
  if (given instanceof FormData) {
    const boundary = randomUUID()
    return typed(multipart(given, boundary), `multipart/form-data; boundary=${boundary}`)
  }
  if (Symbol.asyncIterator in given) return new NativeResponse(given as BodyInit).body
  return contentOf(`${given}`, headers)
}

/** Returns the length in bytes, or undefined for a stream of unknown length. */
export function lengthOf(content: NonNullable<Content>): number | undefined {
  if (typeof content === 'string') return Buffer.byteLength(content)
  if (content instanceof Uint8Array) return content.byteLength
  if (content instanceof Blob) return content.size
  return streamLengths.get(content)
}

export function streamOf(content: NonNullable<Content>): ReadableStream<Uint8Array> {
  if (content instanceof ReadableStream) return content
  const stream = new NativeResponse(content as BodyInit).body as ReadableStream<Uint8Array>
  streamLengths.set(stream, lengthOf(content) as number)
  return stream
}

/**
 * Converts a stream's chunks to Uint8Array. In Cloudflare's runtime a body may also consist of
 * ArrayBuffers and other views.
 */
export function ofBytes(stream: ReadableStream): ReadableStream<Uint8Array> {
  return streamLengths.has(stream) ? stream : stream.pipeThrough(new IdentityTransformStream())
}

export function bodyBytes(data: string | ArrayBuffer | ArrayBufferView): Uint8Array {
  if (typeof data === 'string') return new TextEncoder().encode(data)
  if (data instanceof ArrayBuffer) return new Uint8Array(data)
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  throw new TypeError(
    `a chunk of a body stream or socket must be a string, an ArrayBuffer or a view of one, but has the type ${typeof data}`,
  )
}

export class IdentityTransformStream extends TransformStream<BufferSource | string, Uint8Array> {
  constructor() {
    super({ transform: (chunk, output) => output.enqueue(bodyBytes(chunk)) })
  }
}

export class FixedLengthStream extends TransformStream<BufferSource | string, Uint8Array> {
  constructor(length: number | bigint) {
    let left = Number(length)
    super({
      transform(chunk, output) {
        const bytes = bodyBytes(chunk)
        left -= bytes.length
        if (left < 0)
          throw new TypeError(
            'too many bytes for this FixedLengthStream: write exactly the length that it was created with',
          )
        output.enqueue(bytes)
      },
      flush() {
        if (left > 0)
          throw new TypeError(
            'too few bytes for this FixedLengthStream: write exactly the length that it was created with',
          )
      },
    })
    streamLengths.set(this.readable, left)
  }
}

/** Whether the stream is locked or has been read from. Deno reveals only whether it is locked. */
function isDisturbed(stream: ReadableStream): boolean {
  return stream.locked || Readable.isDisturbed(stream as never)
}

/**
 * Encodes a form as a Blob. The runtime would make a stream of unknown length, and many servers
 * refuse a chunked form.
 */
function multipart(form: FormData, boundary: string): Blob {
  const quoted = (name: string): string => `"${name.replace(/["\r\n]/g, encodeURIComponent)}"`
  const parts = [...form].flatMap(([name, value]) => [
    `--${boundary}\r\nContent-Disposition: form-data; name=${quoted(name)}`,
    typeof value === 'string'
      ? ''
      : `; filename=${quoted(value.name)}\r\nContent-Type: ${value.type || 'application/octet-stream'}`,
    '\r\n\r\n',
    value,
    '\r\n',
  ])
  return new Blob([...parts, `--${boundary}--\r\n`])
}
