/**
 * Loads a server's source files. A bundle has one `import.meta` and no `__dirname`, so each file
 * that asks for its place gets a variable for it (functions/workerd/inside/server/scope.ts).
 */
import { readFileSync } from 'node:fs'
import { basename, dirname, extname, join, relative } from 'node:path'
import type { Plugin } from 'esbuild'
import { decodeSource } from '../../../base/text/decode.ts'
import { PROJECT_PATH } from '../../../functions/workerd/server-program.ts'
import { loaderOf } from '../project/compile.ts'

export const SCOPE = '__server'
export const PLACE_NAMES = {
  __dirname: '__meta.dirname',
  __filename: '__meta.filename',
  'import.meta': '__meta',
  'require.main': '__meta.mainModule',
}

const ASKS_FOR_PLACE = /\b(__dirname|__filename|import\s*\.meta|require\.main|module\.parent)\b/
const OWN_REQUIRE = /\b(const|let|var) require = [\w.]*createRequire\(import\.meta\.url\)/
/** esbuild cannot define this name, because it binds `module` itself. */
const PARENT = /(?<=(!|if ?\())module\.parent\b/g
/** Express requires a view engine by a computed name. */
const VIEW_ENGINE = /(?<=view engine['"`],\s*['"`]\.?)[\w-]+|(?<=\w\.)(ejs|pug|hbs)(?=['"`])/g
const BESIDE = /(?<=\b__dirname\s*[,+]\s*['"])[^'"]+/g

/** Returns where a file appears inside workerd. Packages above the project move into it. */
export function insidePath(root: string, path: string): string {
  return join(PROJECT_PATH, relative(root, path).replace(/^(\.\.(\/|$))+/, ''))
}

export function isOwn(root: string, path: string): boolean {
  return !/(^|\/)node_modules\/|^vendor\//.test(relative(root, path))
}

export class Sources {
  /** The texts of the project's own modules, by path. */
  readonly own = new Map<string, string>()
  /** What packages seem to read beside their code, such as a script for browsers. */
  readonly readByPackages = new Set<string>()

  plugin(root: string, main: string): Plugin {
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
          else this.#noteReads(path, text)
          const code = text
            .replace(/^#!/, '//')
            .replace(OWN_REQUIRE, '')
            .replace(PARENT, '__meta.parent')
          return { contents: prefixOf(root, main, path, text) + code, loader: loaderOf(path) }
        })
      },
    }
  }

  #noteReads(path: string, text: string): void {
    for (const name of text.includes('__dirname') ? (text.match(BESIDE) ?? []) : []) {
      if (/\w/.test(basename(name))) this.readByPackages.add(join(dirname(path), name))
    }
  }
}

/** It has no line end, so that line numbers stay right. */
function prefixOf(root: string, main: string, path: string, text: string): string {
  const engines = new Set(isOwn(root, path) ? text.match(VIEW_ENGINE) : [])
  // Inside `try`, esbuild accepts a package that is not installed.
  const statements = [...engines].map(
    (name) =>
      `try { const m = require('${name}'); ${SCOPE}.modules['${name}'] = () => m } catch {}`,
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
