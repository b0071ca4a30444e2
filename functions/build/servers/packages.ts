/** Resolves a server's built-in modules and packages, and names those that cannot run. */

import { existsSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { join } from 'node:path'
import type { Plugin } from 'esbuild'
import type { Text } from '../../../base/pure/advice.ts'
import { packageIn } from '../project/translation.ts'
import { packageAt } from './manifests.ts'
import { isOwn, packageOf, SCOPE } from './sources.ts'
import { alternativeTo } from './unsupported.ts'

/** Bun lists these packages as built in. */
const BUILT_IN = builtinModules.filter((name) => name !== 'ws' && name !== 'undici')
/** The packages that use these native addons fall back to JavaScript without them. */
const OPTIONAL_ADDONS = ['bufferutil', 'utf-8-validate', 'fsevents', 'msgpackr-extract']
const ADDON_LOADER =
  /node-gyp-build|node-pre-gyp|prebuild-install|require-addon|^bindings$|-linux-x64/

/** Adds to `warnings`. */
export function packages(root: string, warnings: Set<Text>): Plugin {
  return {
    name: 'server packages',
    setup({ onResolve, onLoad, resolve }) {
      onResolve({ filter: /^[^./]|\.node$/ }, async (args) => {
        const { path, importer, kind, resolveDir, pluginData } = args
        const atRunTime = { path, namespace: 'run-time' }
        const isDirect = args.namespace === 'file' && isOwn(root, importer)
        if (isDirect && /^(bun:|node:sqlite$|cloudflare:(?!workers$))/.test(path))
          return { errors: [{ text: `a server cannot import ${path}: ${alternativeTo(path)}` }] }
        if (/^(node:|bun:|bun$|cloudflare:)/.test(path) || BUILT_IN.includes(path)) return atRunTime
        // Jade loads this minifier for a filter that few views use, and it needs node:vm to load.
        if (path === 'uglify-js' && packageOf(importer) === 'transformers')
          return { path, namespace: 'minifier' }
        const [name = ''] = /^(@[^/]+\/)?[^/]+/.exec(path) ?? []
        const folder = packageAt(resolveDir, name)
        const isFile = /^[./]/.test(path)
        if (isFile ? existsSync(join(resolveDir, path)) : folder && isAddon(folder)) {
          const text = `${path} is a native addon, which cannot run here: ${alternativeTo(path)}`
          if (isDirect) return { errors: [{ text }] }
          if (!OPTIONAL_ADDONS.includes(name)) warnings.add(text)
          return atRunTime
        }
        if (isDirect || folder || kind === 'import-statement' || pluginData) return null
        // A package may name others that it needs only for some of its features.
        const found = await resolve(path, { kind, importer, resolveDir, pluginData: 'optional' })
        return found.errors.length > 0 ? atRunTime : found
      })
      onLoad({ filter: /./, namespace: 'minifier' }, () => ({
        contents: `exports.minify = () => { throw new Error("Jade's filter uglify-js needs node:vm, which is not available") }`,
      }))
      // The program becomes the body of a function, where `import` statements are not allowed.
      onLoad({ filter: /./, namespace: 'run-time' }, ({ path }) => ({
        contents: `module.exports = ${SCOPE}.require(${JSON.stringify(path)})`,
      }))
    },
  }
}

function isAddon(folder: string): boolean {
  const { dependencies, optionalDependencies } = packageIn(folder, () => {}).values
  const needed = Object.keys({ ...Object(dependencies), ...Object(optionalDependencies) })
  return existsSync(join(folder, 'binding.gyp')) || needed.some((one) => ADDON_LOADER.test(one))
}
