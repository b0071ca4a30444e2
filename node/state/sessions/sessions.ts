/**
 * Exactly once (thesis 6.3, as in LogCabin): the replicated table of client sessions and of the replies that their clients may
 * still ask for again. Part of the replicated state: it changes only by applying log entries, in the same way on every member,
 * and it knows no clock. Pure.
 *
 * Invariant: a sequence below a session's floor does not run any more, and its reply may be gone. A sequence at or above it runs
 * exactly once, because its reply is kept until the floor passes it.
 *
 * Invariant: sessions stand in the order of `lastUsedMs`, those used since the last move
 * of log time behind all others. So the first one tells when something is due.
 */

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
 * Sessions kept. Equal on all members, so it is no setting. It is above the 10,000 clients that a node admits, so that only an idle
 * session ever expires.
 */
export const SESSIONS_MAX = 16_384
/** When all places are taken, this many sessions close at once: choosing them looks at every session. */
export const SESSIONS_GIVEN_UP = 1024

/**
 * A session is kept for at least this long after its last use, and at most about twice as long; in log time, ms. No client repeats a
 * write for so long, and a session that is never closed still ends the same day. Members with different values would have different
 * states, so this is no setting, and another value needs another feature level.
 */
export const SESSION_TTL_MS = 60 * 60 * 1000

/** Replies kept for one session. A client keeps fewer writes in flight; beyond it the oldest reply is forgotten. */
export const REPLIES_MAX = 4096
/** What a reply takes in memory besides its own bytes: a text and its place in the session. Measured, and rounded up. */
export const REPLY_OVERHEAD_BYTES = 96
/** Replies that may lie unpacked, each with some 200 bytes more. */
const FRESH_REPLIES_MAX = 16_384
/** What a session takes besides its replies. */
export const SESSION_BYTES = 512

interface Session {
  /** Chosen at random by the client that opened the session. A command with another key does not belong to the session. */
  readonly key: Uint8Array
  /** The caller that opened it, as numbers (protocol/protocol.ts, Command). */
  readonly address: number
  readonly connection: number
  /** Sequences below it do not run any more. */
  floor: number
  /** The log time by which it was last used: that of the first move (AppliedState.moves) behind its last use. 0: none has come yet. */
  lastUsedMs: number
  /** Used since the last move. */
  used: boolean
  /** A session that was used later has a higher one. Members agree on this order, not on the numbers. */
  useNumber: number
  /** Encoded outcomes by sequence (kept-reply.ts), in the order in which they were applied. Only the first ones are forgotten. */
  readonly replies: SessionReplies
  /** What the hash of the table holds of this session: this floor, and so many of the first replies. */
  hashedFloor: number
  hashedReplies: number
  /** Of the replies, with REPLY_OVERHEAD_BYTES each. */
  replyBytes: number
  /** Only the table with this token changes the session in place; others copy it first. */
  readonly owner: object
}

const EMPTY = new Uint8Array(0)
/** About the size of a snapshot's records; only a larger reply exceeds it. */
const RECORD_BYTES = 60 * 1024
/** A record is a run of these. First u8 0, u64 last id. Then for each session u8 1, u64 id, 16 bytes key, u64 address, u64 connection, u64 floor, u64 last used, u8 used since; and for each of its replies u8 2, u64 sequence, u32 length, reply. */
const LAST_ID = 0
const SESSION = 1
const REPLY = 2
/** Parts of a session that are hashed apart, because they change apart. A reply is the third. */
const FLOOR = 3
const LAST_USE = 4

export class Sessions {
  /** In the order of `lastUsedMs`: a Map keeps the order in which keys were set. */
  readonly #sessions: Map<number, Session>
  /** Without what has changed in the sessions of `#changed`. */
  readonly #hash: MultisetHash
  /** Sessions with another floor or other replies than the hash holds. */
  readonly #changed = new Set<number>()
  /** Replies since the last `#settle`. */
  #freshReplies = 0
  #lastUseNumber: number
  #owner: object = {}
  /** Invariant: the sum over all sessions, and within its limit after each command. */
  #replyBytes: number
  #replyBytesMax: number
  /** Of the session that was opened last: each has the next number, and none comes twice. */
  #lastId: number

  /** No sessions, or the copy-on-write clone of others: it costs one entry of a Map a session, not the replies. */
  constructor(from?: Sessions) {
    if (from !== undefined) from.#settle()
    this.#sessions = new Map(from === undefined ? [] : from.#sessions)
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#replyBytes = from === undefined ? 0 : from.#replyBytes
    this.#replyBytesMax =
      from === undefined ? stateLimits(MAX_STATE_BYTES).repliesBytesMax : from.#replyBytesMax
    this.#lastId = from === undefined ? 0 : from.#lastId
    this.#lastUseNumber = from === undefined ? 0 : from.#lastUseNumber
    // Both sides now copy shared sessions before a change.
    if (from !== undefined) from.#owner = {}
  }

  get count(): number {
    return this.#sessions.size
  }

  /** What all kept replies take. */
  get replyBytes(): number {
    return this.#replyBytes
  }

  /** The most that the kept replies of all sessions may take from now on; equal on all members at the same index. */
  limit(replyBytesMax: number): void {
    this.#replyBytesMax = replyBytesMax
    this.#forgetReplies()
  }

  /** Whether applying this command would run its operation, and not only repeat an answer or refuse it. */
  wouldRun(command: Command): boolean {
    const session = this.#find(command)
    const { sequence } = command
    return session !== null && sequence >= session.floor && !session.replies.has(sequence)
  }

  /** 16 hex digits over every session, its floor and its replies, and the last id. */
  hash(): string {
    this.#settle()
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#lastId > 0) sum.add(hashRecord(LAST_ID, 0, this.#lastId))
    return sum.hex()
  }

  get lastId(): number {
    return this.#lastId
  }

  /** Gives the next `count` ids to no session: another copy of this state may have used them (reseed.ts). */
  skip(count: number): void {
    this.#lastId += count
  }

  /**
   * Applies one command: opens or closes a session, or calls `run` unless this operation ran before. Returns the encoded
   * Outcome; a repeat gets the very bytes of the first time.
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
   * The log time at which `advance` is to expire the first session, or mark it as unused; null: there are no sessions. It is
   * `logTimeMs` now.
   */
  dueMs(logTimeMs: number, ttlMs: number): number | null {
    for (const { used, lastUsedMs } of this.#sessions.values()) {
      return (used ? logTimeMs : lastUsedMs) + ttlMs
    }
    return null
  }

  /**
   * Log time is `timeMs` now. A session used since the last move counts as used now. Any other expires `ttlMs` after that mark.
   * So a session lives for at least `ttlMs` after its last use, however rare moves are.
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
   * The session that a command belongs to. A wrong key and an unknown id are the same: neither touches the session, and the answers are equal,
   * so that a caller that guesses an id learns nothing and changes nothing.
   */
  #find(command: Command): Session | null {
    const session = this.#sessions.get(command.session)
    if (session === undefined) return null
    if (isSameKey(session.key, command.sessionKey)) return session
    mark('sessions: a command has the wrong key')
    return null
  }

  /** Returns its id. */
  #open({ sessionKey, session: address, sequence: connection }: Command): number {
    if (this.#sessions.size >= SESSIONS_MAX) this.#makeRoom()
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
   * The callers that opened the most sessions lose theirs first. All places are dealt out anew: every address gets one, then every address
   * a second one, and so on. An address deals its places to its connections in the same way, and a connection begins with the session
   * that was used last. So a caller never loses its place to one that has more, over however many connections.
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
   * Hashes what has changed, and packs the new replies. Most replies are forgotten before, because the next write of their client says that
   * it has them.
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
   * All replies together take too much: the sessions with the most give up their oldest ones, until a quarter of the room is free.
   * So a client that never says what it has received cannot take the replies of others. A repeat of a write whose reply is gone is
   * answered `forgotten`; it does not run again.
   */
  #forgetReplies(): void {
    if (this.#replyBytes <= this.#replyBytesMax) return
    mark('sessions: the replies need too much memory')
    for (let share = this.#replyBytesMax; this.#replyBytes > this.#replyBytesMax * 0.75; ) {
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
    this.#sessions.delete(id)
  }

  #operate(command: Command, run: (operation: Uint8Array) => Uint8Array): Uint8Array {
    const id = command.session
    const shared = this.#find(command)
    // Never create the session here: its operation may have run before the session expired (rule 50).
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

  /** The session, or its copy if a clone shares it. The replies themselves never change. */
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
    session.floor = floor
    this.#changed.add(id)
    // Replies lie in the order in which they were applied, which is nearly that of their sequences: stopping at the first that
    // is still wanted keeps this cheap, and one that a retry put out of order goes when its predecessor goes.
    while (session.replies.firstSequence < floor) this.#forgetFirst(id, session)
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /** Called on a clone that does not change. The order is kept: it decides which sessions close first. */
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

  /** Reads what `pieces` has written: `write` and `finish` throw MalformedError on anything else. */
  static restorer(): { write(piece: Uint8Array): void; finish(): Sessions } {
    const sessions = new Sessions()
    let last: { readonly id: number; readonly session: Session } | null = null
    let isFirst = true
    const write = (piece: Uint8Array): void => {
      const reader = new ByteReader(piece)
      while (reader.remaining > 0) {
        const type = reader.u8()
        if (isFirst !== (type === LAST_ID)) throw new MalformedError('the last id is misplaced')
        isFirst = false
        if (type === LAST_ID) sessions.#lastId = reader.u64()
        else if (type === SESSION) last = sessions.#readSession(reader, last?.session ?? null)
        else if (type === REPLY && last !== null) sessions.#readReply(reader, last)
        else throw new MalformedError(`a record of type ${type} is misplaced`)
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
    if (this.#sessions.has(id)) throw new MalformedError(`session ${id} is there twice`)
    if (id > this.#lastId) throw new MalformedError(`session ${id} is from the future`)
    if (this.count >= SESSIONS_MAX) throw new MalformedError('too many sessions')
    if (before !== null && lastUseOf(session) < lastUseOf(before)) {
      throw new MalformedError('sessions are not in the order of their use')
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
      throw new MalformedError(`session ${id} has a reply twice, or too many`)
    }
    decodeOutcome(reply)
    this.#keep(id, session, sequence, reply)
  }
}

function encode(status: Outcome['status']): Uint8Array {
  return encodeOutcome({ status, body: EMPTY })
}

/** The first item of each group, then the second of each, and so on. */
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

/** Sessions are in this order. */
function lastUseOf({ used, lastUsedMs }: Session): number {
  return used ? Number.POSITIVE_INFINITY : lastUsedMs
}

/** Compares every byte, so that the time it takes says nothing about the key. */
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

/** Of what never changes. */
function hashOfOpener(id: number, { key, address, connection }: Session): Lanes {
  return hashItem(new ByteWriter(16).u64(id).u64(connection).finish(), key, address)
}
