/**
 * The MD5 of a file, which is its ETag. Web Crypto has no MD5, and the browser build may load no
 * package, so this file has the algorithm of RFC 1321 for runtimes without `node:crypto`.
 */

export interface Md5 {
  update(bytes: Uint8Array): unknown
  digest(encoding: 'hex'): string
}

interface Runtime {
  readonly process?: { getBuiltinModule?(name: string): { createHash(name: string): Md5 } }
}

export function createMd5(): Md5 {
  const native = (globalThis as Runtime).process?.getBuiltinModule?.('node:crypto')
  return native?.createHash('md5') ?? new PortableMd5()
}

const BLOCK_BYTES = 64
const SINES = Int32Array.from({ length: 64 }, (_, step) => Math.abs(Math.sin(step + 1)) * 2 ** 32)
/** Each of the four rounds cycles through four of these. */
const ROTATIONS = Uint8Array.of(7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21)

export class PortableMd5 implements Md5 {
  readonly #state = new DataView(new ArrayBuffer(16))
  readonly #block = new Uint8Array(BLOCK_BYTES)
  readonly #words = new DataView(this.#block.buffer)
  #length = 0

  constructor() {
    this.#add(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476)
  }

  update(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const filled = this.#length % BLOCK_BYTES
      const part = bytes.subarray(at, at + BLOCK_BYTES - filled)
      this.#block.set(part, filled)
      at += part.length
      this.#length += part.length
      if (filled + part.length === BLOCK_BYTES) this.#compress()
    }
  }

  /** The input is padded with a set bit, zeros, and its length in bits, to the end of a block. */
  digest(): string {
    const padding = new Uint8Array(BLOCK_BYTES - ((this.#length + 8) % BLOCK_BYTES) + 8)
    padding[0] = 0x80
    new DataView(padding.buffer).setBigUint64(padding.length - 8, BigInt(this.#length * 8), true)
    this.update(padding)
    return new Uint8Array(this.#state.buffer).toHex()
  }

  #compress(): void {
    let a = this.#state.getInt32(0, true)
    let b = this.#state.getInt32(4, true)
    let c = this.#state.getInt32(8, true)
    let d = this.#state.getInt32(12, true)
    for (let step = 0; step < 64; step++) {
      const round = step >> 4
      let sum = a + (SINES[step] as number)
      if (round === 0) sum += ((b & c) | (~b & d)) + this.#word(step)
      else if (round === 1) sum += ((d & b) | (~d & c)) + this.#word(5 * step + 1)
      else if (round === 2) sum += (b ^ c ^ d) + this.#word(3 * step + 5)
      else sum += (c ^ (b | ~d)) + this.#word(7 * step)
      const bits = ROTATIONS[4 * round + (step & 3)] as number
      a = d
      d = c
      c = b
      b = (b + ((sum << bits) | (sum >>> (32 - bits)))) | 0
    }
    this.#add(a, b, c, d)
  }

  #word(index: number): number {
    return this.#words.getInt32(4 * (index & 15), true)
  }

  #add(...words: number[]): void {
    for (let at = 0; at < 4; at++)
      this.#state.setInt32(4 * at, this.#state.getInt32(4 * at, true) + (words[at] as number), true)
  }
}
