/**
 * Makes the modules of a Worker from a server: the program as the body of a function, the adapter
 * that calls it (functions/workerd/inside/server/), and the project's files.
 */

import { readFileSync, realpathSync, statSync } from 'node:fs'
import { extname, join, relative } from 'node:path'
import { contentType } from 'mime-types'
import { mediaTypeOfName } from '../../../base/media-types.ts'
import { advice, type Text } from '../../../base/pure/advice.ts'
import type { Source, WorkerdModule } from '../../store/source.ts'
import { WORKERD_DATE } from '../../workerd/binary.ts'
import { insideCode } from '../../workerd/config/services.ts'
import { type ProgramFacts, SERVER_CLASS } from '../../workerd/server-program.ts'
import type { Dated } from '../project/compatibility.ts'
import { BUNDLE_BYTES_MAX, type Job } from '../project/compile.ts'
import type { Plan } from '../project/plan.ts'
import { workerdSource } from '../project/workerd-bundle.ts'
import { staleWarning } from './builds.ts'
import { metadataWarnings } from './decorators.ts'
import { projectFiles } from './files.ts'
import { howToSet, launchWarnings } from './launch.ts'
import { isFile } from './manifests.ts'
import { packageWarnings } from './package-warnings.ts'
import { MAIN, type Program, programModule, programOf } from './program.ts'
import type { Server } from './server.ts'
import { insidePath } from './sources.ts'
import { unrunStarts } from './starts.ts'
import { findUnsupported } from './unsupported.ts'

interface ServerCode {
  readonly source: Source
  readonly compatibility: Dated
  readonly warnings: readonly Text[]
}

/** Express, Fastify and view engines generate code while they run, as their own runtimes allow. */
const FLAGS = [
  'allow_insecure_inefficient_logged_eval',
  'request_signal_passthrough',
  'fetch_redirect_error',
]

const STATE_WARNING =
  'a server runs on one node at a time, to which the others pass its requests. Its variables are lost with that node, and at a deploy'

const PROGRAM = 'program.js'
const ADAPTER = 'adapter.js'
const FACTS = 'facts.js'
const MAIN_CODE = `import * as workers from 'cloudflare:workers'
import facts from ${specifierOf(FACTS)}
import { serverClass } from ${specifierOf(ADAPTER)}
import program from ${specifierOf(PROGRAM)}
export { default } from ${specifierOf(ADAPTER)}
export const ${SERVER_CLASS} = serverClass(facts, workers, program)`
const ASSIGNED = /(?=[A-Za-z_$])(?<=^[ \t]*|\bfor ?\()[A-Za-z_$][\w$]*(?= ?=[^=>]| in | of )/gm

/** Throws as `compile` does. */
export async function serverCode(
  { name, config }: Plan,
  given: Job,
  server: Server,
): Promise<ServerCode> {
  const root = realpathSync(given.options.root)
  const main = realpathSync(server.built ?? given.main.path)
  const job = { ...given, options: { ...given.options, root } }
  const program = await programOf(job, main, server)
  const warnings = new Set<Text>(
    [
      staleWarning(root, main, job.touch) ?? [],
      metadataWarnings(root, program.sources.own),
      program.warnings,
      packageWarnings(root, program, program.sources),
    ].flat(),
  )
  const source = sourceOf(job, main, server, program, warnings)
  if (job.mode === 'production') {
    for (const text of server.launch ? launchWarnings(server.launch, name, root) : [])
      warnings.add(text)
    for (const text of unrunStarts(root, job.touch, server.launch?.script)) warnings.add(text)
    warnings.add(STATE_WARNING)
    const envFile = join(root, '.env')
    if (isFile(envFile)) warnings.add(advice`.env is not deployed. ${howToSet(name, envFile)}`)
  }
  if (config?.compatibility.flags.some((flag) => !flag.includes('nodejs')))
    warnings.add(`${config.file}: "compatibility_flags" has no effect on a server`)
  return {
    source,
    compatibility: { date: WORKERD_DATE, flags: FLAGS },
    warnings: [...warnings],
  }
}

function sourceOf(
  job: Job,
  main: string,
  server: Server,
  built: Program,
  warnings: Set<Text>,
): Source {
  const { root } = job.options
  const { sources } = built
  const roomBytes = BUNDLE_BYTES_MAX - Buffer.byteLength(built.code)
  const files = projectFiles({ root, server, sources, roomBytes, touch: job.touch }, warnings)
  const scripts = [...sources.own.values()].filter((text) => text.includes('require('))
  const facts: ProgramFacts = {
    runtime: server.runtime,
    mode: job.mode,
    main: insidePath(root, main),
    cwd: insidePath(root, server.cwd),
    modifiedMs: Math.floor(Math.max(0, ...files.map((path) => statSync(path).ctimeMs))),
    types: Object.fromEntries(files.map((path) => [extname(path), typeOf(path)])),
    missing: findUnsupported(root, sources.own, warnings),
    assigned: [...new Set(scripts.flatMap((text) => text.match(ASSIGNED) ?? []))].sort(),
  }
  const modules: WorkerdModule[] = [
    { name: MAIN, type: 'esModule', content: MAIN_CODE },
    programModule(PROGRAM, built),
    { name: ADAPTER, type: 'esModule', content: insideCode('server/server') },
    { name: FACTS, type: 'esModule', content: `export default ${JSON.stringify(facts)}` },
    ...files.map((path) => fileModule(root, path)),
  ]
  return workerdSource({ modules, exports: [SERVER_CLASS] }, built.sourceMap)
}

function specifierOf(name: string): string {
  return JSON.stringify(`./${name}`)
}

function typeOf(path: string): string {
  return (contentType(mediaTypeOfName(path) ?? '') || 'application/octet-stream').replace('; ', ';')
}

/** workerd reads the name of a module as a URL. */
function fileModule(root: string, path: string): WorkerdModule {
  const name = relative('/bundle', insidePath(root, path)).replace(/[%#?\\]/g, encodeURIComponent)
  return { name, type: 'data', content: readFileSync(path, 'base64') }
}
