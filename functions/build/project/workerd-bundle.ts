/**
 * Makes the modules that workerd loads, as wrangler does: a bundle or the unchanged main module,
 * and the files that stay separate.
 */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { UsageError } from '../../../base/command-error.ts'
import type { Source, WorkerdModule, WorkerdSource } from '../../store/source.ts'
import { type Dated, hasNavigator, nodeModeOf } from './compatibility.ts'
import { type Compiled, checkSize, compile, type Job, needsTranspiling } from './compile.ts'
import { additionalFiles, type ModuleRule, ruleModules } from './module-rules.ts'
import { nodePolyfills } from './node-polyfills.ts'

const TYPES: Readonly<Record<ModuleRule['type'], WorkerdModule['type']>> = {
  ESModule: 'esModule',
  CommonJS: 'commonJsModule',
  Text: 'text',
  Data: 'data',
  CompiledWasm: 'wasm',
}

export function workerdSource(workerd: WorkerdSource, sourceMap: string | null): Source {
  return { code: '', sourceMap, workerd }
}

/** Adds to `warnings`, and throws as `compile` does. */
export async function bundleForWorkerd(
  job: Job,
  compatibility: Dated,
  warnings: string[],
): Promise<Source> {
  const { main, options } = job
  const files = new SeparateFiles(job)
  const isBundled = !options.noBundle || needsTranspiling(main.path)
  let built = isBundled ? await bundled(job, compatibility, files) : await inspected(job)
  const isScript = isServiceWorker(built, main.text)
  if (isScript && isBundled) built = await bundled(job, compatibility, null)
  const imported = built.imports.find((path) => path.startsWith('cloudflare:'))
  if (isScript && imported !== undefined) {
    throw new UsageError(
      `${main.path} must have a default export to import ${imported} on workerd, but is a service worker`,
      'Use export default { fetch(request, env) { ... } }, or pass --engine built-in',
    )
  }
  const name = files.mainName
  const content = isBundled ? built.code : main.text
  const modules: WorkerdModule[] = isScript
    ? [{ name, type: 'serviceWorkerScript', content }]
    : [{ name, type: 'esModule', content }, ...files.modules()]
  const sizes = modules.map((one) => Buffer.byteLength(one.content, encodingOf(one.type)))
  checkSize(
    main,
    sizes.reduce((sum, size) => sum + size),
  )
  warnings.push(...(isBundled ? built.warnings : []), ...nodeWarnings(built, compatibility))
  const exports = isScript ? [] : built.exports.filter((one) => one !== 'default')
  return workerdSource({ modules, exports }, isBundled ? built.sourceMap : null)
}

/** Without `files`, the result is the single script of a service worker. */
async function bundled(
  job: Job,
  compatibility: Dated,
  files: SeparateFiles | null,
): Promise<Compiled> {
  return compile(job, {
    format: files === null ? 'iife' : 'esm',
    target: 'es2024',
    supported: { 'import-source': true, using: true },
    define: hasNavigator(compatibility) ? { 'navigator.userAgent': '"Cloudflare-Workers"' } : {},
    plugins: [
      ...(files !== null && job.options.findsModules ? [files.plugin()] : []),
      ruleModules(job.options, files && ((path, type) => files.add(path, type)), job.touch),
      ...(nodeModeOf(compatibility) === 'v2' ? [await nodePolyfills(compatibility)] : []),
    ],
  })
}

/**
 * Compiles a main module that is deployed unchanged, to learn its exports. Other modules matter
 * only if it has an `export *`.
 */
function inspected(job: Job): Promise<Compiled> {
  const hasStar = /\bexport\s*\*/.test(job.main.text)
  const plugin: Plugin = {
    name: 'inspect',
    setup({ onResolve }) {
      onResolve({ filter: /./ }, ({ kind, path }) => {
        const isFollowed = hasStar && kind === 'import-statement' && /^\..*\.m?js$/.test(path)
        return kind === 'entry-point' || isFollowed ? null : { external: true }
      })
    },
  }
  return compile(job, { target: 'esnext', sourcemap: false, plugins: [plugin] })
}

function isServiceWorker({ exports, isCommonJs }: Compiled, text: string): boolean {
  // esbuild gives every CommonJS module a default export.
  if (exports.includes('default') && !isCommonJs) return false
  return exports.length === 0 || /\baddEventListener\b/.test(text)
}

function nodeWarnings({ imports }: Compiled, compatibility: Dated): string[] {
  if (nodeModeOf(compatibility) !== 'none') return []
  const provided = compatibility.flags.includes('nodejs_als') ? 'node:async_hooks' : null
  return imports
    .filter((path) => path.startsWith('node:') && path !== provided)
    .map((path) => `on workerd, ${path} needs "nodejs_compat" in "compatibility_flags"`)
}

function encodingOf(type: WorkerdModule['type']): BufferEncoding {
  return type === 'data' || type === 'wasm' ? 'base64' : 'utf8'
}

/**
 * The modules beside the main one. Those that `find_additional_modules` finds are named by their
 * paths, and other imported files by their hashes.
 */
class SeparateFiles {
  readonly mainName: string
  readonly #byPath = new Map<string, WorkerdModule>()

  constructor({ main, options, touch }: Job) {
    const mainPath = resolve(main.path)
    const base = options.baseDirectory ?? dirname(mainPath)
    const inBase = relative(base, mainPath)
    const name = inBase.startsWith('../') ? basename(mainPath) : inBase
    this.mainName = name.replace(/\.([cm]?ts|[jt]sx)$/i, '.js')
    if (!options.findsModules) return
    if (!existsSync(base)) throw new UsageError(`"base_dir": there is no folder ${base}`)
    for (const [path, type] of additionalFiles(options, base, touch)) {
      touch(path)
      const isMain = path === mainPath || relative(base, path) === this.mainName
      if (!isMain) this.#keep(path, type, relative(base, path))
    }
  }

  /** Returns the specifier by which the main module imports the file. */
  add(path: string, type: ModuleRule['type']): string {
    const known = this.#byPath.get(path)
    if (known !== undefined) return this.#specifierOf(known)
    const hash = createHash('sha256').update(type).update(readFileSync(path)).digest('hex')
    const name = `${hash.slice(0, 16)}-${basename(path).replaceAll(/[^\w.-]/g, '_')}`
    return this.#specifierOf(this.#keep(path, type, join(dirname(this.mainName), name)))
  }

  /**
   * An esbuild plugin that keeps the found modules out of the bundle, so that each is evaluated
   * once.
   */
  plugin(): Plugin {
    const found = new Map(this.#byPath)
    return {
      name: 'additional modules',
      setup: ({ onResolve }) => {
        onResolve({ filter: /^\./ }, ({ path, kind, resolveDir }) => {
          const module = kind === 'require-call' ? null : found.get(join(resolveDir, path))
          return module ? { path: this.#specifierOf(module), external: true } : null
        })
      },
    }
  }

  /**
   * The modules are sorted, because esbuild resolves in parallel and equal projects must give equal
   * blobs.
   */
  modules(): WorkerdModule[] {
    const byName = new Map([...this.#byPath.values()].map((one) => [one.name, one]))
    return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  #keep(path: string, rule: ModuleRule['type'], name: string): WorkerdModule {
    const type = TYPES[rule]
    const module = { name, type, content: readFileSync(path, encodingOf(type)) }
    this.#byPath.set(path, module)
    return module
  }

  #specifierOf({ name }: WorkerdModule): string {
    return relative(dirname(this.mainName), name).replace(/^(?!\.\.\/)/, './')
  }
}
