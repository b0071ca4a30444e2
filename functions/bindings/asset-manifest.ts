/**
 * The list of the static assets of a function's version, with Cloudflare's `_redirects` and
 * `_headers` rules. `deploy` stores it as a blob.
 */
import { decodeJsonObject } from '../../base/json.ts'
import type { BlobId } from '../store/blobs.ts'

export interface AssetFile extends BlobId {
  /** The MIME type, or null when the file extension is unknown. */
  readonly contentType: string | null
}

/** A line of `_redirects`. Status 200 serves `to` without a redirect. */
export interface RedirectRule {
  readonly pattern: string
  readonly to: string
  readonly status: number
}

/** A block of `_headers`. */
export interface HeaderRule {
  readonly pattern: string
  readonly set: [name: string, value: string][]
  readonly unset: string[]
}

/** workerd skips the rules that exceed Cloudflare's limits. */
export const RULE_LIMITS = {
  headerRules: 100,
  staticRedirects: 2000,
  dynamicRedirects: 100,
  lineChars: 1900,
}

export interface Manifest {
  /** The files by path, such as `/docs/index.html`. */
  readonly files: Readonly<Record<string, AssetFile>>
  readonly redirects: readonly RedirectRule[]
  readonly headers: readonly HeaderRule[]
}

/**
 * Decodes a manifest without validating it: the bytes were checked against a hash that an
 * administrator signed.
 */
export function manifestIn(bytes: Uint8Array): Manifest {
  return decodeJsonObject(bytes) as unknown as Manifest
}
