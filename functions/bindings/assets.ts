/**
 * Serves a function's static assets as Cloudflare does: by default before its `fetch` handler, and
 * through the assets binding in `env`.
 */

import { sizeInTag } from '../../hosting/http/asset-delivery.ts'
import {
  type Correction,
  type HeaderOf,
  NOT_FOUND,
  revalidated,
  wantsNoPage,
} from '../../hosting/http/asset-fallback.ts'
import type { Assets } from '../store/record.ts'
import { type AssetFile, type Manifest, manifestIn } from './asset-manifest.ts'
import { assetAt, fallbackAt, INDEX } from './asset-paths.ts'
import { cachedBlob, type LoadBlob } from './blob-cache.ts'
import { globOf, match, type Pattern, patternOfRule } from './url-patterns.ts'

/** The rules whose pattern matches, each with a function that fills in its placeholders. */
type Matcher<Rule> = (url: URL) => { rule: Rule; fill: (text: string) => string }[]

export interface Labels {
  readonly etag: string
  readonly contentType: string | null
}
type LabelsOf = (file: AssetFile, path: string) => Labels

interface Site {
  readonly files: Manifest['files']
  readonly redirects: Matcher<Manifest['redirects'][number]>
  readonly headers: Matcher<Manifest['headers'][number]>
}

/** The hash of the body of each answer that was made from a file. */
const HASHES = new WeakMap<object, string>()

/** Returns undefined unless the response is an asset's own, whose body cannot have changed. */
export function hashOfAsset(response: object): string | undefined {
  return HASHES.get(response)
}

export class StaticAssets {
  readonly #options: Assets
  readonly #load: LoadBlob
  #site: Site | null = null
  readonly #toAssets: readonly Pattern[]
  readonly #toApp: readonly Pattern[]
  readonly #labelsOf: LabelsOf
  /**
   * Caches the ETag and type of each path, because computing an ETag as workerd does takes longer
   * than hashing a small file.
   */
  readonly #labels = new Map<string, Labels>()
  readonly #heads = new WeakMap<Response, AssetFile>()

  constructor(options: Assets, load: LoadBlob, labelsOf: LabelsOf = ownLabelsOf) {
    this.#labelsOf = labelsOf
    this.#options = options
    this.#load = load
    const rules = typeof options.runWorkerFirst === 'boolean' ? [] : options.runWorkerFirst
    this.#toAssets = rules.filter((rule) => rule[0] === '!').map((rule) => globOf(rule.slice(1)))
    this.#toApp = rules.filter((rule) => rule[0] !== '!').map(globOf)
  }

  /** Whether a pattern of `run_worker_first` gives this path to the function. */
  runsAppFirst(path: string): boolean {
    const matches = (rule: Pattern): boolean => match(rule, path) !== null
    return this.#toApp.some(matches) && !this.#toAssets.some(matches)
  }

  /** For an answer to HEAD, returns the file whose content a GET would have sent. */
  fileOf(head: Response): AssetFile | undefined {
    return this.#heads.get(head)
  }

  labelsOf(file: AssetFile, path: string): Labels {
    const labels = this.#labels.get(path) ?? this.#labelsOf(file, path)
    this.#labels.set(path, labels)
    return labels
  }

  /** Reads the manifest, unless that has been done. */
  async open(): Promise<Site> {
    this.#site ??= await this.#loadSite()
    return this.#site
  }

  /**
   * Returns the file at a decoded path, if a GET of it does not reach the function. A rule of
   * `_redirects` may still give another answer. Before `open` it knows no file.
   */
  assetAt(path: string): { readonly path: string; readonly file: AssetFile } | undefined {
    const files = this.#site?.files ?? {}
    if (this.#options.runWorkerFirst === true || this.runsAppFirst(path)) return undefined
    const found = assetAt(path, this.#options.htmlHandling, (one) => Object.hasOwn(files, one))
    if (found === null || 'redirect' in found) return undefined
    return { path: found.file, file: files[found.file] as AssetFile }
  }

  async route<T>(request: Request, app: () => T | Promise<T>): Promise<Response | T> {
    const { runWorkerFirst, navigationPrefersAssets } = this.#options
    if (runWorkerFirst === true) return app()
    const url = new URL(request.url)
    if (this.#toAssets.some((rule) => match(rule, url.pathname))) return this.fetch(request)
    if (this.runsAppFirst(url.pathname)) return app()
    const isNavigation = request.headers.get('sec-fetch-mode') === 'navigate'
    const mayFallBack = runWorkerFirst !== false || (navigationPrefersAssets && isNavigation)
    const response = await this.#answer(request, url, mayFallBack)
    return response === null ? app() : this.#withHeaders(response, url)
  }

  /**
   * Corrects a finished answer on its way to the visitor (asset-fallback.ts), and adds a missing
   * Content-Type. This is done last because both engines pass through here, and because it also
   * covers what a function passes on from its assets binding.
   */
  correctionOf(
    url: () => URL,
    asked: HeaderOf,
    status: number,
    answered: HeaderOf,
  ): Correction | null {
    if (this.#site === null || ![200, 304, 404].includes(status)) return null
    const { files } = this.#site
    const etag = answered('etag')?.replace(/^W\//, '') ?? ''
    const type = answered('content-type')
    const isOf = (path: string): boolean =>
      Object.hasOwn(files, path) && this.labelsOf(files[path] as AssetFile, path).etag === etag
    const isHtml = type?.startsWith('text/html')
    const sizeBytes = sizeInTag(etag)
    const isUntyped = type === undefined && sizeBytes !== null && status === 200
    if (!isHtml && !isUntyped && !isOf(INDEX)) return null
    const path = decoded(url().pathname)
    const found = assetAt(path, this.#options.htmlHandling, (one) => Object.hasOwn(files, one))
    const own = found !== null && 'file' in found && isOf(found.file) ? found.file : undefined
    // `_headers` may have removed the ETag. Then only the length shows that this is index.html.
    const hasIndexSize = isHtml && answered('content-length') === `${files[INDEX]?.sizeBytes}`
    const isIndex = own === undefined && (isOf(INDEX) || (found === null && hasIndexSize))
    if (isIndex || (found === null && isHtml && sizeBytes !== null)) {
      if (status !== 404 && wantsNoPage(path, asked)) return NOT_FOUND
      // Any other page may have been chosen by the function or a rewrite, so its cache lifetime
      // stays.
      return isIndex || status === 404 ? revalidated(answered) : null
    }
    if (!isUntyped) return null
    if (this.#site.headers(url()).some(({ rule }) => rule.unset.some(isContentType))) return null
    const source =
      own ?? Object.keys(files).find((one) => files[one]?.sizeBytes === sizeBytes && isOf(one))
    const known = source && this.labelsOf(files[source] as AssetFile, source).contentType
    return known ? { headers: { 'content-type': known } } : null
  }

  /** Applies `correctionOf` to an answer of the built-in engine. */
  corrected(request: Request, response: Response): Response {
    const headerIn =
      (one: Request | Response): HeaderOf =>
      (name) =>
        one.headers.get(name) ?? undefined
    const url = (): URL => new URL(request.url)
    const index = this.#site?.files[INDEX]
    // This engine sets the length only when it sends the body.
    const answered: HeaderOf = (name) =>
      name === 'content-length' && index !== undefined && hashOfAsset(response) === index.hash
        ? `${index.sizeBytes}`
        : headerIn(response)(name)
    const correction = this.correctionOf(url, headerIn(request), response.status, answered)
    if (correction === null) return response
    const result = correction.isMissing ? empty(404) : new Response(response.body, response)
    for (const [name, value] of Object.entries(correction.headers)) {
      if (value === null) result.headers.delete(name)
      else result.headers.set(name, value)
    }
    return result
  }

  async fetch(request: Request): Promise<Response> {
    const url = new URL(request.url)
    return this.#withHeaders((await this.#answer(request, url, true)) ?? empty(404), url)
  }

  /** Returns null when no asset or redirect matches this URL. */
  async #answer(request: Request, url: URL, mayFallBack: boolean): Promise<Response | null> {
    const { files, redirects } = this.#site ?? (await this.open())
    let { pathname } = url
    const [matched] = redirects(url)
    if (matched !== undefined) {
      const { rule, fill } = matched
      // The text that `*` matched must not turn a path into another site's address, such as
      // //example.com.
      const to = rule.to[0] === '/' ? fill(rule.to).replaceAll(/[/\\]+/g, '/') : fill(rule.to)
      const target = new URL(to, url)
      target.search ||= url.search
      const location = target.href.slice(rule.to[0] === '/' ? target.origin.length : 0)
      if (rule.status !== 200) return empty(rule.status, { location })
      pathname = target.pathname
    }
    const path = decoded(pathname)
    const exists = (file: string): boolean => Object.hasOwn(files, file)
    const found =
      assetAt(path, this.#options.htmlHandling, exists) ??
      (mayFallBack || matched ? fallbackAt(path, this.#options.notFoundHandling, exists) : null)
    if (found === null) return matched === undefined ? null : empty(404)
    if (request.method !== 'GET' && request.method !== 'HEAD') return empty(405)
    const canonical = eachSegment('redirect' in found ? found.redirect : path, encodeURIComponent)
    if ('redirect' in found || canonical !== pathname) {
      return empty(307, { location: canonical + url.search })
    }
    return this.#file(request, files[found.file] as AssetFile, found.file, found.status)
  }

  async #file(request: Request, file: AssetFile, path: string, status: number): Promise<Response> {
    const { etag, contentType } = this.labelsOf(file, path)
    const headers: Record<string, string> = { etag }
    if (contentType !== null) headers['content-type'] = contentType
    if (!request.headers.has('authorization') && !request.headers.has('range')) {
      headers['cache-control'] = 'public, max-age=0, must-revalidate'
    }
    if (request.headers.get('if-none-match')?.includes(etag)) return empty(304, headers)
    if (request.method === 'HEAD') {
      const head = empty(status, { ...headers, 'content-length': `${file.sizeBytes}` })
      this.#heads.set(head, file)
      return head
    }
    const body = (await cachedBlob(file, this.#load)) as Uint8Array<ArrayBuffer>
    const response = new Response(body, { status, headers })
    HASHES.set(response, file.hash)
    return response
  }

  #withHeaders(response: Response, url: URL): Response {
    const seen = new Set<string>()
    for (const { rule, fill } of this.#site?.headers(url) ?? []) {
      for (const name of rule.unset) response.headers.delete(name)
      for (const [name, value] of rule.set) {
        response.headers[seen.has(name) ? 'append' : 'set'](name, fill(value))
        seen.add(name)
      }
    }
    return response
  }

  async #loadSite(): Promise<Site> {
    const { files, redirects, headers } = manifestIn(
      await cachedBlob(this.#options.manifest, this.#load),
    )
    return { files, redirects: matcherOf(redirects), headers: matcherOf(headers) }
  }
}

/** The ETag has the same form as workerd's, by which asset-delivery.ts recognises an asset. */
function ownLabelsOf({ hash, sizeBytes, contentType }: AssetFile): Labels {
  const etag = `"${hash.slice(0, 16)}-${sizeBytes.toString(16)}-${hash.slice(16, 32)}"`
  return { etag, contentType }
}

function empty(status: number, headers: Record<string, string> = {}): Response {
  return new Response(null, { status, headers })
}

function isContentType(name: string): boolean {
  return name.toLowerCase() === 'content-type'
}

function decoded(path: string): string {
  return eachSegment(path, decodeURIComponent).replaceAll(/\/+/g, '/')
}

function eachSegment(path: string, convert: (segment: string) => string): string {
  return path.replaceAll(/[^/]+/g, (segment) => {
    try {
      return convert(segment)
    } catch {
      return segment
    }
  })
}

function matcherOf<Rule extends { readonly pattern: string }>(
  rules: readonly Rule[],
): Matcher<Rule> {
  const compiled = rules.map((rule) => ({ rule, pattern: patternOfRule(rule.pattern) }))
  return ({ hostname, pathname }) =>
    compiled.flatMap(({ rule, pattern }) => {
      const text = rule.pattern[0] === '/' ? pathname : `https://${hostname}${pathname}`
      const found = match(pattern, text)
      if (found === null) return []
      const fill = (template: string): string =>
        template.replaceAll(/:([A-Za-z]\w*)/g, (all, name) => found.get(name) ?? all)
      return [{ rule, fill }]
    })
}
