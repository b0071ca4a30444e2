/**
 * Node decodes arguments that are not valid UTF-8 to U+FFFD. This file distinguishes that from a
 * U+FFFD that the user really passed. It must be loaded before hide-arguments.ts, which overwrites
 * the raw arguments.
 */
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'

/**
 * True if all arguments are known to be valid UTF-8. If one contains U+FFFD, the raw bytes in /proc
 * decide. The result is then false without /proc, and under npx, which has decoded the arguments
 * already.
 */
export const hasExactArguments: boolean =
  !process.argv.some((text) => text.includes('\ufffd')) || isValidOnLinux()

function isValidOnLinux(): boolean {
  try {
    return process.env.npm_command !== 'exec' && isUtf8(readFileSync('/proc/self/cmdline'))
  } catch {
    return false
  }
}
