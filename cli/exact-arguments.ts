/**
 * The runtime replaces bytes of an argument that are not UTF-8 by U+FFFD. This file tells such an argument from one that has the
 * character itself. It must be loaded before hide-arguments.ts, which overwrites the bytes.
 */
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'

/** False where it cannot be known: without /proc, and under npx, which has replaced the bytes before. */
export const hasExactArguments: boolean =
  !process.argv.some((text) => text.includes('\ufffd')) || isValidOnLinux()

function isValidOnLinux(): boolean {
  try {
    return process.env.npm_command !== 'exec' && isUtf8(readFileSync('/proc/self/cmdline'))
  } catch {
    return false
  }
}
