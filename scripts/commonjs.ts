/**
 * A step of the build: makes dist/cjs, the library as CommonJS. It is for loaders that cannot
 * `require` an ES module, such as Jest's. Node and bundlers can, and `exports` in package.json
 * gives them the ES modules both ways, so a program has one copy of each class.
 *
 * The compiler writes the type declarations there too, and only there: an ES module may import
 * CommonJS types, but not the reverse.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build, type Plugin } from 'esbuild'

const DIST = fileURLToPath(new URL('../dist', import.meta.url))
const OUT = join(DIST, 'cjs')

const { exports } = JSON.parse(readFileSync(join(DIST, '../package.json'), 'utf8'))
const required = JSON.stringify(exports).matchAll(/\.\/dist\/cjs\/([\w/-]+\.js)/g)
const entries = [...new Set([...required].map(([, path]) => path as string))]

/**
 * These packages are only ES modules. Where `require` cannot load them, Node's own loader must, and
 * under Jest a plain `import()` does not reach that.
 */
const ES_ONLY = /\bimport\(['"](unenv|@cloudflare\/unenv-preset|https-proxy-agent)['"]\)/g
const OR_NATIVELY = `$&.catch(() => require('node:vm').runInThisContext('import("$1")', {
  filename: __filename,
  importModuleDynamically: require('node:vm').constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
}))`

/** A module finds other files, such as the dashboard, from the place of its ES module. */
const ownPlace: Plugin = {
  name: 'own place',
  setup({ onLoad }) {
    onLoad({ filter: /\.js$/ }, ({ path }) => {
      const place = relative(dirname(join(OUT, relative(DIST, path))), path)
      const url = `new URL('${place}', require('node:url').pathToFileURL(__filename)).href`
      const code = readFileSync(path, 'utf8').replace(ES_ONLY, OR_NATIVELY)
      return { contents: code.replaceAll('import.meta.url', url) }
    })
  },
}

const common: BuildOptions = {
  absWorkingDir: DIST,
  outbase: DIST,
  outdir: OUT,
  platform: 'node',
  format: 'cjs',
  target: 'node26',
  plugins: [ownPlace],
  logOverride: { 'empty-import-meta': 'error' },
}

const reached = await build({
  ...common,
  entryPoints: entries,
  bundle: true,
  packages: 'external',
  write: false,
  metafile: true,
})
// File by file, so that the entries share their modules. Jest has no `import()` by default.
await build({
  ...common,
  entryPoints: Object.keys(reached.metafile.inputs),
  supported: { 'dynamic-import': false },
})
writeFileSync(join(OUT, 'package.json'), '{ "type": "commonjs" }\n')

for (const entry of entries) {
  const target = relative(dirname(join(DIST, entry)), join(OUT, entry))
  writeFileSync(join(DIST, entry.replace(/js$/, 'd.ts')), `export * from '${target}'\n`)
}
