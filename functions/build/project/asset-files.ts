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
import { checkForeignGuards, deniedAmong, isForeignGuard } from './foreign-guards.ts'
import { IGNORE_FILE, IgnoreList } from './ignore-list.ts'
import { decidingText } from './project-text.ts'
import { SEARCHED_BYTES_MAX, type Secret, secretByName } from './secret-files.ts'
import {
  EXPECTED,
  reasonsAgainst,
  reasonsIn,
  serverFilesAmong,
  type Withheld,
} from './withheld-files.ts'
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

export interface AssetFiles {
  readonly manifest: Manifest
  readonly blobs: readonly Upload[]
  readonly warnings: readonly string[]
}

/** Throws CommandError. */
export function assetFilesIn(
  given: string,
  withheld: Withheld,
  touch: Touch,
  isSite = false,
): AssetFiles {
  touch(given)
  if (!isFolder(given))
    throw new UsageError(`"assets.directory": there is no folder ${given}`, 'Build the site first')
  const directory = realpathSync(given)
  const own = secretByName(directory)
  if (own !== null)
    throw new UsageError(
      isSite
        ? `${given} must be a site, but is ${own.what}`
        : `"assets.directory" must hold assets, but ${given} is ${own.what}`,
    )
  const special = (name: string): [text: string, path: string] => {
    const path = join(directory, name)
    touch(path)
    return [decidingText(path), path]
  }
  const warnings: string[] = []
  const files: Record<string, AssetFile> = {}
  const blobs: Upload[] = []
  for (const name of publishedIn(directory, withheld, touch, warnings)) {
    const path = join(directory, name)
    const id = idOfBlob(readFileSync(path))
    files[`/${name}`] = { ...id, contentType: assetTypeOf(name) }
    blobs.push({ ...id, isAsset: true, bytes: () => unchangedBytes(path, id.hash) })
  }
  // A site without a 404 page serves /index.html for missing paths anyway, so that rule is dropped.
  const [rules, rulesFile] = special('_redirects')
  const isSinglePage = isSite && !('/404.html' in files)
  const needed = isSinglePage ? rules.replace(/^\/\*[ \t]+\/index\.html[ \t]+200\b!?/m, '') : rules
  const redirects = redirectRules(needed, rulesFile, Object.keys(files), warnings)
  const headers = headerRules(...special('_headers'), Object.keys(files), warnings)
  return { manifest: { files, redirects, headers }, blobs, warnings }
}

/** Returns the names of the files that are published. Throws CommandError. */
function publishedIn(
  directory: string,
  withheld: Withheld,
  touch: Touch,
  warnings: string[],
): string[] {
  const list = new IgnoreList(directory, touch)
  const left = new Map<string, Secret>()
  const isLeftOut = (name: string, reasons: readonly Secret[], listed = name): boolean => {
    const reason = strongest(reasons.filter((one) => !list.asksFor(listed, one)))
    if (reason !== undefined) left.set(name, reason)
    return reason !== undefined
  }
  const guards: string[] = []
  const isIgnored = (name: string): boolean => {
    const path = join(directory, name)
    const listed = existsSync(path) && isFolder(path) ? `${name}/` : name
    // A guard that is itself ignored still protects the files beside it.
    if (isForeignGuard(name)) guards.push(name)
    if (list.ignores(name) || list.ignores(listed)) return true
    // A symbolic link may lead nowhere, or to itself.
    if (!existsSync(path) || EXPECTED.test(name)) return true
    return isLeftOut(name, reasonsAgainst(path, directory, withheld), listed)
  }
  const all = walk(directory, '', isIgnored, touch)
  const unread = withinLimits(directory, all, HOPELESS_FACTOR, () => true)
  const kept = withinLimits(
    directory,
    unread,
    1,
    (name) => !isLeftOut(name, reasonsIn(join(directory, name), directory)),
  )
  const found = [...kept.keys()]
  for (const [name, reason] of [
    ...serverFilesAmong(found, directory, withheld),
    ...deniedAmong(directory, guards, found),
  ])
    if (isLeftOut(name, [reason])) kept.delete(name)
  const names = [...kept.keys()]
  list.refuseSlips(names)
  warnings.push(...checkForeignGuards(directory, guards, names))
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

function reportOf(left: ReadonlyMap<string, Secret>, folder: string): string[] {
  const ignoreFile = relative('', join(folder, IGNORE_FILE))
  return [true, false].flatMap((isCertain) => {
    const all = [...left]
      .filter(([, reason]) => (reason.certainty === 'certain') === isCertain)
      .sort(([one], [other]) => (one < other ? -1 : 1))
    const names = all
      .slice(0, NAMES_SHOWN_MAX)
      .map(
        ([name, { what, certainty }]) =>
          `${name} (${certainty === 'unlikely' ? 'text that looks like ' : ''}${what})`,
      )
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
