/** Builds a function from the path given to `deploy` or `dev`: a project folder, a wrangler file, or a main module. It needs no cluster. */
import { spawnSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { encodeJson } from '../../../base/json.ts'
import { type BlobId, idOfBlob } from '../../../functions/store/blobs.ts'
import {
  type Assets,
  CODE_BYTES_MAX,
  type FunctionRecord,
  NO_BINDINGS,
} from '../../../functions/store/record.ts'
import { packSource, type Source } from '../../../functions/store/source.ts'
import type { Upload } from '../../../functions/store/uploads.ts'
import { CommandError, UsageError } from '../../command.ts'
import { checkName } from '../names.ts'
import { assetFilesIn } from './asset-files.ts'
import { bundle, mainModule } from './bundle.ts'
import { type Config, configOf } from './config.ts'
import { checkCron } from './cron.ts'
import { type Touch, wranglerFileIn } from './wrangler-file.ts'

export interface BuildRequest {
  readonly path: string
  /** The function's name. Null uses the name in the wrangler file. */
  readonly name: string | null
  readonly environment: string | null
  readonly mode: 'production' | 'development'
  readonly touch: Touch
}

export interface Project {
  readonly name: string
  readonly path: string
  /** Null for a module without a wrangler file. */
  readonly config: Config | null
  readonly source: Source
  readonly stored: Pick<FunctionRecord, 'code' | 'bundle' | 'bindings'>
  readonly blobs: readonly Upload[]
  readonly warnings: readonly string[]
}

const VARS_BYTES_MAX = 256 * 1024
/**
 * The limit on code that is stored inside the function's record, after JSON escaping. The record, with its secrets, must fit into a value of 1 MiB.
 */
const ESCAPED_CODE_BYTES_MAX = 980_000
const ASSETS_ONLY: Source = {
  code: 'export default { fetch: (request, env) => env.ASSETS.fetch(request) }',
  sourceMap: null,
}

export function hasWranglerFile(path: string): boolean {
  return /\.(jsonc?|toml)$/.test(path) || isFolder(path)
}

/** Throws CommandError. */
export async function buildProject(request: BuildRequest): Promise<Project> {
  const { path, mode, touch } = request
  if (!hasWranglerFile(path)) return buildModule(request)
  const file = isFolder(path) ? wranglerFileIn(path, touch) : path
  touch(file)
  const config = configOf(file, request.environment)
  const name = request.name ?? config.name
  if (name === null) throw new UsageError(`${file}: "name" is missing`)
  checkName(name)
  checkBindings(config, file)
  for (const cron of config.crons ?? []) await checkCron(cron, 'triggers.crons')
  if (config.build !== null) runBuildCommand(config.build, touch)
  const bundled =
    config.main === null
      ? null
      : await bundle(mainModule(config.main, touch), config.bundling, mode, touch)
  const source =
    bundled === null ? ASSETS_ONLY : { code: bundled.code, sourceMap: bundled.sourceMap }
  const blobs: Upload[] = []
  const warnings = [...config.warnings, ...(bundled?.warnings ?? [])]
  let assets: Assets | null = null
  if (config.assets !== null) {
    const { directory, ...options } = config.assets
    const files = assetFilesIn(directory, touch)
    blobs.push(...files.blobs)
    warnings.push(...files.warnings)
    const manifest = addBlob(blobs, encodeJson(files.manifest))
    assets = { ...options, manifest, ...(bundled === null && { binding: 'ASSETS' }) }
  }
  const kv = Object.entries(config.kv).map(([binding, id]) => [binding, id ?? `${name}-${binding}`])
  const bindings = {
    vars: config.vars,
    kv: Object.fromEntries(kv),
    assets,
    compatibility: config.compatibility,
  }
  const stored = { code: '', bundle: addBlob(blobs, packSource(source)), bindings }
  return { name, path, config, source, stored, blobs, warnings }
}

/**
 * Builds a module without a wrangler file. If it needs no bundling and is small enough, its text goes into the function's record as it is, so that
 * machines with raft-p2p 0.1.0 run it too.
 */
async function buildModule({
  path,
  name,
  environment,
  mode,
  touch,
}: BuildRequest): Promise<Project> {
  if (name === null) throw new UsageError(`a module needs a name: raft-p2p deploy <name> ${path}`)
  if (environment !== null) throw new UsageError('--env is for a project with a wrangler file')
  const options = { root: resolve(), rules: [], esbuild: {} }
  const main = mainModule(path, touch)
  const { plain, warnings, ...bundled } = await bundle(main, options, mode, touch).catch(
    (error) => {
      if (error.code !== 'no-bundler' || /\.[cm]?tsx?$/.test(path)) throw error
      return { code: '', sourceMap: null, plain: main.text, warnings: [error.message as string] }
    },
  )
  const source = plain === null ? bundled : { code: plain, sourceMap: null }
  const isInline =
    plain !== null &&
    Buffer.byteLength(plain) <= CODE_BYTES_MAX &&
    encodeJson(plain).length <= ESCAPED_CODE_BYTES_MAX
  const blobs: Upload[] = []
  const code = isInline
    ? { code: plain, bundle: null }
    : { code: '', bundle: addBlob(blobs, packSource(source)) }
  return {
    name,
    path,
    config: null,
    source,
    stored: { ...code, bindings: NO_BINDINGS },
    blobs,
    warnings,
  }
}

function addBlob(blobs: Upload[], bytes: Uint8Array): BlobId {
  const id = idOfBlob(bytes)
  blobs.push({ ...id, bytes: () => bytes })
  return id
}

function checkBindings({ vars, kv, assets }: Config, file: string): void {
  const names = [...Object.keys(vars), ...Object.keys(kv), assets?.binding]
  const twice = names.find((name, at) => names.indexOf(name) !== at)
  if (twice) throw new UsageError(`${file}: two bindings have the name ${twice}`)
  if (encodeJson(vars).length > VARS_BYTES_MAX) {
    throw new UsageError(
      `${file}: "vars" must have at most ${VARS_BYTES_MAX} bytes, but has ${encodeJson(vars).length}`,
    )
  }
}

/** Runs the project's build command. Its output goes to stderr, so that stdout holds only the result of `--json`. */
function runBuildCommand(
  { command, cwd, watched }: NonNullable<Config['build']>,
  touch: Touch,
): void {
  for (const folder of watched) {
    touch(folder)
    const names = isFolder(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : []
    for (const name of names) touch(join(folder, name))
  }
  const { status, signal, error } = spawnSync(command, {
    cwd,
    shell: true,
    stdio: ['ignore', 2, 2],
  })
  if (status === 0) return
  const how = error?.message ?? `it ended with ${signal ?? `code ${status}`}`
  throw new CommandError('build', `"build.command" has failed: ${how}`)
}

export function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
}
