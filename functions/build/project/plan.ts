/**
 * The first step of a build, which is the same for both engines: it reads and checks the project,
 * and runs its build command. It needs no cluster.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { CommandError, UsageError } from '../../../base/command-error.ts'
import { ownerOf } from '../../../base/file-owner.ts'
import { encodeJson } from '../../../base/json.ts'
import { advice, onCluster } from '../../../base/pure/advice.ts'
import { checkName } from '../names.ts'
import { serverInProject } from '../servers/recognise.ts'
import { type AssetFiles, assetFilesIn } from './asset-files.ts'
import { type Job, mainModule } from './compile.ts'
import { bindingNamesOf, type Config } from './config.ts'
import { checkCron } from './cron.ts'
import { type Entry, type EntryRequest, entryOf, namesModule } from './entry.ts'
import { UnbuiltError } from './site/find-site.ts'
import { importsOf } from './site/pages-imports.ts'
import { sitePlanOf } from './site/site.ts'
import { realPathsOf } from './withheld-files.ts'
import { productsOf } from './workerd-config.ts'
import { isFolder, type Touch } from './wrangler-file.ts'

export interface BuildRequest extends EntryRequest {
  /** The file from which the command takes its topic. It is never published. */
  readonly topicFile?: string | null
}

export interface Plan extends Omit<Entry, 'main' | 'mainText'> {
  readonly name: string
  readonly path: string
  /** Null for a project that has only assets. */
  readonly job: Job | null
  readonly assetFiles: AssetFiles | null
  /** The products for which the project needs workerd. */
  readonly workerdProducts: readonly string[]
}

const VARS_BYTES_MAX = 256 * 1024

/** Throws CommandError. */
export async function planOf(request: BuildRequest): Promise<Plan> {
  const { path, mode, touch } = request
  const { main, mainText, ...entry } = await entryOf(request).catch((error) => {
    const command = mode === 'development' ? 'dev' : `deploy ${request.name ?? ''}`.trim()
    throw error instanceof UnbuiltError ? error.advising(command) : error
  })
  const { config } = entry
  const name = nameOf(request, entry)
  checkName(name)
  if (config !== null) checkBindings(config)
  for (const cron of config?.crons ?? []) await checkCron(cron, 'triggers.crons')
  if (config?.build) runBuildCommand(config.build, touch)
  const options = config?.bundling ?? { root: resolve(), rules: [], esbuild: {} }
  const moduleAt = (file: string): Job['main'] =>
    mainText === undefined ? mainModule(file, touch) : { path: file, text: mainText }
  const job = main === null ? null : { main: moduleAt(main), options, mode, touch }
  const topicFile = realPathsOf([request.topicFile])[0] ?? null
  const assetFiles = config?.assets
    ? await workerAssets(config.assets.directory, job, topicFile, touch)
    : null
  const ofSite = { ...request, name, serverCode: entry.serverCode ?? [] }
  const site = config && entry.site && (await sitePlanOf(entry.site, config, ofSite))
  if (site) checkBindings(site.config)
  const warnings = [entry, config, assetFiles, site].flatMap((one) => one?.warnings ?? [])
  const workerdProducts = config === null ? [] : productsOf(config.workerd)
  const found = job && config && !entry.recognised ? await serverInProject(job) : null
  if ((found ?? entry).server?.isAlsoModule === false) workerdProducts.push('a server')
  return { ...entry, ...found, name, path, job, assetFiles, ...site, workerdProducts, warnings }
}

/** If the Worker's code lies among its assets, that is left out. */
async function workerAssets(
  directory: string,
  job: Job | null,
  topicFile: string | null,
  touch: Touch,
): Promise<AssetFiles> {
  const [root] = realPathsOf([directory])
  const holdsCode = job !== null && realPathsOf([job.main.path])[0]?.startsWith(`${root}/`)
  const { modules = [], data = [] } = holdsCode ? await importsOf(job) : {}
  const withheld = {
    code: [],
    imported: [],
    ofServer: realPathsOf([...modules, ...data]),
    topicFile,
  }
  return assetFilesIn(directory, withheld, touch)
}

function nameOf(
  { path, name, mode }: BuildRequest,
  { config, configError, recognised }: Omit<Entry, 'main'>,
): string {
  const given = name ?? config?.name ?? null
  if (given !== null) return given
  if (mode === 'development' && (recognised || namesModule(path))) return 'dev'
  if (recognised)
    throw new UsageError(advice`${path} needs a name: ${onCluster(`deploy <name> ${path}`)}`)
  if (config !== null) throw new UsageError(`${config.file}: "name" is missing`)
  throw (
    configError ??
    new UsageError(advice`a module needs a name: ${onCluster(`deploy <name> ${path}`)}`)
  )
}

function checkBindings(config: Config): void {
  const { file, vars } = config
  const names = bindingNamesOf(config)
  const twice = names.find((name, at) => names.indexOf(name) !== at)
  if (twice) throw new UsageError(`${file}: two bindings have the name ${twice}`)
  if (encodeJson(vars).length > VARS_BYTES_MAX) {
    throw new UsageError(
      `${file}: "vars" must have at most ${VARS_BYTES_MAX} bytes, but has ${encodeJson(vars).length}`,
    )
  }
}

/** A shell searches these folders when no PATH is set. */
const PATH_DEFAULT = '/usr/local/bin:/usr/bin:/bin'

/**
 * Returns the PATH with the project's programs first, as `npm run` does. Build commands expect
 * that, because wrangler is started that way.
 */
function pathFor(cwd: string): string {
  // Another user's programs in a shared folder such as /tmp are ignored.
  const owners = [process.getuid?.(), ownerOf(cwd)]
  const folders: string[] = []
  for (let folder = cwd; ; folder = dirname(folder)) {
    const programs = join(folder, 'node_modules/.bin')
    if (existsSync(programs) && owners.includes(ownerOf(programs))) folders.push(programs)
    if (folder === dirname(folder))
      return [...folders, process.env.PATH ?? PATH_DEFAULT].join(delimiter)
  }
}

/**
 * Runs the project's build command. Its output goes to stderr, so that stdout holds only the result
 * of `--json`.
 */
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
    env: { ...process.env, PATH: pathFor(cwd) },
    shell: true,
    stdio: ['ignore', 2, 2],
  })
  if (status === 0) return
  const how = error?.message ?? `it ended with ${signal ?? `code ${status}`}`
  throw new CommandError('build', `"build.command" has failed: ${how}`)
}
