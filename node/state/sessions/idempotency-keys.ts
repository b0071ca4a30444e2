/**
 * The replicated memory of idempotency keys (`Idempotency-Key`), for clients without a session. A request that comes again under its
 * key gets the first answer again, from any node and under any leader. Part of the replicated state, like sessions.ts; it knows no
 * clock, only log time. Pure.
 *
 * Keys lie in parts. Each part has the log time after which no key was added to it, and expires as a whole. A part that a clone
 * shares never changes again: the next key begins a new part.
 */

import { mark } from '../../../base/pure/marks.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { decodeOutcome, encodeOutcome, KEYED_HEADER_BYTES } from '../../../protocol/protocol.ts'
import { hashItem, type Lanes, MultisetHash } from '../hash.ts'
import { MAX_STATE_BYTES, stateLimits } from '../state-limits.ts'
import { packBytes, unpackBytes } from './kept-reply.ts'

/** Like SESSION_TTL_MS, but shorter: scripts repeat within minutes, and may use hundreds of keys a second. */
export const KEY_TTL_MS = 10 * 60 * 1000

/**
 * Keys remembered. Further keys are refused: if an old key made room for a new one, its repeat would run again. This allows a steady
 * 170 keyed writes a second; a faster client opens a session.
 */
export const KEYS_MAX = 262_144
/** What a key takes besides its reply: its two hashes, two texts and a place in a Map. Measured, and rounded up. */
export const KEY_OVERHEAD_BYTES = 192
/** A shared part with fewer keys is copied for the next key, so that there are never many parts. */
const SMALL_PART = 1024
/** About the size of a snapshot's records; a larger reply has one of its own. */
const RECORD_BYTES = 60 * 1024

const HASH_BYTES = KEYED_HEADER_BYTES / 2
const EMPTY = new Uint8Array(0)

interface Part {
  /** Null: used since the last move of log time (AppliedState.moves). */
  lastUsedMs: number | null
  /** By the key's hash: the request's hash and the encoded Outcome, in one packed text. */
  readonly keys: Map<string, string>
  readonly hash: MultisetHash
  bytes: number
}

export class IdempotencyKeys {
  /** In the order of `lastUsedMs`, null last. */
  #parts: readonly Part[]
  /** Takes new keys; null: the next key begins a part. */
  #open: Part | null = null
  /** The most memory that all parts may take. */
  #bytesMax = stateLimits(MAX_STATE_BYTES).keysBytesMax

  /** No keys, or the copy-on-write clone of others. */
  constructor(from?: IdempotencyKeys) {
    this.#parts = from === undefined ? [] : from.#parts
    if (from === undefined) return
    this.#bytesMax = from.#bytesMax
    // The next key of either side begins a part.
    from.#open = null
  }

  /** Equal on all members at the same index. Keys above a lower limit stay; only new ones are refused. */
  limit(bytesMax: number): void {
    this.#bytesMax = bytesMax
  }

  /** Whether a command under this key would run its operation. `keyed` begins with the key's hash. */
  has(keyed: Uint8Array): boolean {
    return this.#find(packBytes(keyed.subarray(0, HASH_BYTES))) !== undefined
  }

  get count(): number {
    return this.#parts.reduce((sum, part) => sum + part.keys.size, 0)
  }

  /** Of the nearer limit. At 1 new keys are refused. */
  get usedShare(): number {
    return Math.max(this.count / KEYS_MAX, this.#bytes / this.#bytesMax)
  }

  get #bytes(): number {
    return this.#parts.reduce((sum, part) => sum + part.bytes, 0)
  }

  /** Over every key with its request, its answer and the mark of its last use; zero when there are none. */
  get lanes(): Lanes {
    const sum = new MultisetHash()
    for (const { hash, lastUsedMs, keys } of this.#parts) {
      sum.add(hash.lanes)
      if (lastUsedMs === null) continue
      // Once for each key, because members with the same keys may have them in other parts.
      const { a, b } = hashItem(EMPTY, EMPTY, lastUsedMs)
      sum.add({ a: Math.imul(a, keys.size), b: Math.imul(b, keys.size) })
    }
    return sum.lanes
  }

  /**
   * Runs the operation after the two hashes, unless this key was used before. Returns the encoded Outcome. With `conflict` (the key
   * came with another request), `full` (no room for more keys) and `expired` the operation did not run now. Example of `expired`: n1
   * slept and sends an old request again, whose key may be forgotten already.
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
    if (this.count >= KEYS_MAX || this.#bytes >= this.#bytesMax) {
      mark('idempotency keys: no room for another key')
      return encodeOutcome({ status: 'full', body: EMPTY })
    }
    const reply = encodeOutcome({ status: 'done', body: run(keyed.subarray(KEYED_HEADER_BYTES)) })
    keep(this.#openPart(), key, keptOf(keyed.subarray(HASH_BYTES, KEYED_HEADER_BYTES), reply))
    return reply
  }

  /** The log time at which the oldest part expires or is marked as unused. It is `logTimeMs` now. */
  dueMs(logTimeMs: number, ttlMs: number): number | null {
    const [oldest] = this.#parts
    return oldest === undefined ? null : (oldest.lastUsedMs ?? logTimeMs) + ttlMs
  }

  /** Log time is `timeMs` now. */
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
    if (open !== null) return open
    const last = this.#parts.at(-1)
    const isSmall = last !== undefined && last.lastUsedMs === null && last.keys.size < SMALL_PART
    const part = isSmall ? copyOf(last) : freshPart(null)
    this.#parts = [...(isSmall ? this.#parts.slice(0, -1) : this.#parts), part]
    this.#open = part
    return part
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /**
   * Called on a clone that does not change. Keys of one part: u8 1 and u64 last used, or u8 0, then 32 bytes of key, 32 bytes of
   * request, u32 length, reply.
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

  /** Reads what `pieces` has written: `write` and `finish` throw MalformedError on anything else. */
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
      throw new MalformedError('keys are out of order')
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
        throw new MalformedError('a key is there twice, or there are too many')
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

/** Packed at once: two texts that are only joined stay two texts in memory. */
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
