/**
 * `node --import ./test/runner/typescript.mjs FILE.ts` runs a file as tsx does, and starts in half
 * the processor time: tsx also serves what this project never writes, such as `require` and imports
 * without an extension. Compiled files are kept in node_modules/.cache until their source changes.
 * JavaScript, because it runs before anything can compile it.
 */
import { randomUUID } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { register } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMainThread } from 'node:worker_threads'

const CACHE = fileURLToPath(new URL('../../node_modules/.cache/typescript', import.meta.url))

// Node reads this file twice: for `--import`, and once more in the thread that calls `load`. A
// bundle needs no such thread.
if (isMainThread) {
  process.setSourceMapsEnabled(true)
  if (!process.argv[1]?.endsWith('.mjs')) registerQuietly()
}

/** Node warns of `register` on stderr, which tests compare. */
function registerQuietly() {
  if (process.noDeprecation) return register(import.meta.url)
  process.noDeprecation = true
  register(import.meta.url)
  process.noDeprecation = false
}

/** Node calls it for every module that is imported. */
export async function load(url, context, next) {
  if (!url.endsWith('.ts')) return next(url, context)
  return { format: 'module', shortCircuit: true, source: await compiled(fileURLToPath(url)) }
}

async function compiled(path) {
  const { mtime } = statSync(path)
  const copy = join(CACHE, path)
  // A copy has the time of the source that it was made from.
  const made = statSync(copy, { throwIfNoEntry: false })?.mtime
  if (made?.getTime() === mtime.getTime()) return readFileSync(copy)
  const { transform } = await import('esbuild')
  const options = { loader: 'ts', sourcefile: path, sourcemap: 'inline', sourcesContent: false }
  const { code } = await transform(readFileSync(path), options)
  mkdirSync(dirname(copy), { recursive: true })
  // Several tests may compile the same file at once. Each finds a whole copy or none.
  const unfinished = `${copy}.${randomUUID()}`
  writeFileSync(unfinished, code)
  utimesSync(unfinished, mtime, mtime)
  renameSync(unfinished, copy)
  return code
}
