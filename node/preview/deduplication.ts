/**
 * Decides which commands ran in a log of the preview, the version before the first release: a
 * retried write is in the log twice, and must be applied once. These are the preview's rules for
 * sessions and idempotency keys, with its limits, and without the replies. They must never follow
 * changes of node/state/. The module does no I/O.
 */

import { ByteReader, MalformedError } from '../../protocol/bytes.ts'

const SESSIONS_MAX = 16_384
const SESSION_TTL_MS = 60 * 60 * 1000
const REPLIES_MAX = 4096
const KEYS_MAX = 262_144
const KEY_REPLIES_BYTES_MAX = 64 * 1024 * 1024
const KEY_TTL_MS = 10 * 60 * 1000
const HASH_BYTES = 32

const COMMAND_VERSION = 1
const COMMAND = { open: 1, operation: 2, close: 3, keyed: 4 } as const
const RECORD = { session: 1, reply: 2 } as const

/** Applies an operation, and returns the length of its result. */
export type RunOperation = (operation: Uint8Array) => number

interface Expiring {
  /** The log time of the first time entry after the last use, or null until such an entry comes. */
  lastUsedMs: number | null
}

interface Session extends Expiring {
  /** Every lower sequence number has run, or never will. */
  floor: number
  /** The sequences that have run and still have a reply, in the order of the log. */
  readonly ran: Set<number>
}

interface Key extends Expiring {
  readonly replyBytes: number
}

export class Deduplication {
  /** The sessions by the index of the entry that opened them, least recently used first. */
  readonly #sessions = new Map<number, Session>()
  /** The idempotency keys by the hash of their names. */
  readonly #keys = new Map<string, Key>()
  #keyBytes = 0
  #logTimeMs = 0
  /** How often log time has moved. */
  #moves = 0
  #restoring: Session | null = null

  /**
   * Replays one command, and calls `run` if its operation took effect in the preview. Throws
   * MalformedError. Payload: u8 version, u8 kind, u64 session, u64 sequence, u64 first outstanding
   * sequence, operation.
   */
  command(payload: Uint8Array, index: number, run: RunOperation): void {
    const reader = new ByteReader(payload)
    if (reader.u8() !== COMMAND_VERSION)
      throw new MalformedError(
        `a command of the preview must have version ${COMMAND_VERSION}, but has ${payload[0]}`,
      )
    const kind = reader.u8()
    const id = reader.u64()
    const sequence = reader.u64()
    const firstOutstanding = reader.u64()
    if (kind === COMMAND.keyed) return this.#keyed(reader, sequence, run)
    if (kind === COMMAND.operation) {
      if (this.#admit(id, { sequence, firstOutstanding })) run(reader.rest())
      return
    }
    reader.end()
    if (kind === COMMAND.open) this.#open(index)
    else if (kind === COMMAND.close) this.#sessions.delete(id)
    else throw new MalformedError(`a command in the preview's log has the unknown kind ${kind}`)
  }

  /** Applies a time entry: advances log time, and expires sessions and idempotency keys. */
  advance(timeMs: number): void {
    if (timeMs <= this.#logTimeMs) return
    this.#logTimeMs = timeMs
    this.#moves++
    for (const [id, session] of this.#sessions) {
      session.lastUsedMs ??= timeMs
      if (session.lastUsedMs + SESSION_TTL_MS <= timeMs) this.#sessions.delete(id)
    }
    for (const [name, key] of this.#keys) {
      key.lastUsedMs ??= timeMs
      if (key.lastUsedMs + KEY_TTL_MS > timeMs) continue
      this.#keys.delete(name)
      this.#keyBytes -= key.replyBytes
    }
  }

  #open(id: number): void {
    if (this.#sessions.size >= SESSIONS_MAX) this.#sessions.delete(first(this.#sessions.keys()))
    this.#sessions.set(id, { floor: 0, lastUsedMs: null, ran: new Set() })
  }

  /**
   * Records the write in its session, and returns whether it runs. It does not if it ran before, is
   * below the floor, or has no session.
   */
  #admit(
    id: number,
    { sequence, firstOutstanding }: Readonly<Record<'sequence' | 'firstOutstanding', number>>,
  ): boolean {
    const session = this.#sessions.get(id)
    if (session === undefined) return false
    this.#sessions.delete(id)
    this.#sessions.set(id, session)
    session.lastUsedMs = null
    if (session.ran.has(sequence) || sequence < session.floor) return false
    raiseFloor(session, Math.min(firstOutstanding, sequence))
    session.ran.add(sequence)
    if (session.ran.size > REPLIES_MAX) raiseFloor(session, first(session.ran) + 1)
    return true
  }

  /**
   * Applies a write with an idempotency key. The hashes of key and request precede the operation.
   * `moves` is how often log time had advanced on the node that accepted the write. The write is
   * skipped if its key is known, if log time has advanced twice since, or if the key table is full.
   */
  #keyed(reader: ByteReader, moves: number, run: RunOperation): void {
    const name = reader.raw(HASH_BYTES).toHex()
    reader.raw(HASH_BYTES)
    const isFull = this.#keys.size >= KEYS_MAX || this.#keyBytes >= KEY_REPLIES_BYTES_MAX
    if (this.#keys.has(name) || this.#moves >= moves + 2 || isFull) return
    // A reply is a status byte and the result.
    this.#keep(name, { lastUsedMs: null, replyBytes: 1 + run(reader.rest()) })
  }

  #keep(name: string, key: Key): void {
    this.#keys.set(name, key)
    this.#keyBytes += key.replyBytes
  }

  // --- from a snapshot; each method throws MalformedError ----------------------------------------

  restoreTime({ logTimeMs, moves }: Readonly<Record<'logTimeMs' | 'moves', number>>): void {
    this.#logTimeMs = logTimeMs
    this.#moves = moves
  }

  /**
   * Reads a record of sessions. A session is the type byte 1, u64 id, u64 floor, u64 `lastUsedMs`,
   * and a u8 flag that is set if it was used again after that time. Each of its replies follows as
   * the type byte 2, u64 sequence, and the reply as bytes.
   */
  restoreSessions(record: Uint8Array): void {
    const reader = new ByteReader(record)
    while (reader.remaining > 0) {
      const type = reader.u8()
      if (type === RECORD.session) {
        const id = reader.u64()
        const floor = reader.u64()
        const lastUsedMs = reader.u64()
        this.#restoring = { floor, lastUsedMs: reader.flag() ? null : lastUsedMs, ran: new Set() }
        this.#sessions.set(id, this.#restoring)
      } else if (type === RECORD.reply && this.#restoring !== null) {
        this.#restoring.ran.add(reader.u64())
        reader.bytes()
      } else
        throw new MalformedError(
          `the preview's snapshot must have a session or one of its replies here, but has a record of type ${type}`,
        )
    }
  }

  /**
   * Reads a record of idempotency keys that share one `lastUsedMs`. It begins with a u8 flag: 1 if
   * that time follows as a u64, 0 if it is null. Then for each key come the hashes of its name and
   * of its request, and the reply as bytes.
   */
  restoreKeys(record: Uint8Array): void {
    const reader = new ByteReader(record)
    const lastUsedMs = reader.flag() ? reader.u64() : null
    while (reader.remaining > 0) {
      const name = reader.raw(HASH_BYTES).toHex()
      reader.raw(HASH_BYTES)
      this.#keep(name, { lastUsedMs, replyBytes: reader.bytes().length })
    }
  }

  get counts(): Readonly<Record<'sessions' | 'keys', number>> {
    return { sessions: this.#sessions.size, keys: this.#keys.size }
  }
}

function first([number]: Iterable<number>): number {
  return number as number
}

/**
 * Drops the sequence numbers below `floor`. Like the preview, it stops at the first one that is
 * still needed, so one that a retry put out of order stays a little longer.
 */
function raiseFloor(session: Session, floor: number): void {
  if (floor <= session.floor) return
  session.floor = floor
  for (const sequence of session.ran) {
    if (sequence >= floor) break
    session.ran.delete(sequence)
  }
}
