/** The value of a counter. Pure. */

/** A counter or a step: decimal digits without leading zeros, and a minus below 0. Null: the bytes are no such number, or too large. */
export function wholeNumberOf(bytes: Uint8Array): number | null {
  if (bytes.length === 0 || bytes.length > 17) return null
  const text = String.fromCharCode(...bytes)
  const number = Number(text)
  return Number.isSafeInteger(number) && String(number) === text ? number : null
}

export function bytesOfNumber(number: number): Uint8Array {
  return Uint8Array.from(String(number), (digit) => digit.charCodeAt(0))
}
