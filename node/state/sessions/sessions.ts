/**
 * Exactly-once writes (thesis 6.3, as in LogCabin): the replicated table of client sessions, with
 * the replies that their clients may still ask for again. It changes only by applying log entries,
 * in the same way on every member, and it reads no clock. Pure.
 *
 * Each write carries its `sequence` and `firstOutstanding`, the lowest sequence that the client has
 * no reply for. `firstOutstanding` raises the session's *floor*, below which replies are dropped.
 * Example, with the session's state after each command:
 *
 *   command                       runs   answer      floor   kept replies
 *   open the session                     id 1        0       none
 *   write 1, firstOutstanding 1   yes    A           1       1:A
 *   write 2, firstOutstanding 1   yes    B           1       1:A 2:B
 *   write 1, a retry              no     A           1       1:A 2:B
 *   write 3, firstOutstanding 3   yes    C           3       3:C
 *   write 1, a late duplicate     no     forgotten   3       3:C
 */

import { invariant } from '../../../base/pure/assert.ts'
import { mark } from '../../../base/pure/marks.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import {
  type Command,
  decodeOutcome,
  encodeOutcome,
  encodeSessionId,
  type Outcome,
  SESSION_KEY_BYTES,
} from '../../../protocol/protocol.ts'
import { hashItem, hashRecord, type Lanes, MultisetHash } from '../hash.ts'
import { MAX_STATE_BYTES, stateLimits } from '../state-limits.ts'
import { bytesOfReply, type KeptReply } from './kept-reply.ts'
import { SessionReplies } from './session-replies.ts'

/**
 * The most sessions that are kept. It must be equal on all members, so it is not configurable. It
 * exceeds the 10,000 clients that a node admits, so that sessions in use are not evicted.
 */
export const SESSIONS_MAX = 16_384
/**
 * When the table is full, this many sessions are evicted at once, because choosing them scans every
 * session.
 */
export const SESSIONS_GIVEN_UP = 1024

/**
 * A session is kept for at least this long after its last use, and at most about twice as long; in
 * log time, ms. No client retries a write for so long, and a session that is never closed still
 * ends the same day. Members with different values would have different states, so it is not
 * configurable, and another value needs another feature level.
 */
export const SESSION_TTL_MS = 60 * 60 * 1000

/**
 * The most replies kept for one session. A client keeps fewer writes in flight; beyond the limit
 * the oldest reply is dropped.
 */
export const REPLIES_MAX = 4096
/**
 * The memory that a reply takes besides its bytes: a string header and its array slots. Measured,
 * and rounded up.
 */
export const REPLY_OVERHEAD_BYTES = 96
/**
 * The most replies that may wait to be packed into compact strings (kept-reply.ts). Each takes
 * about 200 bytes more until then.
 */
const FRESH_REPLIES_MAX = 16_384
/** The memory that a session takes besides its replies. */
export const SESSION_BYTES = 512

interface Session {
  /**
   * Chosen at random by the client that opened the session. A command with another key does not
   * belong to the session.
   */
  readonly key: Uint8Array
  /**
   * Numbers that identify the network address and the connection that opened the session
   * (protocol/protocol.ts, Command).
   */
  readonly address: number
  readonly connection: number
  /**
   * Invariant: the floor never falls. A sequence below it never runs, and its reply may be gone. A
   * sequence at or above it runs at most once, because its reply is kept until the floor passes it.
   */
  floor: number
  /**
   * The log time of the latest *move* that found the session `used`, or 0 before the first. A move
   * is a time entry that advances log time by a large step (`AppliedState.moves`).
   */
  lastUsedMs: number
  /** Whether the session was used since the last move. */
  used: boolean
  /**
   * Orders the sessions by last use: a higher number is more recent. Members agree on the order,
   * not on the numbers.
   */
  useNumber: number
  /**
   * Encoded outcomes by sequence (kept-reply.ts), in the order in which they were applied. They are
   * dropped oldest first. Invariant: there are at most REPLIES_MAX after each command.
   */
  readonly replies: SessionReplies
  /**
   * How much of this session the table's lazily updated hash covers: the floor when it was last
   * hashed, and the number of hashed (oldest) replies.
   */
  hashedFloor: number
  hashedReplies: number
  /** The size of the replies, including REPLY_OVERHEAD_BYTES for each. */
  replyBytes: number
  /**
   * The copy-on-write token. Invariant: only the table with this token adds replies or raises the
   * floor; another table copies the session first.
   */
  readonly owner: object
}

const EMPTY = new Uint8Array(0)
/** The target size of a snapshot record. Only a larger reply exceeds it. */
const RECORD_BYTES = 60 * 1024
/**
 * The tags of the items in a snapshot record. LAST_ID comes first, and each session is followed by
 * its replies:
 *   LAST_ID  u8 0, u64 last id
 *   SESSION  u8 1, u64 id, 16 bytes key, u64 address, u64 connection, u64 floor, u64 `lastUsedMs`, u8 `used`
 *   REPLY    u8 2, u64 sequence, u32 length, reply
 */
const LAST_ID = 0
const SESSION = 1
const REPLY = 2
/**
 * Tags for the fields of a session that are hashed separately, because they change separately.
 * Replies are hashed under REPLY.
 */
const FLOOR = 3
const LAST_USE = 4

export class Sessions {
  /**
   * Invariant: there are at most SESSIONS_MAX sessions. The Map's insertion order is that of
   * `lastUsedMs`, with the sessions that were used since the last move at the end. So the first
   * session is the next one that is due.
   */
  readonly #sessions: Map<number, Session>
  /**
   * The hash of all sessions, updated lazily. Invariant: it lacks only the latest changes of the
   * sessions in `#changed`, which `#settle` adds.
   */
  readonly #hash: MultisetHash
  /** The ids of the sessions whose floor or replies have changed since they were last hashed. */
  readonly #changed = new Set<number>()
  /** The number of replies added since the last `#settle`. */
  #freshReplies = 0
  #lastUseNumber: number
  #owner: object = {}
  /**
   * Invariant: it is the sum of `replyBytes` over all sessions, and at most `#replyBytesMax` after
   * each command.
   */
  #replyBytes: number
  #replyBytesMax: number
  /**
   * The last session id that was issued or skipped. Invariant: no session has a higher id, so no id
   * is reused.
   */
  #lastId: number

  /**
   * Creates an empty table, or a copy-on-write clone of `from`, which costs one Map entry per
   * session and copies no replies.
   */
  constructor(from?: Sessions) {
    if (from !== undefined) from.#settle()
    this.#sessions = new Map(from === undefined ? [] : from.#sessions)
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#replyBytes = from === undefined ? 0 : from.#replyBytes
    this.#replyBytesMax =
      from === undefined ? stateLimits(MAX_STATE_BYTES).repliesBytesMax : from.#replyBytesMax
    this.#lastId = from === undefined ? 0 : from.#lastId
    this.#lastUseNumber = from === undefined ? 0 : from.#lastUseNumber
    // With a new token the original, too, copies a shared session before it changes it.
    if (from !== undefined) from.#owner = {}
  }

  get count(): number {
    return this.#sessions.size
  }

  /** The memory that all kept replies take. */
  get replyBytes(): number {
    return this.#replyBytes
  }

  /**
   * Sets the memory limit for all kept replies, and drops replies to meet it. The limit is equal on
   * all members at the same index.
   */
  limit(replyBytesMax: number): void {
    this.#replyBytesMax = replyBytesMax
    this.#forgetReplies()
  }

  /**
   * Whether applying this command would run its operation, and not only repeat an answer or refuse
   * it.
   */
  wouldRun(command: Command): boolean {
    const session = this.#find(command)
    const { sequence } = command
    return session !== null && sequence >= session.floor && !session.replies.has(sequence)
  }

  /** Whether the session was used since the last move, so that another use does not prolong it. */
  isUsed(command: Command): boolean {
    return this.#find(command)?.used === true
  }

  /** Returns 16 hex digits that hash every session, its floor and its replies, and the last id. */
  hash(): string {
    this.#settle()
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#lastId > 0) sum.add(hashRecord(LAST_ID, 0, this.#lastId))
    return sum.hex()
  }

  get lastId(): number {
    return this.#lastId
  }

  /**
   * Skips the next `count` ids, because another copy of this state may have used them, as after a
   * restore from a backup (reseed.ts).
   */
  skip(count: number): void {
    this.#lastId += count
  }

  /**
   * Applies one command: opens or closes a session, or calls `run` unless this operation ran
   * before. Returns the encoded Outcome. A retried operation gets the same bytes as its first
   * attempt, as long as that reply is kept.
   */
  apply(command: Command, run: (operation: Uint8Array) => Uint8Array): Uint8Array {
    switch (command.kind) {
      case 'openSession':
        return encodeOutcome({ status: 'done', body: encodeSessionId(this.#open(command)) })
      case 'closeSession':
        if (this.#find(command) === null) return encode('expired')
        this.#close(command.session)
        return encode('done')
      case 'operation':
        return this.#operate(command, run)
      case 'keyed':
        throw new Error('bug: a keyed command belongs to no session')
    }
  }

  /**
   * Returns the log time at which `advance` must timestamp or expire the first session, or null
   * without sessions. `logTimeMs` is that of the last move.
   */
  dueMs(logTimeMs: number, ttlMs: number): number | null {
    for (const { used, lastUsedMs } of this.#sessions.values()) {
      return (used ? logTimeMs : lastUsedMs) + ttlMs
    }
    return null
  }

  /**
   * Handles a move of log time to `timeMs`. A session that was used since the last move gets this
   * timestamp. Any other expires if its timestamp is `ttlMs` old. So a session lives for at least
   * `ttlMs` after its last use, however rare moves are.
   */
  advance(timeMs: number, ttlMs: number): void {
    for (const [id, shared] of this.#sessions) {
      if (shared.used) {
        const session = this.#own(shared)
        if (session !== shared) this.#sessions.set(id, session)
        if (session.lastUsedMs > 0) this.#hash.remove(hashOfLastUse(id, session.lastUsedMs))
        session.lastUsedMs = timeMs
        session.used = false
        this.#hash.add(hashOfLastUse(id, timeMs))
      } else if (shared.lastUsedMs + ttlMs <= timeMs) {
        mark('sessions: a session expires')
        this.#close(id)
      }
    }
  }

  /**
   * Returns the command's session, or null. A wrong key is treated like an unknown id: neither
   * touches the session, and the answers are equal, so that a caller that guesses an id learns
   * nothing and changes nothing.
   */
  #find(command: Command): Session | null {
    const session = this.#sessions.get(command.session)
    if (session === undefined) return null
    if (isSameKey(session.key, command.sessionKey)) return session
    mark('sessions: a command has the wrong key')
    return null
  }

  /**
   * Opens a session and returns its id. In an `openSession` command, the fields `session` and
   * `sequence` carry the address and the connection.
   */
  #open({ sessionKey, session: address, sequence: connection }: Command): number {
    if (this.#sessions.size >= SESSIONS_MAX) this.#makeRoom()
    invariant(this.#sessions.size < SESSIONS_MAX, 'eviction leaves room for a new session')
    const id = ++this.#lastId
    this.#put(id, {
      key: sessionKey.slice(),
      address,
      connection,
      floor: 0,
      lastUsedMs: 0,
      used: true,
      useNumber: ++this.#lastUseNumber,
      replies: new SessionReplies(),
      hashedFloor: 0,
      hashedReplies: 0,
      replyBytes: 0,
      owner: this.#owner,
    })
    return id
  }

  /**
   * Evicts sessions fairly: the callers that opened the most lose theirs first. The slots that
   * remain are assigned round-robin to the addresses. Each address assigns its slots round-robin to
   * its connections, and a connection keeps its most recently used sessions. So an address never
   * loses a slot to an address with more sessions, however many connections that one opens.
   */
  #makeRoom(): void {
    const lastUsedFirst = this.#inOrderOfUse().reverse()
    const byConnection = roundRobin(lastUsedFirst, ([, { connection }]) => connection)
    const byAddress = roundRobin(byConnection, ([, { address }]) => address)
    for (const [id] of byAddress.slice(SESSIONS_MAX - SESSIONS_GIVEN_UP)) this.#close(id)
  }

  #inOrderOfUse(): [id: number, session: Session][] {
    return [...this.#sessions].sort((a, b) => a[1].useNumber - b[1].useNumber)
  }

  #put(id: number, session: Session): void {
    this.#sessions.set(id, session)
    this.#hash.add(hashOfFloor(id, session.floor))
    if (session.lastUsedMs > 0) this.#hash.add(hashOfLastUse(id, session.lastUsedMs))
    this.#hash.add(hashOfOpener(id, session))
  }

  #keep(id: number, session: Session, sequence: number, reply: Uint8Array): void {
    invariant(session.owner === this.#owner, 'a session that a clone shares gets no new reply')
    session.replies.add(sequence, reply)
    this.#changed.add(id)
    this.#countReply(session, reply.length, 1)
    if (++this.#freshReplies >= FRESH_REPLIES_MAX) this.#settle()
  }

  #forgetFirst(id: number, session: Session): void {
    const { firstSequence: sequence, firstLength } = session.replies
    const reply = session.replies.takeFirst()
    if (session.hashedReplies > 0) {
      session.hashedReplies--
      this.#hash.remove(hashOfReply(id, sequence, reply))
    }
    this.#countReply(session, firstLength, -1)
  }

  /**
   * Updates the hash and packs the new replies. This is deferred because most replies are dropped
   * first, when the client's next write acknowledges them.
   */
  #settle(): void {
    for (const id of this.#changed) {
      const session = this.#sessions.get(id)
      if (session !== undefined) this.#settleOne(id, session)
    }
    this.#changed.clear()
    this.#freshReplies = 0
  }

  #settleOne(id: number, session: Session): void {
    if (session.hashedFloor !== session.floor) {
      this.#hash.remove(hashOfFloor(id, session.hashedFloor))
      this.#hash.add(hashOfFloor(id, session.floor))
      session.hashedFloor = session.floor
    }
    session.replies.pack(session.hashedReplies, (sequence, reply) => {
      this.#hash.add(hashOfReply(id, sequence, reply))
    })
    session.hashedReplies = session.replies.size
  }

  #countReply(session: Session, length: number, sign: 1 | -1): void {
    const bytes = sign * (REPLY_OVERHEAD_BYTES + length)
    session.replyBytes += bytes
    this.#replyBytes += bytes
  }

  /**
   * If the replies exceed their memory limit, the sessions with the most reply bytes drop their
   * oldest replies until a quarter of the limit is free. So a client that never acknowledges
   * replies cannot push out those of others. A retry of a write whose reply is gone is answered
   * `forgotten`; it does not run again.
   */
  #forgetReplies(): void {
    if (this.#replyBytes <= this.#replyBytesMax) return
    mark('sessions: the replies need too much memory')
    for (let share = this.#replyBytesMax; this.#replyBytes > this.#replyBytesMax * 0.75;) {
      share = Math.floor(share / 2)
      for (const [id, shared] of this.#sessions) {
        if (shared.replyBytes <= share) continue
        const session = this.#own(shared)
        this.#sessions.set(id, session)
        while (session.replyBytes > share) this.#forgetOldest(id, session)
      }
    }
  }

  #forgetOldest(id: number, session: Session): void {
    this.#raiseFloor(id, session, session.replies.firstSequence + 1)
  }

  #close(id: number): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    this.#settleOne(id, session)
    this.#hash.remove(hashOfFloor(id, session.floor))
    if (session.lastUsedMs > 0) this.#hash.remove(hashOfLastUse(id, session.lastUsedMs))
    this.#hash.remove(hashOfOpener(id, session))
    for (const [sequence, reply] of session.replies) {
      this.#hash.remove(hashOfReply(id, sequence, reply))
    }
    this.#replyBytes -= session.replyBytes
    invariant(this.#replyBytes >= 0, 'the total size of the replies includes every session')
    this.#sessions.delete(id)
  }

  #operate(command: Command, run: (operation: Uint8Array) => Uint8Array): Uint8Array {
    const id = command.session
    const shared = this.#find(command)
    // Never create the session here: its operation may have run before the session expired
    // (rule 50).
    if (shared === null) {
      mark('sessions: a command of no session')
      return encode('expired')
    }
    const session = this.#own(shared)
    if (!session.used) this.#sessions.delete(id)
    if (!session.used || session !== shared) this.#sessions.set(id, session)
    session.useNumber = ++this.#lastUseNumber
    session.used = true
    const known = session.replies.get(command.sequence)
    if (known !== undefined) {
      mark('sessions: a repeat gets the first reply')
      return bytesOfReply(known)
    }
    if (command.sequence < session.floor) {
      mark('sessions: a repeat arrives after its reply was dropped')
      return encode('forgotten')
    }
    this.#raiseFloor(id, session, Math.min(command.firstOutstanding, command.sequence))
    const reply = encodeOutcome({ status: 'done', body: run(command.operation) })
    this.#keep(id, session, command.sequence, reply)
    if (session.replies.size > REPLIES_MAX) this.#forgetOldest(id, session)
    this.#forgetReplies()
    return reply
  }

  /**
   * Returns the session, or a copy of it if a clone shares it. The copy shares the bytes of the
   * replies, which never change.
   */
  #own(session: Session): Session {
    if (session.owner === this.#owner) return session
    return {
      key: session.key,
      address: session.address,
      connection: session.connection,
      floor: session.floor,
      lastUsedMs: session.lastUsedMs,
      used: session.used,
      useNumber: session.useNumber,
      replies: new SessionReplies(session.replies),
      hashedFloor: session.hashedFloor,
      hashedReplies: session.hashedReplies,
      replyBytes: session.replyBytes,
      owner: this.#owner,
    }
  }

  #raiseFloor(id: number, session: Session, floor: number): void {
    if (floor <= session.floor) return
    invariant(session.owner === this.#owner, 'a session that a clone shares keeps its floor')
    session.floor = floor
    this.#changed.add(id)
    // Replies are stored in the order in which they were applied, which is nearly sequence order.
    // Stopping at the first one that is still needed keeps this cheap. A reply that a retry put out
    // of order is dropped together with the one before it.
    while (session.replies.firstSequence < floor) this.#forgetFirst(id, session)
  }

  // --- snapshots ---------------------------------------------------------------------------------

  /**
   * Serializes a clone that does not change. Sessions are written in the order of their use, which
   * decides who is evicted first.
   */
  *pieces(): Generator<Uint8Array> {
    let record = new ByteWriter().u8(LAST_ID).u64(this.#lastId)
    for (const [id, session] of this.#inOrderOfUse()) {
      record.u8(SESSION).u64(id).raw(session.key).u64(session.address).u64(session.connection)
      record.u64(session.floor).u64(session.lastUsedMs)
      record.u8(session.used ? 1 : 0)
      for (const [sequence, reply] of session.replies) {
        if (record.length + 13 + reply.length > RECORD_BYTES) {
          yield record.finish()
          record = new ByteWriter()
        }
        record.u8(REPLY).u64(sequence).bytes(bytesOfReply(reply))
      }
      if (record.length < RECORD_BYTES - 80) continue
      yield record.finish()
      record = new ByteWriter()
    }
    if (record.length > 0) yield record.finish()
  }

  /**
   * Returns a reader for the records that `pieces` has written. Its `write` throws MalformedError
   * on a malformed record.
   */
  static restorer(): { write(piece: Uint8Array): void; finish(): Sessions } {
    const sessions = new Sessions()
    let last: { readonly id: number; readonly session: Session } | null = null
    let isFirst = true
    const write = (piece: Uint8Array): void => {
      const reader = new ByteReader(piece)
      while (reader.remaining > 0) {
        const type = reader.u8()
        if (isFirst !== (type === LAST_ID)) {
          throw new MalformedError('the last session id must come first, and only once')
        }
        isFirst = false
        if (type === LAST_ID) sessions.#lastId = reader.u64()
        else if (type === SESSION) last = sessions.#readSession(reader, last?.session ?? null)
        else if (type === REPLY && last !== null) sessions.#readReply(reader, last)
        else
          throw new MalformedError(
            `expected a session or one of its replies, but found the tag ${type}`,
          )
      }
    }
    return { write, finish: () => sessions }
  }

  #readSession(
    reader: ByteReader,
    before: Session | null,
  ): { readonly id: number; readonly session: Session } {
    const id = reader.u64()
    const key = reader.raw(SESSION_KEY_BYTES).slice()
    const address = reader.u64()
    const connection = reader.u64()
    const floor = reader.u64()
    const lastUsedMs = reader.u64()
    const used = reader.flag()
    const replies = new SessionReplies()
    const owner = this.#owner
    const hashed = { hashedFloor: floor, hashedReplies: 0 }
    const useNumber = ++this.#lastUseNumber
    const rest = { floor, lastUsedMs, used, useNumber, replies, ...hashed, replyBytes: 0, owner }
    const session = { key, address, connection, ...rest }
    if (this.#sessions.has(id)) throw new MalformedError(`session ${id} occurs twice`)
    if (id > this.#lastId) {
      throw new MalformedError(
        `a session id must be at most ${this.#lastId}, the last one issued, but is ${id}`,
      )
    }
    if (this.count >= SESSIONS_MAX) {
      throw new MalformedError(`too many sessions in the snapshot: the limit is ${SESSIONS_MAX}`)
    }
    if (before !== null && lastUseOf(session) < lastUseOf(before)) {
      throw new MalformedError('the sessions of the snapshot are not in the order of their use')
    }
    this.#put(id, session)
    return { id, session }
  }

  #readReply(
    reader: ByteReader,
    { id, session }: { readonly id: number; readonly session: Session },
  ): void {
    const sequence = reader.u64()
    const reply = reader.bytes().slice()
    if (session.replies.has(sequence) || session.replies.size >= REPLIES_MAX) {
      throw new MalformedError(
        `session ${id} has two replies for one sequence, or more than ${REPLIES_MAX} replies`,
      )
    }
    decodeOutcome(reply)
    this.#keep(id, session, sequence, reply)
  }
}

function encode(status: Outcome['status']): Uint8Array {
  return encodeOutcome({ status, body: EMPTY })
}

/** Returns the first item of each group, then the second of each, and so on. */
function roundRobin<T>(items: readonly T[], groupOf: (item: T) => number): T[] {
  const counts = new Map<number, number>()
  const rounds: T[][] = []
  for (const item of items) {
    const group = groupOf(item)
    const round = counts.get(group) ?? 0
    counts.set(group, round + 1)
    const others = rounds[round]
    if (others === undefined) rounds.push([item])
    else others.push(item)
  }
  return rounds.flat()
}

/**
 * Returns the time of last use by which `#sessions` is ordered: Infinity for a session that was
 * used since the last move.
 */
function lastUseOf({ used, lastUsedMs }: Session): number {
  return used ? Number.POSITIVE_INFINITY : lastUsedMs
}

/** Compares in constant time, so that timing reveals nothing about the key. */
function isSameKey(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length
  for (let i = 0; i < a.length; i++) difference |= (a[i] as number) ^ (b[i] as number)
  return difference === 0
}

function hashOfFloor(id: number, floor: number): Lanes {
  return hashRecord(FLOOR, id, floor)
}

function hashOfLastUse(id: number, lastUsedMs: number): Lanes {
  return hashRecord(LAST_USE, id, lastUsedMs)
}

function hashOfReply(id: number, sequence: number, reply: KeptReply): Lanes {
  if (typeof reply === 'string') return hashRecord(REPLY, id, sequence, reply)
  return hashItem(new ByteWriter(8).u64(id).finish(), reply, sequence)
}

/** Hashes the fields of a session that never change. */
function hashOfOpener(id: number, { key, address, connection }: Session): Lanes {
  return hashItem(new ByteWriter(16).u64(id).u64(connection).finish(), key, address)
}
