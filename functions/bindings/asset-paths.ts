/** Which file a URL's path stands for, by Cloudflare's `html_handling` and `not_found_handling`. */
import type { Assets } from '../store/record.ts'

export type Found =
  { readonly file: string; readonly status: 200 | 404 } | { readonly redirect: string }
type Exists = (file: string) => boolean
type Handling = Assets['htmlHandling']

export const INDEX = '/index.html'
/**
 * No deeper folder is searched for a 404 page, because each lookup costs the length of its path.
 */
const FOLDER_CHARS_MAX = 1024

/**
 * Returns the file to serve at `path`, a redirect if `path` is a non-canonical spelling of an HTML
 * page's path, or null if nothing matches.
 */
export function assetAt(path: string, handling: Handling, exists: Exists): Found | null {
  const direct = fileAt(path, handling, exists)
  const served: Found | null = direct === undefined ? null : { file: direct, status: 200 }
  if (handling === 'none') return served
  if (direct !== undefined && !/(\.html|\/index)$/.test(path)) return served
  const base = path.replace(/\/index(\.html)?$|\/$|\.html$/, '')
  for (const page of exists(path) ? [path] : [base + INDEX, `${base}.html`]) {
    const redirect = canonicalPath(page, handling)
    const isFree = redirect !== path && !exists(redirect)
    if (isFree && fileAt(redirect, handling, exists) === page) return { redirect }
  }
  return served
}

export function fallbackAt(
  path: string,
  handling: Assets['notFoundHandling'],
  exists: Exists,
): Found | null {
  if (handling === 'single-page-application' && exists(INDEX)) return { file: INDEX, status: 200 }
  for (let folder = path.slice(0, FOLDER_CHARS_MAX); handling === '404-page' && folder !== '';) {
    folder = folder.slice(0, folder.lastIndexOf('/'))
    if (exists(`${folder}/404.html`)) return { file: `${folder}/404.html`, status: 404 }
  }
  return null
}

/** The file that is served at this path without a redirect. */
function fileAt(path: string, handling: Handling, exists: Exists): string | undefined {
  const isFolder = path.endsWith('/')
  const page = `${isFolder ? path.slice(0, -1) : path}.html`
  const index = `${path}index.html`
  const candidates = {
    none: [path],
    'auto-trailing-slash': isFolder ? [index] : [path, page],
    'force-trailing-slash': isFolder ? [index, page] : [path],
    'drop-trailing-slash': path === '/' ? [INDEX] : isFolder ? [] : [path, page, path + INDEX],
  }
  return candidates[handling].find(exists)
}

function canonicalPath(page: string, handling: Handling): string {
  const base = page.replace(/(\/index)?\.html$/, '')
  const hasSlash =
    handling === 'auto-trailing-slash' ? page.endsWith(INDEX) : handling === 'force-trailing-slash'
  return hasSlash || base === '' ? `${base}/` : base
}
