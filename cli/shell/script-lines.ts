/**
 * Splits a script on stdin into lines. Each is yielded at once, because another program may wait
 * for the answer before it writes the next.
 */
import { UsageError } from '../../base/command-error.ts'
import { decodeSource, type Encoding, encodingOf } from '../../base/text/decode.ts'
import { INPUT_BYTES_MAX, tooLarge } from '../../base/text/read.ts'

const NEWLINE = 0x0a
const BOM_BYTES_MAX = 3

/**
 * Lines end with \n or \r\n: readline would also end them at a bare \r or at U+2028, and then part
 * of a value would be run as a command. A script is split at \r only if it has no \n and ends with
 * \r. Throws CommandError at a line that is too long or cannot be decoded.
 */
export async function* linesOf(input: AsyncIterable<string | Uint8Array>): AsyncGenerator<string> {
  let parts: Uint8Array[] = []
  let sizeBytes = 0
  let number = 1
  const add = (part: Uint8Array): void => {
    parts.push(part)
    sizeBytes += part.length
    if (sizeBytes > INPUT_BYTES_MAX.line) throw tooLarge(`line ${number}`, INPUT_BYTES_MAX.line)
  }
  const take = (): string => {
    const bytes = Buffer.concat(parts)
    parts = []
    sizeBytes = 0
    return decodeSource(bytes, `line ${number++}`, null)
  }
  for await (const chunk of withoutUtf16(input)) {
    let start = 0
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, start)) {
      add(chunk.subarray(start, end))
      start = end + 1
      yield take().replace(/\r$/, '')
    }
    add(chunk.subarray(start))
  }
  const isOnly = number === 1
  const last = take()
  if (isOnly && last.endsWith('\r')) yield* last.slice(0, -1).split('\r')
  else if (last !== '') yield last.replace(/\r$/, '')
}

/** Converts UTF-16 input to UTF-8, and passes other input through unchanged. */
async function* withoutUtf16(
  input: AsyncIterable<string | Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let head: Buffer | null = Buffer.alloc(0)
  let recode: Recode = (bytes) => bytes
  for await (const chunk of input) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk
    if (head === null) yield recode(bytes, false)
    else {
      head = Buffer.concat([head, bytes])
      if (head.length < BOM_BYTES_MAX && head[1] !== NEWLINE) continue
      recode = recoderOf(encodingOf(head)) ?? recode
      yield recode(head, false)
      head = null
    }
  }
  if (head !== null) recode = recoderOf(encodingOf(head)) ?? recode
  yield recode(head ?? Buffer.alloc(0), true)
}

type Recode = (bytes: Uint8Array, isLast: boolean) => Uint8Array

function recoderOf(encoding: Encoding | null): Recode | null {
  if (encoding === null || encoding === 'utf-8') return null
  const decoder = new TextDecoder(encoding, { fatal: true })
  return (bytes, isLast) => {
    try {
      return Buffer.from(decoder.decode(bytes, { stream: !isLast }))
    } catch {
      throw new UsageError(`the script is not valid ${encoding.toUpperCase()}`, 'Save it as UTF-8')
    }
  }
}
