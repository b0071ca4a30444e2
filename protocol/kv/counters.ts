/** The value of a counter. Pure. */

/**
 * Parses a counter or an increment: decimal digits without leading zeros, with an optional minus.
 * Returns null for anything else, for -0, and for an unsafe integer.
 */
export function wholeNumberOf(bytes: Uint8Array): number | null {
  if (bytes.length === 0 || bytes.length > 17) return null
  const text = String.fromCharCode(...bytes)
  const number = Number(text)
  return Number.isSafeInteger(number) && String(number) === text ? number : null
}

export function bytesOfNumber(number: number): Uint8Array {
  return Uint8Array.from(String(number), (digit) => digit.charCodeAt(0))
}
