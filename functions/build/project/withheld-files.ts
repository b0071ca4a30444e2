/** The reasons for which a file of a site, or an asset of a Worker, is not published. */

import { lstatSync, realpathSync } from 'node:fs'
import { basename, dirname, join, parse, relative } from 'node:path'
import { sourceText } from './project-text.ts'
import { type Secret, secretByName, secretInBytes, secretInFile } from './secret-files.ts'

export interface Withheld {
  /** The real paths of the server's files and folders. */
  readonly code: readonly string[]
  /** The real paths of the modules that the functions of Pages import. A page may load them too. */
  readonly imported: readonly string[]
  /** The real paths of the modules of the project's server or Worker, its main module included. */
  readonly ofServer: readonly string[]
  /** The real path of the file from which the command takes its topic. */
  readonly topicFile: string | null
}

const SERVER_CODE: Secret = { what: 'server code', certainty: 'certain' }
/** A server may import a file that visitors are to get too, so its exact name publishes it. */
const SERVER_DATA: Secret = { what: 'data that the server imports', certainty: 'likely' }
const PROBABLY_SERVER: Secret = { what: 'probably server code', certainty: 'possible' }
const SCRIPT = /\.m?js$/i
/** These files are left out by convention, so they cause no warning. */
export const EXPECTED =
  /^(_worker\.js|_routes\.json|_headers|_redirects|\.assetsignore)$|\.DS_Store$/
const OF_THE_PROJECT =
  /(^|\/)(node_modules|wrangler(\.[^/]+)?\.(toml|jsonc?)|cloudflare\.config\.ts)$|^(package(-lock)?\.json|netlify)$/i
/** Only a statement at the start of a line counts, because a bundle may hold such text too. */
const OF_A_SERVER =
  /^(\w.{0,80})?((require\(|from )["'](node:)?(https?|express|koa|fastify)["']|\b(Deno|Bun)\.serve\()/m

export function isModule(path: string): boolean {
  return /\.[cm]?[jt]sx?$/.test(path)
}

/** Returns the real paths of those files that exist. */
export function realPathsOf(paths: readonly (string | null | undefined)[]): string[] {
  return paths.flatMap((path) => {
    try {
      return path ? realpathSync(path) : []
    } catch {
      // The file is missing, or is a pipe.
      return []
    }
  })
}

/** Reads the file. A symbolic link is also judged by the name of its target. */
export function reasonsIn(path: string, root: string): Secret[] {
  const paths = lstatSync(path).isSymbolicLink() ? [path, realpathSync(path)] : [path]
  return paths
    .flatMap((one) => [secretInFile(one) ?? [], looksLikeServer(one, root) ? PROBABLY_SERVER : []])
    .flat()
}

/**
 * It reads no file. A symbolic link is also judged by its target, and by the folders above that.
 */
export function reasonsAgainst(path: string, root: string, withheld: Withheld): Secret[] {
  const reasons = [reasonAt(path, root, withheld)]
  const target = realpathSync(path)
  const holds = (folder: string, inner: string): boolean =>
    relative(folder, inner).split('/')[0] !== '..'
  if (lstatSync(path).isSymbolicLink()) {
    for (let below = path; below !== root; below = dirname(below)) {
      if (holds(target, realpathSync(dirname(below))))
        reasons.push({ what: 'a link to a folder above it', certainty: 'certain' })
    }
    if (!holds(root, target))
      reasons.push({ what: 'a link out of the folder', certainty: 'possible' })
    for (let one = target; !holds(one, root); one = dirname(one))
      reasons.push(reasonAt(one, root, withheld))
  }
  return reasons.filter((one) => one !== null)
}

function reasonAt(path: string, root: string, { code, topicFile }: Withheld): Secret | null {
  const real = realpathSync(path)
  if (real === topicFile) return { what: 'a topic', certainty: 'certain' }
  if (code.includes(real)) return SERVER_CODE
  return secretByName(path) ?? reasonByName(relative(root, path))
}

/**
 * Judges a deployed asset, of which only the path and perhaps the bytes are known. `path` has no
 * leading slash.
 */
export function reasonAgainstAsset(path: string, bytes: Uint8Array | null): Secret | null {
  for (let one = path; one !== '.'; one = dirname(one)) {
    const reason = reasonByName(one)
    if (reason !== null) return reason
  }
  return bytes && secretInBytes(Buffer.from(bytes), path)
}

/** `path` is relative to the published folder. */
function reasonByName(path: string): Secret | null {
  const name = basename(path)
  if (/^_worker\.[cm]?[jt]s\b/i.test(name)) return SERVER_CODE
  if (name[0] === '.' && name !== '.well-known') return { what: 'hidden', certainty: 'possible' }
  if (/\.php$/i.test(name)) return PROBABLY_SERVER
  const isTooling = OF_THE_PROJECT.test(path)
  return isTooling ? { what: 'part of the project', certainty: 'possible' } : null
}

/** Finds a server that no script starts, and that was therefore not recognised as the project. */
function looksLikeServer(path: string, root: string): boolean {
  const isCandidate = /^((api|server|backend|src)\/)?[^/]+\.[cm]?[jt]s$/.test(relative(root, path))
  return isCandidate && OF_A_SERVER.test(sourceText(path))
}

/**
 * Returns the files to withhold because they belong to the server or the functions. A server also
 * reads files that it does not import. So the scripts and JSON files in the subfolders of its
 * modules are withheld too, unless a page loads them.
 */
export function serverFilesAmong(
  names: readonly string[],
  root: string,
  { imported, ofServer }: Withheld,
): Map<string, Secret> {
  const paths = names.map((name) => `/${name}`)
  const among = (modules: readonly string[]): string[] =>
    modules.length === 0
      ? []
      : paths.filter((one) => modules.includes(realpathSync(join(root, one))))
  const own = among(ofServer)
  const folders = own
    .map((one) => one.slice(0, one.lastIndexOf('/') + 1))
    .filter((one) => one !== '/')
  const beside = paths.filter(
    (one) => /\.([cm]?[jt]s|json)$/i.test(one) && folders.some((folder) => one.startsWith(folder)),
  )
  const ofPages = among(imported)
  const scripts = paths.filter((one) => SCRIPT.test(one) && !ofPages.includes(one))
  const pages = paths.filter((one) => /\.html?$/i.test(one))
  // Only what a page loads counts as public. A script that no page loads may be a tool of the
  // server, and so may the modules that it names.
  const loaded = own.length === 0 ? new Set() : namedFrom(pages, paths, root)
  const named = ofPages.length === 0 ? new Set() : namedFrom([...pages, ...scripts], ofPages, root)
  const withheld = (all: readonly string[], kept: ReadonlySet<unknown>, reason: Secret) =>
    all.filter((one) => !kept.has(one)).map((one) => [one.slice(1), reason] as const)
  return new Map([
    ...withheld(beside, loaded, PROBABLY_SERVER),
    ...withheld(own, loaded, SERVER_CODE),
    ...withheld(
      own.filter((one) => !isModule(one)),
      loaded,
      SERVER_DATA,
    ),
    ...withheld(ofPages, named, SERVER_CODE),
  ])
}

/** Returns those of the paths that one of the first files names, directly or by way of a script. */
function namedFrom(first: readonly string[], paths: readonly string[], root: string): Set<string> {
  const unnamed = new Set(paths)
  const named = new Set<string>()
  const unread = [...first]
  for (const path of unread) {
    if (unnamed.size === 0) break
    for (const [address] of sourceText(join(root, path)).matchAll(/[^\s"'`=<>()?#]+/g)) {
      const found = join(address[0] === '/' ? '/' : parse(path).dir, address)
      if (!unnamed.delete(found)) continue
      named.add(found)
      if (/\.([cm]?[jt]sx?|json)$/i.test(found)) unread.push(found)
    }
  }
  return named
}
