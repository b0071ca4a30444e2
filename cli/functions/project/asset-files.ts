/**
 * Reads a project's folder of static assets into blobs (the files' contents, named by hash) and a
 * manifest that maps each URL path to its blob.
 */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { extname, join } from 'node:path'
import ignore from 'ignore'
import { lookup } from 'mime-types'
import { withLineFeeds } from '../../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, readTextFile } from '../../../base/text/read.ts'
import type { AssetFile, Manifest } from '../../../functions/bindings/asset-manifest.ts'
import { idOfBlob } from '../../../functions/store/blobs.ts'
import type { Upload } from '../../../functions/store/uploads.ts'
import { CommandError, UsageError } from '../../command.ts'
import { headerRules, redirectRules } from './asset-rules.ts'
import { secretAt } from './secret-files.ts'
import { isFolder, type Touch } from './wrangler-file.ts'

const MIB = 1024 * 1024
/** The limits on file size and file count are the same as Cloudflare's. */
const FILE_BYTES_MAX = 25 * MIB
const FILES_MAX = 20_000
/**
 * The limit on a function's assets in total. Every member holds up to five versions of them in
 * memory.
 */
const TOTAL_BYTES_MAX = 128 * MIB
const IGNORE_FILE = '.assetsignore'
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

/** Decides on a file or folder. `isWanted` says that a `!` line in .assetsignore names it. */
type IsLeftOut = (name: string, isWanted: boolean) => boolean

/** `isLeftOut` takes the place of the usual exclusions. Throws UsageError. */
export function assetFilesIn(directory: string, touch: Touch, isLeftOut?: IsLeftOut): AssetFiles {
  touch(directory)
  if (!isFolder(directory)) {
    throw new UsageError(
      `"assets.directory": there is no folder ${directory}`,
      'Build the site first',
    )
  }
  const special = (name: string): [text: string, path: string] => {
    const path = join(directory, name)
    touch(path)
    return [existsSync(path) ? withLineFeeds(readTextFile(path, INPUT_BYTES_MAX.config)) : '', path]
  }
  const ignored = ignore()
    .add(isLeftOut ? [] : NEVER_SERVED)
    .add(special(IGNORE_FILE)[0])
  const isIgnored = (name: string): boolean => {
    if (ignored.ignores(name)) return true
    const path = join(directory, name)
    if (isLeftOut === undefined || name.endsWith('/')) return false
    // A symbolic link may lead nowhere, or to itself.
    if (!existsSync(path)) return true
    const listed = ignored.test(isFolder(path) ? `${name}/` : name)
    return listed.ignored || isLeftOut(name, listed.unignored)
  }
  const warnings: string[] = []
  const files: Record<string, AssetFile> = {}
  const blobs: Upload[] = []
  let totalBytes = 0
  for (const [name, sizeBytes] of walk(directory, '', isIgnored, touch)) {
    const path = join(directory, name)
    totalBytes += sizeBytes
    if (sizeBytes > FILE_BYTES_MAX) {
      throw oversized(
        `${path} has ${sizeBytes} bytes; an asset has at most ${FILE_BYTES_MAX / MIB} MiB`,
      )
    }
    if (blobs.length === FILES_MAX || totalBytes > TOTAL_BYTES_MAX) {
      const limit = `${FILES_MAX} files and ${TOTAL_BYTES_MAX / MIB} MiB`
      throw oversized(`${directory} is too large; a function has at most ${limit} of assets`)
    }
    if (/^_worker\.js($|\/)/.test(name) && !existsSync(join(directory, IGNORE_FILE))) {
      throw new UsageError(`${path} is server code: list _worker.js in ${IGNORE_FILE}`)
    }
    const secret = isLeftOut ? null : secretAt(path)
    if (secret?.isCertain)
      warnings.push(`${path} is published, but holds ${secret.what}: list it in ${IGNORE_FILE}`)
    const id = idOfBlob(readFileSync(path))
    files[`/${name}`] = { ...id, contentType: contentTypeOf(name) }
    blobs.push({ ...id, bytes: () => unchangedBytes(path, id.hash) })
  }
  // A site without a 404 page does by itself what this rule asks for.
  const [rules, rulesFile] = special('_redirects')
  const isSinglePage = isLeftOut !== undefined && !('/404.html' in files)
  const needed = isSinglePage ? rules.replace(/^\/\*[ \t]+\/index\.html[ \t]+200\b/m, '') : rules
  const redirects = redirectRules(needed, rulesFile, warnings)
  const headers = headerRules(...special('_headers'), warnings)
  return { manifest: { files, redirects, headers }, blobs, warnings }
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
    else if (stat?.isDirectory() && !isIgnored(`${name}/`)) {
      yield* walk(directory, `${name}/`, isIgnored, touch)
    }
  }
}

function contentTypeOf(name: string): string | null {
  const type = lookup(extname(name)) || null
  return type?.startsWith('text/') ? `${type}; charset=utf-8` : type
}

function unchangedBytes(path: string, hash: string): Uint8Array {
  const bytes = readFileSync(path)
  if (idOfBlob(bytes).hash === hash) return bytes
  throw new CommandError('io', `${path} has changed during the deploy`, 'Deploy again')
}

function oversized(message: string): UsageError {
  return new UsageError(message, `Leave files out with ${IGNORE_FILE}`)
}
