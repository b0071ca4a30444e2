/** Reads between two bounds or at a past revision, which need a query of their own. */
import { RaftError } from '../protocol/errors.ts'
import { toBytes } from '../protocol/kv/transaction.ts'
import {
  decodeRangePage,
  errorBody,
  type KvItem,
  type ListBounds,
  revisionMistake,
} from '../protocol/protocol.ts'
import type { ListOptions } from './call-options.ts'
import type { Page } from './listing.ts'

/**
 * Returns null when the options have neither `from`, `to` nor `atRevision`. Throws TypeError for an
 * invalid one.
 */
export function boundsOf({ from, to, atRevision }: ListOptions): ListBounds | null {
  if (from == null && to == null && atRevision == null) return null
  return {
    from: from == null ? null : toBytes(from),
    to: to == null ? null : toBytes(to),
    revision: atRevision == null ? 0 : checkedRevision(atRevision),
  }
}

export function checkedRevision(revision: number): number {
  if (Number.isSafeInteger(revision) && revision >= 1) return revision
  throw new TypeError(`"atRevision" must be an integer of at least 1, but is ${revision}`)
}

/**
 * Decodes the answer to a range query at `revision`, where 0 means the current one. Throws a
 * RaftError for a compacted or future revision.
 */
export function pageAt(revision: number, answer: Uint8Array): Page<KvItem> {
  const page = decodeRangePage(answer)
  const mistake = revisionMistake(page, revision)
  if (mistake !== null) throw new RaftError(errorBody(...mistake))
  return { items: page.items, more: page.more, revision: revision || page.latestRevision }
}
