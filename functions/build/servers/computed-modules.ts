/**
 * Finds the modules that a program loads by a computed name, which esbuild cannot follow: a folder
 * of routes or models, a file that a command gets as an argument, and a driver that a package
 * picks.
 */
import { dirname, extname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { IgnoreList } from '../project/ignore-list.ts'
import { packageIn } from '../project/translation.ts'
import { isFolder } from '../project/wrangler-file.ts'
import {
  filesBelow,
  isFile,
  MODULE,
  moduleAt,
  packageAt,
  rootOf,
  upwardsFrom,
} from './manifests.ts'
import { insidePath, isOwn, packageOf, SCOPE, type Sources, withoutComments } from './sources.ts'

export const COMPUTED_LOAD = /(?<![.\w$]|function |async )(require|import)(?=\(\s*([\w$]|`\$))/g
export const AUTOLOADER =
  /(?<=['"])(@fastify\/autoload|fastify-autoload|require-all|require-dir|consign)(?=['"])/g
/** Matches the strings that follow a folder, as in `join(__dirname, '..', 'routes')`. */
const BELOW =
  /(__dirname\}?|import\.meta\.dir(?:name)?\}?|process\.cwd\(\)\}?|(?:readdir(?:Sync)?|resolve)\((?=['"]))((?:\/[\w./-]+|\s*[,+]?\s*['"][\w./*-]+['"])*)/g
const FOR_BROWSERS = /\/(public|static|views|assets|client|uploads)(\/|$)/
const UNIMPORTED_NAME = /(?<=(?<!require\(|import\(|from |import )['"])[\w@][\w./-]*(?=['"])/g

/** Returns the paths of the project's modules that one of its files may load. */
export function modulesLoadedBy(root: string, path: string, text: string): string[] {
  const code = withoutComments(text)
  if (code.search(COMPUTED_LOAD) === -1 && code.search(AUTOLOADER) === -1) return []
  return [...code.matchAll(BELOW)].flatMap(({ index, 1: base = '', 2: rest = '' }) => {
    const parts = rest.replace(/\*.*/s, '').match(/[\w./-]+/g) ?? []
    if (
      parts.length === 0 &&
      !/(readdir|require|import)\w*\(.*$/.test(code.slice(Math.max(0, index - 40), index))
    )
      return []
    const named = join(base.includes('(') ? root : dirname(path), ...parts)
    if (!upwardsFrom(dirname(named)).includes(root) || !isOwn(root, `${named}/.`)) return []
    const files = isFolder(named) ? filesBelow(named) : [moduleAt(named) ?? '']
    return files.filter(
      (one) =>
        MODULE.test(one) &&
        !/\.d\.[cm]?ts$/.test(one) &&
        isOwn(root, one) &&
        !FOR_BROWSERS.test(one.slice(root.length)),
    )
  })
}

/** Returns paths and names of packages. `args` are the program's arguments. */
export function computedModules(root: string, sources: Sources, args: readonly string[]): string[] {
  const texts = [...sources.own, ...sources.ofPackages]
  const loaders = new Set(
    texts
      .filter(([, text]) => text.search(COMPUTED_LOAD) !== -1 || text.includes('createRequire('))
      .map(([path]) => packageOf(path)),
  )
  const declared = Object(packageIn(root, () => {}).values.dependencies)
  const drivers = texts
    .filter(([path]) => loaders.has(packageOf(path)))
    .flatMap(([path, text]) =>
      (withoutComments(text).match(UNIMPORTED_NAME) ?? []).filter(
        (name) => name !== packageOf(path),
      ),
    )
    .filter((name) => Object.hasOwn(declared, name) && packageAt(root, name))
  const given = args
    .map((one) => resolve(root, one))
    .filter((one) => MODULE.test(one) && isFile(one))
  const ignored = new IgnoreList(root, () => {})
  const own = [...sources.own]
    .flatMap(([path, text]) => modulesLoadedBy(root, path, text))
    .filter((path) => !ignored.ignores(relative(root, path)))
  return [...new Set([...given, ...own, ...drivers])].sort()
}

/** Returns a statement that bundles the module, and loads it when the program asks for it. */
export function registration(root: string, module: string): string {
  const specifier = JSON.stringify(module)
  if (!module.startsWith('/')) return `${SCOPE}.modules[${specifier}] = () => require(${specifier})`
  const path = insidePath(root, module)
  const stem = path.slice(0, -extname(path).length)
  const names = new Set([path, pathToFileURL(path).href, stem, stem.replace(/\/index$/, '')])
  const isEsm =
    /\.m[jt]s$/.test(module) ||
    (!/\.c[jt]s$/.test(module) && packageIn(rootOf(module), () => {}).values.type === 'module')
  // An ES module may await at its top level, which `require` forbids. esbuild turns a computed
  // import() into a promise for a copy of what `require` returns, and the copy keeps an own `then`.
  const loaded = isEsm
    ? `({ then: (...args) => import(${specifier}).then(...args) })`
    : `require(${specifier})`
  return `for (const name of ${JSON.stringify([...names])}) ${SCOPE}.modules[name] = () => ${loaded}`
}
