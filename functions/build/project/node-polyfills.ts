/**
 * An esbuild plugin for `nodejs_compat` on workerd. Cloudflare's preset for unenv says which of
 * Node's modules workerd has at a compatibility date, and unenv supplies the others. wrangler uses
 * the same two packages.
 */
import { createRequire } from 'node:module'
import type { Plugin } from 'esbuild'
import type { Dated } from './compatibility.ts'
import { literal } from './module-rules.ts'

const GLOBALS = 'raft-p2p:node-globals'
const OWN_PACKAGES = /^(unenv|@cloudflare\/unenv-preset)\//

export async function nodePolyfills({ date, flags }: Dated): Promise<Plugin> {
  const { defineEnv } = await import('unenv')
  const { getCloudflarePreset } = await import('@cloudflare/unenv-preset')
  const preset = getCloudflarePreset({ compatibilityDate: date, compatibilityFlags: [...flags] })
  const { alias, external, inject, polyfill } = defineEnv({ presets: [preset], npmShims: true }).env
  const { resolve: fileOf } = createRequire(import.meta.url)
  const globals = Object.entries(inject).map(([name, from], at) => {
    const [module, exported = 'default'] = [from].flat()
    return `import { ${exported} as value${at} } from '${module}'; globalThis.${name} = value${at}`
  })
  return {
    name: 'node polyfills',
    setup({ initialOptions, onResolve, onLoad }) {
      const isModule = initialOptions.format === 'esm'
      if (isModule) initialOptions.inject = [GLOBALS]
      onResolve({ filter: new RegExp(`^${GLOBALS}$`) }, () => ({
        path: 'node',
        namespace: 'globals',
      }))
      onLoad({ filter: /./, namespace: 'globals' }, () => ({
        contents: [...polyfill.map((module) => `import '${module}'`), ...globals].join('\n'),
      }))
      onResolve({ filter: OWN_PACKAGES, namespace: 'globals' }, ({ path }) => ({
        path: fileOf(path),
      }))

      // The project's own aliases take precedence, and the package `debug` works on workerd as it
      // is.
      const kept = ['debug', ...Object.keys(initialOptions.alias ?? {})]
      const names = Object.keys(alias).filter((name) => !kept.includes(name))
      onResolve({ filter: new RegExp(`^(${names.map(literal).join('|')})$`) }, ({ path, kind }) => {
        const target = alias[path] as string
        if (kind === 'require-call') return { path, namespace: 'required' }
        if (!external.includes(target)) return { path: fileOf(target) }
        const native = target.replace(/^(node:)?/, 'node:')
        return isModule ? { path: native, external: true } : { path: native, namespace: 'native' }
      })
      // An ES module on workerd has no `require`. So each required module is replaced by a small
      // CommonJS module that imports it.
      onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
        contents: /^unenv\/(npm|mock)\//.test(alias[path] as string)
          ? `import * as all from '${path}'
            const { default: main = {}, ...named } = all
            module.exports = Object.assign(main, named)`
          : `import main from '${path}'; module.exports = main`,
      }))
      // A service worker has no `import` either.
      onLoad({ filter: /./, namespace: 'native' }, ({ path }) => ({
        contents: `module.exports = process.getBuiltinModule('${path}')`,
      }))
    },
  }
}
