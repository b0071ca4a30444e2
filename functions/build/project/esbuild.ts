/**
 * Loads esbuild's JavaScript API. The package esbuild has an install script, for which pnpm fails
 * the whole install. So the build copies that API into dist/, and only the binaries are
 * dependencies.
 */
import { createRequire } from 'node:module'

/** It uses `require`, because Deno would import the copy as an ES module. */
export function loadEsbuild(): typeof import('esbuild') {
  const isSource = import.meta.url.endsWith('.ts')
  return createRequire(import.meta.url)(isSource ? 'esbuild' : '../../../cjs/esbuild/lib/main.js')
}
