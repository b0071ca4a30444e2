/**
 * Reads the value of `functions secret` from stdin. An argument would show in the process list and
 * the shell history.
 */

import { isUtf8 } from 'node:buffer'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { declaredEncoding, decodeSource, encodingOf } from '../../base/text/decode.ts'
import { withoutLastLineEnd } from '../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, readStreamBytes } from '../../base/text/read.ts'
import { type Invocation, switchFlag, UsageError } from '../command.ts'

const CONTROL = /[^\P{Cc}\t\r\n]/u

export async function givenSecret(invocation: Invocation): Promise<string | Uint8Array> {
  const { stdin } = invocation.io
  const bytes = stdin.isTTY
    ? new Uint8Array(0)
    : await readStreamBytes(stdin, 'the secret', INPUT_BYTES_MAX.secret)
  const secret = switchFlag(invocation, 'bytes') ? bytes : secretIn(bytes)
  if (secret.length > 0) return secret
  throw new UsageError(
    advice`give the secret on stdin: ${onCluster('functions secret <name> <KEY>')} < FILE`,
  )
}

/**
 * Returns the secret as text, or the unchanged bytes if they are not text. A single line that ends
 * in a newline is trimmed at both ends; several lines lose only the final newline. Text without a
 * newline, or with control characters, is kept as it is: `printf ' a '` keeps its spaces.
 */
export function secretIn(bytes: Uint8Array): string | Uint8Array {
  const text = textIn(bytes)
  if (text === null) return bytes
  if (CONTROL.test(text) || !/[\r\n]/.test(text)) return text
  const line = text.trim()
  return /[\r\n]/.test(line) ? withoutLastLineEnd(text) : line
}

/**
 * Decodes the bytes, or returns null if they are binary. Random bytes are often valid Windows-1252,
 * so encodings other than UTF-8 need further evidence, such as a byte order mark or a final
 * newline.
 */
function textIn(bytes: Uint8Array): string | null {
  const encoding = encodingOf(bytes)
  const text = decoded(bytes, encoding)
  const isPrintable = text !== null && !CONTROL.test(text)
  const isDeclared = declaredEncoding(bytes) !== null
  if (isPrintable && (isDeclared || (encoding === null && text.endsWith('\n')))) return text
  if (isPrintable && encoding !== null && /^[\p{ASCII}\xa0-\xff]+$/u.test(text)) return text
  return isUtf8(bytes) ? decoded(bytes, 'utf-8') : null
}

function decoded(bytes: Uint8Array, encoding: ReturnType<typeof encodingOf>): string | null {
  try {
    return decodeSource(bytes, 'the secret', encoding)
  } catch {
    return null
  }
}
