/**
 * The Huffman code of HPACK (RFC 7541, appendix B). It is canonical: the codes of one length count
 * up in the order of their symbols.
 */
import { ConnectionError } from './frames.ts'

/**
 * The length of each byte's code, in bits. The code of EOS, 30 ones, is left out: it must not occur
 * in a string.
 */
// biome-ignore format: a table
const LENGTHS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
  6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
  15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
  20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
  22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
  26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
  20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
]
const CODE_BITS_MIN = 5
const CODE_BITS_MAX = 30
const PADDING_BITS_MAX = 7

/** The symbols, grouped by the length of their codes. */
const SYMBOLS = Array.from({ length: CODE_BITS_MAX + 1 }, (_, bits) =>
  [...LENGTHS.keys()].filter((symbol) => LENGTHS[symbol] === bits),
)

/** Decodes a string as Latin-1, one character per byte. Throws a ConnectionError. */
export function decodeHuffman(bytes: Uint8Array): string {
  const text = Buffer.allocUnsafe(Math.ceil((bytes.length * 8) / CODE_BITS_MIN))
  let length = 0
  let bits = 0
  /**
   * The bits of the current code read so far, as a number, minus the first code of that length. It
   * is an index into `SYMBOLS[bits]`.
   */
  let rank = 0
  for (const byte of bytes) {
    for (let shift = 7; shift >= 0; shift--) {
      rank = 2 * rank + ((byte >> shift) & 1)
      const symbols = SYMBOLS[++bits] as readonly number[]
      if (rank < symbols.length) {
        text[length++] = symbols[rank] as number
        bits = rank = 0
      } else if (bits < CODE_BITS_MAX) rank -= symbols.length
      else
        throw new ConnectionError(
          'compression',
          'a Huffman string in the HTTP/2 headers of the client must not contain the EOS symbol, but does',
        )
    }
  }
  const padding = 2 ** bits - 1
  if (bits > PADDING_BITS_MAX || ((bytes.at(-1) ?? 0) & padding) !== padding)
    throw new ConnectionError(
      'compression',
      `a Huffman string in the headers must be padded with at most ${PADDING_BITS_MAX} one-bits, but is not`,
    )
  return text.toString('latin1', 0, length)
}
