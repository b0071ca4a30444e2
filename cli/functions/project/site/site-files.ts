/** Decides which files of a site are published, and says which are not. */

import { lstatSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join, parse, relative } from 'node:path'
import { UsageError } from '../../../command.ts'
import { type AssetFiles, assetFilesIn } from '../asset-files.ts'
import { type Secret, secretAt } from '../secret-files.ts'
import type { Touch } from '../wrangler-file.ts'

export interface Withheld {
  /** The real paths of the server's files and folders. */
  readonly code: readonly string[]
  /** The real paths of the modules that the server imports. A page may load them too. */
  readonly imported: readonly string[]
  /** The real path of the file from which the command takes its topic. */
  readonly topicFile: string | null
}

const SERVER_CODE = { what: 'server code', isCertain: true }
/** These are no assets by convention, so nobody needs to be told. */
const EXPECTED = /^(_worker\.js|_routes\.json|_headers|_redirects|\.assetsignore)$|\.DS_Store$/
const OF_THE_PROJECT =
  /(^|\/)(node_modules|wrangler(\.[^/]+)?\.(toml|jsonc?))$|^(package(-lock)?\.json|netlify)$/i
/** Only a statement at the start of a line counts, because a bundle may hold such text too. */
const OF_A_SERVER =
  /^(\w.{0,80})?((require\(|from )["'](node:)?(https?|express|koa|fastify)["']|\b(Deno|Bun)\.serve\()/m
const NAMES_SHOWN_MAX = 20

/** Throws UsageError. */
export function siteFilesIn(folder: string, withheld: Withheld, touch: Touch): AssetFiles {
  const root = realpathSync(folder)
  const secret = secretAt(root)
  if (secret !== null) throw new UsageError(`${folder} must be a site, but is ${secret.what}`)
  const left = new Map<string, Secret>()
  const all = assetFilesIn(root, touch, (name, isWanted) => {
    if (EXPECTED.test(name)) return true
    const reasons = reasonsAgainst(join(root, name), root, withheld)
    const reason = reasons.find((one) => one.isCertain) ?? (isWanted ? undefined : reasons[0])
    if (reason !== undefined) left.set(name, reason)
    return reason !== undefined
  })
  const files = { ...all.manifest.files }
  for (const path of onlyForTheServer(Object.keys(files), root, withheld.imported)) {
    left.set(path.slice(1), SERVER_CODE)
    delete files[path]
  }
  const hashes = new Set(Object.values(files).map(({ hash }) => hash))
  return {
    manifest: { ...all.manifest, files },
    blobs: all.blobs.filter(({ hash }) => hashes.has(hash)),
    warnings: [...all.warnings, ...reportOf(left, folder)],
  }
}

/** A symbolic link is also judged by its target, and by the folders that lead there. */
function reasonsAgainst(path: string, root: string, withheld: Withheld): Secret[] {
  const reasons = [reasonAt(path, root, withheld)]
  const target = realpathSync(path)
  const holds = (folder: string, inner: string): boolean =>
    relative(folder, inner).split('/')[0] !== '..'
  if (lstatSync(path).isSymbolicLink()) {
    for (let below = path; below !== root; below = dirname(below)) {
      if (holds(target, realpathSync(dirname(below))))
        reasons.push({ what: 'a link to a folder above it', isCertain: true })
    }
    if (!holds(root, target)) reasons.push({ what: 'a link out of the folder', isCertain: false })
    for (let one = target; !holds(one, root); one = dirname(one))
      reasons.push(reasonAt(one, root, withheld))
  }
  return reasons.filter((one) => one !== null)
}

function reasonAt(path: string, root: string, { code, topicFile }: Withheld): Secret | null {
  const [name, real] = [basename(path), realpathSync(path)]
  if (real === topicFile) return { what: 'a topic', isCertain: true }
  if (code.includes(real) || /^_worker\.[cm]?[jt]s\b/i.test(name)) return SERVER_CODE
  const secret = secretAt(path)
  if (secret !== null) return secret
  if (name[0] === '.' && name !== '.well-known') return { what: 'hidden', isCertain: false }
  if (looksLikeServer(path, root)) return { what: 'probably server code', isCertain: false }
  const isTooling = OF_THE_PROJECT.test(relative(root, path))
  return isTooling ? { what: 'part of the project', isCertain: false } : null
}

/** Finds a server that no script starts, and that was therefore not recognised as the project. */
function looksLikeServer(path: string, root: string): boolean {
  if (/\.php$/i.test(path)) return true
  const isCandidate = /^((api|server|backend|src)\/)?[^/]+\.[cm]?[jt]s$/.test(relative(root, path))
  return isCandidate && statSync(path).isFile() && OF_A_SERVER.test(readFileSync(path, 'utf8'))
}

/** Returns the server's modules that no published page or script names, directly or not. */
function onlyForTheServer(paths: string[], root: string, imported: readonly string[]): string[] {
  const unnamed = new Set(paths.filter((one) => imported.includes(realpathSync(join(root, one)))))
  const published = paths.filter((one) => /\.(html?|m?js)$/i.test(one) && !unnamed.has(one))
  for (const path of published) {
    if (unnamed.size === 0) break
    const text = readFileSync(join(root, path), 'utf8')
    for (const [address] of text.matchAll(/[^\s"'`=<>()?#]+/g)) {
      const named = join(address[0] === '/' ? '/' : parse(path).dir, address)
      if (unnamed.delete(named)) published.push(named)
    }
  }
  return [...unnamed]
}

function reportOf(left: ReadonlyMap<string, Secret>, folder: string): string[] {
  const ignoreFile = relative('', join(folder, '.assetsignore'))
  return [true, false].flatMap((isCertain) => {
    const all = [...left].filter(([, reason]) => reason.isCertain === isCertain)
    const names = all.slice(0, NAMES_SHOWN_MAX).map(([name, { what }]) => `${name} (${what})`)
    if (all.length > names.length) names.push(`and ${all.length - names.length} more`)
    const unless = isCertain ? '' : `, unless ${ignoreFile} has a line !NAME`
    return all.length === 0 ? [] : `left out${unless}: ${names.join(', ')}`
  })
}
