/** Pairs a main module with its wrangler file, when the command names only one of them. */

import { existsSync, realpathSync, statSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { CommandError, UsageError } from '../../../base/command-error.ts'
import { ownerOf } from '../../../base/file-owner.ts'
import { advice, onCluster, type Text } from '../../../base/pure/advice.ts'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'
import { serverInModule } from '../servers/recognise.ts'
import type { Server } from '../servers/server.ts'
import { bindingNamesOf, type Config, configIn, configOf } from './config.ts'
import { sourceText } from './project-text.ts'
import { type FolderRequest, recogniseFolder } from './recognise.ts'
import { pagesProjectAt, projectAround } from './site/find-site.ts'
import { nameOfFolder, type Site, type Translation } from './translation.ts'
import {
  hasWranglerFile,
  isFolder,
  Table,
  TEXT,
  type Touch,
  tableOf,
  WRANGLER_NAMES,
  wranglerFileIn,
} from './wrangler-file.ts'

export interface EntryRequest extends FolderRequest {
  /** A project folder, a wrangler file, or a main module. */
  readonly path: string
  readonly environment: string | null
}

export interface Entry {
  /** Null for a module without a wrangler file. */
  readonly config: Config | null
  /** Null for a project that has only assets. */
  readonly main: string | null
  /** The text of `main`, if that is generated. */
  readonly mainText?: string
  /** What the input is, if it was translated into a Workers project. */
  readonly recognised?: string
  /** For a static site or a Pages project, the files in these folders complete `config`. */
  readonly site?: Site
  readonly serverCode?: Translation['serverCode']
  /** Whether `config.name` comes from a package or a folder. */
  readonly isNameDerived?: boolean
  readonly server?: Server
  readonly warnings: readonly Text[]
  /** Why the wrangler file above a module cannot be used. */
  readonly configError?: CommandError
}

const USUAL_MAINS = ['src/index', 'src/worker', 'worker/index', 'index', 'worker'].flatMap((stem) =>
  ['ts', 'tsx', 'js', 'mjs'].map((extension) => `${stem}.${extension}`),
)
/** Cloudflare's newer tools take this program in place of a wrangler file. It is never run here. */
const UNREAD_CONFIG = 'cloudflare.config.ts'
const ADD_A_WRANGLER_FILE = `Put the name, the main module and the bindings into a wrangler.jsonc. A project that uses Cloudflare's Vite plugin needs version 1 of it`
const ENV_NEEDS_A_FILE = '--env is for a project with a wrangler file'
const NAME_THE_MODULE = advice`Set "main", or name the module: ${onCluster('deploy <name> <file>')}`

export function namesModule(path: string): boolean {
  return !/\.(jsonc?|toml)$/i.test(path) && !isFolder(path)
}

/** Throws UsageError. */
export async function entryOf(request: EntryRequest): Promise<Entry> {
  const { path, touch, mode, kind } = request
  const isBare = isFolder(path) && !hasWranglerFile(path, touch)
  if (kind && !isBare) throw new UsageError('--kind is for a folder without a wrangler file')
  if (namesModule(path)) {
    const entry = moduleEntry(request)
    const translation = entry.config === null ? await serverInModule(path, touch, mode) : null
    const found = translation === null ? entry : translatedEntry(request, translation)
    const unread = entry.config === null ? fileAbove(path, [UNREAD_CONFIG], touch) : null
    return unread ? { ...found, warnings: [unreadWarning(unread), ...found.warnings] } : found
  }
  if (!isBare) return projectEntry(request)
  const around = kind === 'server' ? null : await pagesEntryAround(request)
  if (around !== null) return around
  const unread = unreadConfigAround(path, touch)
  if (unread !== null && !kind)
    throw new UsageError(
      `${path} needs a wrangler file, but its project has only ${UNREAD_CONFIG}, which raft-p2p does not read`,
      `${ADD_A_WRANGLER_FILE}. To deploy the folder without that Worker, add --kind site or --kind server`,
    )
  const translation = await recogniseFolder(request)
  if (translation === null) return projectEntry(request)
  const entry = translatedEntry(request, translation)
  return unread ? { ...entry, warnings: [unreadWarning(unread), ...entry.warnings] } : entry
}

/** Such a file may put a Worker in front of the folder's files, as for a login. */
function unreadConfigAround(path: string, touch: Touch): string | null {
  for (const folder of [resolve(path), projectAround(resolve(path), touch)]) {
    const file = join(folder, UNREAD_CONFIG)
    touch(file)
    if (existsSync(file) && !hasWranglerFile(folder, touch)) return relative('', file)
  }
  return null
}

function unreadWarning(file: string): string {
  return `the app gets no bindings or settings from ${file}, because raft-p2p reads only wrangler files`
}

/**
 * If the path is the output folder of a Pages project that has a wrangler file, returns the entry
 * of that project.
 */
async function pagesEntryAround(request: EntryRequest): Promise<Entry | null> {
  const { path, touch } = request
  const root = relative('', projectAround(resolve(path), touch)) || '.'
  if (!hasWranglerFile(root, touch)) return null
  const { values } = tableOf(wranglerFileIn(root, touch))
  if ('main' in values || 'assets' in values) return null
  if (!('pages_build_output_dir' in values || (await pagesProjectAt(root, touch)))) return null
  const entry = await projectEntry({ ...request, path: root })
  return entry.site?.output === resolve(path) ? entry : null
}

function translatedEntry(
  { path, name, environment, touch }: EntryRequest,
  { root, keys, warnings = [], ...rest }: Translation,
): Entry {
  if (environment !== null) throw new UsageError(ENV_NEEDS_A_FILE)
  const table = new Table(path, '', { name: nameOfFolder(root, touch), ...keys })
  const config = configIn(table, resolve(root), name)
  return { ...rest, config, main: config.main, isNameDerived: true, warnings }
}

async function projectEntry(request: EntryRequest): Promise<Entry> {
  const { path, name, environment, mode, touch } = request
  const file = isFolder(path) ? wranglerFileIn(path, touch) : path
  touch(file)
  const config = configOf(file, environment, name, mode)
  if (config.main !== null) return { config, main: config.main, warnings: [] }
  const { root } = config.bundling
  if (config.pagesOutput !== null) {
    const functions = resolve(isFolder(path) ? path : root, 'functions')
    return { config, main: null, site: { output: config.pagesOutput, functions }, warnings: [] }
  }
  const scripted = isFolder(path) ? mainInScripts(root, touch) : null
  if (scripted !== null) {
    const warning = `${file} has no "main": using ${scripted}, which package.json gives to wrangler`
    return { config, main: resolve(root, scripted), warnings: [warning] }
  }
  if (config.assets === null) {
    // The file of an older Pages project has only the bindings for `wrangler pages dev`.
    const site = (await pagesProjectAt(root, touch))?.site
    if (site === undefined) throw new UsageError(`${file}: "main" is missing`, NAME_THE_MODULE)
    const named = { ...config, name: config.name ?? nameOfFolder(root, touch) }
    return { config: named, main: null, site, isNameDerived: config.name === null, warnings: [] }
  }
  const likely = USUAL_MAINS.find((one) => looksLikeWorker(join(root, one)))
  const expectsCode = likely || config.assets.runWorkerFirst || bindingNamesOf(config).length > 0
  const warning = advice`${file} has no "main", so the assets are deployed without ${likely ?? 'any code'}. ${NAME_THE_MODULE}`
  return { config, main: null, warnings: expectsCode ? [warning] : [] }
}

/**
 * A module uses the nearest wrangler file, as with `wrangler deploy FILE`. If that file names
 * another main module or is unusable, the module is deployed without it, with a warning: a small
 * function may lie in the folder of an unrelated project. With `--env`, the user clearly means the
 * file.
 */
function moduleEntry({ path: main, name, environment, touch }: EntryRequest): Entry {
  const file = fileAbove(main, WRANGLER_NAMES, touch)
  if (file === null) {
    if (environment !== null) throw new UsageError(ENV_NEEDS_A_FILE)
    return { config: null, main, warnings: [] }
  }
  const alone = (reason: string): Entry => {
    const warning = `${main} gets no bindings or settings from ${reason}`
    return { config: null, main, warnings: [warning] }
  }
  try {
    const config = configOf(file, environment, name)
    if (config.pagesOutput !== null) throw new UsageError(`${file} is for a Pages project`)
    const isOwn = config.main === null || realPathOf(config.main) === realPathOf(main)
    if (isOwn || environment !== null) return { config, main, warnings: [] }
    return alone(`${file}, whose "main" is another module`)
  } catch (error) {
    if (environment !== null || !(error instanceof CommandError)) throw error
    return { ...alone(`its wrangler file: ${error.message}`), configError: error }
  }
}

/** Searches from the module's folder up to the root of its package or repository. */
function fileAbove(main: string, names: readonly string[], touch: Touch): string | null {
  if (/^\/(dev\/(stdin|fd)|proc)\b/.test(main)) return null
  // A wrangler file can run a build command, so another user's file in a shared folder such as /tmp
  // is ignored.
  const owners = [process.getuid?.(), ownerOf(main)]
  for (let folder = dirname(resolve(main)); ; folder = dirname(folder)) {
    const paths = names.map((name) => join(folder, name))
    for (const path of paths) touch(path)
    const found = paths.find((path) => existsSync(path) && owners.includes(ownerOf(path)))
    if (found !== undefined) return relative('', found)
    const isRoot = ['package.json', '.git'].some((name) => existsSync(join(folder, name)))
    if (isRoot || folder === dirname(folder)) return null
  }
}

/**
 * Returns the module in a script such as `wrangler deploy --minify src/index.ts`, if the scripts
 * agree on one.
 */
function mainInScripts(root: string, touch: Touch): string | null {
  const file = join(root, 'package.json')
  touch(file)
  let scripts: string[]
  try {
    scripts = Object.values(tableOf(file).table('scripts').all(TEXT))
  } catch {
    // The file is only a clue, so it may be missing or broken.
    return null
  }
  // A script that changes the folder, the configuration or the name is about another Worker.
  const own = scripts
    .filter((one) => !/(^|\s)(cd|-c|--config|--cwd|--name)[\s=]/.test(one))
    .join('\n')
  const calls =
    own.match(/\bwrangler (deploy|publish)\b[^&|;\n]*/g) ?? own.match(/\bwrangler dev\b[^&|;\n]*/g)
  const mains = new Set(
    calls?.map((call) => /\s["']?([\w./][\w./-]*\.[cm]?[jt]sx?)\b/i.exec(call)?.[1]),
  )
  return mains.size === 1 ? ([...mains][0] ?? null) : null
}

function looksLikeWorker(path: string): boolean {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (!stat?.isFile() || stat.size > INPUT_BYTES_MAX.module) return false
  const text = sourceText(path)
  return /\bexport\s+default\b|\baddEventListener\(\s*['"]fetch/.test(text)
}

function realPathOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : resolve(path)
}
