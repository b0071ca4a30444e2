/** Writes to a descriptor without losing the end. */
import fs from 'node:fs'

/** A write to a nearly full disk is short and reports no error. The next one throws. */
export function writeAll(fd: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; ) at += fs.writeSync(fd, bytes, at, bytes.length - at)
}
