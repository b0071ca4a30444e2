/** Keys and values are bytes. This file writes them as text, JSON or hex, and reads that back. */
import { escapeControls } from '../../base/text/escape.ts'

export const FORMATS = ['Text', 'JSON', 'Hex'] as const
export type Format = (typeof FORMATS)[number]

const PREVIEW_BYTES_MAX = 160
/**
 * Indentation stops at this depth, or the text of a deeply nested value would grow with the square
 * of its size.
 */
const INDENT_DEPTH_MAX = 16
const STRICT = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/**
 * Returns null for Text and JSON if the bytes are not UTF-8, for Text if they have control
 * characters other than tab and line feed, and for JSON if they do not parse. JSON is re-indented,
 * so its white space changes.
 */
export function formatValue(bytes: Uint8Array, format: Format): string | null {
  if (format === 'Hex') return hexOf(bytes).replace(/(.{47}) /g, '$1\n')
  const text = decode(bytes)
  if (text === null) return null
  if (format === 'JSON') return isJson(text) ? indented(text) : null
  // A text field hides control characters, and turns a carriage return into a line feed.
  return /[^\P{Cc}\n\t]/u.test(text) ? null : text
}

/** Returns null when the text is not valid in this format. */
export function parseValue(text: string, format: Format): Uint8Array | null {
  if (format !== 'Hex') {
    return format === 'JSON' && !isJson(text) ? null : new TextEncoder().encode(text)
  }
  const digits = text.replace(/\s/g, '')
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits)) return null
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
}

export function bestFormat(bytes: Uint8Array): Format {
  if (/^[[{]/.test(formatValue(bytes, 'JSON') ?? '')) return 'JSON'
  return formatValue(bytes, 'Text') === null ? 'Hex' : 'Text'
}

/**
 * Formats bytes as one line: as text with control and format characters escaped, so that they are
 * visible, or in hex if they are not UTF-8. Different keys can still get the same label.
 */
export function labelOf(bytes: Uint8Array): string {
  const text = decode(bytes)
  return text === null ? `0x${hexOf(bytes).replaceAll(' ', '')}` : escapeControls(text)
}

/** The start of a value, in one line. */
export function previewOf(bytes: Uint8Array): string {
  let end = PREVIEW_BYTES_MAX
  // A cut within a character would make the text look like binary data.
  while (end > PREVIEW_BYTES_MAX - 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--
  const start = bytes.subarray(0, end)
  const text = decode(start)?.replace(/([\t\n\r] *)+/g, ' ')
  const line = text === undefined ? labelOf(start) : escapeControls(text)
  return bytes.length > end ? `${line}…` : line
}

function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
}

function decode(bytes: Uint8Array): string | null {
  try {
    return STRICT.decode(bytes)
  } catch {
    return null
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Changes only white space. `JSON.stringify` would round long numbers and reorder fields. */
function indented(json: string): string {
  let depth = 0
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_DEPTH_MAX))}`
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') {
      depth++
      return token + newLine()
    }
    if (token === '}' || token === ']') {
      depth--
      return newLine() + token
    }
    if (token === ',') return `,${newLine()}`
    return token === ':' ? ': ' : token.trim()
  })
}
