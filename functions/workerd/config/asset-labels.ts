/**
 * Predicts the `ETag` with which workerd serves an asset, so that the host can answer in its place
 * (../idle-assets.ts). workerd knows only common types, and the host adds the others.
 */
import { assetTypeOf } from '../../../base/media-types.ts'
import type { Labels } from '../../bindings/assets.ts'
import type { BlobId } from '../../store/blobs.ts'

/**
 * workerd's ETag includes the file's time, so that is derived from the content. Every file system
 * can store the result, an even second between 1987 and 2021.
 */
export function modifiedSecondsOf({ hash }: BlobId): number {
  return 2 ** 29 + 2 * (Number.parseInt(hash.slice(0, 8), 16) % 2 ** 29)
}

export function workerdLabelsOf(file: BlobId, path: string): Labels {
  const parts = [rustHashOf(path), file.sizeBytes, BigInt(modifiedSecondsOf(file)) * 10n ** 9n]
  return {
    etag: `"${parts.map((part) => part.toString(16)).join('-')}"`,
    contentType: assetTypeOf(path),
  }
}

/** Rust's default hash of a string is SipHash-1-3, with a key of zeros, of its bytes and 0xff. */
function rustHashOf(text: string): bigint {
  const length = Buffer.byteLength(text) + 1
  const bytes = Buffer.alloc(length - (length % 8) + 8)
  bytes[bytes.write(text)] = 0xff
  bytes[bytes.length - 1] = length
  let a = 0x736f6d6570736575n
  let b = 0x646f72616e646f6dn
  let c = 0x6c7967656e657261n
  let d = 0x7465646279746573n
  const round = (): void => {
    ;[a, b] = mixed(a, b, 13n)
    ;[c, d] = mixed(c, d, 16n)
    ;[a, d] = mixed(rotated(a, 32n), d, 21n)
    ;[c, b] = mixed(c, b, 17n)
    c = rotated(c, 32n)
  }
  for (let at = 0; at < bytes.length; at += 8) {
    const word = bytes.readBigUInt64LE(at)
    d ^= word
    round()
    a ^= word
  }
  c ^= 0xffn
  for (let count = 0; count < 3; count++) round()
  return a ^ b ^ c ^ d
}

function mixed(left: bigint, right: bigint, bits: bigint): [bigint, bigint] {
  const sum = BigInt.asUintN(64, left + right)
  return [sum, rotated(right, bits) ^ sum]
}

function rotated(word: bigint, bits: bigint): bigint {
  return BigInt.asUintN(64, word << bits) | (word >> (64n - bits))
}
