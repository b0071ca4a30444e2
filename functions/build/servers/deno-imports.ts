/**
 * Resolves Deno's import map and its `npm:`, `jsr:` and `https:` specifiers to what is installed in
 * node_modules/ and vendor/. It downloads nothing.
 */
import { hash } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { TEXT, type Touch, tableOf } from '../project/wrangler-file.ts'
import { denoConfigIn, isFile } from './manifests.ts'

const PACKAGE = /^(npm|jsr):\/?((?:@[^/]+\/)?[^/@]+)(?:@([^/]+))?(\/.*)?$/

/** The function returns a specifier, or the absolute path of a file in the project. */
export function importMapIn(root: string, touch: Touch): (specifier: string) => string {
  const config = denoConfigIn(root, touch)
  const file = config.get('importMap', TEXT)
  if (file !== undefined) touch(resolve(root, file))
  const table = file === undefined ? config : tableOf(resolve(root, file))
  const entries = Object.entries(table.table('imports').all(TEXT))
  entries.sort(([a], [b]) => b.length - a.length)
  return (specifier) => {
    const [key, target] =
      entries.find(([one]) => `${specifier}/`.startsWith(one.replace(/\/?$/, '/'))) ?? []
    if (key === undefined) return specifier
    const mapped = target + specifier.slice(key.length)
    return mapped.startsWith('.') ? resolve(dirname(table.file), mapped) : mapped
  }
}

export function denoImports(root: string, touch: Touch): Plugin {
  const mapped = importMapIn(root, touch)
  const vendor = join(root, 'vendor')
  const store = join(root, 'node_modules/.deno')
  const lock = join(root, 'deno.lock')
  const locked = Object(isFile(lock) && tableOf(lock).values.specifiers)
  return {
    name: 'deno imports',
    setup({ onResolve, resolve: find }) {
      onResolve({ filter: /./ }, async ({ path, importer, kind, pluginData }) => {
        if (pluginData !== undefined || importer.includes('/node_modules/')) return null
        if (/^[./]/.test(path)) {
          if (!importer.startsWith(`${vendor}/`)) return null
          const host = join(vendor, importer.slice(vendor.length).split('/')[1] ?? '')
          return vendored(path.startsWith('/') ? host : dirname(importer), path)
        }
        const specifier = mapped(path)
        const missing = { errors: [{ text: `Could not resolve "${specifier}"` }] }
        if (/^https?:/.test(specifier)) return vendoredUrl(vendor, specifier) ?? missing
        const from = (resolveDir: string, name: string) =>
          find(name, { kind, importer, resolveDir, pluginData: 'mapped' })
        const [, registry, name = '', range = '*', rest = ''] = PACKAGE.exec(specifier) ?? []
        if (registry === undefined) return specifier === path ? null : from(root, specifier)
        const wanted = locked[`${registry}:${name}@${range}`] ?? range
        const inVendor = registry === 'jsr' && vendoredPackage(vendor, name, wanted, rest)
        if (inVendor) return inVendor
        const stored = bestIn(store, `${name.replace('/', '+')}@`, wanted)
        const names =
          registry === 'jsr' ? [`@jsr/${name.slice(1).replace('/', '__')}`, name] : [name]
        for (const one of names) {
          const found = await from(stored ?? dirname(importer), one + rest)
          if (!found.errors[0]?.text.startsWith('Could not resolve')) return found
        }
        return missing
      })
    },
  }
}

/** Returns the folder with the wanted version, or else the newest one that is compatible. */
function bestIn(parent: string, prefix: string, wanted: string): string | null {
  const versions = namesIn(parent)
    .filter((name) => name.startsWith(prefix) && !name.endsWith('.json'))
    .map((name) => name.slice(prefix.length))
    .sort((a, b) => b.localeCompare(a, 'en', { numeric: true }))
  const line = /^[\^~]?(0\.\d+|\d+)/.exec(wanted)?.[1]
  const best =
    versions.find((one) => `${one}.`.startsWith(`${wanted}.`)) ??
    versions.find((one) => line === undefined || one.startsWith(`${line}.`))
  return best === undefined ? null : join(parent, prefix + best)
}

type Found = { readonly path: string } | null

/** The registry's folder is jsr.io, unless JSR_URL names a mirror. */
function vendoredPackage(vendor: string, name: string, wanted: string, rest: string): Found {
  for (const registry of namesIn(vendor)) {
    const folder = bestIn(join(vendor, registry, name), '', wanted)
    if (folder === null || !isFile(`${folder}_meta.json`)) continue
    const file = tableOf(`${folder}_meta.json`).table('exports').get(`.${rest}`, TEXT)
    if (file !== undefined) return vendored(folder, file)
  }
  return null
}

function vendoredUrl(vendor: string, url: string): Found {
  const manifest = join(vendor, 'manifest.json')
  const modules = Object(isFile(manifest) && tableOf(manifest).values.modules)
  const { protocol, host, pathname, search } = new URL(modules[url]?.headers?.location ?? url, url)
  const inFolder = (beforePort: string): Found => {
    const folder = `${protocol === 'http:' ? 'http_' : ''}${host.replace(':', beforePort)}`
    return vendored(join(vendor, folder), pathname + search)
  }
  // Deno 2.9.10 writes `_port_` before a host's port, where 2.9.5 writes only `_`.
  return inFolder('_port_') ?? inFolder('_')
}

/** Deno stores a name that is not portable, such as one with capitals, as `#name_HASH`. */
function vendored(folder: string, relativePath: string): Found {
  const path = relativePath.split('/').reduce((parent, name) => {
    const mark = `_${hash('sha256', name).slice(0, 5)}`
    const stored = namesIn(parent).find((one) => one.startsWith('#') && one.includes(mark))
    return join(parent, stored ?? name)
  }, folder)
  return isFile(path) ? { path } : null
}

function namesIn(folder: string): string[] {
  return existsSync(folder) && !isFile(folder) ? readdirSync(folder) : []
}
