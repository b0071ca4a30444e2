/** Makes one ES module of a function's files and packages, with the settings that wrangler gives esbuild. */
import { readFileSync } from 'node:fs'
import { builtinModules, isBuiltin } from 'node:module'
import { dirname, extname, join, relative, resolve } from 'node:path'
import type { BuildFailure, BuildOptions, Loader, Message, Plugin } from 'esbuild'
import ignore from 'ignore'
import { decodeSource } from '../../../base/text/decode.ts'
import { INPUT_BYTES_MAX, isMissing, readFileBytes } from '../../../base/text/read.ts'
import type { Source } from '../../../functions/store/source.ts'
import { CommandError, UsageError } from '../../command.ts'
import type { Touch } from './wrangler-file.ts'

export interface ModuleRule {
  readonly type: 'Text' | 'Data' | 'CompiledWasm' | 'ESModule' | 'CommonJS'
  readonly globs: readonly string[]
}

export interface BundleOptions {
  /** The project folder. Paths in the source map and in the options are relative to it. */
  readonly root: string
  readonly rules: readonly ModuleRule[]
  readonly esbuild: BuildOptions
}

interface MainModule {
  readonly path: string
  readonly text: string
}

export interface Bundle extends Source {
  /** The text of the main module, if it is a JavaScript ES module that needs no other file and no `cloudflare:` module. Otherwise null. */
  readonly plain: string | null
  readonly warnings: readonly string[]
}

/** The bundle is limited because each function's process must parse it within its heap limit. */
const BUNDLE_BYTES_MAX = INPUT_BYTES_MAX.module
const ERRORS_SHOWN_MAX = 10
const DEFAULT_RULES: readonly ModuleRule[] = [
  { type: 'Text', globs: ['*.txt', '*.html', '*.sql'] },
  { type: 'Data', globs: ['*.bin'] },
  { type: 'CompiledWasm', globs: ['*.wasm'] },
]
const LOADERS: Readonly<Record<string, Loader>> = {
  '.ts': 'ts',
  '.mts': 'ts',
  '.cts': 'ts',
  '.tsx': 'tsx',
}

/** `mode` becomes `process.env.NODE_ENV`. Throws UsageError if the build fails, and CommandError `no-bundler` if esbuild does not run. */
export async function bundle(
  { path: main, text }: MainModule,
  { root, rules, esbuild: own }: BundleOptions,
  mode: 'production' | 'development',
  touch: Touch,
): Promise<Bundle> {
  const esbuild = await import('esbuild')
  for (const path of ['tsconfig.json', own.tsconfig ?? '', 'node_modules']) {
    if (path !== '') touch(resolve(root, path))
  }
  const nodeEnv = ['', 'global.', 'globalThis.'].map((on) => [
    `${on}process.env.NODE_ENV`,
    `"${mode}"`,
  ])
  const options = {
    keepNames: true,
    ...own,
    absWorkingDir: root,
    entryPoints: [resolve(main)],
    outfile: join(root, 'function.js'),
    write: false,
    metafile: true,
    bundle: true,
    format: 'esm',
    target: 'es2023',
    platform: 'browser',
    conditions: ['workerd', 'worker', 'browser'],
    external: ['node:*', 'cloudflare:*'],
    define: { ...Object.fromEntries(nodeEnv), ...own.define },
    loader: { '.js': 'jsx', '.mjs': 'jsx', '.cjs': 'jsx' },
    sourcemap: 'external',
    sourcesContent: false,
    logLevel: 'silent',
    plugins: [builtins(own.alias ?? {}), files({ main: resolve(main), text, root, rules, touch })],
  } satisfies BuildOptions
  const built = await Promise.resolve()
    .then(() => esbuild.build(options))
    .catch((error: BuildFailure) => {
      throw failureOf(error, root)
    })
  const outputOf = (name: string): string =>
    built.outputFiles.find(({ path }) => path.endsWith(name))?.text ?? ''
  const code = outputOf('function.js')
  const sizeBytes = Buffer.byteLength(code)
  if (sizeBytes > BUNDLE_BYTES_MAX) throw oversized(`the bundle of ${main} has ${sizeBytes} bytes`)
  const [only, ...others] = Object.values(built.metafile.inputs)
  const isPlain =
    others.length === 0 &&
    only?.format === 'esm' &&
    !only.imports.some(({ path }) => path.startsWith('cloudflare:')) &&
    LOADERS[extname(main)] === undefined &&
    // Test that the text parses as plain JavaScript: a `.js` file may contain JSX, which needs the bundler.
    (await esbuild.transform(text).catch(() => null)) !== null
  return {
    code,
    sourceMap: outputOf('function.js.map'),
    plain: isPlain ? text : null,
    warnings: built.warnings.map((one) => describe(one, root)),
  }
}

export function mainModule(file: string, touch: Touch): MainModule {
  touch(file)
  try {
    return { path: file, text: decodeSource(readFileBytes(file, BUNDLE_BYTES_MAX), file) }
  } catch (error) {
    if (isMissing(error)) throw new UsageError(`there is no file ${file}`)
    throw (error as CommandError).code === 'too-large' ? oversized(`${file} is too large`) : error
  }
}

function oversized(what: string): UsageError {
  return new UsageError(`${what}; a function has at most ${BUNDLE_BYTES_MAX} bytes of code`)
}

/** Resolves `net` to `node:net` and so on, like the flag nodejs_compat. The `isBuiltin` test drops the npm packages that Bun lists as built-ins. */
function builtins(alias: Readonly<Record<string, string>>): Plugin {
  const names = builtinModules.filter((name) => isBuiltin(`node:${name}`) && !(name in alias))
  return {
    name: 'builtins',
    setup({ onResolve }) {
      const filter = new RegExp(`^(${names.join('|')})$`)
      onResolve({ filter }, ({ path }) => ({ path: `node:${path}`, external: true }))
    },
  }
}

/** An esbuild plugin that supplies the main module, which may be a pipe or UTF-16, and turns text, data and WebAssembly files into modules. */
function files(parts: {
  readonly main: string
  readonly text: string
  readonly root: string
  readonly rules: readonly ModuleRule[]
  readonly touch: Touch
}): Plugin {
  const { main, text, root, touch } = parts
  const rules = [...parts.rules, ...DEFAULT_RULES].map(({ type, globs }) => {
    return { type, matcher: ignore().add(globs.map((glob) => glob.replace(/^\.\//, ''))) }
  })
  return {
    name: 'files',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\/(dev|proc)\// }, ({ kind, path }) =>
        kind === 'entry-point' ? { path } : null,
      )
      onLoad({ filter: /./, namespace: 'file' }, ({ path }) => {
        if (!path.includes('node_modules')) for (const one of [path, dirname(path)]) touch(one)
        if (path === main) return { contents: text, loader: LOADERS[extname(main)] ?? 'jsx' }
        const inProject = relative(root, path).replace(/^(\.\.[/\\])+/, '')
        const type = rules.find(({ matcher }) => matcher.ignores(inProject))?.type
        if (type === 'Text') return { contents: readFileSync(path), loader: 'text' }
        if (type !== 'Data' && type !== 'CompiledWasm') return null
        const bytes = `new Uint8Array(Buffer.from('${readFileSync(path, 'base64')}', 'base64'))`
        const value = type === 'Data' ? `${bytes}.buffer` : `new WebAssembly.Module(${bytes})`
        return {
          contents: `import { Buffer } from 'node:buffer'; export default ${value}`,
          loader: 'js',
        }
      })
    },
  }
}

function failureOf({ errors, message }: BuildFailure, root: string): CommandError {
  if (errors === undefined) {
    const hint = 'Install raft-p2p with its optional dependencies, on Linux or macOS'
    return new CommandError('no-bundler', `esbuild does not run: ${message.split('\n')[0]}`, hint)
  }
  const lines = errors.slice(0, ERRORS_SHOWN_MAX).map((one) => describe(one, root))
  if (errors.length > lines.length) lines.push(`and ${errors.length - lines.length} more`)
  const lacksPackage = errors.some(({ text }) => /^Could not resolve "[^./]/.test(text))
  return new UsageError(lines.join('\n'), lacksPackage ? "Install the project's packages" : null)
}

/** Formats an esbuild message as `src/index.ts:3:7: text`, followed by the source line, unless it is long, and a caret under the column. */
function describe({ location, text }: Message, root: string): string {
  if (location === null) return text
  const { file, line, lineText } = location
  // esbuild counts columns in bytes.
  const before = Buffer.from(lineText).subarray(0, location.column).toString()
  const head = `${relative('', resolve(root, file))}:${line}:${before.length + 1}: ${text}`
  if (lineText.length > 200) return head
  return `${head}\n    ${lineText}\n    ${before.replaceAll(/[^\t]/g, ' ')}^`
}
