/** Reads a program's own code, without its packages and without running it. */
import { dirname, resolve } from 'node:path'
import type { Plugin } from 'esbuild'
import { loadEsbuild } from '../project/esbuild.ts'
import { sourceText, UTF16_SOURCES } from '../project/project-text.ts'
import type { Touch } from '../project/wrangler-file.ts'
import { importMapIn } from './deno-imports.ts'

export interface Outline {
  /** The code as esbuild prints it: without types, and with top-level statements at the margin. */
  readonly code: string
  readonly imports: readonly string[]
  /** The exports of an ES module. */
  readonly exports: readonly string[]
}

export async function outlineOf(main: string, root: string, touch: Touch): Promise<Outline> {
  touch(main)
  try {
    const { build } = loadEsbuild()
    const { outputFiles, metafile } = await build({
      absWorkingDir: dirname(main),
      entryPoints: [main],
      ...{ bundle: true, write: false, metafile: true },
      format: 'esm',
      platform: 'node',
      packages: 'external',
      loader: { '': 'js', '.js': 'jsx' },
      // A text of several lines must not look like statements.
      supported: { 'template-literal': false },
      legalComments: 'none',
      logLevel: 'silent',
      plugins: [ownCode(importMapIn(root, touch)), UTF16_SOURCES],
    })
    for (const path of Object.keys(metafile.inputs)) touch(resolve(dirname(main), path))
    const [{ imports = [], exports = [], entryPoint = '' } = {}] = Object.values(metafile.outputs)
    return {
      code: outputFiles[0]?.text ?? '',
      imports: imports.map(({ path }) => path),
      exports: metafile.inputs[entryPoint]?.format === 'cjs' ? [] : exports,
    }
  } catch {
    // The real build reports the mistake.
    const code = sourceText(main)
    const imports = code.match(/(?<=(from |require\()['"])[^'"]+/g) ?? []
    return { code, imports, exports: /\bexport\s+default\b/.test(code) ? ['default'] : [] }
  }
}

function ownCode(mapped: (specifier: string) => string): Plugin {
  return {
    name: 'own code',
    setup({ onResolve }) {
      onResolve({ filter: /\.(html|css|txt|sql|wasm|bin|node|json)$/ }, () => ({ external: true }))
      onResolve({ filter: /^[^./]/ }, ({ path: specifier }) => {
        const path = mapped(specifier)
        return path === specifier ? null : { path, external: !path.startsWith('/') }
      })
    },
  }
}
