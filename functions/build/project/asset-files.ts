/**
 * Reads a project's folder of static assets into blobs (the files' contents, named by hash) and a
 * manifest that maps each URL path to its blob.
 */

import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import { CommandError, UsageError } from '../../../base/command-error.ts'
import { assetTypeOf } from '../../../base/media-types.ts'
import type { AssetFile, Manifest } from '../../bindings/asset-manifest.ts'
import type { Upload } from '../../store/blob-files.ts'
import { idOfBlob } from '../../store/blobs.ts'
import { headerRules, redirectRules } from './asset-rules.ts'
import { checkForeignGuards, isForeignGuard } from './foreign-guards.ts'
import { IGNORE_FILE, IgnoreList } from './ignore-list.ts'
import { decidingText } from './project-text.ts'
import {
  lookalikeWarning,
  SEARCHED_BYTES_MAX,
  type Secret,
  secretByName,
  secretInFile,
} from './secret-files.ts'
import { isFolder, type Touch } from './wrangler-file.ts'

const MIB = 1024 * 1024
/** The limits on file size and file count are the same as Cloudflare's. */
const FILE_BYTES_MAX = 25 * MIB
const FILES_MAX = 20_000
/** Each start of a process on workerd copies all of a function's assets to its working folder. */
const TOTAL_BYTES_MAX = 1024 * MIB
/**
 * The search for secrets may leave files out, so a folder somewhat beyond the limits may still fit.
 * One that exceeds them by this factor is refused before any file is read.
 */
const HOPELESS_FACTOR = 2
const NAMES_SHOWN_MAX = 20
/** The archives that file-contents.ts cannot unpack. */
const UNSEARCHED = /\.(t?xz|t?bz2|t?zst|lz4|lzma|7z|rar)$/i
/**
 * Files that are not served, unless a `!` line in .assetsignore brings them back. Some of them hold
 * secrets, which wrangler would publish with `"directory": "."`.
 */
const NEVER_SERVED = [
  `/${IGNORE_FILE}`,
  '/_headers',
  '/_redirects',
  '.git',
  '.wrangler',
  '.dev.vars*',
  '.env',
  '.env.*',
]

export interface AssetFiles {
  readonly manifest: Manifest
  readonly blobs: readonly Upload[]
  readonly warnings: readonly string[]
}

/**
 * The rules by which a static site or a Pages project leaves files out. They replace NEVER_SERVED.
 */
export interface SiteRules {
  /** Whether a file is left out by convention, so that no warning is needed. */
  readonly isExpected: (name: string) => boolean
  /** Returns the reasons to leave a file or folder out, without reading it. */
  readonly reasonsAgainst: (name: string) => readonly Secret[]
  readonly reasonsIn: (name: string) => readonly Secret[]
  /** Takes the files that have passed the other rules, and returns those to leave out anyway. */
  readonly withheldOf: (names: readonly string[]) => ReadonlyMap<string, Secret>
}

/** Throws CommandError. */
export function assetFilesIn(directory: string, touch: Touch, site?: SiteRules): AssetFiles {
  touch(directory)
  if (!isFolder(directory)) {
    throw new UsageError(
      `"assets.directory": there is no folder ${directory}`,
      'Build the site first',
    )
  }
  const own = site ? null : secretByName(realpathSync(directory))
  if (own !== null)
    throw new UsageError(`"assets.directory" must hold assets, but ${directory} is ${own.what}`)
  const special = (name: string): [text: string, path: string] => {
    const path = join(directory, name)
    touch(path)
    return [decidingText(path), path]
  }
  const warnings: string[] = []
  const files: Record<string, AssetFile> = {}
  const blobs: Upload[] = []
  for (const name of publishedIn(directory, touch, warnings, site)) {
    const path = join(directory, name)
    if (/^_worker\.js($|\/)/.test(name) && !existsSync(join(directory, IGNORE_FILE))) {
      throw new UsageError(`${path} is server code: list _worker.js in ${IGNORE_FILE}`)
    }
    const id = idOfBlob(readFileSync(path))
    files[`/${name}`] = { ...id, contentType: assetTypeOf(name) }
    blobs.push({ ...id, isAsset: true, bytes: () => unchangedBytes(path, id.hash) })
  }
  // A site without a 404 page serves /index.html for missing paths anyway, so that rule is dropped.
  const [rules, rulesFile] = special('_redirects')
  const isSinglePage = site !== undefined && !('/404.html' in files)
  const needed = isSinglePage ? rules.replace(/^\/\*[ \t]+\/index\.html[ \t]+200\b!?/m, '') : rules
  const redirects = redirectRules(needed, rulesFile, Object.keys(files), warnings)
  const headers = headerRules(...special('_headers'), Object.keys(files), warnings)
  return { manifest: { files, redirects, headers }, blobs, warnings }
}

/** Returns the names of the files that are published. Throws CommandError. */
function publishedIn(
  directory: string,
  touch: Touch,
  warnings: string[],
  site?: SiteRules,
): string[] {
  const list = new IgnoreList(directory, touch, site ? [] : NEVER_SERVED)
  const left = new Map<string, Secret>()
  const lookalikes: string[] = []
  const isLeftOut = (name: string, listed: string, found: readonly (Secret | null)[]): boolean => {
    const path = join(directory, name)
    const reasons = found.filter((one) => one !== null)
    const weak = reasons.find(({ certainty }) => certainty === 'unlikely')
    const others = reasons.filter(({ certainty }) => certainty !== 'unlikely')
    const reason = site
      ? strongest(others.filter((one) => !list.asksFor(listed, one)))
      : reasonAgainstAsset(path, others[0], list.names(listed), warnings)
    if (reason !== undefined) left.set(name, reason)
    else if (weak && !list.names(listed)) lookalikes.push(lookalikeWarning(name, weak))
    return reason !== undefined
  }
  const guards: string[] = []
  const isIgnored = (name: string): boolean => {
    const path = join(directory, name)
    const listed = existsSync(path) && isFolder(path) ? `${name}/` : name
    if (list.ignores(name) || list.ignores(listed)) return true
    if (isForeignGuard(name)) guards.push(name)
    // A symbolic link may lead nowhere, or to itself.
    if (!existsSync(path) || site?.isExpected(name)) return true
    return isLeftOut(name, listed, site?.reasonsAgainst(name) ?? [secretByName(path)])
  }
  const all = walk(directory, '', isIgnored, touch)
  const unread = withinLimits(directory, all, HOPELESS_FACTOR, () => true)
  const kept = withinLimits(directory, unread, 1, (name) => {
    const reasons = site?.reasonsIn(name) ?? [secretInFile(join(directory, name))]
    return !isLeftOut(name, name, reasons)
  })
  for (const [name, reason] of site?.withheldOf([...kept.keys()]) ?? []) {
    if (list.asksFor(name, reason)) continue
    left.set(name, reason)
    kept.delete(name)
  }
  const names = [...kept.keys()]
  list.refuseSlips(names)
  warnings.push(...checkForeignGuards(directory, guards, names))
  warnings.push(...lookalikes.slice(0, NAMES_SHOWN_MAX))
  if (lookalikes.length > NAMES_SHOWN_MAX)
    warnings.push(`${lookalikes.length - NAMES_SHOWN_MAX} more files have such text`)
  const packed = names.filter((name) => UNSEARCHED.test(name) && !list.names(name))
  if (packed.length > 0)
    warnings.push(
      `these archives are published, but cannot be searched for secrets: ${packed.slice(0, NAMES_SHOWN_MAX).join(', ')}. To end this warning, name each in ${IGNORE_FILE}, with a ! before it to publish it`,
    )
  warnings.push(...reportOf(left, directory))
  return names
}

/**
 * Returns the size of each file that is kept, by its name. Throws UsageError as soon as they exceed
 * `factor` times a limit.
 */
function withinLimits(
  directory: string,
  files: Iterable<readonly [name: string, sizeBytes: number]>,
  factor: number,
  isKept: (name: string) => boolean,
): Map<string, number> {
  const sizes = new Map<string, number>()
  let totalBytes = 0
  for (const [name, sizeBytes] of files) {
    if (!isKept(name)) continue
    if (sizeBytes > Math.min(factor * FILE_BYTES_MAX, SEARCHED_BYTES_MAX)) {
      throw oversized(
        `${join(directory, name)} has ${sizeBytes} bytes; an asset has at most ${FILE_BYTES_MAX / MIB} MiB`,
      )
    }
    sizes.set(name, sizeBytes)
    totalBytes += sizeBytes
    if (sizes.size > factor * FILES_MAX || totalBytes > factor * TOTAL_BYTES_MAX) {
      const limit = `${FILES_MAX} files and ${TOTAL_BYTES_MAX / MIB} MiB`
      throw oversized(`${directory} is too large; a function has at most ${limit} of assets`)
    }
  }
  return sizes
}

function strongest(reasons: readonly Secret[]): Secret | undefined {
  return reasons.find(({ certainty }) => certainty === 'certain') ?? reasons[0]
}

/**
 * Returns the reason to leave a file of a Workers project out. Its wrangler file names the folder
 * of assets on purpose. So a file that only possibly holds a secret is published, and so is any
 * file that a `!` line of .assetsignore names.
 */
function reasonAgainstAsset(
  path: string,
  secret: Secret | undefined,
  isNamed: boolean,
  warnings: string[],
): Secret | undefined {
  if (secret === undefined) return undefined
  if (secret.certainty !== 'possible' && !isNamed) return { ...secret, certainty: 'likely' }
  if (secret.certainty === 'certain' || !isNamed)
    warnings.push(`${path} is published, but holds ${secret.what}: list it in ${IGNORE_FILE}`)
  return undefined
}

function reportOf(left: ReadonlyMap<string, Secret>, folder: string): string[] {
  const ignoreFile = relative('', join(folder, IGNORE_FILE))
  return [true, false].flatMap((isCertain) => {
    const all = [...left]
      .filter(([, reason]) => (reason.certainty === 'certain') === isCertain)
      .sort(([one], [other]) => (one < other ? -1 : 1))
    const names = all.slice(0, NAMES_SHOWN_MAX).map(([name, { what }]) => `${name} (${what})`)
    if (all.length > names.length) names.push(`and ${all.length - names.length} more`)
    const unless = isCertain ? '' : `, unless ${ignoreFile} has a line !NAME`
    return all.length === 0 ? [] : `left out${unless}: ${names.join(', ')}`
  })
}

/** Follows symbolic links, as wrangler does. */
function* walk(
  directory: string,
  prefix: string,
  isIgnored: (name: string) => boolean,
  touch: Touch,
): Generator<[name: string, sizeBytes: number]> {
  for (const entry of readdirSync(join(directory, prefix)).sort()) {
    const name = prefix + entry
    if (isIgnored(name)) continue
    touch(join(directory, name))
    const stat = statSync(join(directory, name), { throwIfNoEntry: false })
    if (stat?.isFile()) yield [name, stat.size]
    else if (stat?.isDirectory()) yield* walk(directory, `${name}/`, isIgnored, touch)
  }
}

function unchangedBytes(path: string, hash: string): Uint8Array {
  const bytes = readFileSync(path)
  if (idOfBlob(bytes).hash === hash) return bytes
  throw new CommandError('io', `${path} has changed during the deploy`, 'Deploy again')
}

function oversized(message: string): UsageError {
  return new UsageError(message, `Leave files out with ${IGNORE_FILE}`)
}
