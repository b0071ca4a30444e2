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

/** Where in the block each step finds its word. */
const OFFSETS = Uint8Array.from({ length: 64 }, (_, step) => {
  const index = [step, 5 * step + 1, 3 * step + 5, 7 * step][step >> 4] as number
  return 4 * (index & 15)
})

export class PortableMd5 implements Md5 {
  readonly #state = new DataView(new ArrayBuffer(16))
  readonly #block = new Uint8Array(BLOCK_BYTES)
  readonly #words = new DataView(this.#block.buffer)
  #length = 0

  constructor() {
    this.#add(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476)
  }

  update(bytes: Uint8Array): void {
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let at = 0; at < bytes.length;) {
      const filled = this.#length % BLOCK_BYTES
      if (filled === 0 && at + BLOCK_BYTES <= bytes.length) {
        this.#compress(words, at)
        at += BLOCK_BYTES
        this.#length += BLOCK_BYTES
        continue
      }
      const part = bytes.subarray(at, at + BLOCK_BYTES - filled)
      this.#block.set(part, filled)
      at += part.length
      this.#length += part.length
      if (filled + part.length === BLOCK_BYTES) this.#compress(this.#words, 0)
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

  #compress(words: DataView, at: number): void {
    let a = this.#state.getInt32(0, true)
    let b = this.#state.getInt32(4, true)
    let c = this.#state.getInt32(8, true)
    let d = this.#state.getInt32(12, true)
    for (let step = 0; step < 64; step++) {
      const round = step >> 4
      const mixed =
        round === 0
          ? (b & c) | (~b & d)
          : round === 1
            ? (d & b) | (~d & c)
            : round === 2
              ? b ^ c ^ d
              : c ^ (b | ~d)
      const word = words.getInt32(at + (OFFSETS[step] as number), true)
      const sum = (((a + mixed) | 0) + (((SINES[step] as number) + word) | 0)) | 0
      const bits = ROTATIONS[4 * round + (step & 3)] as number
      a = d
      d = c
      c = b
      b = (b + ((sum << bits) | (sum >>> (32 - bits)))) | 0
    }
    this.#add(a, b, c, d)
  }

  #add(a: number, b: number, c: number, d: number): void {
    const state = this.#state
    state.setInt32(0, state.getInt32(0, true) + a, true)
    state.setInt32(4, state.getInt32(4, true) + b, true)
    state.setInt32(8, state.getInt32(8, true) + c, true)
    state.setInt32(12, state.getInt32(12, true) + d, true)
  }
}
