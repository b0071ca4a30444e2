/** Applies the `rules` of a wrangler file, which say what type of module a file is. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { OnLoadResult, Plugin } from 'esbuild'
import ignore from 'ignore'
import type { Touch } from './wrangler-file.ts'

export type FileType = 'Text' | 'Data' | 'CompiledWasm'

export interface ModuleRule {
  readonly type: FileType | 'ESModule' | 'CommonJS'
  readonly globs: readonly string[]
  /** Whether later rules of the same type also find additional modules. */
  readonly fallthrough?: boolean
}

export interface Rules {
  /** The project folder. */
  readonly root: string
  readonly rules: readonly ModuleRule[]
}

/** Keeps a file out of the bundle, and returns the specifier by which the bundle imports it. */
export type Separate = (path: string, type: FileType) => string

const DEFAULT_RULES: readonly ModuleRule[] = [
  { type: 'Text', globs: ['**/*.txt', '**/*.html', '**/*.sql'] },
  { type: 'Data', globs: ['**/*.bin'] },
  { type: 'CompiledWasm', globs: ['**/*.wasm', '**/*.wasm?module'] },
]
/**
 * These mark a resolution that the plugin itself has asked for, and the imports of a module that it
 * has generated.
 */
const NESTED = Symbol('nested')
const EXTERNAL = Symbol('external')

/**
 * An esbuild plugin for text, data and WebAssembly files. As in wrangler, a glob is matched against
 * the import specifier, and `*` crosses slashes. Failing that, it is matched against the file's
 * path like a line of .gitignore.
 */
export function ruleModules(
  { root, rules }: Rules,
  separate: Separate | null,
  touch: Touch,
): Plugin {
  const all = [...rules, ...DEFAULT_RULES]
  const byPath = all.map(({ type, globs }) => {
    return { type, matcher: ignore().add(globs.map((glob) => glob.replace(/^\.\//, ''))) }
  })
  const load = (path: string, type: FileType): OnLoadResult => {
    if (type === 'Text') return { contents: readFileSync(path), loader: 'text' }
    if (separate === null) return { contents: inlined(path, type) }
    const contents = `export { default } from ${JSON.stringify(separate(path, type))}`
    return { contents, pluginData: EXTERNAL }
  }
  return {
    name: 'rules',
    setup({ onResolve, onLoad, resolve }) {
      onResolve({ filter: /^\./ }, ({ pluginData }) =>
        pluginData === EXTERNAL ? { external: true } : null,
      )
      for (const { type, globs } of all) {
        if (!isFileType(type)) continue
        const patterns = globs.map((glob) => glob.split(/\*+/).map(literal).join('.*'))
        const filter = new RegExp(`^(${patterns.join('|')})$`)
        onResolve(
          { filter },
          async ({ path: specifier, kind, importer, resolveDir, pluginData }) => {
            if (kind === 'entry-point' || pluginData === NESTED) return null
            const bare = specifier.replace(/\?.*/, '')
            const found = await resolve(bare, { kind, importer, resolveDir, pluginData: NESTED })
            // wrangler also takes `a/b.txt` for `./a/b.txt`.
            const path = found.path || join(resolveDir, bare)
            if (found.external || !existsSync(path)) return null
            touch(path)
            if (separate === null || kind === 'require-call') return { path, suffix: `?as=${type}` }
            return { path: separate(path, type), external: true }
          },
        )
      }
      onLoad({ filter: /./, namespace: 'file' }, ({ path, suffix }) => {
        const inProject = relative(root, path).replace(/^(\.\.[/\\])+/, '')
        const type =
          /^\?as=(.*)/.exec(suffix)?.[1] ??
          byPath.find(({ matcher }) => matcher.ignores(inProject))?.type
        return isFileType(type) ? load(path, type) : null
      })
    },
  }
}

/**
 * Finds the files under `base` that match a rule, for `find_additional_modules`. Here `*` stays
 * within one path segment, as in wrangler.
 */
export function additionalFiles(
  { root, rules }: Rules,
  base: string,
  touch: Touch,
): Map<string, ModuleRule['type']> {
  const matchers = [...rules, ...DEFAULT_RULES]
    .filter(({ type }, at) =>
      rules.slice(0, at).every((one) => one.type !== type || one.fallthrough),
    )
    .flatMap(({ type, globs }) => globs.map((glob) => ({ type, pattern: pathPattern(glob) })))
  // The project's own node_modules is skipped. One inside a framework's output is searched, because
  // it holds modules of the function.
  const packages = existsSync(join(root, 'package.json')) ? join(root, 'node_modules') : null
  const found = new Map<string, ModuleRule['type']>()
  const visit = (folder: string): void => {
    touch(folder)
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name)
      if (path === packages || /^(\.git|\.wrangler|wrangler\.(jsonc?|toml))$/i.test(entry.name))
        continue
      if (entry.isDirectory()) visit(path)
      const type = matchers.find(({ pattern }) => pattern.test(relative(base, path)))?.type
      if (type && statSync(path, { throwIfNoEntry: false })?.isFile()) found.set(path, type)
    }
  }
  visit(base)
  return found
}

function pathPattern(glob: string): RegExp {
  const segments = glob.split('/').map((segment, at, { length }) => {
    const isLast = at === length - 1
    if (/^\*{2,}$/.test(segment)) return isLast ? '.*' : '(.*/)?'
    return segment.split(/\*+/).map(literal).join('[^/]*') + (isLast ? '' : '/')
  })
  return new RegExp(`^${segments.join('')}$`)
}

/**
 * Escapes a text for a regular expression, also for a filter of esbuild. That is matched in Go,
 * which refuses the `\u` escapes of `RegExp.escape`.
 */
export function literal(text: string): string {
  return text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')
}

function isFileType(type: string | undefined): type is FileType {
  return type === 'Text' || type === 'Data' || type === 'CompiledWasm'
}

/**
 * Returns a module that holds the file. It does without `Buffer`, which a service worker on workerd
 * cannot import.
 */
function inlined(path: string, type: 'Data' | 'CompiledWasm'): string {
  return `const bytes = Uint8Array.fromBase64('${readFileSync(path, 'base64')}')
    export default ${type === 'Data' ? 'bytes.buffer' : 'new WebAssembly.Module(bytes)'}`
}
