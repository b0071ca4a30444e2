/**
 * Builds a function's version from a plan (plan.ts): first the code for an engine, then the
 * fields of the version's stored description (store/record.ts), which depend on the version that is
 * already deployed.
 */

import { UsageError } from '../../../base/command-error.ts'
import { encodeJson } from '../../../base/json.ts'
import type { Text } from '../../../base/pure/advice.ts'
import type { Upload } from '../../store/blob-files.ts'
import { type BlobId, idOfBlob } from '../../store/blobs.ts'
import {
  type Assets,
  type Bindings,
  CODE_BYTES_MAX,
  type Compatibility,
  type FunctionRecord,
  NO_BINDINGS,
} from '../../store/record.ts'
import { packSource, type Source } from '../../store/source.ts'
import { type Engine, isStateful, type WorkerdBindings } from '../../store/workerd-bindings.ts'
import { SERVER_CLASS } from '../../workerd/server-program.ts'
import { serverCode } from '../servers/bundle.ts'
import { bundle } from './bundle.ts'
import {
  besideKept,
  type Classes,
  HOW_TO_END_A_CLASS,
  NO_CLASSES,
  nextClasses,
  withData,
} from './classes.ts'
import { builtInWarnings, workerdCompatibility } from './compatibility.ts'
import { needsTranspiling } from './compile.ts'
import type { Config } from './config.ts'
import type { Plan } from './plan.ts'
import { bundleForWorkerd, workerdSource } from './workerd-bundle.ts'

export interface Project {
  readonly name: string
  readonly path: string
  /** Null for a module without a wrangler file. */
  readonly config: Config | null
  readonly source: Source
  readonly stored: Pick<FunctionRecord, 'code' | 'bundle' | 'bindings'>
  readonly blobs: readonly Upload[]
  readonly warnings: readonly Text[]
}

export interface Code {
  readonly engine: Engine
  readonly source: Source
  /** It is absent for a module without a wrangler file on the built-in engine. */
  readonly compatibility?: Compatibility
  readonly warnings: readonly Text[]
}

/**
 * The limit on code that is stored inside the function's record, after JSON escaping. The record,
 * with its secrets, must fit into a value of 1 MiB.
 */
const ESCAPED_CODE_BYTES_MAX = 980_000
const ASSETS_ONLY = 'export default { fetch: (request, env) => env.ASSETS.fetch(request) }'

/** Throws CommandError. */
export async function codeFor(plan: Plan, engine: Engine): Promise<Code> {
  const { job, server } = plan
  if (job === null || server === undefined)
    return engine === 'workerd' ? workerdCode(plan) : builtInCode(plan)
  if (engine === 'workerd') return { engine, ...(await serverCode(plan, job, server)) }
  const code = await builtInCode({ ...plan, config: null })
  const warning = `the built-in engine runs only "fetch" of ${plan.path}: for the rest of ${server.runtime}'s API, pass --engine workerd`
  return { ...code, warnings: [...code.warnings, warning] }
}

async function workerdCode({ path, config, job }: Plan): Promise<Code> {
  const warnings: string[] = []
  const given = config?.compatibility ?? { date: null, flags: [] }
  const compatibility = workerdCompatibility(given, config?.file ?? path, warnings)
  const stub = { name: 'index.js', type: 'esModule', content: ASSETS_ONLY } as const
  const source =
    job === null
      ? workerdSource({ modules: [stub], exports: [] }, null)
      : await bundleForWorkerd(job, compatibility, warnings)
  return { engine: 'workerd', source, compatibility, warnings }
}

async function builtInCode({ config, job }: Plan): Promise<Code> {
  const engine = 'built-in'
  const { plain, warnings, ...source } =
    job === null
      ? { code: ASSETS_ONLY, sourceMap: null, plain: null, warnings: [] }
      : await bundle(job).catch((error) => {
          const { path, text } = job.main
          if (error.code !== 'no-bundler' || config !== null || needsTranspiling(path)) throw error
          return { code: '', sourceMap: null, plain: text, warnings: [error.message as string] }
        })
  if (config === null) {
    return { engine, source: plain === null ? source : { code: plain, sourceMap: null }, warnings }
  }
  const { file, compatibility, bundling } = config
  const all = [...builtInWarnings(compatibility, file), ...warnings]
  if (bundling.findsModules && !bundling.noBundle) {
    all.push(`${file}: "find_additional_modules" has no effect on the built-in engine`)
  }
  return { engine, source, compatibility, warnings: all }
}

/**
 * `deployed` holds the bindings of the version that this one replaces. If that has no classes,
 * `kept` may hold those of an earlier one. Throws UsageError.
 */
export function projectOf(
  plan: Plan,
  code: Code,
  deployed: Bindings = NO_BINDINGS,
  kept: Classes | null = null,
): Project {
  const { name, path, config, configError } = plan
  const { source, compatibility } = code
  // If the wrangler file is broken, the deploy must not silently drop the bindings that the
  // function has.
  if (configError !== undefined && hasBindings(deployed)) throw configError
  const classes = withData(deployed.workerd)
  if (source.workerd === undefined && classes.classes[0] !== undefined) {
    throw new UsageError(
      `the deployed class ${classes.classes[0].className} may have data, which the built-in engine cannot reach`,
      'Deploy a version on workerd that deletes the class first',
    )
  }
  const warnings = [...plan.warnings, ...code.warnings]
  const blobs = [...(plan.assetFiles?.blobs ?? [])]
  const kv = Object.entries(config?.kv ?? {}).map(([key, id]) => [key, id ?? `${name}-${key}`])
  const unavailable = config?.unavailable ?? []
  const exports = source.workerd?.exports
  const workerd =
    exports &&
    (kept === null
      ? workerdBindingsOf(config, classes, exports, warnings)
      : resumedBindingsOf(config, kept, exports, warnings))
  const hasDatabase = Object.values(workerd?.env ?? {}).some(({ type }) => type === 'd1')
  const bindings: Bindings = {
    vars: config?.vars ?? {},
    kv: Object.fromEntries(kv),
    assets: assetsOf(plan, blobs),
    ...(compatibility && { compatibility }),
    ...(unavailable.length > 0 && { unavailable: Object.fromEntries(unavailable) }),
    ...(workerd && { workerd }),
    ...(hasDatabase && !config?.isPlacementOff && { mayMove: true }),
  }
  const stored = fitsInRecord(code)
    ? { code: source.code, bundle: null, bindings }
    : { code: '', bundle: addBlob(blobs, packSource(source)), bindings }
  return { name, path, config, source, stored, blobs, warnings }
}

function hasBindings({ vars, kv, assets, workerd }: Bindings): boolean {
  const names = Object.keys({ ...vars, ...kv, ...workerd?.env })
  return names.length > 0 || assets !== null || isStateful(workerd)
}

/**
 * A small single module that needs no bundling goes into the function's record as it is, where the
 * dashboard can show it.
 */
function fitsInRecord({ source, compatibility }: Code): boolean {
  return (
    compatibility === undefined &&
    source.sourceMap === null &&
    Buffer.byteLength(source.code) <= CODE_BYTES_MAX &&
    encodeJson(source.code).length <= ESCAPED_CODE_BYTES_MAX
  )
}

function assetsOf({ config, assetFiles, job }: Plan, blobs: Upload[]): Assets | null {
  if (!config?.assets || assetFiles === null) return null
  const { directory: _, ...options } = config.assets
  const manifest = addBlob(blobs, encodeJson(assetFiles.manifest))
  return { ...options, manifest, ...(job === null && { binding: 'ASSETS' }) }
}

function workerdBindingsOf(
  config: Config | null,
  deployed: Classes,
  exports: readonly string[],
  warnings: Text[],
): WorkerdBindings {
  const { env = [], consumers = [], workflows = [] } = config?.workerd ?? {}
  const lifecycle = config?.workerd ?? { migrations: [], classExports: [] }
  const bound = env.flatMap(([, one]) => (one.type === 'durable-object' ? one.className : []))
  const classes = nextClasses(deployed, lifecycle, bound, warnings)
  const bindings = { env: Object.fromEntries(env), ...classes, consumers, workflows }
  checkExports(bindings, exports)
  if (!exports.includes(SERVER_CLASS)) return bindings
  const server = { className: SERVER_CLASS, storageKey: SERVER_CLASS, hasSql: true }
  return { ...bindings, classes: [...bindings.classes, server] }
}

/**
 * Like `workerdBindingsOf`, continuing with the classes of a removed function of this name. If the
 * migrations do not fit those, this is another project, and it starts afresh.
 */
function resumedBindingsOf(
  config: Config | null,
  kept: Classes,
  exports: readonly string[],
  warnings: Text[],
): WorkerdBindings {
  const count = warnings.length
  try {
    return workerdBindingsOf(config, kept, exports, warnings)
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    warnings.length = count
    const fresh = workerdBindingsOf(config, NO_CLASSES, exports, warnings)
    return { ...fresh, ...besideKept(fresh, kept, warnings) }
  }
}

function checkExports(
  { env, classes, workflows }: WorkerdBindings,
  exports: readonly string[],
): void {
  const check = (what: string, name: string, hint: string | null = null): void => {
    if (exports.includes(name)) return
    const found =
      exports.length === 0 ? 'has no named exports' : `exports only ${exports.join(', ')}`
    throw new UsageError(`the main module must export the ${what} ${name}, but ${found}`, hint)
  }
  for (const { className } of classes) check('Durable Object class', className, HOW_TO_END_A_CLASS)
  for (const { className } of workflows) check('Workflow class', className)
  for (const one of Object.values(env)) {
    if (one.type !== 'service' || one.service !== null || one.entrypoint === null) continue
    check('entrypoint', one.entrypoint)
  }
}

function addBlob(blobs: Upload[], bytes: Uint8Array): BlobId {
  const id = idOfBlob(bytes)
  blobs.push({ ...id, bytes: () => bytes })
  return id
}
