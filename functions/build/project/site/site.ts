/** Completes the plan of a static site or a Pages project from the files in its folders. */

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import type { Plugin } from 'esbuild'
import { UsageError } from '../../../../base/command-error.ts'
import { idOfBlob } from '../../../store/blobs.ts'
import type { AssetFiles } from '../asset-files.ts'
import { assetFilesIn } from '../asset-files.ts'
import { type Job, mainModule } from '../compile.ts'
import type { Config } from '../config.ts'
import { checkPlatformFile } from '../foreign-guards.ts'
import { IgnoreList } from '../ignore-list.ts'
import { isPresent, projectText, refuseMisnamed } from '../project-text.ts'
import type { Site } from '../translation.ts'
import { realPathsOf } from '../withheld-files.ts'
import { hasWranglerFile, isFolder, type Touch, tableOf, WRANGLER_NAMES } from '../wrangler-file.ts'
import { projectAround, USUAL_OUTPUTS } from './find-site.ts'
import { handlersIn, includeOf, mainTextOf } from './pages-functions.ts'
import { importsOf, unboundWarnings } from './pages-imports.ts'
import { withPagesRules, workerFirstOf } from './pages-rules.ts'

interface SiteRequest extends Pick<Job, 'mode' | 'touch'> {
  readonly name: string
  readonly topicFile?: string | null
  readonly serverCode: readonly string[]
}

interface SitePlan {
  readonly config: Config
  readonly job: Job | null
  readonly assetFiles: AssetFiles
  readonly recognised: string
  readonly warnings: readonly string[]
}

interface Server {
  readonly what: string
  readonly job: Job
  /** The rules that apply without a `_routes.json`. */
  readonly included: readonly string[]
}

const NO_FILES: AssetFiles = {
  manifest: { files: {}, redirects: [], headers: [] },
  blobs: [],
  warnings: [],
}
const NOT_FOUND_PAGE = '/404.html'

/** Throws UsageError. */
export async function sitePlanOf(
  site: Site,
  given: Config,
  request: SiteRequest,
): Promise<SitePlan> {
  const { output, functions } = site
  const { touch, topicFile } = request
  const directory = output ?? given.bundling.root
  touch(directory)
  if (!isFolder(directory))
    throw new UsageError(`there is no folder ${relative('', directory)}`, 'Build the site first')
  if (output !== null) checkProject(output, touch)
  const server = functions === null ? null : await serverOf(directory, functions, given, request)
  const imports = server && (await importsOf(server.job))
  // In a static site, a folder `functions` with its own package is for another platform.
  const inner = join(directory, 'functions')
  const isServerCode = functions !== null || existsSync(join(inner, 'package.json'))
  const withheld = {
    code: realPathsOf([functions, isServerCode ? inner : null]),
    imported: imports?.modules ?? [],
    ofServer: realPathsOf(request.serverCode),
    topicFile: realPathsOf([topicFile])[0] ?? null,
  }
  let assetFiles = output === null ? NO_FILES : assetFilesIn(output, withheld, touch, true)
  const routes = join(directory, '_routes.json')
  touch(routes)
  const runWorkerFirst = server !== null && workerFirstOf(routes, server.included)
  if (functions !== null)
    assetFiles = { ...assetFiles, manifest: withPagesRules(assetFiles.manifest) }
  assetFiles = withFallback(assetFiles, runWorkerFirst)
  for (const [place, folder] of [...(imports?.folders ?? [])].sort())
    assetFiles = mounted(assetFiles, place, assetFilesIn(folder, withheld, touch, true))
  const { files } = assetFiles.manifest
  const isSinglePage = '/index.html' in files && !(NOT_FOUND_PAGE in files)
  const config: Config = {
    ...given,
    vars: { ...(server && pagesVariables(given, request.name)), ...given.vars },
    assets: {
      directory,
      runWorkerFirst,
      binding: 'ASSETS',
      htmlHandling: 'auto-trailing-slash',
      notFoundHandling: isSinglePage ? 'single-page-application' : '404-page',
      navigationPrefersAssets: true,
    },
  }
  const count = Object.keys(files).length
  const parts = [
    server?.what,
    output && `${count} ${count === 1 ? 'file' : 'files'} in ${relative('', output) || '.'}/`,
  ].filter(Boolean)
  const recognised = `${functions === null ? 'a static site' : 'a Pages project'} with ${parts.join(' and ')}`
  const warnings = [
    ...assetFiles.warnings,
    ...(output === null ? [] : checkGuardAround(output, Object.keys(files), touch)),
    ...(imports ? unboundWarnings(imports, config) : []),
  ]
  const job = server && imports && withPlugin(server.job, imports.plugin)
  return { config, job, assetFiles, recognised, warnings }
}

/**
 * Throws CommandError for a broken package.json or a misnamed wrangler file. These files tell a
 * site from a server or a Worker, whose folder must not be published.
 */
function checkProject(output: string, touch: Touch): void {
  const manifest = join(output, 'package.json')
  const isListed = new IgnoreList(output, touch).ignores('package.json')
  if (!isListed && isPresent(manifest) && projectText(manifest).trim() !== '') tableOf(manifest)
  for (const name of hasWranglerFile(output, touch) ? [] : WRANGLER_NAMES)
    refuseMisnamed(join(output, name))
}

/**
 * Checks netlify.toml, which lies in the project but protects files of its output. Throws
 * CommandError.
 */
function checkGuardAround(output: string, paths: readonly string[], touch: Touch): string[] {
  const project = USUAL_OUTPUTS.includes(basename(output))
    ? dirname(output)
    : projectAround(output, touch)
  const file = join(project, 'netlify.toml')
  return project !== output && isPresent(file) ? checkPlatformFile(file, paths) : []
}

function withPlugin({ options, ...job }: Job, plugin: Plugin): Job {
  return { ...job, options: { ...options, esbuild: { ...options.esbuild, plugins: [plugin] } } }
}

/** As in Pages, `_worker.js` takes the place of the folder `functions`. */
async function serverOf(
  output: string,
  functions: string,
  { bundling }: Config,
  { mode, touch }: SiteRequest,
): Promise<Server | null> {
  const worker = join(output, '_worker.js')
  for (const path of [worker, functions]) touch(path)
  if (existsSync(worker)) {
    const rules = [{ type: 'ESModule', globs: ['**/*.js', '**/*.mjs'] }] as const
    const [file, options] = isFolder(worker)
      ? [join(worker, 'index.js'), { ...bundling, rules, findsModules: true }]
      : [worker, bundling]
    const what = `_worker.js${isFolder(functions) ? ' (in place of functions/)' : ''}`
    return { what, job: { main: mainModule(file, touch), options, mode, touch }, included: ['/*'] }
  }
  const handlers = isFolder(functions) ? await handlersIn(functions, touch) : []
  if (handlers.length === 0) return null
  const main = { path: join(dirname(functions), '_pages-functions.js'), text: mainTextOf(handlers) }
  return {
    what: `${handlers.length} ${handlers.length === 1 ? 'handler' : 'handlers'} in functions/`,
    job: { main, options: bundling, mode, touch },
    included: handlers.map(includeOf),
  }
}

/**
 * A Worker gets every request that no asset matches. A Pages project must get only those of its
 * routes, so an empty 404 page is added to answer the rest.
 */
function withFallback(all: AssetFiles, routes: false | readonly string[]): AssetFiles {
  const { files } = all.manifest
  if (NOT_FOUND_PAGE in files) return all
  if ('/index.html' in files) {
    const unused = Object.keys(files).filter((path) => path.endsWith(NOT_FOUND_PAGE))
    const warning = `missing paths get /index.html and not ${unused[0]}, because there is no ${NOT_FOUND_PAGE}`
    return unused.length === 0 ? all : { ...all, warnings: [...all.warnings, warning] }
  }
  if (routes === false || routes.includes('/*')) return all
  const id = idOfBlob(new Uint8Array(0))
  const empty = { [NOT_FOUND_PAGE]: { ...id, contentType: null } }
  return { ...all, manifest: { ...all.manifest, files: { ...files, ...empty } } }
}

function mounted(all: AssetFiles, place: string, more: AssetFiles): AssetFiles {
  const added = Object.entries(more.manifest.files).map(([path, file]) => [place + path, file])
  return {
    manifest: { ...all.manifest, files: { ...all.manifest.files, ...Object.fromEntries(added) } },
    blobs: [...all.blobs, ...more.blobs],
    warnings: [...all.warnings, ...more.warnings],
  }
}

function pagesVariables({ bundling, hosts }: Config, name: string): Config['vars'] {
  const head = (flag: string): string | null => {
    const options = { cwd: bundling.root, encoding: 'utf8' } as const
    const { status, stdout } = spawnSync('git', ['rev-parse', flag, 'HEAD'], options)
    return status === 0 ? stdout.trim() : null
  }
  return {
    CF_PAGES: '1',
    CF_PAGES_BRANCH: head('--abbrev-ref') ?? 'local',
    CF_PAGES_COMMIT_SHA: head('--verify') ?? '0'.repeat(40),
    CF_PAGES_URL: hosts === null ? `http://${name}.localhost:7790` : `https://${hosts[0]}`,
  }
}
