/**
 * Makes the modules of a Worker from a server: the program as the body of a function, the adapter
 * that calls it (functions/workerd/inside/server/), and the project's files.
 */

import { readFileSync, realpathSync, statSync } from 'node:fs'
import { extname, join, relative } from 'node:path'
import type { BuildOptions } from 'esbuild'
import { contentType } from 'mime-types'
import type { Source, WorkerdModule } from '../../../functions/store/source.ts'
import { WORKERD_DATE } from '../../../functions/workerd/binary.ts'
import { insideCode } from '../../../functions/workerd/config/services.ts'
import { type ProgramFacts, SERVER_CLASS } from '../../../functions/workerd/server-program.ts'
import { pastable } from '../../../options/data-flag.ts'
import { UsageError } from '../../command.ts'
import type { Dated } from '../project/compatibility.ts'
import {
  BUNDLE_BYTES_MAX,
  type Compiled,
  checkSize,
  compile,
  type Job,
} from '../project/compile.ts'
import type { Plan } from '../project/plan.ts'
import { workerdSource } from '../project/workerd-bundle.ts'
import { bunPages } from './bun-pages.ts'
import { denoImports } from './deno-imports.ts'
import { projectFiles } from './files.ts'
import { denoConfigIn, isFile } from './manifests.ts'
import { packages } from './packages.ts'
import type { Server } from './server.ts'
import { insidePath, PLACE_NAMES, SCOPE, Sources } from './sources.ts'
import { findUnsupported } from './unsupported.ts'

/** Express, Fastify and view engines generate code while they run, as their own runtimes allow. */
const FLAGS = ['allow_insecure_inefficient_logged_eval', 'request_signal_passthrough']

const STATE_WARNING =
  'a server runs on one node at a time, to which the others pass its requests. Its variables are lost with that node, at a deploy, and when it sleeps (by default after 5 idle minutes)'

const MAIN = 'raft-p2p-server.js'
const ADAPTER = 'adapter.js'
const FACTS = 'facts.js'
const BANNER = `import * as __workers from 'cloudflare:workers'
import __facts from ${specifierOf(FACTS)}
import { serverClass as __serverClass } from ${specifierOf(ADAPTER)}
export { default } from ${specifierOf(ADAPTER)}
export const ${SERVER_CLASS} = __serverClass(__facts, __workers, async (${SCOPE}, require) => {`
const ASSIGNED = /(?<=^[ \t]*|\bfor ?\()[A-Za-z_$][\w$]*(?= ?=[^=>]| in | of )/gm

/** Throws as `compile` does. */
export async function serverCode(
  { name, config }: Plan,
  job: Job,
  server: Server,
): Promise<{ source: Source; compatibility: Dated; warnings: string[] }> {
  const warnings = new Set<string>()
  const source = await bundleServer(job, server, warnings)
  if (job.mode === 'production') warnings.add(STATE_WARNING)
  if (job.mode === 'production' && isFile(join(job.options.root, '.env')))
    warnings.add(
      `.env is not deployed. Set each of its values: raft-p2p functions secret ${name} <key>`,
    )
  if (config?.compatibility.flags.some((flag) => !flag.includes('nodejs')))
    warnings.add(`${config.file}: "compatibility_flags" has no effect on a server`)
  return { source, compatibility: { date: WORKERD_DATE, flags: FLAGS }, warnings: [...warnings] }
}

async function bundleServer(given: Job, server: Server, warnings: Set<string>): Promise<Source> {
  const [root, main] = [realpathSync(given.options.root), realpathSync(given.main.path)]
  const job = { ...given, options: { ...given.options, root } }
  const sources = new Sources()
  const built = await compileProgram(job, main, server, sources, warnings)
  for (const text of built.warnings) warnings.add(text)
  checkSize(job.main, Buffer.byteLength(built.code))
  const roomBytes = BUNDLE_BYTES_MAX - Buffer.byteLength(built.code)
  const files = projectFiles({ root, server, sources, roomBytes, touch: job.touch }, warnings)
  const scripts = [...sources.own.values()].filter((text) => text.includes('require('))
  const facts: ProgramFacts = {
    ...{ runtime: server.runtime, mode: job.mode },
    ...{ main: insidePath(root, main), cwd: insidePath(root, server.cwd) },
    modifiedMs: Math.floor(Math.max(0, ...files.map((path) => statSync(path).ctimeMs))),
    types: Object.fromEntries(files.map((path) => [extname(path), typeOf(path)])),
    missing: findUnsupported(sources.own, warnings),
    assigned: [...new Set(scripts.flatMap((text) => text.match(ASSIGNED) ?? []))].sort(),
  }
  const modules: WorkerdModule[] = [
    { name: MAIN, type: 'esModule', content: built.code },
    { name: ADAPTER, type: 'esModule', content: insideCode('server/server') },
    { name: FACTS, type: 'esModule', content: `export default ${JSON.stringify(facts)}` },
    ...files.map((path) => fileModule(root, path)),
  ]
  return workerdSource({ modules, exports: [SERVER_CLASS] }, built.sourceMap)
}

async function compileProgram(
  job: Job,
  main: string,
  { runtime }: Server,
  sources: Sources,
  warnings: Set<string>,
): Promise<Compiled> {
  const { root } = job.options
  const text = `import * as main from ${JSON.stringify(main)}
${SCOPE}.exported = Reflect.get(main, 'default')`
  const compilerOptions = denoConfigIn(root, job.touch).values.compilerOptions
  const options: BuildOptions = {
    platform: 'node',
    conditions: [],
    target: 'es2024',
    banner: { js: BANNER },
    footer: { js: '})' },
    // A package that finds itself in a Worker would not expect to listen.
    define: { ...PLACE_NAMES, 'navigator.userAgent': `"${runtime.replace('Node', 'Node.js')}"` },
    logOverride: { 'assign-to-define': 'silent', 'direct-eval': 'silent' },
    ...(runtime === 'Bun' && { jsx: 'automatic' }),
    ...(compilerOptions !== undefined && {
      tsconfigRaw: JSON.stringify({ compilerOptions }).replace('"precompile"', '"react-jsx"'),
    }),
    plugins: [
      ...{ Node: [], Deno: [denoImports(root, job.touch)], Bun: [bunPages(job)] }[runtime],
      packages(root, warnings),
      sources.plugin(root, main),
    ],
  }
  return compile({ ...job, main: { path: join(root, MAIN), text } }, options).catch((error) => {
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
  })
}

function specifierOf(name: string): string {
  return JSON.stringify(`./${name}`)
}

function typeOf(path: string): string {
  return (contentType(extname(path)) || 'application/octet-stream').replace('; ', ';')
}

/** workerd reads the name of a module as a URL. */
function fileModule(root: string, path: string): WorkerdModule {
  const name = relative('/bundle', insidePath(root, path)).replace(/[%#?\\]/g, encodeURIComponent)
  return { name, type: 'data', content: readFileSync(path, 'base64') }
}
