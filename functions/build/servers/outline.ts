/** Reads a program's own code, without its packages and without running it. */
import { dirname, resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { loadEsbuild } from '../project/esbuild.ts'
import { sourceText, UTF16_SOURCES } from '../project/project-text.ts'
import type { Touch } from '../project/wrangler-file.ts'
import { importMapIn } from './deno-imports.ts'

export interface Outline {
  /** The code as esbuild prints it: without types, and with top-level statements not indented. */
  readonly code: string
  readonly imports: readonly string[]
  /** The exports of an ES module. */
  readonly exports: readonly string[]
  /** The absolute paths of its own modules, and of the JSON files that they import. */
  readonly files: readonly string[]
}

export async function outlineOf(main: string, root: string, touch: Touch): Promise<Outline> {
  touch(main)
  const data: string[] = []
  try {
    const { build } = loadEsbuild()
    const { outputFiles, metafile } = await build({
      absWorkingDir: dirname(main),
      entryPoints: [main],
      bundle: true,
      write: false,
      metafile: true,
      format: 'esm',
      platform: 'node',
      packages: 'external',
      loader: { '': 'js', '.js': 'jsx' },
      // The lines of a template literal must not look like top-level statements.
      supported: { 'template-literal': false },
      legalComments: 'none',
      logLevel: 'silent',
      plugins: [ownCode(importMapIn(root, touch), data), UTF16_SOURCES],
    })
    const modules = Object.keys(metafile.inputs).map((path) => resolve(dirname(main), path))
    for (const path of modules) touch(path)
    const [{ imports = [], exports = [], entryPoint = '' } = {}] = Object.values(metafile.outputs)
    return {
      code: outputFiles[0]?.text ?? '',
      imports: imports.map(({ path }) => path),
      exports: metafile.inputs[entryPoint]?.format === 'cjs' ? [] : exports,
      files: [...modules, ...data],
    }
  } catch {
    // The real build reports the mistake.
    const code = sourceText(main)
    const imports = code.match(/(?<=(from |require\()['"])[^'"]+/g) ?? []
    const exports = /\bexport\s+default\b/.test(code) ? ['default'] : []
    return { code, imports, exports, files: [main, ...data] }
  }
}

/** Adds the imported JSON files to `data`. */
function ownCode(mapped: (specifier: string) => string, data: string[]): Plugin {
  return {
    name: 'own code',
    setup({ onResolve }) {
      onResolve({ filter: /\.(html|css|txt|sql|wasm|bin|node|json)$/ }, ({ path, resolveDir }) => {
        if (path.endsWith('.json')) data.push(resolve(resolveDir, path))
        return { external: true }
      })
      onResolve({ filter: /^[^./]/ }, ({ path: specifier }) => {
        const path = mapped(specifier)
        return path === specifier ? null : { path, external: !path.startsWith('/') }
      })
    },
  }
}
