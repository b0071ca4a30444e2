/**
 * The keys that one user may read and write: its own grants and those of its roles, merged into
 * sorted ranges. Pure.
 */
import { compareBytes, equalBytes, startsWith } from '../../../../protocol/bytes.ts'
import { rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import type { ObjectRights } from '../../../../protocol/objects.ts'
import { type KeyRange, rangeOf, unionOf } from '../../../../protocol/protocol.ts'
import type { Grant } from '../../../../protocol/users.ts'
import { unpackBytes } from '../../sessions/kept-reply.ts'

/**
 * The client library keeps a lock, election, `once` run or schedule under one of these, followed by
 * its percent-encoded name.
 */
const NAME_SPACES = ['lock/', 'election/', 'once/', 'schedule/']
/** The range of all keys. It can start at the zero byte, because no key is empty. */
const ALL_KEYS: KeyRange = { from: Uint8Array.of(0), to: null }

interface GrantedRange extends KeyRange {
  /** The prefix, if the range holds exactly the keys with one prefix, or else null. */
  readonly prefix: Uint8Array | null
}

function isPrefix({ from, to }: KeyRange): boolean {
  const end = rangeOf(from).to
  return to === null || end === null ? to === end : equalBytes(to, end)
}

export class KeySet {
  /** Invariant: the ranges are sorted, not empty, and neither overlap nor touch. */
  readonly #ranges: readonly GrantedRange[]
  /**
   * The prefix that granted the last key, because a user's requests tend to follow each other.
   * Invariant: all keys with it are in the set.
   */
  #lastPrefix: Uint8Array | null = null

  constructor(ranges: readonly KeyRange[]) {
    this.#ranges = unionOf(
      ranges.filter(({ from, to }) => to === null || compareBytes(from, to) < 0),
    ).map(({ from, to }) => ({ from, to, prefix: isPrefix({ from, to }) ? from : null }))
  }

  get isEmpty(): boolean {
    return this.#ranges.length === 0
  }

  get isAll(): boolean {
    return this.covers(ALL_KEYS)
  }

  has(key: Uint8Array): boolean {
    if (this.#lastPrefix !== null && startsWith(key, this.#lastPrefix)) return true
    const range = this.#rangeAround(key)
    this.#lastPrefix = range?.prefix ?? null
    return range !== null
  }

  covers({ from, to }: KeyRange): boolean {
    const around = this.#rangeAround(from.length === 0 ? ALL_KEYS.from : from)
    return (
      around !== null && (around.to === null || (to !== null && compareBytes(to, around.to) <= 0))
    )
  }

  #rangeAround(key: Uint8Array): GrantedRange | null {
    for (let low = 0, high = this.#ranges.length; low < high;) {
      const middle = (low + high) >>> 1
      const range = this.#ranges[middle] as GrantedRange
      if (compareBytes(key, range.from) < 0) high = middle
      else if (range.to === null || compareBytes(key, range.to) < 0) return range
      else low = middle + 1
    }
    return null
  }
}

export interface Rights {
  /**
   * The id of the user, which owns the leases that it is granted. It is 0 for a caller that is not
   * a named user.
   */
  readonly id: number
  /**
   * A `root` may do everything, and a `writer` everything but change users. A `user` is limited to
   * `read`, `write` and its own leases.
   */
  readonly rank: 'root' | 'writer' | 'user'
  readonly read: KeySet
  readonly write: KeySet
  readonly objects: ObjectRights
}

export function rightsFrom(id: number, rank: Rights['rank'], grants: readonly Grant[]): Rights {
  const allBut = (access: Grant['access']): KeySet =>
    new KeySet(
      rank === 'user'
        ? grants.filter((one) => one.access !== access).flatMap(rangesOf)
        : [ALL_KEYS],
    )
  const pathsBut = (access: Grant['access']): string[] =>
    rank === 'user'
      ? grants.filter((one) => one.kind === 'bucket' && one.access !== access).map(({ key }) => key)
      : ['']
  return {
    id,
    rank,
    read: allBut('write'),
    write: allBut('read'),
    objects: { read: pathsBut('write'), write: pathsBut('read') },
  }
}

function rangesOf({ kind, key, end }: Grant): KeyRange[] {
  if (kind === 'bucket') return []
  if (kind === 'range') return [rangeOfSpan({ key: unpackBytes(key), rangeEnd: unpackBytes(end) })]
  // This is `encodeURIComponent` for bytes, which also works on a prefix that ends inside a
  // character.
  const name = key.replace(
    /[^\w.!~*'()-]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  )
  return [key, ...NAME_SPACES.map((space) => space + name)].map((one) => rangeOf(unpackBytes(one)))
}
