/**
 * Pages of a bucket's objects or uploads, in which the keys below a delimiter are rolled up into
 * common prefixes. Pure.
 */

import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { decodeMessage } from '../../../protocol/objects.ts'
import { type Catalog, headOf } from './catalog.ts'
import { type Attributes, KEYS, type ObjectSummary, type UploadSummary } from './records.ts'
import type { ScanStart } from './table.ts'

export const PAGE_ENTRIES_MAX = 1000

export interface ListRequest {
  readonly bucket: string
  readonly prefix: string
  /** With '' nothing is rolled up. */
  readonly delimiter: string
  /** The page has only keys and common prefixes above this one. */
  readonly after: string
  readonly limit: number
  readonly withAttributes?: boolean
}

export interface Page<Summary> {
  /** `id` is that of an upload, and '' for an object. */
  readonly entries: (Summary & {
    readonly key: string
    readonly id: string
    readonly attributes?: Attributes
  })[]
  readonly prefixes: string[]
  /** The last entry or common prefix if more follow, and otherwise null. */
  readonly next: { readonly key: string; readonly id: string } | null
}

export function listObjects(catalog: Catalog, request: ListRequest): Page<ObjectSummary> {
  const base = KEYS.object(request.bucket, '')
  return list(catalog, request, { base, suffixChars: 0, start: { after: base + request.after } })
}

/** Without `afterId`, the page begins after all uploads of the key `after`. */
export function listUploads(
  catalog: Catalog,
  request: ListRequest,
  afterId = '',
): Page<UploadSummary> {
  const { bucket, after } = request
  const base = KEYS.uploads(bucket, '')
  const start =
    after === ''
      ? { after: base }
      : { after: KEYS.upload(bucket, after, afterId), isPrefix: afterId === '' }
  return list(catalog, request, { base, suffixChars: 1 + ID_DIGITS, start })
}

/** A row's key consists of `base`, the object's key, and a suffix of `suffixChars`. */
function list<Summary extends object>(
  { table }: Catalog,
  { prefix, delimiter, after, limit, withAttributes }: ListRequest,
  layout: { readonly base: string; readonly suffixChars: number; readonly start: ScanStart },
): Page<Summary> {
  const { base, suffixChars } = layout
  const commonPrefixOf = (key: string): string | null => {
    const at =
      delimiter !== '' && key.startsWith(prefix) ? key.indexOf(delimiter, prefix.length) : -1
    return at === -1 ? null : key.slice(0, at + delimiter.length)
  }
  const scanAfter = (common: string | null) =>
    table
      .scan(
        base + prefix,
        common === null ? layout.start : { after: base + common, isPrefix: true },
      )
      [Symbol.iterator]()
  const page: Page<Summary> = { entries: [], prefixes: [], next: null }
  let last: Page<Summary>['next'] = null
  let rows = scanAfter(commonPrefixOf(after))
  for (let row = rows.next(); !row.done; row = rows.next()) {
    const end = row.value.key.length - suffixChars
    const key = row.value.key.slice(base.length, end)
    if (!key.startsWith(prefix)) continue
    if (page.entries.length + page.prefixes.length === limit) return { ...page, next: last }
    const common = commonPrefixOf(key)
    if (common === null) {
      last = { key, id: row.value.key.slice(end + 1) }
      const { head, body } = decodeMessage(row.value.value)
      const attributes = withAttributes && { attributes: headOf<Attributes>(body) }
      page.entries.push(Object.assign(head as Summary, last, attributes))
    } else {
      last = { key: common, id: '' }
      page.prefixes.push(common)
      rows = scanAfter(common)
    }
  }
  return page
}
