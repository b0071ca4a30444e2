/**
 * Turns the `functions` folder of a Pages project into the main module of a Worker. The routes
 * follow those of `wrangler pages dev`, whose compiler comes only with all of wrangler.
 */

import { readdirSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plugin } from 'esbuild'
import { UsageError } from '../../../../base/command-error.ts'
import { type Compiled, compile, mainModule } from '../compile.ts'
import { literal } from '../module-rules.ts'
import { sourceText } from '../project-text.ts'
import type { Touch } from '../wrangler-file.ts'
import type { Route } from './pages-runtime.ts'

export interface Handler extends Pick<Route, 'method' | 'isMiddleware'> {
  readonly file: string
  readonly exported: string
  /** The route as the file's path spells it, such as `users` and `[id]`. */
  readonly segments: readonly string[]
}

const SOURCE = /\.(mjs|[jt]sx?)$/
const EXPORT = /^onRequest(|Get|Post|Put|Patch|Delete|Options|Head)$/
const PARAMETER = /(\[\[[^\]]+\]\]|\[[^\]]+\])/
/** A URL may spell these characters with or without percent-encoding. */
const RESERVED = /[^\w./~-]/u

/** Returns the handlers, the most specific first. Throws UsageError. */
export async function handlersIn(folder: string, touch: Touch): Promise<Handler[]> {
  const handlers: Handler[] = []
  for (const file of sourcesIn(folder, touch)) {
    const segments = relative(folder, file).replace(SOURCE, '').split('/')
    const isMiddleware = /^_middleware_?$/.test(`${segments.at(-1)}`)
    if (!isMiddleware && !sourceText(file).includes('onRequest')) continue
    if (isMiddleware || segments.at(-1) === 'index') segments.pop()
    const compiled = await alone(file, folder, touch)
    if (isMiddleware) checkMiddleware(file, compiled)
    for (const exported of compiled.exports) {
      const method = EXPORT.exec(exported)?.[1]?.toUpperCase()
      if (method !== undefined) handlers.push({ file, exported, segments, method, isMiddleware })
    }
  }
  return handlers.sort(bySpecificity)
}

/** Middleware often guards files, which are public if it does not run (rule 68). */
function checkMiddleware(file: string, { exports, code }: Compiled): void {
  if (exports.some((one) => EXPORT.test(one))) return
  const found = /^export \*/m.test(code) ? ['*'] : exports
  if (found.length === 0 && !/\bonRequest/i.test(code)) return
  const line = sourceText(file)
    .split('\n')
    .findIndex((one) => /\bexports?\b|\bonRequest/i.test(one))
  throw new UsageError(
    `${relative('', file)}:${line + 1}: middleware must export onRequest, but this exports ${found.join(', ') || 'nothing'}`,
  )
}

export function mainTextOf(handlers: readonly Handler[]): string {
  const runtime = fileURLToPath(new URL('./pages-runtime.js', import.meta.url))
  const routes = handlers.map((one, at) => `[${JSON.stringify(routeOf(one))}, handler${at}]`)
  return [
    `import { pagesWorker } from ${JSON.stringify(runtime)}`,
    ...handlers.map(
      ({ file, exported }, at) =>
        `import { ${exported} as handler${at} } from ${JSON.stringify(file)}`,
    ),
    `export default pagesWorker([${routes.join(',\n')}])`,
  ].join('\n')
}

/** Returns a rule of `_routes.json` that includes at least the handler's paths. */
export function includeOf({ segments, isMiddleware }: Handler): string {
  const path = `/${segments.join('/')}`
  const end = path.search(RESERVED)
  if (end !== -1) return `${path.slice(0, end)}*`
  return isMiddleware ? join(path, '*') : path
}

function* sourcesIn(folder: string, touch: Touch): Generator<string> {
  touch(folder)
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.name === 'node_modules') continue
    if (entry.isDirectory()) yield* sourcesIn(path, touch)
    else if (SOURCE.test(path) && !entry.name.startsWith('.#')) {
      touch(path)
      yield path
    }
  }
}

/** Compiles a module without its imports. */
function alone(file: string, root: string, touch: Touch): Promise<Compiled> {
  const plugin: Plugin = {
    name: 'alone',
    setup({ onResolve }) {
      onResolve({ filter: /./ }, ({ kind }) => (kind === 'entry-point' ? null : { external: true }))
    },
  }
  const options = { root, rules: [], esbuild: {} }
  const job = { main: mainModule(file, touch), options, mode: 'production', touch } as const
  return compile(job, { sourcemap: false, plugins: [plugin] })
}

/** Of `a.js` and `a/index.js`, Pages takes the second. */
function bySpecificity(a: Handler, b: Handler): number {
  const vagueness = ({ segments }: Handler): string =>
    segments.map((one) => (one.includes('[[') ? 2 : Number(PARAMETER.test(one)))).join('')
  const pathOf = ({ segments }: Handler): string => segments.join('/').replaceAll(']', '')
  return (
    b.segments.length - a.segments.length ||
    vagueness(a).localeCompare(vagueness(b), 'en') ||
    Number(a.method === '') - Number(b.method === '') ||
    pathOf(a).localeCompare(pathOf(b), 'en') ||
    b.file.length - a.file.length
  )
}

function routeOf({ file, segments, method, isMiddleware }: Handler): Route {
  // Repeated slashes in a URL must not bypass a middleware.
  const slash = isMiddleware ? '/+' : '/'
  const params: Route['params'][number][] = []
  const patterns = segments.map((segment) => {
    const parts = segment.split(PARAMETER)
    const isList = parts[0] === '' && parts[1]?.startsWith('[[') === true
    const pieces = parts.map((part, at) => {
      if (at % 2 === 0) return spellingsOf(part)
      const name = part.replaceAll(/[[\]]/g, '')
      if (!/^\w+$/.test(name)) {
        throw new UsageError(
          `${relative('', file)}: the name of a parameter must consist of letters, digits and "_", but is "${name}"`,
        )
      }
      params.push({ name, isList: isList && at === 1 })
      // A further parameter in one segment cannot contain the literal text that precedes it, which
      // keeps backtracking linear.
      if (at > 1) return `((?:(?!${spellingsOf(parts[at - 1] as string)})[^/])+?)`
      return isList ? `(?:${slash}([^/]+(?:/[^/]+)*))?` : '([^/]+?)'
    })
    return (isList ? '' : slash) + pieces.join('')
  })
  const end = isMiddleware ? '(?:/$)?(?=/|$)' : '/?$'
  const pattern = isMiddleware && segments.length === 0 ? '^/' : `^${patterns.join('')}${end}`
  return { method, isMiddleware, pattern, params }
}

function spellingsOf(text: string): string {
  const either = (one: string): string =>
    `(?:${literal(one)}|${Buffer.from(one).toString('hex').replaceAll(/../g, '%$&')})`
  return [...text].map((one) => (RESERVED.test(one) ? either(one) : literal(one))).join('')
}
