/** Recognises a Pages project or a static site that no wrangler file describes. */

import { existsSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { UsageError } from '../../../../base/command-error.ts'
import { ownerOf } from '../../../../base/file-owner.ts'
import { advice, onCluster } from '../../../../base/pure/advice.ts'
import { pastable } from '../../../../options/data-flag.ts'
import { sourceText } from '../project-text.ts'
import { packageIn, type Translation } from '../translation.ts'
import { hasWranglerFile, isFolder, type Touch } from '../wrangler-file.ts'
import { handlersIn } from './pages-functions.ts'

/** The usual outputs of a build, in the order of preference. */
const BUILT = `.vercel/output/static .svelte-kit/cloudflare .output/public dist build/client build
  out _site`.split(/\s+/)
export const USUAL_OUTPUTS = [...BUILT, '.', 'public', 'static']
const BUNDLER = /\b(vite|parcel|react-scripts|vue-cli-service|ng|rsbuild) build\b/
/** A browser cannot run these scripts, unless the page brings Babel along. */
const UNBUILT_PAGE =
  /<script(?![^<>]*babel)[^<>]*\ssrc=["']?[\w./-]+\.(tsx?|jsx)["'\s>]|="%PUBLIC_URL%/
const BINDING_FLAGS = { kv: 'kv_namespaces', d1: 'd1_databases', r2: 'r2_buckets' }

export async function pagesProjectAt(path: string, touch: Touch): Promise<Translation | null> {
  const root = resolve(path)
  const script = pagesScriptIn(root, touch)
  const output = outputIn(root, script, touch)
  const worker = join(output ?? root, '_worker.js')
  touch(worker)
  const hasCode = existsSync(worker) || (await hasHandlers(root, touch))
  if (!hasCode && (script === '' || output === null)) return null
  if (output === null ? 'build' in scriptsIn(root, touch) : isUnbuilt(output, touch))
    throw new UnbuiltError(path, root, root)
  return pagesProject(
    existsSync(worker) && output === root ? projectAround(root, touch) : root,
    output,
    touch,
  )
}

/**
 * Recognises the output folder of a Pages project, which is deployed with the project's functions,
 * as with `wrangler pages deploy dist`.
 */
export async function pagesOutputAt(path: string, touch: Touch): Promise<Translation | null> {
  const output = resolve(path)
  const root = projectAround(output, touch)
  if (root === output || isUnbuilt(output, touch)) return null
  const isOutput = looksLikeSite(output) || USUAL_OUTPUTS.includes(relative(root, output))
  return isOutput && (await hasHandlers(root, touch)) ? pagesProject(root, output, touch) : null
}

function pagesProject(root: string, output: string | null, touch: Touch): Translation {
  const site = { output, functions: join(root, 'functions') }
  return { recognised: 'a Pages project', root, keys: keysIn(pagesScriptIn(root, touch)), site }
}

function looksLikeSite(folder: string): boolean {
  return ['index.html', '_worker.js', '_routes.json'].some((one) => existsSync(join(folder, one)))
}

export function staticSiteAt(path: string, touch: Touch): Translation | null {
  const root = resolve(path)
  touch(join(root, 'index.html'))
  const hasPage = (folder: string): boolean => existsSync(join(folder, 'index.html'))
  const builtIn = (folder: string): string | undefined =>
    BUILT.find((one) => hasPage(join(folder, one)))
  const isSource = hasPage(root)
    ? isUnbuilt(root, touch)
    : 'build' in scriptsIn(root, touch) && (builtIn(root) || isUnbuilt(join(root, 'public'), touch))
  if (isSource) {
    const project = projectAround(root, touch)
    const usual = /react-scripts/.test(`${scriptsIn(project, touch).build}`) ? 'build' : 'dist'
    const output = configuredOutput(project) ?? builtIn(project) ?? usual
    throw new UnbuiltError(path, project, resolve(project, output))
  }
  if (!hasPage(root)) return null
  return { recognised: 'a static site', root, keys: {}, site: { output: root, functions: null } }
}

/** Returns the project of which this absolute path is the output, or else the path itself. */
export function projectAround(folder: string, touch: Touch): string {
  // Another user's code in a shared folder such as /tmp is ignored.
  const owners = [process.getuid?.(), ownerOf(folder)]
  for (let above = dirname(folder); above !== dirname(above); above = dirname(above)) {
    const marks = ['functions', 'package.json'].filter((one) => existsSync(join(above, one)))
    if (marks.length === 0 && !hasWranglerFile(above, touch)) continue
    const isOwn = ['.', ...marks].every((one) => owners.includes(ownerOf(join(above, one))))
    const isMeant = above === resolve() && !existsSync(join(folder, 'package.json'))
    return isOwn && (isMeant || USUAL_OUTPUTS.includes(relative(above, folder))) ? above : folder
  }
  return folder
}

async function hasHandlers(root: string, touch: Touch): Promise<boolean> {
  const folder = join(root, 'functions')
  touch(folder)
  return isFolder(folder) && (await handlersIn(folder, touch)).length > 0
}

/**
 * Returns the folder of static files. A project with only functions gets null, because its own
 * folder must not be published.
 */
function outputIn(root: string, script: string, touch: Touch): string | null {
  const named = /^wrangler\S* pages \w+ +["']?([\w.][\w./-]*)/m.exec(script)?.[1]
  if (named !== undefined) return resolve(root, named)
  if (existsSync(join(root, '_worker.js'))) return root
  const folders = USUAL_OUTPUTS.map((one) => join(root, one))
  for (const folder of folders) touch(folder)
  const bare = 'build' in scriptsIn(root, touch) ? 'build/client' : 'public'
  return folders.find(looksLikeSite) ?? [join(root, bare)].find(isFolder) ?? null
}

function scriptsIn(root: string, touch: Touch): Record<string, unknown> {
  return Object(packageIn(root, touch).values.scripts)
}

/** Returns the package's calls of `wrangler pages`, one on each line, with a deploy first. */
function pagesScriptIn(root: string, touch: Touch): string {
  const text = Object.values(scriptsIn(root, touch)).join('\n')
  return ['deploy', 'publish', 'dev']
    .flatMap((action) => text.match(`wrangler\\S* pages ${action}\\b[^&|;\\n]*`) ?? [])
    .join('\n')
}

/** Without a wrangler file, only the flags of `wrangler pages dev` tell what the code needs. */
function keysIn(script: string): Translation['keys'] {
  const valuesOf = (flag: string): string[] =>
    [...script.matchAll(new RegExp(` --${flag}[ =]["']?(\\w[\\w-]*)`, 'g'))].map(
      ([, value]) => value as string,
    )
  const bindings = Object.entries(BINDING_FLAGS).map(([flag, key]) => [
    key,
    valuesOf(flag).map((binding) => ({ binding })),
  ])
  return {
    ...Object.fromEntries(bindings),
    compatibility_date: valuesOf('compatibility-date')[0],
    compatibility_flags: valuesOf('compatibility-flags?'),
  }
}

function isUnbuilt(folder: string, touch: Touch): boolean {
  const page = join(folder, 'index.html')
  if (BUNDLER.test(`${scriptsIn(folder, touch).build}`)) return true
  return existsSync(page) && UNBUILT_PAGE.test(sourceText(page))
}

function configuredOutput(project: string): string | undefined {
  const file = ['ts', 'js', 'mts', 'mjs']
    .map((extension) => join(project, `vite.config.${extension}`))
    .find((path) => existsSync(path))
  return file && /\boutDir:\s*["']([^"']+)/.exec(sourceText(file))?.[1]
}

/** The sources of a site were given in place of the result of its build. */
export class UnbuiltError extends UsageError {
  readonly #project: string
  readonly #result: string

  constructor(path: string, project: string, result: string) {
    super(`${path} must hold a built site, but holds its sources`)
    this.#project = project
    this.#result = result
  }

  /** Adds the advice to build, and to repeat `command`, such as `dev` or `deploy shop`. */
  advising(command: string): UsageError {
    const shown = (folder: string): string => pastable(relative('', folder) || '.')
    const prefix = this.#project === resolve() ? '' : ` --prefix ${shown(this.#project)}`
    const steps = advice`npm run build${prefix} && ${onCluster(`${command} ${shown(this.#result)}`)}`
    return new UsageError(this.message, advice`Build it, and name the result: ${steps}`)
  }
}
