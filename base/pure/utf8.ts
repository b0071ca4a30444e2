/**
 * UTF-8 for pure code, which may not use TextEncoder. A *packed* string has one character for each
 * byte.
 */

const NON_ASCII = /[\u0080-\uffff]+/g

/** Throws URIError for a lone surrogate. */
export function packUtf8(text: string): string {
  return text.replace(NON_ASCII, (run) => unescape(encodeURIComponent(run)))
}

/** Throws URIError for bytes that are not UTF-8. */
export function unpackUtf8(packed: string): string {
  return packed.replace(NON_ASCII, (run) => decodeURIComponent(escape(run)))
}

/** The text must have no lone surrogate. */
export function utf8Length(text: string): number {
  let length = text.length
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code > 0x7f) length += code < 0x800 || (code & 0xf800) === 0xd800 ? 1 : 2
  }
  return length
}
