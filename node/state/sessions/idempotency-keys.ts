/**
 * The replicated memory of idempotency keys (`Idempotency-Key`), for clients without a session. A
 * retry with the same key gets the original answer, from any node and under any leader. Part of the
 * replicated state, like sessions.ts; it knows no clock, only log time. Pure.
 *
 * Keys are grouped into parts. A part is timestamped by the first *move* after its keys were added,
 * which is a time entry that advances log time by a large step (`AppliedState.moves`), and expires
 * as a whole. A part that a clone shares is immutable: the next key goes into a new part, or into a
 * copy of a small one.
 */

import { invariant } from '../../../base/pure/assert.ts'
import { mark } from '../../../base/pure/marks.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { decodeOutcome, encodeOutcome, KEYED_HEADER_BYTES } from '../../../protocol/protocol.ts'
import { hashItem, type Lanes, MultisetHash } from '../hash.ts'
import { MAX_STATE_BYTES, stateLimits } from '../state-limits.ts'
import { packBytes, unpackBytes } from './kept-reply.ts'

/**
 * A key is remembered for at least this much log time. That is shorter than for a session: scripts
 * retry within minutes, and may use hundreds of keys a second.
 */
export const KEY_TTL_MS = 10 * 60 * 1000

/**
 * The most keys that are remembered. Further keys are refused, because a retry under an evicted key
 * would run again. This allows a steady 170 keyed writes a second; a faster client opens a session.
 */
export const KEYS_MAX = 262_144
/**
 * The memory that a key takes besides its reply: two hashes, two string headers and a Map entry.
 * Measured, and rounded up.
 */
export const KEY_OVERHEAD_BYTES = 192
/**
 * If a clone shares the last part, and it has no timestamp and fewer keys than this, new keys go
 * into a copy of it. That keeps the parts few.
 */
const SMALL_PART = 1024
/** The target size of a snapshot record. A larger reply gets a record of its own. */
const RECORD_BYTES = 60 * 1024

const HASH_BYTES = KEYED_HEADER_BYTES / 2
const EMPTY = new Uint8Array(0)

interface Part {
  /**
   * The log time of the first move (AppliedState.moves) after its keys were added, or null until
   * that move.
   */
  lastUsedMs: number | null
  /**
   * Maps the hash of each key to one packed string (kept-reply.ts): the hash of the request, then
   * the encoded Outcome.
   */
  readonly keys: Map<string, string>
  readonly hash: MultisetHash
  bytes: number
}

export class IdempotencyKeys {
  /**
   * Invariant: the parts are sorted by `lastUsedMs`, null last. No key is in two parts, and there
   * are at most KEYS_MAX keys.
   */
  #parts: readonly Part[]
  /**
   * The part that takes new keys, or null if the next key starts one. Invariant: it is the last
   * part, and no clone shares it.
   */
  #open: Part | null = null
  /** New keys are refused once all parts take this much memory. */
  #bytesMax = stateLimits(MAX_STATE_BYTES).keysBytesMax

  /** Creates an empty table, or a copy-on-write clone of `from`. */
  constructor(from?: IdempotencyKeys) {
    this.#parts = from === undefined ? [] : from.#parts
    if (from === undefined) return
    this.#bytesMax = from.#bytesMax
    // All parts are shared from here on, so neither table may add to them.
    from.#open = null
  }

  /**
   * Sets the memory limit, which is equal on all members at the same index. Lowering it evicts no
   * keys; only new ones are refused.
   */
  limit(bytesMax: number): void {
    this.#bytesMax = bytesMax
  }

  /**
   * Whether the key is remembered, in which case the command would not run. `keyed` begins with the
   * key's hash.
   */
  has(keyed: Uint8Array): boolean {
    return this.#find(packBytes(keyed.subarray(0, HASH_BYTES))) !== undefined
  }

  get count(): number {
    return this.#parts.reduce((sum, part) => sum + part.keys.size, 0)
  }

  /**
   * The used fraction of the count limit or of the memory limit, whichever is higher. At 1, new
   * keys are refused.
   */
  get usedShare(): number {
    return Math.max(this.count / KEYS_MAX, this.#bytes / this.#bytesMax)
  }

  get #bytes(): number {
    return this.#parts.reduce((sum, part) => sum + part.bytes, 0)
  }

  /**
   * One hash over all keys with their requests, replies and timestamps. It is zero when there are
   * no keys.
   */
  get lanes(): Lanes {
    const sum = new MultisetHash()
    for (const { hash, lastUsedMs, keys } of this.#parts) {
      sum.add(hash.lanes)
      if (lastUsedMs === null) continue
      // The timestamp is added once per key, because members with the same keys may have split them
      // into different parts.
      const { a, b } = hashItem(EMPTY, EMPTY, lastUsedMs)
      sum.add({ a: Math.imul(a, keys.size), b: Math.imul(b, keys.size) })
    }
    return sum.lanes
  }

  /**
   * `keyed` holds the key's hash, the request's hash and an operation. Runs the operation, unless
   * this key was used before: a retry gets the first reply. Returns the encoded Outcome. With
   * `conflict` (the key came with another request), `full` (no space for more keys) and `expired`
   * the operation did not run now. An unknown key is `expired` if the request is so old (`isLate`)
   * that it may have run before. Example: n1 slept and sends an old request again, whose key may be
   * forgotten already.
   */
  apply(
    keyed: Uint8Array,
    isLate: boolean,
    run: (operation: Uint8Array) => Uint8Array,
  ): Uint8Array {
    const key = packBytes(keyed.subarray(0, HASH_BYTES))
    const request = packBytes(keyed.subarray(HASH_BYTES, KEYED_HEADER_BYTES))
    const known = this.#find(key)
    if (known !== undefined) {
      if (!known.startsWith(request)) {
        mark('idempotency keys: a key is reused for another request')
        return encodeOutcome({ status: 'conflict', body: EMPTY })
      }
      mark('idempotency keys: a repeat gets the first answer')
      return unpackBytes(known.slice(HASH_BYTES))
    }
    if (isLate) {
      mark('idempotency keys: a copy arrives too late')
      return encodeOutcome({ status: 'expired', body: EMPTY })
    }
    if (this.#isFull) {
      mark('idempotency keys: no room for another key')
      return encodeOutcome({ status: 'full', body: EMPTY })
    }
    const reply = encodeOutcome({ status: 'done', body: run(keyed.subarray(KEYED_HEADER_BYTES)) })
    keep(this.#openPart(), key, keptOf(keyed.subarray(HASH_BYTES, KEYED_HEADER_BYTES), reply))
    return reply
  }

  /** Whether `apply` with these arguments would run the operation. */
  wouldRun(keyed: Uint8Array, isLate: boolean): boolean {
    return !isLate && !this.#isFull && !this.has(keyed)
  }

  get #isFull(): boolean {
    return this.count >= KEYS_MAX || this.#bytes >= this.#bytesMax
  }

  /**
   * Returns the log time at which the oldest part must be timestamped or expired, or null without
   * keys. `logTimeMs` is that of the last move.
   */
  dueMs(logTimeMs: number, ttlMs: number): number | null {
    const [oldest] = this.#parts
    return oldest === undefined ? null : (oldest.lastUsedMs ?? logTimeMs) + ttlMs
  }

  /**
   * Handles a move of log time to `timeMs`: drops the expired parts, and timestamps the new ones.
   */
  advance(timeMs: number, ttlMs: number): void {
    if (this.#parts.length === 0) return
    const kept = this.#parts.filter(
      ({ lastUsedMs }) => lastUsedMs === null || lastUsedMs + ttlMs > timeMs,
    )
    if (kept.length < this.#parts.length) mark('idempotency keys: a key expires')
    this.#parts = kept.map((part) => {
      return part.lastUsedMs === null ? { ...part, lastUsedMs: timeMs } : part
    })
    this.#open = null
  }

  #find(key: string): string | undefined {
    for (let at = this.#parts.length - 1; at >= 0; at--) {
      const kept = (this.#parts[at] as Part).keys.get(key)
      if (kept !== undefined) return kept
    }
    return undefined
  }

  #openPart(): Part {
    const open = this.#open
    if (open !== null) {
      invariant(
        open === this.#parts.at(-1),
        'the open part of the idempotency keys is the last one',
      )
      return open
    }
    const last = this.#parts.at(-1)
    const isSmall = last !== undefined && last.lastUsedMs === null && last.keys.size < SMALL_PART
    const part = isSmall ? copyOf(last) : freshPart(null)
    this.#parts = [...(isSmall ? this.#parts.slice(0, -1) : this.#parts), part]
    this.#open = part
    return part
  }

  // --- snapshots ---------------------------------------------------------------------------------

  /**
   * Serializes a clone that does not change. A record holds keys of one part: u8 1 and u64
   * `lastUsedMs`, or u8 0 without a timestamp; then for each key 32 bytes of key hash, 32 bytes of
   * request hash, u32 length, reply.
   */
  *pieces(): Generator<Uint8Array> {
    for (const part of this.#parts) {
      let record: ByteWriter | null = null
      for (const [key, kept] of part.keys) {
        const bytes = HASH_BYTES + 4 + kept.length
        if (record !== null && record.length + bytes > RECORD_BYTES) {
          yield record.finish()
          record = null
        }
        record ??= beginRecord(part)
        const request = unpackBytes(kept.slice(0, HASH_BYTES))
        record
          .raw(unpackBytes(key))
          .raw(request)
          .bytes(unpackBytes(kept.slice(HASH_BYTES)))
      }
      if (record !== null) yield record.finish()
    }
  }

  /**
   * Returns a reader for the records that `pieces` has written. Its `write` throws MalformedError
   * on a malformed record.
   */
  static restorer(): { write(piece: Uint8Array): void; finish(): IdempotencyKeys } {
    const keys = new IdempotencyKeys()
    return {
      write: (piece) => keys.#read(new ByteReader(piece)),
      finish: () => keys,
    }
  }

  #read(reader: ByteReader): void {
    const lastUsedMs = reader.flag() ? reader.u64() : null
    const last = this.#parts.at(-1)
    const before = last === undefined ? 0 : (last.lastUsedMs ?? Number.POSITIVE_INFINITY)
    if ((lastUsedMs ?? Number.POSITIVE_INFINITY) < before || reader.remaining === 0) {
      throw new MalformedError(
        'a record of idempotency keys is empty, or older than the record before it',
      )
    }
    let part = last
    if (part === undefined || part.lastUsedMs !== lastUsedMs) {
      part = freshPart(lastUsedMs)
      this.#parts = [...this.#parts, part]
    }
    while (reader.remaining > 0) {
      const key = packBytes(reader.raw(HASH_BYTES))
      const request = reader.raw(HASH_BYTES)
      const reply = reader.bytes()
      if (this.#find(key) !== undefined || this.count >= KEYS_MAX) {
        throw new MalformedError(
          `an idempotency key occurs twice, or there are more than ${KEYS_MAX}`,
        )
      }
      decodeOutcome(reply)
      keep(part, key, keptOf(request, reply))
    }
  }
}

function freshPart(lastUsedMs: number | null): Part {
  return { lastUsedMs, keys: new Map(), hash: new MultisetHash(), bytes: 0 }
}

function copyOf({ lastUsedMs, keys, hash, bytes }: Part): Part {
  return { lastUsedMs, keys: new Map(keys), hash: new MultisetHash(hash.lanes), bytes }
}

/**
 * Packs the request's hash and the reply into one string in one step: the engine would keep a
 * concatenation as two strings in memory.
 */
function keptOf(request: Uint8Array, reply: Uint8Array): string {
  return packBytes(new ByteWriter(HASH_BYTES + reply.length).raw(request).raw(reply).finish())
}

function keep(part: Part, key: string, kept: string): void {
  part.keys.set(key, kept)
  part.bytes += KEY_OVERHEAD_BYTES + kept.length - HASH_BYTES
  const name = unpackBytes(key + kept.slice(0, HASH_BYTES))
  part.hash.add(hashItem(name, unpackBytes(kept.slice(HASH_BYTES)), 0))
}

function beginRecord({ lastUsedMs }: Part): ByteWriter {
  const record = new ByteWriter()
  return lastUsedMs === null ? record.u8(0) : record.u8(1).u64(lastUsedMs)
}
