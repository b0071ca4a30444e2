/**
 * What the operations on a single key do, how much they add to the state, and how long they take.
 * Pure.
 */

import { equalBytes } from '../../../protocol/bytes.ts'
import { LONG_APPEND_LEVEL } from '../../../protocol/levels.ts'
import {
  APPENDED_BYTES_MAX,
  type Attributes,
  bytesOfNumber,
  type Condition,
  DELETED_KEYS_MAX,
  isSharedLease,
  type KvItem,
  type KvOperation,
  type KvResult,
  LONG_APPENDED_BYTES_MAX,
  type ResultRefusal,
  wholeNumberOf,
} from '../../../protocol/protocol.ts'
import type { Keyspace } from './keyspace.ts'
import { leasedKeyBytes } from './leases.ts'
import type { ItemLocation } from './packed-items.ts'

/**
 * An append copies and hashes the whole value. This many bytes of that take as long as one write.
 */
const COPIED_BYTES_PER_WRITE = 4096
/**
 * Counted for each item besides its key and value, so that a billion empty keys have a size too.
 */
export const ITEM_OVERHEAD_BYTES = 64

const NOTHING = new Uint8Array(0)

/**
 * What an operation on one key would do now: the value that it leaves (null: none), or why it is
 * refused.
 */
type After = Uint8Array | null | ResultRefusal

export function runOnKey(keyspace: Keyspace, operation: KvOperation): KvResult {
  const place = keyspace.items.find(operation.key)
  if (!holds(operation.condition, place.item)) return unchanged(place.item)
  const after = valueAfter(keyspace, operation, place.item)
  if (typeof after === 'string') return { ...unchanged(place.item), refused: after }
  return writeKey(keyspace, operation, { after, place, revision: keyspace.revision + 1 })
}

/**
 * Computes the operation's effect, ignoring its condition and changing no key. In a transaction,
 * `attached` counts the keys that the earlier steps add to each lease, and this step adds its own.
 */
export function valueAfter(
  keyspace: Keyspace,
  operation: KvOperation,
  present: KvItem | null,
  attached: Map<number, number> | null = null,
): After {
  if (keyspace.isProtected(present)) return 'claimed'
  switch (operation.type) {
    case 'put': {
      const { lease = 0 } = operation
      if (lease === 0 || present?.lease === lease) return operation.value
      if (!keyspace.leases.has(lease)) return 'no-lease'
      if (isSharedLease(lease)) return operation.value
      const before = attached?.get(lease) ?? 0
      if (keyspace.leases.keysOf(lease) + before >= DELETED_KEYS_MAX) return 'too-many'
      attached?.set(lease, before + 1)
      return operation.value
    }
    case 'delete':
      return null
    case 'append':
      return appended(present?.value ?? NOTHING, operation.value, keyspace.level)
    case 'increment':
      return incremented(present?.value ?? NOTHING, operation.value)
  }
}

/**
 * Stores the value `after`, or deletes the key if it is null, at a location that `find` has just
 * returned.
 */
export function writeKey(
  keyspace: Keyspace,
  operation: KvOperation,
  { after, place, revision }: { after: Uint8Array | null; place: ItemLocation; revision: number },
): KvResult {
  const present = place.item
  const existed = present !== null
  if (after === null) {
    if (existed) keyspace.delete(place, revision)
    return { succeeded: true, revision: existed ? revision : 0, existed }
  }
  const { lease, mediaType } = attributesOf(keyspace, operation, present)
  const { key } = place
  // An existing key that becomes a claim counts as newly created, so that it joins the end of its
  // queue.
  const isNew = !existed || (lease > 0 && keyspace.isProtected({ key, lease }))
  const createRevision = isNew ? revision : present.createRevision
  const version = isNew ? 1 : present.version + 1
  keyspace.put(place, { key, value: after, revision, createRevision, version, lease, mediaType })
  const result = { succeeded: true, revision, existed }
  return operation.type === 'increment'
    ? { ...result, count: Number(wholeNumberOf(after)) }
    : result
}

export function growthOfKey(keyspace: Keyspace, operation: KvOperation): number {
  const { key } = operation
  const { item } = keyspace.items.find(key)
  // An append's growth is computed without building the new value. The leader estimates each
  // request that arrives, and must not copy a long value for that.
  const isAppend = operation.type === 'append' && keyspace.level >= LONG_APPEND_LEVEL
  const after = isAppend ? (item?.value ?? NOTHING) : valueAfter(keyspace, operation, item)
  if (after === null || typeof after === 'string') return 0
  const grown = itemBytes({ key, value: after, ...attributesOf(keyspace, operation, item) })
  const added = isAppend ? operation.value.length : 0
  return Math.max(0, grown + added - (item === null ? 0 : itemBytes(item)))
}

export function extraWorkOfKey({ items, level }: Keyspace, operation: KvOperation): number {
  switch (operation.type) {
    case 'append': {
      // Appends that are not applied yet may make the value long, so each append is charged a
      // minimum of work.
      const bytesMin = level < LONG_APPEND_LEVEL ? 0 : APPENDED_BYTES_MAX
      const bytes = Math.max(bytesMin, items.find(operation.key).item?.bytes ?? 0)
      return Math.floor(bytes / COPIED_BYTES_PER_WRITE)
    }
    case 'put':
    case 'delete':
    case 'increment':
      return 0
  }
}

function unchanged(present: KvItem | null): KvResult {
  return { succeeded: false, revision: present?.revision ?? 0, existed: present !== null }
}

function appended(present: Uint8Array, more: Uint8Array, level: number): After {
  const length = present.length + more.length
  const bytesMax = level < LONG_APPEND_LEVEL ? APPENDED_BYTES_MAX : LONG_APPENDED_BYTES_MAX
  if (length > bytesMax) return 'too-long'
  const value = new Uint8Array(length)
  value.set(present)
  value.set(more, present.length)
  return value
}

function incremented(present: Uint8Array, step: Uint8Array): After {
  const before = present.length === 0 ? 0 : wholeNumberOf(present)
  const sum = before === null ? Number.NaN : before + Number(wholeNumberOf(step))
  return Number.isSafeInteger(sum) ? bytesOfNumber(sum) : 'not-a-number'
}

function holds(condition: Condition, present: KvItem | null): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'absent':
      return present === null
    case 'exists':
      return present !== null
    case 'value':
      return present !== null && equalBytes(present.value, condition.value)
    case 'revision':
      return present !== null && present.revision === condition.revision
  }
}

/** Returns the item's new lease and media type. A put sets them; other operations keep them. */
function attributesOf(
  { leases }: Keyspace,
  operation: KvOperation,
  present: KvItem | null,
): Pick<KvItem, 'lease' | 'mediaType'> {
  const {
    lease = 0,
    ttlMs,
    mediaType = '',
  }: Attributes = operation.type === 'put' ? operation : (present ?? {})
  return { lease: ttlMs === undefined ? lease : leases.sharedFor(ttlMs), mediaType }
}

export function itemBytes(item: Pick<KvItem, 'key' | 'value' | 'lease' | 'mediaType'>): number {
  const { key, value, lease, mediaType } = item
  const bytes = ITEM_OVERHEAD_BYTES + key.length + value.length + mediaType.length
  return lease === 0 ? bytes : bytes + leasedKeyBytes(key)
}
