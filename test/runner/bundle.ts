/**
 * Compiles the test files and all that they import, once for a run. Modules that several files
 * share go into common chunks: a separate bundle for each file takes seven times the CPU time.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin, stop } from 'esbuild'

/** Tests read files beside their source, and start them. */
const ownPlace: Plugin = {
  name: 'own place',
  setup: ({ onLoad }) => {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const url = JSON.stringify(pathToFileURL(path).href)
      const contents = readFileSync(path, 'utf8').replaceAll('import.meta.url', url)
      return { contents, loader: 'ts' }
    })
  },
}

/** Gives `file` to everyone who imports the package, except to that file itself. */
function standIn(name: string, file: string): Plugin {
  const path = fileURLToPath(new URL(file, import.meta.url))
  return {
    name,
    setup: ({ onResolve }) => {
      const filter = new RegExp(`^${name}$`)
      onResolve({ filter }, ({ importer }) => (importer === path ? undefined : { path }))
    },
  }
}

/** Writes the bundles below `directory`, and returns a function that finds that of a path. */
export async function bundle(
  paths: readonly string[],
  { root, directory }: { root: string; directory: string },
): Promise<(path: string) => string> {
  await build({
    absWorkingDir: root,
    entryPoints: [...new Set(paths)],
    outdir: directory,
    outbase: root,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    sourcemap: true,
    sourcesContent: false,
    logLevel: 'silent',
    plugins: [
      ownPlace,
      standIn('fast-check', './seeded-fast-check.ts'),
      standIn('uvu', './wrapped-uvu.ts'),
    ],
  }).finally(stop)
  return (path) => join(directory, path.replace(/ts$/, 'mjs'))
}
