/**
 * UTF-8 for pure code, which may not use TextEncoder. A *packed* string has one character for each
 * byte.
 */

const NON_ASCII = /[\u0080-\uffff]+/g

/** Throws URIError for a lone surrogate. */
export function packUtf8(text: string): string {
  return text.replace(NON_ASCII, (run) =>
    encodeURIComponent(run).replace(/%(..)/g, (_, hex) =>
      String.fromCharCode(Number.parseInt(hex, 16)),
    ),
  )
}

/** Throws URIError for bytes that are not UTF-8. */
export function unpackUtf8(packed: string): string {
  return packed.replace(NON_ASCII, (run) =>
    decodeURIComponent(run.replace(/./g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)),
  )
}
