/**
 * Loads the package `ws` on Deno so that it needs no permission. At its first import it reads two
 * variables, and unless they are set, it searches the disk for optional addons. Import this file
 * before any that imports `ws`.
 */
import { createRequire } from 'node:module'

if ('Deno' in globalThis) {
  const { env } = process
  try {
    process.env = { WS_NO_BUFFER_UTIL: '1', WS_NO_UTF_8_VALIDATE: '1' }
    createRequire(import.meta.url)('ws')
  } catch {
    // The require fails in a bundle, which has its own copy of `ws` and no package to find.
  } finally {
    process.env = env
  }
}
