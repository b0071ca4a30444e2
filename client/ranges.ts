/** Reads between two bounds or at a past revision. They need a query of their own, which nodes of 0.1.0 do not know. */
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

/** Null: the options name none. Throws a TypeError. */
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
  throw new TypeError(`atRevision is a whole number of at least 1, not ${revision}`)
}

/** The answer to a range at `revision`, or at the present for 0. Throws a RaftError. */
export function pageAt(revision: number, answer: Uint8Array): Page<KvItem> {
  const page = decodeRangePage(answer)
  const mistake = revisionMistake(page, revision)
  if (mistake !== null) throw new RaftError(errorBody(...mistake))
  return { items: page.items, more: page.more, revision: revision || page.latestRevision }
}
