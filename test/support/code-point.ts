/**
 * Any code point but half a surrogate pair, for `fc.string({ unit: codePoint })`. fast-check's own
 * `unit: 'binary'` does the same, and takes more than a second of each process that uses it to
 * build a table of all code points.
 */
import * as fc from 'fast-check'

const SURROGATES_FROM = 0xd800
const SURROGATES = 0x800

export const codePoint = fc.nat(0x10ffff - SURROGATES).map(
  (n) => String.fromCodePoint(n < SURROGATES_FROM ? n : n + SURROGATES),
  // With it fast-check also tries strings such as `__proto__`.
  (text) => {
    const found = typeof text === 'string' ? text.codePointAt(0) : undefined
    if (found === undefined || String.fromCodePoint(found) !== text) {
      throw new Error('not one code point')
    }
    return found < SURROGATES_FROM ? found : found - SURROGATES
  },
)

/**
 * A letter, digit, sign or space of any script, in place of `unit: 'grapheme'`, which is slow to
 * set up too.
 */
export const printable = codePoint.filter((char) => /[\p{L}\p{N}\p{P}\p{S}\p{Zs}]/u.test(char))
