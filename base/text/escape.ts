/** Escapes text from other machines and users before it reaches a terminal. */
import { mapText, type Text } from '../pure/advice.ts'

/**
 * Replaces control and invisible characters by escapes, so that the text cannot control a terminal.
 * `layout` keeps line breaks and tabs.
 */
export function escapeControls(text: string, kept?: 'none' | 'layout'): string
export function escapeControls(text: Text, kept?: 'none' | 'layout'): Text
export function escapeControls(text: Text, kept: 'none' | 'layout' = 'none'): Text {
  if (typeof text !== 'string') return mapText(text, (piece) => escapeControls(piece, kept))
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu, (char) =>
    kept === 'layout' && (char === '\n' || char === '\t') ? char : escapeChar(char),
  )
}

function escapeChar(char: string): string {
  if (char === '\n') return '\\n'
  if (char === '\r') return '\\r'
  if (char === '\t') return '\\t'
  const code = char.codePointAt(0) as number
  // A non-ASCII character needs \u{...}, because \xNN would denote a single byte.
  return code < 0x80 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
}
