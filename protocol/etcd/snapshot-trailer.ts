/**
 * The end of a file from `etcdctl snapshot save`. etcdctl accepts only whole sectors of 512 bytes
 * followed by a SHA-256, so the backup is padded:
 *
 *     backup | zeros | "RP2PETCD" | size of the backup, 8 bytes, big-endian | SHA-256 of all that precedes it
 *
 * `raft-p2p snapshot save` ends a file in the same way if it has put assets after the backup.
 */
const SECTOR_BYTES = 512
const MAGIC = 0x5250_3250_4554_4344n
const FOOTER_BYTES = 16
const DIGEST_BYTES = 32
export const TRAILER_BYTES = FOOTER_BYTES + DIGEST_BYTES

/**
 * Returns the zeros and the footer that precede the SHA-256. `writtenBytes` is the size of the file
 * so far, which begins with a backup of `sizeBytes`.
 */
export function paddingAfter(sizeBytes: number, writtenBytes = sizeBytes): Uint8Array {
  const length =
    Math.ceil((writtenBytes + FOOTER_BYTES) / SECTOR_BYTES) * SECTOR_BYTES - writtenBytes
  const padding = new Uint8Array(length)
  const footer = new DataView(padding.buffer, length - FOOTER_BYTES)
  footer.setBigUint64(0, MAGIC)
  footer.setBigUint64(8, BigInt(sizeBytes))
  return padding
}

/**
 * Returns the size of the backup in a file whose last TRAILER_BYTES are `tail`. Without a trailer,
 * that is the size of the file.
 */
export function backupBytesIn(fileBytes: number, tail: Uint8Array): number {
  const footer = new DataView(tail.buffer, tail.byteOffset, tail.length)
  if (tail.length < TRAILER_BYTES || footer.getBigUint64(0) !== MAGIC) return fileBytes
  return Math.min(fileBytes, Number(footer.getBigUint64(8)))
}
