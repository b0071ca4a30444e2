/** Writes a whole buffer to a file descriptor, despite short writes. */
import fs from 'node:fs'

/**
 * Loops because a write to a nearly full disk is short and reports no error. The next write throws.
 */
export function writeAll(fd: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;) at += fs.writeSync(fd, bytes, at, bytes.length - at)
}
