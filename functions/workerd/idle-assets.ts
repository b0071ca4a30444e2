/**
 * Serves the static assets of a version on workerd while it has no process. It answers exactly as
 * workerd would, and leaves each doubtful request to workerd.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { CORRECTIONS, KNOWN_HASHES, passWhole } from '../../hosting/http/pass-back.ts'
import { type Manifest, manifestIn, RULE_LIMITS } from '../bindings/asset-manifest.ts'
import { StaticAssets } from '../bindings/assets.ts'
import { cachedBlob, type LoadBlob } from '../bindings/blob-cache.ts'
import type { BlobId } from '../store/blobs.ts'
import type { Assets } from '../store/record.ts'
import { workerdLabelsOf } from './config/asset-labels.ts'
import { refusalOf } from './refusals.ts'

const DECIDING_HEADERS = ['authorization', 'if-none-match', 'range', 'sec-fetch-mode']
/**
 * Matches the redirects that workerd skips: one to plain HTTP, and one from a folder to an index
 * page.
 */
const SKIPPED_REDIRECT = / http:|\/ .*\/index(\.html)?$/
/** With more traffic than this, a process is worth its start, because it serves assets faster. */
const BUSY = { requests: 1000, bytes: 128 * 2 ** 20, withinMs: 10_000 }

export class IdleAssets {
  readonly #options: Assets
  readonly #load: LoadBlob
  readonly #site: StaticAssets
  #isPredictable: boolean | undefined
  /** The files that are being sent. Their callers share one copy. */
  readonly #open = new Map<string, { readonly bytes: Promise<Uint8Array>; users: number }>()
  #traffic = { requests: 0, bytes: 0, sinceMs: 0 }

  constructor(options: Assets, load: LoadBlob) {
    this.#options = options
    this.#load = load
    this.#site = new StaticAssets(options, load, workerdLabelsOf)
  }

  get isBusy(): boolean {
    return this.#traffic.requests > BUSY.requests || this.#traffic.bytes > BUSY.bytes
  }

  /** Whether the request is known to be answered without the function's code. */
  async has(incoming: IncomingMessage): Promise<boolean> {
    return (await this.#headOf(incoming, 'http').catch(() => null)) !== null
  }

  /** Reads the manifest, which `pathOf` and `hashOf` need. It never rejects. */
  async open(): Promise<void> {
    await this.#site.open().catch(() => {})
  }

  /** Returns the path of the file with which workerd answers, if the function is not asked. */
  pathOf(incoming: IncomingMessage): string | undefined {
    return this.#assetAt(incoming)?.path
  }

  /** Returns that file's hash, if the answer's ETag is that file's too. */
  hashOf(incoming: IncomingMessage, etag: string): string | undefined {
    const { path, file } = this.#assetAt(incoming) ?? {}
    if (path === undefined || file === undefined) return undefined
    return this.#site.labelsOf(file, path).etag === etag ? file.hash : undefined
  }

  /**
   * Registers the corrections that are applied to this request's answer when it is sent, whether
   * the host or workerd produces it.
   */
  correct(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const { headers, url = '/' } = incoming
    const urlOf = (): URL => {
      const given = `http://${headers.host}${url}`
      return new URL(URL.canParse(given) ? given : 'http://localhost/')
    }
    const asked = (name: string): string | undefined => headers[name]?.toString()
    CORRECTIONS.set(outgoing, (status, answered) =>
      this.#site.correctionOf(urlOf, asked, status, answered),
    )
  }

  /** Returns false, and has sent nothing, if the request needs the process. It never rejects. */
  async serve(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    scheme: string,
  ): Promise<boolean> {
    const closed = new Promise((resolve) => outgoing.once('close', resolve))
    try {
      this.#isPredictable ??= isPredictable(
        manifestIn(await cachedBlob(this.#options.manifest, this.#load)),
      )
      const head = this.#isPredictable ? await this.#headOf(incoming, scheme) : null
      if (head === null || incoming.socket.destroyed) return false
      const file = this.#site.fileOf(head)
      const body = file && incoming.method === 'GET' ? await this.#bytesOf(file, closed) : undefined
      if (head.status !== 304) head.headers.set('content-length', `${file?.sizeBytes ?? 0}`)
      const rawHeaders = [...head.headers].flat()
      KNOWN_HASHES.set(outgoing, () => file?.hash)
      this.correct(incoming, outgoing)
      passWhole({ statusCode: head.status, rawHeaders }, body, outgoing, undefined)
      this.#count(body?.length ?? 0)
      return true
    } catch {
      // The process has its own copies of the files, or reports why it cannot load them.
      return false
    }
  }

  async #headOf(incoming: IncomingMessage, scheme: string): Promise<Response | null> {
    const { method, url: target = '', headers: given } = incoming
    if (method !== 'GET' && method !== 'HEAD') return null
    if (refusalOf(incoming, this.#options) !== null) return null
    const url = new URL(`${scheme}://${given.host}${target}`)
    // Another spelling of a path must not get around `run_worker_first`.
    const path = decodeURIComponent(url.pathname)
    if (url.pathname !== target.split('?', 1)[0] || path.includes('//')) return null
    if (this.#site.runsAppFirst(path)) return null
    const headers = new Headers()
    for (const name of DECIDING_HEADERS) if (name in given) headers.set(name, `${given[name]}`)
    // workerd ignores an If-None-Match with a list of ETags, so the host does too.
    if (!/^(W\/)?"[^"]*"$/.test(given['if-none-match'] ?? '')) headers.delete('if-none-match')
    const head = await this.#site.route(new Request(url, { method: 'HEAD', headers }), () => null)
    // workerd shortens a redirect to the same origin, so such a request is left to it.
    return head?.headers.get('location')?.startsWith(`${url.origin}/`) ? null : head
  }

  #assetAt({ url = '' }: IncomingMessage): ReturnType<StaticAssets['assetAt']> {
    const written = url.split('?', 1)[0] as string
    try {
      const path = decodeURIComponent(written)
      // `run_worker_first` may match either spelling.
      return this.#site.runsAppFirst(written) ? undefined : this.#site.assetAt(path)
    } catch {
      return undefined
    }
  }

  #bytesOf(file: BlobId, closed: Promise<unknown>): Promise<Uint8Array> {
    const open = this.#open.getOrInsertComputed(file.hash, () => ({
      bytes: cachedBlob(file, this.#load),
      users: 0,
    }))
    open.users++
    void closed.then(() => --open.users === 0 && this.#open.delete(file.hash))
    return open.bytes
  }

  #count(bytes: number): void {
    const nowMs = performance.now()
    if (nowMs - this.#traffic.sinceMs > BUSY.withinMs)
      this.#traffic = { requests: 0, bytes: 0, sinceMs: nowMs }
    this.#traffic.requests++
    this.#traffic.bytes += bytes
  }
}

/** Whether workerd reads the rules as the host does. */
function isPredictable({ headers, redirects }: Manifest): boolean {
  const firstDynamic = redirects.findIndex(({ pattern }) => /[*:]/.test(pattern))
  const statics = firstDynamic === -1 ? redirects.length : firstDynamic
  const lines = [
    ...redirects.map(({ pattern, to }) => pattern + to),
    ...headers.flatMap(({ pattern, set }) => [pattern, ...set.map(String)]),
  ]
  return (
    headers.length <= RULE_LIMITS.headerRules &&
    new Set(headers.map(({ pattern }) => pattern)).size === headers.length &&
    headers.every(({ set }) => set.filter(([name]) => name === 'set-cookie').length < 2) &&
    !redirects.some(({ pattern, to }) => SKIPPED_REDIRECT.test(`${pattern} ${to}`)) &&
    statics <= RULE_LIMITS.staticRedirects &&
    redirects.length - statics <= RULE_LIMITS.dynamicRedirects &&
    lines.every((line) => line.length <= RULE_LIMITS.lineChars && !/[^ -~]/.test(line))
  )
}
