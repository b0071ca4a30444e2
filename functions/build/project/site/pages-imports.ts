/** Finds what the code of a Pages project imports and uses. */

import { createHmac, randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { compile, type Job } from '../compile.ts'
import { bindingNamesOf, type Config } from '../config.ts'
import { ruleModules } from '../module-rules.ts'
import { sourceText } from '../project-text.ts'
import { isModule } from '../withheld-files.ts'
import { isFolder } from '../wrangler-file.ts'

export interface Imports {
  /** The real paths of the JavaScript and TypeScript modules. */
  readonly modules: readonly string[]
  /** The other files that they import, such as JSON, SQL or Wasm. */
  readonly data: readonly string[]
  /** The folders that `assets:` imports name, by the URL path at which they are expected. */
  readonly folders: ReadonlyMap<string, string>
  /** The esbuild plugin that resolves those `assets:` imports. */
  readonly plugin: Plugin
}

/**
 * A random key for the URL paths of a plugin's files. Middleware may protect those files, so nobody
 * must be able to guess the paths.
 */
const PLACE_KEY = randomBytes(16)
const USE_OF_A_BINDING =
  /\benv\.(\w+)\.(?:prepare|get|put|list)\(|\benv(?:\.|\[["'])(DB|KV|BUCKET)\b/g
const NESTED = Symbol('nested')

/** Throws as `compile` does. */
export async function importsOf(job: Job): Promise<Imports> {
  const root = realpathSync(job.options.root)
  const folders = new Map<string, string>()
  const plugin = assetImports(folders)
  const separate: string[] = []
  const keepApart = (path: string): string => {
    separate.push(path)
    return path
  }
  const plugins = [plugin, ruleModules(job.options, keepApart, job.touch), lenient]
  const { inputs } = await compile(job, { sourcemap: false, plugins })
  const all = Object.keys(inputs).map((path) => resolve(root, path.replace(/\?as=\w+$/, '')))
  const { modules = [], data = [] } = Object.groupBy(all, (path) =>
    isModule(path) ? 'modules' : 'data',
  )
  return { modules, data: [...data, ...separate], folders, plugin }
}

/** Pages can take bindings from Cloudflare's dashboard, and then no file declares them. */
export function unboundWarnings({ modules }: Imports, config: Config): string[] {
  const used = modules
    .filter((path) => !path.includes('/node_modules/') && existsSync(path))
    .flatMap((path) => [...sourceText(path).matchAll(USE_OF_A_BINDING)])
    .map(([, called, usual]) => `${called ?? usual}`)
  const bound = [...bindingNamesOf(config), 'kv']
  const names = [...new Set(used)].filter((name) => !bound.includes(name))
  const warning = `the code uses env.${names.join(', env.')} without a binding: add each to "d1_databases", "kv_namespaces" or "r2_buckets" in a wrangler file`
  return names.length === 0 ? [] : [warning]
}

/**
 * An esbuild plugin that ignores packages that cannot be resolved. Only the later build for an
 * engine knows whether one such as `fs` is really missing.
 */
const lenient: Plugin = {
  name: 'lenient',
  setup(build) {
    build.onResolve({ filter: /^[^./]/ }, async ({ path, ...from }) => {
      if (from.pluginData !== undefined) return null
      const { errors } = await build.resolve(path, { ...from, pluginData: NESTED })
      return errors.length === 0 ? null : { external: true }
    })
  },
}

/** A Pages plugin brings its own files with `export { onRequest } from 'assets:../public'`. */
function assetImports(folders: Map<string, string>): Plugin {
  const namespace = 'assets'
  return {
    name: namespace,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^assets:/ }, ({ path, resolveDir }) => {
        const folder = resolve(resolveDir, path.slice('assets:'.length))
        if (!isFolder(folder)) return { errors: [{ text: `there is no folder ${folder}` }] }
        const id = createHmac('sha256', PLACE_KEY).update(folder).digest('hex').slice(0, 32)
        const place = `/cdn-cgi/pages-plugins/${id}`
        folders.set(place, folder)
        return { path: place, namespace }
      })
      onLoad({ filter: /./, namespace }, ({ path }) => ({
        contents: `export function onRequest({ request, env: { ASSETS }, functionPath }) {
          const url = new URL(request.url)
          url.pathname = '${path}/' + url.pathname.slice(functionPath.length).replace(/^[/]+/, '')
          return ASSETS.fetch(new Request(url, request))
        }`,
      }))
    },
  }
}
