/** Compiles a server and its packages into a module that exports the program as a function. */
import { join, relative } from 'node:path'
import type { BuildOptions, Plugin } from 'esbuild'
import { UsageError } from '../../../base/command-error.ts'
import { pastable } from '../../../options/data-flag.ts'
import type { WorkerdModule } from '../../store/source.ts'
import { type Compiled, checkSize, compile, type Job } from '../project/compile.ts'
import { bunPages } from './bun-pages.ts'
import { computedModules, registration } from './computed-modules.ts'
import { denoImports } from './deno-imports.ts'
import { launchCode, unquoted } from './launch.ts'
import { denoConfigIn, isFile } from './manifests.ts'
import { packages } from './packages.ts'
import type { Server } from './server.ts'
import { PLACE_NAMES, SCOPE, Sources } from './sources.ts'

export interface Program extends Compiled {
  readonly sources: Sources
  /** Whether the project has an ES module. */
  readonly isStrict: boolean
}

export const MAIN = 'raft-p2p-server.js'
const PROLOGUE = 'raft-p2p-prologue'
/** In a CommonJS module workerd looks up a global at each use, so the common ones become locals. */
const HOT_GLOBALS = `undefined NaN Infinity Object Array String Number Boolean Symbol BigInt Math
  JSON Map Set WeakMap RegExp Reflect ArrayBuffer Uint8Array Buffer process parseInt`.split(/\s+/)
/** esbuild's helper for `require('./routes/' + name)` finds only names with their extension. */
const GLOB_LOOKUP = /^ {2}var fn = map\[(path\d*)\];$/m
const GLOB_ENDS = JSON.stringify(['', '.js', '.ts', '.json', '/index.js', '/index.ts'])

/** Throws as `compile` does. */
export async function programOf(job: Job, main: string, server: Server): Promise<Program> {
  const args = server.launch?.args.map(unquoted) ?? []
  const modules: string[] = []
  let program = await compileWith(job, main, server, modules)
  // Each module that is added may load further ones.
  for (;;) {
    const more = computedModules(job.options.root, program.sources, args).filter(
      (one) => one !== main && !modules.includes(one),
    )
    if (more.length === 0) return program
    modules.push(...more)
    try {
      program = await compileWith(job, main, server, modules)
    } catch (error) {
      // The program may never load these modules, so they must not stop the deploy.
      if (!(error instanceof UsageError)) throw error
      const warning = `the modules that may be loaded by a computed name are left out: ${error.message}`
      return { ...program, warnings: [...program.warnings, warning] }
    }
  }
}

/**
 * Older CommonJS code fails in strict mode, and nothing inside an ES module can leave that mode. So
 * a project without ES modules becomes a CommonJS module.
 */
export function programModule(name: string, program: Program): WorkerdModule {
  const code = program.code.replace(
    GLOB_LOOKUP,
    `  var fn = ${GLOB_ENDS}.map((end) => map[$1 + end]).find(Boolean);`,
  )
  // A host applies the source map to the frames of the main module.
  const end = `\n//# sourceURL=file:///bundle/${MAIN}\n`
  if (program.isStrict) return { name, type: 'esModule', content: `export default ${code}${end}` }
  const locals = HOT_GLOBALS.filter((one) => !mayReplace(code, one))
  const content = `module.exports = ((${[...locals, 'module', 'exports']}) => ${code})(${locals})${end}`
  return { name, type: 'commonJsModule', content }
}

/**
 * Whether the code may assign to the global of this name, which a local copy would not notice. The
 * code is esbuild's output, whose spacing and quotes are fixed, and a wrong match costs only speed.
 */
function mayReplace(code: string, name: string): boolean {
  const assigned = `\\b${name}(?<!(exports\\d*|prototype)\\.\\w+)("\\])? = `
  const holder = '\\((global|self|window|root)\\w*, '
  return new RegExp(`${assigned}|${holder}("${name}"|\\{[^;]{0,500}?\\b${name}[:,( ])`).test(code)
}

async function compileWith(
  job: Job,
  main: string,
  { runtime, launch }: Server,
  modules: readonly string[],
): Promise<Program> {
  const { root } = job.options
  const sources = new Sources()
  const warnings = new Set<string>()
  const statements = [
    ...(launch ? launchCode(launch, runtime) : []),
    ...modules.map((one) => registration(root, one)),
  ]
  const text = `import '${PROLOGUE}'
import * as main from ${JSON.stringify(main)}
${SCOPE}.exported = Reflect.get(main, 'default')`
  const compilerOptions = denoConfigIn(root, job.touch).values.compilerOptions
  const options: BuildOptions = {
    platform: 'node',
    conditions: [],
    target: 'es2024',
    supported: { 'dynamic-import': false },
    banner: { js: `async (${SCOPE}, require) => {` },
    footer: { js: '}' },
    // A package that believed itself in a Worker would not open a port, so it sees its own runtime.
    define: { ...PLACE_NAMES, 'navigator.userAgent': `"${runtime.replace('Node', 'Node.js')}"` },
    logOverride: { 'assign-to-define': 'silent', 'direct-eval': 'silent' },
    ...(runtime === 'Bun' && { jsx: 'automatic' }),
    ...(compilerOptions !== undefined && {
      tsconfigRaw: JSON.stringify({ compilerOptions }).replace('"precompile"', '"react-jsx"'),
    }),
    plugins: [
      prologue(root, statements),
      ...{ Node: [], Deno: [denoImports(root, job.touch)], Bun: [bunPages(job)] }[runtime],
      packages(root, warnings),
      sources.plugin(root, main),
    ],
  }
  const built = await compile({ ...job, main: { path: join(root, MAIN), text } }, options).catch(
    (error) => {
      if (!/Could not resolve "[^./]/.test(error.message)) throw error
      if (runtime !== 'Deno' && !isFile(join(root, 'package.json'))) throw error
      const entry = pastable(relative(root, main))
      const command = {
        Node: 'npm install',
        Bun: 'bun install',
        Deno: `deno install --vendor --node-modules-dir=auto --entrypoint ${entry}`,
      }[runtime]
      const hint = `Install the packages into the project: (cd ${pastable(root)} && ${command})`
      throw new UsageError(error.message, hint)
    },
  )
  checkSize(job.main, Buffer.byteLength(built.code))
  const isEsm = (path: string): boolean => built.inputs[relative(root, path)]?.format === 'esm'
  const isStrict = runtime !== 'Node' || [main, ...sources.own.keys()].some(isEsm)
  return { ...built, sources, isStrict, warnings: [...warnings, ...built.warnings] }
}

/** Supplies a module that runs before the main one. */
function prologue(root: string, statements: readonly string[]): Plugin {
  return {
    name: PROLOGUE,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: new RegExp(`^${PROLOGUE}$`) }, ({ path }) => ({
        path,
        namespace: PROLOGUE,
      }))
      onLoad({ filter: /./, namespace: PROLOGUE }, () => ({
        contents: statements.join(';\n'),
        resolveDir: root,
      }))
    },
  }
}
