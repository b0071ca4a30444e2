/** Checks and converts the keys and values of a Workers KV binding. */

const KEY_BYTES_MAX = 512
/**
 * The highest value that the node's `--max-value` allows. The node checks its configured limit,
 * which may be lower.
 */
export const VALUE_BYTES_MAX = 4 * 1024 * 1024

export function failure(method: string, status: number, text: string): Error {
  return new Error(`KV ${method} failed: ${status} ${text}`)
}

export function checkKey(method: string, key: unknown): string {
  const name = String(key)
  if (name === '') throw new TypeError('Key name cannot be empty.')
  if (name === '.' || name === '..') throw new TypeError(`"${name}" is not allowed as a key name.`)
  return checkKeyLength(method, name)
}

export function checkKeyLength(method: string, name: string): string {
  const sizeBytes = Buffer.byteLength(name)
  if (sizeBytes <= KEY_BYTES_MAX) return name
  const text = `UTF-8 encoded length of ${sizeBytes} exceeds key length limit of ${KEY_BYTES_MAX}.`
  throw failure(method, 414, text)
}

export async function bytesOfValue(value: unknown): Promise<Uint8Array> {
  return bytesOfParts(value instanceof ReadableStream ? value : [bytesOfPart(value)])
}

export async function bytesOfParts(
  parts: AsyncIterable<unknown> | readonly unknown[],
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for await (const part of parts) {
    const chunk = bytesOfPart(part)
    chunks.push(chunk)
    sizeBytes += chunk.length
    if (sizeBytes <= VALUE_BYTES_MAX) continue
    const limit = `--max-value: 1.5 MiB by default, ${VALUE_BYTES_MAX} bytes at most`
    throw failure('PUT', 413, `Value length of ${sizeBytes} exceeds the limit, ${limit}.`)
  }
  return Buffer.concat(chunks)
}

function bytesOfPart(value: unknown): Uint8Array {
  if (value instanceof ArrayBuffer) return new Uint8Array(value)
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  }
  if (value !== undefined && (value === null || typeof value !== 'object')) {
    return Buffer.from(String(value))
  }
  throw new TypeError(
    'KV put() accepts only strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams as values.',
  )
}

export function valueAs(type: string, bytes: Uint8Array | null): unknown {
  if (bytes === null) return null
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (type === 'text') return buffer.toString()
  if (type === 'json') return JSON.parse(buffer.toString())
  if (type === 'arrayBuffer') return new Uint8Array(bytes).buffer
  if (type === 'stream') return new Blob([new Uint8Array(bytes)]).stream()
  throw new TypeError(
    'Unknown response type. Possible types are "text", "arrayBuffer", "json", and "stream".',
  )
}
