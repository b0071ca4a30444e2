/** Makes one ES module of a function's files and packages, for the built-in engine. */
import { builtinModules, isBuiltin } from 'node:module'
import type { Plugin } from 'esbuild'
import type { Source } from '../../store/source.ts'
import { checkSize, compile, type Job, needsTranspiling } from './compile.ts'
import { loadEsbuild } from './esbuild.ts'
import { ruleModules } from './module-rules.ts'

export interface Bundle extends Source {
  /**
   * The text of the main module, if it is a JavaScript ES module that needs no other file and no
   * `cloudflare:` module. Otherwise null.
   */
  readonly plain: string | null
  readonly warnings: readonly string[]
}

/** Throws as `compile` does. */
export async function bundle(job: Job): Promise<Bundle> {
  const { main, options, touch } = job
  const { code, sourceMap, inputs, warnings } = await compile(job, {
    target: 'es2023',
    plugins: [builtins(options.esbuild.alias ?? {}), ruleModules(options, null, touch)],
  })
  checkSize(main, Buffer.byteLength(code))
  const esbuild = loadEsbuild()
  const [only, ...others] = Object.values(inputs)
  const isPlain =
    others.length === 0 &&
    only?.format === 'esm' &&
    !only.imports.some(({ path }) => path.startsWith('cloudflare:')) &&
    !needsTranspiling(main.path) &&
    // Test that the text parses as plain JavaScript: a `.js` file may contain JSX, which needs the
    // bundler.
    (await esbuild.transform(main.text).catch(() => null)) !== null
  return { code, sourceMap, plain: isPlain ? main.text : null, warnings }
}

/**
 * Resolves `net` to `node:net` and so on, like the flag nodejs_compat. The `isBuiltin` test drops
 * the npm packages that Bun lists as built-ins.
 */
function builtins(alias: Readonly<Record<string, string>>): Plugin {
  const names = builtinModules.filter((name) => isBuiltin(`node:${name}`) && !(name in alias))
  return {
    name: 'builtins',
    setup({ onResolve }) {
      const filter = new RegExp(`^(${names.join('|')})$`)
      onResolve({ filter }, ({ path }) => ({ path: `node:${path}`, external: true }))
    },
  }
}
