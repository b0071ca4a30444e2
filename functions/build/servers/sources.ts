/**
 * Loads a server's source files. A bundle has one `import.meta` and no `__dirname`, so each file
 * that uses its own path gets a variable for it (functions/workerd/inside/server/scope.ts).
 */
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, extname, join, relative } from 'node:path'
import type { Plugin } from 'esbuild'
import { decodeSource } from '../../../base/text/decode.ts'
import { PROJECT_PATH } from '../../workerd/server-program.ts'
import { loaderOf } from '../project/compile.ts'
import { rootOf } from './manifests.ts'

export const SCOPE = '__server'
export const PLACE_NAMES = {
  __dirname: '__meta.dirname',
  __filename: '__meta.filename',
  'import.meta': '__meta',
  'require.main': '__meta.mainModule',
  'require.resolve': '__resolve',
}

const ASKS_FOR_PLACE = /\b(__dirname|__filename|import\s*\.meta|require\.main|module\.parent)\b/
const OWN_REQUIRE =
  /\b(const|let|var) require = [\w.]*createRequire\((import\.meta\.(url|filename)|__filename)\)/
/** esbuild cannot define this name, because it binds `module` itself. */
const PARENT = /(?<=(!|if ?\())module\.parent\b/g
/**
 * Matches the parameter `require` of an AMD module, which would hide the module's calls of
 * `require` from esbuild.
 */
const AMD_REQUIRE = /(?<=^define\(function ?\()require\b/m
/** Express requires a view engine by a computed name. */
const VIEW_ENGINE = /(?<=view engine['"`],\s*['"`]\.?)[\w-]+|(?<=\w\.)(ejs|pug|hbs)(?=['"`])/g
const BESIDE = /(?<=\b__dirname\s*[,+]\s*['"])[^'"]+/g
const RESOLVES = /\brequire\s*\??\.resolve\b/
const RESOLVED =
  /(?<=\brequire\.resolve\(\s*['"])[^'"]+|(?<=(?<!require\(|from )['"])\.\.?\/[\w./-]+(?=['"])/g
const BESIDE_URL = /(?<=new URL\(['"])[^'":]+(?=['"],.{0,80}(import\.meta\.url|__filename))/g
const BESIDE_TEMPLATE = /(?<=\$\{__dirname\})[^`$]+/g
/** A package that exports its own folder, as swagger-ui-dist does, may have any file in it read. */
const WHOLE_FOLDER =
  /(\b(resolve|join|normalize|static)\(|\breturn |\bexports[\w.]* = )(__dirname|import\.meta\.dirname)[ \t]*([);}]|$)/m
/** Bundlers give the result of `createRequire` a name such as `require$1`. */
const REQUIRE_ALIAS =
  /\b(?:const|let|var) ([\w$]+) = [\w$.:'"()]*createRequire\((?!new |[\w.]*(?:join|resolve)\().{0,80}(?:import\.meta\.url|__filename)/
const RELATIVE_CALL = /(?<![\w$.])([\w$]+)(?=\(['"](\.\.?\/[^'"]+)['"]\))/g
const COMMENT_LINES = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm

/** Returns where a file appears inside workerd. Packages above the project move into it. */
export function insidePath(root: string, path: string): string {
  return join(PROJECT_PATH, relative(root, path).replace(/^(\.\.(\/|$))+/, ''))
}

export function isOwn(root: string, path: string): boolean {
  return !/(^|\/)node_modules\/|^vendor\//.test(relative(root, path))
}

/** Returns the name of the package that holds the file, or '' for a file of the project. */
export function packageOf(path: string): string {
  return /.*\bnode_modules\/((@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? ''
}

/** Line numbers stay the same. */
export function withoutComments(text: string): string {
  return text.replace(COMMENT_LINES, (comment) => comment.replace(/.+/g, ''))
}

/** Returns `file:line` for an offset in the file's code. */
export function placeOf(path: string, code: string, at: number): string {
  return `${relative('', path)}:${code.slice(0, at).split('\n').length}`
}

export class Sources {
  /** The texts of the project's own modules, by path. */
  readonly own = new Map<string, string>()
  readonly ofPackages = new Map<string, string>()
  /** What packages seem to read beside their code, such as a script for browsers. */
  readonly readByPackages = new Set<string>()
  /** Further files that the code may read. They are deployed if they fit within the limits. */
  readonly mayBeRead = new Set<string>()

  plugin(root: string, main: string): Plugin {
    if (!isOwn(root, main)) this.mayBeRead.add(rootOf(main))
    return {
      name: 'server sources',
      setup: ({ onLoad }) => {
        onLoad({ filter: /./, namespace: 'file' }, ({ path, with: { type } }) => {
          if (type === 'file')
            return { contents: `export default ${JSON.stringify(insidePath(root, path))}` }
          if (type !== undefined || !/^(\.[cm]?[jt]sx?)?$/.test(extname(path))) return null
          const bytes = readFileSync(path)
          const text = isOwn(root, path) ? decodeSource(bytes, path) : `${bytes}`
          if (isOwn(root, path)) this.own.set(path, text)
          else this.#notePackage(path, text)
          const code = withPlainRequire(path, text)
            .replace(/^#!/, '//')
            .replace(OWN_REQUIRE, '')
            .replace(AMD_REQUIRE, (name) => (text.includes('amdefine') ? '_unused' : name))
            .replace(PARENT, '__meta.parent')
          // The code of `prefixOf` goes before the file's own 'use strict', so that directive must
          // be repeated at the top.
          const directive = /^\s*['"]use strict/.test(withoutComments(code)) ? "'use strict';" : ''
          return {
            contents:
              directive +
              prefixOf(root, main, path, text) +
              this.#resolverOf(root, path, text) +
              code,
            loader: loaderOf(path),
          }
        })
      },
    }
  }

  /** Returns the file's `require.resolve`, which knows the names that occur in the file. */
  #resolverOf(root: string, path: string, text: string): string {
    if (!RESOLVES.test(text)) return ''
    const known: Record<string, string> = {}
    for (const name of text.match(RESOLVED) ?? []) {
      const file = resolvedFrom(path, name)
      if (!file.startsWith('/')) continue
      known[name] = insidePath(root, file)
      this.mayBeRead.add(isOwn(root, path) && !isOwn(root, file) ? dirname(file) : file)
    }
    return `var __resolve = (name) => (${JSON.stringify(known)})[name] ?? name;`
  }

  #notePackage(path: string, text: string): void {
    this.ofPackages.set(path, text)
    if (!ASKS_FOR_PLACE.test(text)) return
    const names = [BESIDE_URL, BESIDE_TEMPLATE].flatMap((pattern) => text.match(pattern) ?? [])
    if (WHOLE_FOLDER.test(withoutComments(text)))
      names.push(
        ...readdirSync(dirname(path)).filter((name) => !/\.map$|^node_modules$/.test(name)),
      )
    for (const name of names) {
      if (/\w/.test(basename(name))) this.mayBeRead.add(join(dirname(path), name))
    }
    for (const name of text.match(BESIDE) ?? []) {
      if (/\w/.test(basename(name))) this.readByPackages.add(join(dirname(path), name))
    }
  }
}

/** esbuild bundles a required module only if the function is called `require`. */
function withPlainRequire(path: string, text: string): string {
  const [, alias] = (text.includes('createRequire') && REQUIRE_ALIAS.exec(text)) || []
  if (alias === undefined) return text
  return text.replace(RELATIVE_CALL, (callee, _, name) =>
    callee === alias && /\.(c?js|json)$/.test(resolvedFrom(path, name)) ? 'require' : callee,
  )
}

function resolvedFrom(path: string, name: string): string {
  try {
    return createRequire(path).resolve(name)
  } catch {
    return ''
  }
}

/**
 * Returns the code to put before the file's own. It has no line end, so that line numbers stay
 * right.
 */
function prefixOf(root: string, main: string, path: string, text: string): string {
  const engines = new Set(isOwn(root, path) ? text.match(VIEW_ENGINE) : [])
  // Inside `try`, esbuild accepts a package that is not installed.
  const statements = [...engines].map(
    (name) =>
      `try { const m = require('${name}'); ${SCOPE}.modules['${name}'] = () => m } catch (error) { ${SCOPE}.modules['${name}'] = () => { throw error } }`,
  )
  if (ASKS_FOR_PLACE.test(text)) {
    const isAsked = path === main && text.includes('require.main')
    // TypeScript lets a file with `import` compare `require.main` with `module`.
    if (isAsked && /^(import|export)\s/m.test(text)) statements.push('var module = {};')
    const args = [JSON.stringify(insidePath(root, path)), ...(isAsked ? ['module'] : [])]
    statements.push(`var __meta = ${SCOPE}.metaOf(${args});`)
  }
  return statements.join('')
}
