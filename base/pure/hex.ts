/** Bytes as lower-case hex digits: keys, ids and checksums. Pure code has no Buffer. */

const DIGITS_OF_BYTE = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

export function isHex(value: unknown, digits: number): value is string {
  return typeof value === 'string' && value.length === digits && /^[0-9a-f]*$/.test(value)
}

export function toHex(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += DIGITS_OF_BYTE[byte]
  return text
}

/**
 * Throws on anything but an even number of lower-case hex digits. The caller checks untrusted text
 * with `isHex` first.
 */
export function fromHex(text: string): Uint8Array {
  if (!isHex(text, text.length) || text.length % 2 !== 0) throw new Error('bug: not hex digits')
  const bytes = new Uint8Array(text.length / 2)
  writeHex(bytes, 0, text)
  return bytes
}

/** Writes the bytes that `text` stands for into `bytes`, from `at` on. */
export function writeHex(bytes: Uint8Array, at: number, text: string): void {
  for (let i = 0; i < text.length / 2; i++) {
    bytes[at + i] = digitAt(text, i * 2) * 16 + digitAt(text, i * 2 + 1)
  }
}

/**
 * Returns the value of a hex digit. The low four bits of the ASCII code are 0 to 9 for `0` to `9`,
 * and 1 to 6 for `a` to `f`.
 */
function digitAt(text: string, at: number): number {
  const code = text.charCodeAt(at)
  return (code & 0xf) + (code > 0x39 ? 9 : 0)
}
