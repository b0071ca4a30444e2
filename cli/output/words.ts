/**
 * Splits a line of the interactive shell into words, and formats bytes for it. A word ends at a
 * space or tab. A word with white space, quotes or bytes that are not UTF-8 is written "...", with
 * \" \\ \n \r \t \xNN \u{N} in it. The last argument of PUT and CAS is the rest of the line,
 * exactly as it stands.
 */

import { UsageError } from '../../base/command-error.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { parseWholeNumber } from '../../base/text/numbers.ts'

export interface Word {
  readonly bytes: Uint8Array
  /** The word decoded as text, with U+FFFD for bytes that are not UTF-8. */
  readonly text: string
  readonly quoted: boolean
}

const ENCODER = new TextEncoder()
const LOSSY = new TextDecoder()
/**
 * No-break spaces, the zero-width space and ESC. An unquoted word with one is refused: in pasted
 * text they make it differ from how it looks.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape of a colour code is meant.
const DECEPTIVE = /[\u00a0\u202f\u200b\x1b]/
const WORDS_MAX = 65_536
const SIMPLE: Readonly<Record<string, number>> = {
  '"': 0x22,
  '\\': 0x5c,
  n: 0x0a,
  r: 0x0d,
  t: 0x09,
}

/** Takes the words of a line one after the other. */
export class LineReader {
  readonly #line: string
  #at = 0
  /** The text that `rest` has returned, or '' if it was not called. */
  takenRest = ''

  constructor(line: string) {
    this.#line = line
    this.#skipSpace()
  }

  get atEnd(): boolean {
    return this.#at >= this.#line.length
  }

  /**
   * The next word, or null at the end. Throws UsageError for a malformed word, such as one with an
   * unclosed quote or an unknown escape.
   */
  word(): Word | null {
    if (this.atEnd) return null
    const word = this.#line[this.#at] === '"' ? this.#quoted() : this.#bare()
    this.#skipSpace()
    return word
  }

  /** Takes the rest of the line as it stands. */
  rest(): string {
    this.takenRest = this.#line.slice(this.#at)
    this.#at = this.#line.length
    return this.takenRest
  }

  /** Returns the words that are left. Throws UsageError for more than WORDS_MAX. */
  words(): Word[] {
    const words: Word[] = []
    for (let word = this.word(); word !== null; word = this.word()) {
      if (words.push(word) > WORDS_MAX)
        throw new UsageError(`a line may have at most ${WORDS_MAX} words`)
    }
    return words
  }

  /** Takes the rest of the line if it is just this word. */
  takesLast(word: string): boolean {
    const isLast = this.#line.slice(this.#at).trimEnd() === word
    if (isLast) this.#at = this.#line.length
    return isLast
  }

  #bare(): Word {
    const start = this.#at
    while (!this.atEnd && !isSpace(this.#line[this.#at])) this.#at++
    const text = this.#line.slice(start, this.#at)
    if (DECEPTIVE.test(text)) {
      const what = `${escapeControls(text.slice(0, 64)).replaceAll('\u00a0', '\\u{a0}')} has a no-break space or an invisible character`
      throw new UsageError(what, 'Type it again, or write the word in double quotes')
    }
    return { bytes: ENCODER.encode(text), text, quoted: false }
  }

  #quoted(): Word {
    const { bytes, end, closed } = unquote(this.#line, this.#at)
    if (!closed) throw new UsageError('a quote is not closed')
    this.#at = end
    if (!this.atEnd && !isSpace(this.#line[end])) {
      throw new UsageError('after a closing quote there must be a space')
    }
    return { bytes, text: LOSSY.decode(bytes), quoted: true }
  }

  #skipSpace(): void {
    while (!this.atEnd && isSpace(this.#line[this.#at])) this.#at++
  }
}

/**
 * Decodes an argument that must be text, unlike keys and values, which may be any bytes. Throws
 * UsageError.
 */
export function textOfWord({ bytes }: Word): string {
  const text = decodeIfUtf8(bytes)
  if (text === null) throw new UsageError(`${wordFor(bytes)} is not valid UTF-8`)
  return text
}

/** Parses an integer of at least 1. `what` names the argument in the error. Throws UsageError. */
export function wholeNumber(text: string | undefined, what: string): number {
  const value = parseWholeNumber(text ?? '')
  if (value !== null && value >= 1) return value
  throw new UsageError(`${what} takes a whole number from 1, not ${JSON.stringify(text ?? '')}`)
}

/**
 * Reads a quoted word that begins at `start`. `closed` is false if the line ends before the closing
 * quote.
 */
export function unquote(
  line: string,
  start: number,
): { readonly bytes: Uint8Array; readonly end: number; readonly closed: boolean } {
  // The buffer is large enough: no character or escape yields more than three bytes per UTF-16 code
  // unit.
  const bytes = Buffer.allocUnsafe(3 * (endOfQuote(line, start) - start))
  let at = start + 1
  let size = 0
  while (at < line.length && line[at] !== '"') {
    if (line[at] === '\\') {
      const escaped = readEscape(line, at + 1)
      for (const byte of escaped.bytes) bytes[size++] = byte
      at = escaped.end
      continue
    }
    const from = at
    while (at < line.length && line[at] !== '"' && line[at] !== '\\') at++
    size += bytes.write(line.slice(from, at), size)
  }
  const closed = at < line.length
  return { bytes: new Uint8Array(bytes.subarray(0, size)), end: closed ? at + 1 : at, closed }
}

function endOfQuote(line: string, start: number): number {
  let at = start + 1
  while (at < line.length && line[at] !== '"') at += line[at] === '\\' ? 2 : 1
  return at
}

function readEscape(line: string, at: number): { bytes: Iterable<number>; end: number } {
  const simple = SIMPLE[line[at] ?? '']
  if (simple !== undefined) return { bytes: [simple], end: at + 1 }
  const rest = line.slice(at, at + 10)
  const byte = /^x([0-9a-f]{2})/i.exec(rest)
  if (byte !== null) return { bytes: [Number.parseInt(byte[1] as string, 16)], end: at + 3 }
  const point = /^u\{([0-9a-f]{1,6})\}/i.exec(rest)
  const code = Number.parseInt(point?.[1] ?? '', 16)
  if (point !== null && code <= 0x10ffff && (code < 0xd800 || code > 0xdfff)) {
    return { bytes: ENCODER.encode(String.fromCodePoint(code)), end: at + point[0].length }
  }
  throw new UsageError(
    'unknown escape in quotes: a backslash begins one, so write \\\\ for the backslash itself',
    'use \\" \\\\ \\n \\r \\t \\xNN or \\u{N}',
  )
}

function isSpace(char: string | undefined): boolean {
  return char === ' ' || char === '\t'
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Decodes the bytes, or returns null if they are not valid UTF-8. */
export function decodeIfUtf8(bytes: Uint8Array): string | null {
  try {
    return UTF8.decode(bytes)
  } catch {
    return null
  }
}

/**
 * Formats bytes as a word that LineReader parses back to the same bytes. By default it is quoted
 * only if necessary.
 */
export function wordFor(bytes: Uint8Array, quotes: 'if needed' | 'always' = 'if needed'): string {
  const text = decodeIfUtf8(bytes)
  const isPlain = text !== null && text !== '' && !/[\p{C}\p{Z}"\\]/u.test(text)
  if (isPlain && quotes === 'if needed') return text
  return `"${text === null ? escapeBytes(bytes) : escapeText(text)}"`
}

function escapeText(text: string): string {
  return escapeControls(text.replace(/["\\]/g, '\\$&'))
}

function escapeBytes(bytes: Uint8Array): string {
  return [...bytes]
    .map((byte) =>
      byte >= 0x20 && byte < 0x7f && byte !== 0x22 && byte !== 0x5c
        ? String.fromCharCode(byte)
        : `\\x${byte.toString(16).padStart(2, '0')}`,
    )
    .join('')
}

/**
 * Formats bytes for a terminal: as text if they are valid UTF-8, and otherwise with \xNN escapes.
 * Control characters are escaped; `layout` keeps the line breaks and tabs of valid text.
 */
export function shown(bytes: Uint8Array, kept: 'none' | 'layout' = 'none'): string {
  const text = decodeIfUtf8(bytes)
  return text === null ? escapeBytes(bytes) : escapeControls(text, kept)
}
