/**
 * Runs esbuild with the settings that wrangler gives it and that both engines share, and formats
 * its messages.
 */
import { existsSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, extname, join, relative, resolve } from 'node:path'
import type { BuildFailure, BuildOptions, Loader, Message, Metafile, Plugin } from 'esbuild'
import { ARCHIVE_ROOT } from '../../../base/archive-root.ts'
import { CommandError, UsageError } from '../../../base/command-error.ts'
import { decodeSource } from '../../../base/text/decode.ts'
import { INPUT_BYTES_MAX, isMissing, readFileBytes } from '../../../base/text/read.ts'
import { loadEsbuild } from './esbuild.ts'
import type { Rules } from './module-rules.ts'
import { UTF16_SOURCES } from './project-text.ts'
import type { Touch } from './wrangler-file.ts'

/**
 * Paths in the source map and in `esbuild` are relative to `root`. Only workerd uses the optional
 * fields.
 */
export interface BundleOptions extends Rules {
  readonly esbuild: BuildOptions
  readonly noBundle?: boolean
  /**
   * Whether all files under `baseDirectory` that match a rule become modules. The default folder is
   * that of the main module.
   */
  readonly findsModules?: boolean
  readonly baseDirectory?: string
}

interface MainModule {
  readonly path: string
  readonly text: string
}

export interface Job {
  readonly main: MainModule
  readonly options: BundleOptions
  /** It becomes `process.env.NODE_ENV`. */
  readonly mode: 'production' | 'development'
  readonly touch: Touch
}

export interface Compiled {
  readonly code: string
  readonly sourceMap: string
  readonly inputs: Metafile['inputs']
  /** The specifiers that the code still imports. */
  readonly imports: readonly string[]
  readonly exports: readonly string[]
  readonly isCommonJs: boolean
  readonly warnings: readonly string[]
}

/** The bundle is limited because each function's process must parse it within its heap limit. */
export const BUNDLE_BYTES_MAX = INPUT_BYTES_MAX.module
const ERRORS_SHOWN_MAX = 10
const LOADERS: Readonly<Record<string, Loader>> = {
  '.ts': 'ts',
  '.mts': 'ts',
  '.cts': 'ts',
  '.tsx': 'tsx',
}

/** Throws UsageError if the build fails, and CommandError `no-bundler` if esbuild does not run. */
export async function compile(job: Job, forEngine: BuildOptions): Promise<Compiled> {
  const { main, mode, touch } = job
  const { root, esbuild: own } = job.options
  const esbuild = loadEsbuild()
  for (const path of ['tsconfig.json', own.tsconfig ?? '', 'node_modules']) {
    if (path !== '') touch(resolve(root, path))
  }
  const nodeEnv = ['', 'global.', 'globalThis.'].map((on) => [
    `${on}process.env.NODE_ENV`,
    `"${mode}"`,
  ])
  const options = {
    keepNames: true,
    format: 'esm',
    sourcemap: 'external',
    platform: 'browser',
    conditions: ['workerd', 'worker', 'browser'],
    ...own,
    ...forEngine,
    absWorkingDir: root,
    entryPoints: [resolve(main.path)],
    outfile: join(root, 'function.js'),
    write: false,
    metafile: true,
    bundle: true,
    external: ['node:*', 'cloudflare:*'],
    define: { ...Object.fromEntries(nodeEnv), ...forEngine.define, ...own.define },
    loader: { '.js': 'jsx', '.mjs': 'jsx', '.cjs': 'jsx' },
    sourcesContent: false,
    logLevel: 'silent',
    plugins: [
      sourceFiles(job),
      ...(own.plugins ?? []),
      ...(forEngine.plugins ?? []),
      UTF16_SOURCES,
    ],
  } satisfies BuildOptions
  const built = await Promise.resolve()
    .then(() => esbuild.build(options))
    .catch((error: BuildFailure) => {
      throw failureOf(error, root)
    })
  const outputOf = (name: string): string =>
    built.outputFiles.find(({ path }) => path.endsWith(name))?.text ?? ''
  const { inputs, outputs } = built.metafile
  const output = Object.values(outputs).find(({ entryPoint }) => entryPoint !== undefined)
  return {
    code: outputOf('function.js'),
    sourceMap: outputOf('function.js.map'),
    inputs,
    imports: [...new Set(output?.imports.map(({ path }) => path))],
    exports: output?.exports ?? [],
    isCommonJs: inputs[output?.entryPoint ?? '']?.format === 'cjs',
    warnings: built.warnings.map((one) => describe(one, root)),
  }
}

export function loaderOf(path: string): Loader {
  return LOADERS[extname(path).toLowerCase()] ?? 'jsx'
}

export function needsTranspiling(path: string): boolean {
  return extname(path).toLowerCase() in LOADERS
}

export function checkSize({ path }: MainModule, sizeBytes: number): void {
  if (sizeBytes > BUNDLE_BYTES_MAX) throw oversized(`the bundle of ${path} has ${sizeBytes} bytes`)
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

/**
 * An esbuild plugin that supplies the main module, which may be a pipe, UTF-16 or generated, and
 * reports the files that are read.
 */
function sourceFiles({ main, touch }: Job): Plugin {
  return {
    name: 'source files',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\// }, ({ kind, path }) =>
        kind === 'entry-point' && (/^\/(dev|proc)\//.test(path) || !existsSync(path))
          ? { path }
          : null,
      )
      onLoad({ filter: /./, namespace: 'file' }, ({ path }) => {
        if (!path.includes('node_modules')) for (const one of [path, dirname(path)]) touch(one)
        if (path !== resolve(main.path)) return null
        return { contents: main.text, loader: loaderOf(path) }
      })
    },
  }
}

function failureOf({ errors, message }: BuildFailure, root: string): CommandError {
  if (errors === undefined) {
    const hint =
      ARCHIVE_ROOT !== null
        ? 'Install the archive of raft-p2p again'
        : 'Install raft-p2p with its optional dependencies, on Linux or macOS'
    return new CommandError('no-bundler', `esbuild does not run: ${message.split('\n')[0]}`, hint)
  }
  const lines = errors.slice(0, ERRORS_SHOWN_MAX).map((one) => describe(one, root))
  if (errors.length > lines.length) lines.push(`and ${errors.length - lines.length} more`)
  const lacking = errors.flatMap(
    ({ text }) => /^Could not resolve "([^./][^"]*)/.exec(text)?.[1] ?? [],
  )
  const hint = lacking.every((name) => isBuiltin(name))
    ? 'For modules of Node, set the compatibility flag "nodejs_compat" and a date from 2024-09-23, or pass --engine built-in'
    : "Install the project's packages"
  return new UsageError(lines.join('\n'), lacking.length > 0 ? hint : null)
}

/**
 * Formats an esbuild message as `src/index.ts:3:7: text`, followed by the source line, unless it is
 * long, and a caret under the column.
 */
function describe({ location, text }: Message, root: string): string {
  if (location === null) return text
  const { file, line, lineText } = location
  // esbuild counts columns in bytes.
  const before = Buffer.from(lineText).subarray(0, location.column).toString()
  const head = `${relative('', resolve(root, file))}:${line}:${before.length + 1}: ${text}`
  if (lineText.length > 200) return head
  return `${head}\n    ${lineText}\n    ${before.replaceAll(/[^\t]/g, ' ')}^`
}
