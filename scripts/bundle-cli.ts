/**
 * The last step of the build: makes the executable, dist/node/raft-p2p.cjs. It loads one bundle.
 * cli.cjs has all commands, and each of the others only some, because Node parses all of a file
 * before it runs any of it. Commands start faster that way, and a host or a `run` takes less memory
 * (docs/internals/decisions.md). Packages stay outside the bundles, and the library stays as the
 * compiler wrote it.
 */
import { chmodSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { TABLE } from '../cli/table.ts'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const SOURCE = join(ROOT, 'cli/cli.ts')
const OUT = join(ROOT, 'dist/node')
/** The small bundles, each with the folders of cli/ whose commands it runs. */
const PARTS = {
  short: ['keys', 'locks'],
  files: ['objects'],
  admin: ['cluster', 'users', 'backup', 'undo', 'transfer'],
  apps: ['functions', 'd1'],
  run: ['run'],
}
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

/** These packages are ES modules, which `require` cannot load on every supported runtime. */
const ES_MODULES = ['unenv', '@cloudflare/unenv-preset']

/** `import()` of a CommonJS package makes Node scan it for exports first; `require` does not. */
const requirePackages: Plugin = {
  name: 'require packages',
  setup({ onResolve, onLoad }) {
    const namespace = 'package'
    onResolve({ filter: /^[^.]/ }, ({ kind, path }) =>
      kind === 'dynamic-import' && path in dependencies && !ES_MODULES.includes(path)
        ? { path, namespace }
        : null,
    )
    onLoad({ filter: /./, namespace }, ({ path }) => ({
      contents: `module.exports = require('${path}')`,
      resolveDir: ROOT,
    }))
  },
}

/**
 * Leaves out what a `commands.ts` loads on demand, unless `isKept` says otherwise. The executable
 * must never ask such a bundle for another command.
 */
function onlyCommands(isKept: (folder: string, path: string) => boolean): Plugin {
  return {
    name: 'only some commands',
    setup({ onResolve }) {
      onResolve({ filter: /^\./ }, ({ kind, importer, path }) => {
        const isOther =
          importer.endsWith('commands.ts') && !isKept(basename(dirname(importer)), path)
        return kind === 'dynamic-import' && isOther ? { external: true } : null
      })
    },
  }
}

function bundle(name: string, plugins: readonly Plugin[]): Promise<unknown> {
  return build({
    absWorkingDir: ROOT,
    entryPoints: [SOURCE],
    outfile: join(OUT, name),
    tsconfig: 'tsconfig.build.json',
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'cjs',
    target: 'node26',
    // V8 keeps the whole source in memory. The names stay, so that a stack trace can be read.
    minifyWhitespace: true,
    lineLimit: 200,
    sourcemap: true,
    // The package has the sources.
    sourcesContent: false,
    logOverride: { 'empty-import-meta': 'error' },
    plugins: [ownPlace, requirePackages, ...plugins],
  })
}

function writeProgram(name: string, lines: readonly string[]): void {
  const [firstLine] = readFileSync(SOURCE, 'utf8').split('\n', 1)
  writeFileSync(join(OUT, name), [firstLine, ...lines, ''].join('\n'))
  chmodSync(join(OUT, name), 0o755)
}

await Promise.all([
  bundle('cli.cjs', []),
  ...Object.entries(PARTS).map(([name, folders]) =>
    bundle(`cli-${name}.cjs`, [onlyCommands((folder) => folders.includes(folder))]),
  ),
  bundle('cli-host.cjs', [onlyCommands((_, path) => path === './serve.ts')]),
])

// functions/build/project/esbuild.ts loads this copy, which works only as a file lib/main.js.
for (const file of ['lib/main.js', 'LICENSE.md']) {
  cpSync(join(ROOT, 'node_modules/esbuild', file), join(ROOT, 'dist/cjs/esbuild', file), {
    dereference: true,
  })
}

const bundleOf: Record<string, string> = {}
for (const [name, folders] of Object.entries(PARTS))
  for (const folder of folders) {
    const declared = Object.values(await import(`../cli/${folder}/commands.ts`)).flat()
    for (const { usage } of TABLE.filter((entry) => declared.includes(entry)))
      bundleOf[`${usage.split(' ')[0]}`] = `./cli-${name}.cjs`
  }
bundleOf.serve = './cli-host.cjs'
writeProgram('raft-p2p.cjs', [
  `const bundles = new Map(${JSON.stringify(Object.entries(bundleOf))})`,
  "require(bundles.get(process.argv[2]) ?? './cli.cjs')",
])
// Commands start other commands through this file, with or without the bundles (own-command.ts).
writeProgram('cli.js', [
  "import { createRequire } from 'node:module'",
  "createRequire(import.meta.url)('./raft-p2p.cjs')",
])
