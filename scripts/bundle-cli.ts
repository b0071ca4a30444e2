/**
 * The last step of the build: makes the executable one CommonJS file, dist/node/cli.cjs, and lets
 * dist/node/cli.js load it. Commands start faster that way (docs/decisions.md). Packages stay
 * outside the bundle, and the library stays as the compiler wrote it.
 */
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const SOURCE = join(ROOT, 'node/cli.ts')
const EXECUTABLE = join(ROOT, 'dist/node/cli.js')
const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))

/** A module finds other files from its own place in dist/, as it does without the bundle. */
const ownPlace: Plugin = {
  name: 'own place',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const place = relative(join(ROOT, 'node'), path).replace(/ts$/, 'js')
      const url = `new URL('${place}', require('node:url').pathToFileURL(__filename)).href`
      const contents = readFileSync(path, 'utf8').replaceAll('import.meta.url', url)
      return { contents, loader: 'ts' }
    })
  },
}

/** `import()` of a CommonJS package makes Node scan it for exports first; `require` does not. */
const requirePackages: Plugin = {
  name: 'require packages',
  setup({ onResolve, onLoad }) {
    const namespace = 'package'
    onResolve({ filter: /^[^.]/ }, ({ kind, path }) =>
      kind === 'dynamic-import' && path in dependencies ? { path, namespace } : null,
    )
    onLoad({ filter: /./, namespace }, ({ path }) => ({
      contents: `module.exports = require('${path}')`,
      resolveDir: ROOT,
    }))
  },
}

await build({
  absWorkingDir: ROOT,
  entryPoints: [SOURCE],
  outfile: 'dist/node/cli.cjs',
  tsconfig: 'tsconfig.build.json',
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'cjs',
  target: 'node20',
  sourcemap: true,
  // The package has the sources.
  sourcesContent: false,
  logOverride: { 'empty-import-meta': 'error' },
  plugins: [ownPlace, requirePackages],
})

const [firstLine] = readFileSync(SOURCE, 'utf8').split('\n', 1)
writeFileSync(
  EXECUTABLE,
  `${firstLine}
import { createRequire } from 'node:module'
createRequire(import.meta.url)('./cli.cjs')
`,
)
chmodSync(EXECUTABLE, 0o755)
rmSync(`${EXECUTABLE}.map`, { force: true })
