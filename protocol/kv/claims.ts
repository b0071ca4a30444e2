/**
 * Claims: the keys by which callers queue for a lock, a semaphore or an election. A claim is a key
 * `lock/NAME/ID` or `election/NAME/ID` whose lease is ID. Its `createRevision` is its position in
 * the queue and its fencing token. Pure.
 */
import { ByteReader, ByteWriter, MalformedError, unknownCode } from '../bytes.ts'
import { isSharedLease } from './expiry.ts'
import { itemFrom, type KvItem, writeItem } from './items.ts'
import { MALFORMED_RESULT, only, RESULTS, readStatus, UNCONDITIONAL } from './results.ts'

export const CLAIM_KINDS = ['election', 'lock'] as const
export type ClaimKind = (typeof CLAIM_KINDS)[number]

/** The most digits of the lease id at the end of a claim's key. */
export const LEASE_DIGITS_MAX = 16
/**
 * The largest number of permits that can be encoded. It exceeds the number of leases that can
 * exist.
 */
export const PERMITS_MAX = 0xffff_ffff

const SLASH = 0x2f
const KIND_PREFIXES = CLAIM_KINDS.map((kind) => asciiOf(`${kind}/`))

/** Grants a lease and puts its claim, at one revision. */
export interface ClaimOperation {
  readonly type: 'claim'
  /** The key prefix of all claims in the queue, such as `lock/NAME/`. */
  readonly queue: Uint8Array
  readonly ttlMs: number
  /**
   * The number of permits: this many of the oldest claims hold the lock. It affects only `isHeld`
   * in the result, not the state.
   */
  readonly places: number
  readonly value: Uint8Array
}

/**
 * A long poll that waits until the claim of this lease is among the `places` oldest. With `places`
 * 0 it waits until the claim is gone.
 */
export interface ClaimRequest {
  readonly queue: Uint8Array
  readonly lease: number
  /**
   * The claim's `createRevision`. It lets a node tell a claim that it has not applied yet from one
   * that has ended.
   */
  readonly token: number
  readonly places: number
}

export const CLAIM_STATUSES = ['waiting', 'held', 'gone'] as const
export type ClaimStatus = (typeof CLAIM_STATUSES)[number]

export interface QueuePage {
  /** The queues, ordered by name. */
  readonly queues: readonly ListedQueue[]
  readonly more: boolean
}

export interface ListedQueue {
  readonly queue: Uint8Array
  /** The total number of claims in the queue. */
  readonly count: number
  /** The oldest claims, the oldest first. */
  readonly claims: readonly KvItem[]
}

/**
 * Returns the key prefix of a queue. The name is percent-encoded, so that the claims of `a/b` do
 * not look like claims of `a`.
 */
export function queueNamed(kind: ClaimKind, name: string): string {
  return `${kind}/${encodeURIComponent(name)}/`
}

/**
 * Returns the length of the key's `lock/NAME/` or `election/NAME/` prefix, or 0 when it has none.
 */
export function queueLengthOf(key: Uint8Array): number {
  for (const prefix of KIND_PREFIXES) {
    if (key[0] !== prefix[0] || prefix.some((byte, at) => key[at] !== byte)) continue
    return key.indexOf(SLASH, prefix.length) + 1
  }
  return 0
}

export function isClaim(item: Pick<KvItem, 'key' | 'lease'> | null): boolean {
  if (item === null || item.lease === 0 || isSharedLease(item.lease)) return false
  const { key, lease } = item
  const length = queueLengthOf(key)
  if (length === 0) return false
  const id = String(lease)
  return key.length === length + id.length && asciiOf(id).every((c, at) => key[length + at] === c)
}

export function claimKeyOf(queue: Uint8Array, lease: number): Uint8Array {
  return new ByteWriter(queue.length + LEASE_DIGITS_MAX)
    .raw(queue)
    .raw(asciiOf(String(lease)))
    .finish()
}

function asciiOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0))
}

/** Throws MalformedError. */
export function checkedQueue(queue: Uint8Array): Uint8Array {
  if (queue.length > 0 && queueLengthOf(queue) === queue.length) return queue
  throw new MalformedError(
    'the key prefix in a request for a lock or election must have the form lock/NAME/ or election/NAME/',
  )
}

// --- encodings -----------------------------------------------------------------------------------

export function writeClaimRequest(writer: ByteWriter, request: ClaimRequest): ByteWriter {
  return writer.u64(request.lease).u64(request.token).u32(request.places).raw(request.queue)
}

/**
 * `queue` is copied, because the long poll outlives the message that it came in. Throws
 * MalformedError.
 */
export function readClaimRequest(reader: ByteReader): ClaimRequest {
  const lease = reader.u64()
  const token = reader.u64()
  const places = reader.u32()
  return { queue: reader.rest().slice(), lease, token, places }
}

export function encodeClaimStatus(status: ClaimStatus): Uint8Array {
  return Uint8Array.of(CLAIM_STATUSES.indexOf(status))
}

export function decodeClaimStatus(bytes: Uint8Array): ClaimStatus {
  const status = bytes.length === 1 ? CLAIM_STATUSES[bytes[0] as number] : undefined
  if (status === undefined) throw unknownCode('status of a claim')
  return status
}

export type ClaimResult = Readonly<ReturnType<typeof decodeClaimResult>>

export function encodeClaimResult({ refused, lease, token, isHeld }: ClaimResult): Uint8Array {
  if (refused === 'malformed') return MALFORMED_RESULT
  const writer = new ByteWriter(18).u8(RESULTS.indexOf(refused ?? 'done')).u64(lease)
  return writer
    .u64(token)
    .u8(isHeld ? 1 : 0)
    .finish()
}

export function decodeClaimResult(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const { status, reason } = readStatus(reader, UNCONDITIONAL)
  const result =
    status === 'malformed'
      ? { lease: 0, token: 0, isHeld: false }
      : { lease: reader.u64(), token: reader.u64(), isHeld: reader.flag() }
  return only(reader, { ...result, ...reason })
}

export function encodeQueuePage({ queues, more }: QueuePage): Uint8Array {
  const writer = new ByteWriter(256).u8(more ? 1 : 0).u32(queues.length)
  for (const { queue, count, claims } of queues) {
    writer.bytes(queue).u32(count).u32(claims.length)
    for (const claim of claims) writeItem(writer, claim)
  }
  return writer.finish()
}

/** All bytes are views of the input. Throws MalformedError. */
export function decodeQueuePage(bytes: Uint8Array): QueuePage {
  const reader = new ByteReader(bytes)
  const more = reader.flag()
  const queues: ListedQueue[] = []
  for (let left = reader.u32(); left > 0; left--) {
    const queue = reader.bytes()
    const count = reader.u32()
    const claims: KvItem[] = []
    for (let shown = reader.u32(); shown > 0; shown--) claims.push(itemFrom(reader))
    queues.push({ queue, count, claims })
  }
  return only(reader, { queues, more })
}
