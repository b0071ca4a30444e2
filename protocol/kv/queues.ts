/**
 * Converts the claims of a lock or election into the holders and waiters that listings show. Pure.
 */
import { decodeJsonObject } from '../../base/json.ts'
import type { ClaimKind, ListedQueue } from './claims.ts'
import type { KvItem } from './items.ts'
import { decodeUtf8 } from './transaction.ts'

/** A lock, semaphore or election that has at least one caller. */
export interface Queue {
  /** Whether it is a lock or an election. A semaphore is a `lock`. */
  readonly kind: ClaimKind
  /** The name that its callers passed. */
  readonly name: string
  /** The current holders. Only a semaphore can have more than one. */
  readonly holders: readonly Claimant[]
  /** The waiters, the next one first. A long queue shows only its first thousand claims. */
  readonly waiters: readonly Claimant[]
  /** How many callers hold or wait. */
  readonly count: number
}

/** One caller in a queue. */
export interface Claimant {
  /** Its fencing token. */
  readonly token: number
  /** The id of its lease. Revoking the lease removes the caller from the queue. */
  readonly lease: number
  /**
   * For a lock, the name of the caller, which may be empty. For an election, the candidate's value.
   */
  readonly value: string
}

/**
 * Returns the value of a lock's claim: the caller's name and the number of permits as JSON, or ''
 * for one permit and no name. Only listings read it.
 */
export function lockNoteOf(places: number, caller: string | undefined): string {
  return places === 1 && caller === undefined ? '' : JSON.stringify({ caller, places })
}

export function describeQueue({ queue, count, claims }: ListedQueue): Queue {
  const [kind, encoded] = decodeUtf8(queue).split('/') as [ClaimKind, string]
  const holders: Claimant[] = []
  const waiters: Claimant[] = []
  for (const [position, claim] of claims.entries()) {
    const { places, value } = noteOf(kind, claim)
    const among = position < places ? holders : waiters
    among.push({ token: claim.createRevision, lease: claim.lease, value })
  }
  return { kind, name: nameOf(encoded), holders, waiters, count }
}

function noteOf(kind: ClaimKind, { value }: KvItem): { places: number; value: string } {
  if (kind === 'election') return { places: 1, value: decodeUtf8(value) }
  const { places, caller } = decodeJsonObject(value) ?? {}
  return {
    places: typeof places === 'number' ? places : 1,
    value: typeof caller === 'string' ? caller : '',
  }
}

function nameOf(encoded: string): string {
  try {
    return decodeURIComponent(encoded)
  } catch {
    // The name is not valid percent-encoding, so a client with its own lock implementation has put
    // this key.
    return encoded
  }
}
