/**
 * The state that applying the log produces: the state machine, the sessions, the idempotency keys,
 * log time, and the state hashes sampled along the way. The applied index and the state change
 * together. Pure.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { mark } from '../../base/pure/marks.ts'
import { type Checked, hex, integer, listOf, objectOf, optional } from '../../base/pure/shapes.ts'
import { runWhole, type Sliced } from '../../base/pure/slices.ts'
import { ByteWriter, MalformedError, orNull } from '../../protocol/bytes.ts'
import { PURGE_LEVEL } from '../../protocol/levels.ts'
import { noteValue } from '../../protocol/notes.ts'
import {
  type Command,
  decodeCommand,
  encodeOutcome,
  levelOfCommand,
  operationOf,
} from '../../protocol/protocol.ts'
import { isPurge, PURGE_NOTE } from '../../protocol/purge.ts'
import type { StateHash } from '../../protocol/status.ts'
import { decodeConfigurationRecord } from '../raft/configuration.ts'
import type { Entry, Index } from '../raft/types.ts'
import { CommandBatchReader } from './command-batch.ts'
import { HASH_VERSION, hashItem, lanesOfHex, MultisetHash } from './hash.ts'
import { LEASES_MAX } from './kv/leases.ts'
import { decodeTimeEntry } from './log-clock.ts'
import type { ChangeHistory, EndedLease, LongRead, Restorer, StateMachine } from './machine.ts'
import { cutIntoPieces, PieceJoiner } from './pieces.ts'
import { IdempotencyKeys, KEY_TTL_MS } from './sessions/idempotency-keys.ts'
import { SESSION_BYTES, SESSION_TTL_MS, SESSIONS_MAX, Sessions } from './sessions/sessions.ts'
import { MAX_STATE_BYTES, maxStateOf, stateLimits } from './state-limits.ts'

export interface AppliedStateOptions {
  readonly machine: StateMachine
  /**
   * The state hash is sampled after every entry whose index is a multiple of this, inside the apply
   * loop (rule 51).
   */
  readonly hashEveryEntries: number
  readonly hashesKept: number
  /**
   * Tests override the TTLs. They decide what an entry does, so all members need the same values.
   */
  readonly sessionTtlMs?: number | undefined
  readonly keyTtlMs?: number | undefined
}

/**
 * The state at one index, for a snapshot. Each piece (at most 64 KiB) begins with a type byte: 0
 * for the metadata, then 1 for the sessions, 2 for the machine and 3 for the idempotency keys, each
 * followed by a piece in the format of pieces.ts. The pieces come in this order.
 */
export interface CapturedState {
  readonly index: Index
  /**
   * Yields the pieces lazily, so that other work can run between them. Call it only once. A piece
   * is valid until the next one. A caller that stops early must end the iterator with `return`.
   */
  pieces(): Iterable<Uint8Array>
}

export interface CaptureOptions {
  readonly hasHistory?: boolean
}

/** A command that only renews a lease, and its encoded Outcome if that succeeds. */
export interface Renewal {
  readonly lease: number
  readonly outcome: Uint8Array
  /** Whether its session or idempotency key needs it in the log. */
  readonly needsLog: boolean
}

/** Why a snapshot is restored: to use its `state`, or only to `check` that it can be read. */
export type RestorerUse = 'state' | 'check'

export interface StateRestorer {
  /** Reads the next piece, whose buffer the caller may reuse afterwards. Throws MalformedError. */
  write(piece: Uint8Array): void
  /**
   * Throws MalformedError when a part is missing, or when the state has another hash than the meta
   * says.
   */
  finish(): AppliedState
}

const isHash = hex(16)
const isNoted = objectOf({ index: integer(0), hash: isHash })

/**
 * The metadata, which is the first piece. Later versions may add fields, which older versions
 * ignore.
 */
const isMeta = objectOf({
  index: integer(0),
  logTimeMs: integer(0),
  moves: integer(0),
  movedMs: integer(0),
  /** The setting `max-state` in force at `index`. */
  maxStateBytes: integer(0),
  hashVersion: integer(0),
  /** The hash of the state in this snapshot. */
  hash: isHash,
  /** The state hashes sampled up to `index`, the newest last. */
  hashes: listOf(isNoted, Number.POSITIVE_INFINITY),
  sessions: integer(0),
  keys: integer(0),
  /** The feature level in force at `index`. It is omitted for level 1, as in the configuration. */
  featureLevel: optional(integer(1)),
})
type Meta = Checked<typeof isMeta>

const META = 0
export const MACHINE = 2

const NOTHING = new Uint8Array(0)
/**
 * Once the outcomes of one entry total this many bytes, `apply` omits those that are larger than
 * SMALL_OUTCOME_BYTES.
 */
const OUTCOMES_BYTES_MAX = 16 * 1024 * 1024
const SMALL_OUTCOME_BYTES = 1024
/**
 * Smaller groups of commands or queries are not prefetched: they have too few cache misses to
 * overlap.
 */
const PREFETCHED_MIN = 4
/**
 * Commands are prefetched and applied in groups of this size. A larger group would evict its own
 * data from the CPU cache.
 */
const GROUP_SIZE = 32
const LOG_TIME = Uint8Array.of(0x74)

/** The parts of the state that the state hash covers. */
interface Parts {
  readonly machine: StateMachine
  readonly sessions: Sessions
  readonly keys: IdempotencyKeys
  readonly logTimeMs: number
  readonly moves: number
  readonly movedMs: number
}

/** What a snapshot restores besides the Parts. The state hash does not cover it. */
type Before = Pick<Meta, 'index' | 'hashes' | 'maxStateBytes'> & {
  readonly machineBytes: number
  readonly featureLevel: number
}

export class AppliedState {
  readonly #options: AppliedStateOptions
  readonly #sessionTtlMs: number
  readonly #keyTtlMs: number
  readonly #machine: StateMachine
  readonly #sessions: Sessions
  readonly #keys: IdempotencyKeys
  /** Invariant: it never decreases, and only time entries change it. */
  #logTimeMs: number
  #moves: number
  /** The log time of the last move (see `moves`). Invariant: it is at most `#logTimeMs`. */
  #movedMs: number
  /** Invariant: it holds at most `hashesKept` samples, in ascending order of index. */
  #hashes: readonly StateHash[]
  #index: Index
  #maxStateBytes: number
  /**
   * The estimated size of a machine that does not report `bytes`: its last snapshot plus the
   * operations applied since.
   */
  #machineBytes: number
  /**
   * The total correction that measuring snapshots has made to `#machineBytes`. It is kept so that
   * overlapping captures correct the estimate only once.
   */
  #correctionBytes = 0
  /** The total size of the outcomes so far of the entry that is being applied. */
  #outcomeBytes = 0
  /** Invariant: it never decreases, and the machine has been told it through `useLevel`. */
  #featureLevel = 1

  constructor(options: AppliedStateOptions, from?: Parts & Before) {
    this.#options = options
    this.#sessionTtlMs = options.sessionTtlMs ?? SESSION_TTL_MS
    this.#keyTtlMs = options.keyTtlMs ?? KEY_TTL_MS
    this.#machine = options.machine
    this.#sessions = from === undefined ? new Sessions() : from.sessions
    this.#keys = from === undefined ? new IdempotencyKeys() : from.keys
    this.#logTimeMs = from === undefined ? 0 : from.logTimeMs
    this.#moves = from === undefined ? 0 : from.moves
    this.#movedMs = from === undefined ? 0 : from.movedMs
    this.#index = from === undefined ? 0 : from.index
    this.#hashes = from === undefined ? [] : from.hashes.slice(-options.hashesKept)
    this.#machineBytes = from === undefined ? 0 : from.machineBytes
    this.#maxStateBytes = from === undefined ? MAX_STATE_BYTES : from.maxStateBytes
    this.#limit(this.#maxStateBytes)
    this.#useLevel(from === undefined ? 1 : from.featureLevel)
  }

  /**
   * The size of the state machine and the sessions, and the part of `max-state` that they may fill
   * (state-limits.ts). The leader enforces this limit before it appends a write; `apply` does not
   * check it.
   */
  get size(): { readonly bytes: number; readonly bytesMax: number } {
    const bytes = this.machineBytes + this.#sessions.count * SESSION_BYTES
    return { bytes, bytesMax: stateLimits(this.#maxStateBytes).roomBytes }
  }

  get machineBytes(): number {
    return this.#machine.bytes ?? this.#machineBytes
  }

  /** How much of each limit is used, from 0 to 1. */
  get usedShares(): Readonly<Record<'state' | 'leases' | 'sessions' | 'idempotencyKeys', number>> {
    const { bytes, bytesMax } = this.size
    return {
      state: bytes / bytesMax,
      leases: (this.#machine.counts?.leases ?? 0) / LEASES_MAX,
      sessions: this.#sessions.count / SESSIONS_MAX,
      idempotencyKeys: this.#keys.usedShare,
    }
  }

  /**
   * Returns the most bytes that the command would add to the state machine if it ran now, or 0 for
   * a retry that would not run. A follower may have opened the command's session ahead of this node
   * (rule 72), so a session that is newer than all known ones counts as open.
   */
  growthOf(command: Command): number {
    const operation = operationOf(command)
    if (operation === null) return 0
    const wouldRun =
      command.kind === 'keyed'
        ? !this.#keys.has(command.operation)
        : command.session > this.#sessions.lastId || this.#sessions.wouldRun(command)
    if (!wouldRun) return 0
    return this.#machine.growth?.(operation) ?? operation.length
  }

  /**
   * Returns the share of the reserve that the command may fill. The reserve is a little space
   * beyond the state's limit (state-quota.ts).
   */
  reserveShareOf(command: Command): number {
    const operation = operationOf(command)
    return operation === null ? 0 : (this.#machine.reserveShare?.(operation) ?? 0)
  }

  /**
   * Estimates the work of the command beyond its own keys, in single-key writes
   * (`StateMachine.extraWork`).
   */
  extraWorkOf(command: Command): number {
    const operation = operationOf(command)
    return operation === null ? 0 : (this.#machine.extraWork?.(operation) ?? 0)
  }

  /** Whether the leader must append a time entry before the command. */
  needsLogTime(command: Command): boolean {
    const operation = operationOf(command)
    return operation !== null && this.#machine.needsLogTime?.(operation) === true
  }

  /** Returns null unless the command is a renewal that its user may make. */
  renewalOf(command: Command): Renewal | null {
    const operation = operationOf(command)
    const renewal = operation && this.#machine.renewalOf?.(operation)
    if (!renewal) return null
    const sessions = this.#sessions
    return {
      lease: renewal.lease,
      outcome: encodeOutcome({ status: 'done', body: renewal.result }),
      needsLog:
        command.kind === 'keyed' || !sessions.wouldRun(command) || !sessions.isUsed(command),
    }
  }

  leaseEndedBy(command: Command): EndedLease {
    const operation = operationOf(command)
    return (operation && this.#machine.leaseEndedBy?.(operation)) ?? null
  }

  get leases(): StateMachine['renewableLeases'] {
    return this.#machine.renewableLeases
  }

  /** The feature level from which every member can apply the command. */
  levelOf(command: Command): number {
    const operation = operationOf(command)
    const level = operation === null ? 1 : (this.#machine.levelOf?.(operation) ?? 1)
    return Math.max(levelOfCommand(command), level)
  }

  /** The current log time (log-clock.ts). */
  get logTimeMs(): number {
    return this.#logTimeMs
  }

  /**
   * The number of *moves* so far. A move is a time entry that is at least half of the shorter TTL
   * (of sessions and of idempotency keys) later than the previous move. Sessions and idempotency
   * keys are timestamped and expired only at moves, however many time entries leases cause.
   */
  get moves(): number {
    return this.#moves
  }

  /** The log time at which the next time entry is due, or null if none is needed. */
  get dueMs(): number | null {
    return this.dueMsWith(this.leaseDueMs)
  }

  /** Works like `dueMs`, for a caller that knows better when the next lease expires. */
  dueMsWith(leaseDueMs: number | null): number | null {
    const now = this.#movedMs
    const sessions = this.#sessions.dueMs(now, this.#sessionTtlMs) ?? Number.POSITIVE_INFINITY
    const keys = this.#keys.dueMs(now, this.#keyTtlMs) ?? Number.POSITIVE_INFINITY
    const leases = leaseDueMs ?? Number.POSITIVE_INFINITY
    const first = Math.min(leases, Math.max(this.#nextMoveMs, Math.min(sessions, keys)))
    return first === Number.POSITIVE_INFINITY ? null : first
  }

  /** The log time at which the next lease or key with a TTL expires, or null if there is none. */
  get leaseDueMs(): number | null {
    return this.#machine.dueMs ?? null
  }

  get #nextMoveMs(): number {
    return this.#movedMs + Math.ceil(Math.min(this.#sessionTtlMs, this.#keyTtlMs) / 2)
  }

  /** The index of the last applied entry, or 0 before the first. */
  get index(): Index {
    return this.#index
  }

  /** The sampled state hashes, the newest last. */
  get hashes(): readonly StateHash[] {
    return this.#hashes
  }

  /**
   * Applies the entry and returns the encoded Outcome of each of its commands, in order. The
   * outcome of a malformed command is empty. So are large outcomes beyond OUTCOMES_BYTES_MAX; a
   * retry of such a command may still get its reply. A caller that has already decoded the entry's
   * commands passes them as `decoded`.
   */
  apply(entry: Entry, decoded?: readonly Command[]): readonly Uint8Array[] {
    return runWhole(this.applyInSlices(entry, decoded))
  }

  /**
   * Works like `apply`. Between its slices the state is incomplete, and must not be queried, hashed
   * or captured.
   */
  *applyInSlices(entry: Entry, decoded?: readonly Command[]): Sliced<readonly Uint8Array[]> {
    const outcomes = entry.kind === 'command' ? yield* this.#applyBatch(entry.payload, decoded) : []
    if (entry.kind === 'time') yield* this.#advance(entry)
    if (entry.kind === 'configuration') {
      const { settings, access, featureLevel = 1 } = decodeConfigurationRecord(entry.payload) ?? {}
      if (featureLevel > this.#featureLevel) this.#useLevel(featureLevel)
      this.#limit(maxStateOf(settings))
      if (settings !== undefined) this.#machine.configure?.(settings)
      const purge = noteValue(access?.notes?.[PURGE_NOTE] ?? '', isPurge)
      if (purge !== null && this.#featureLevel >= PURGE_LEVEL) this.#machine.purge?.(purge.revision)
    }
    this.#index = entry.index
    const { hashEveryEntries, hashesKept } = this.#options
    if (entry.index % hashEveryEntries === 0) {
      const noted = { index: entry.index, hash: this.hash() }
      this.#hashes = [...this.#hashes, noted].slice(-hashesKept)
    }
    return outcomes
  }

  /**
   * After a restore, skips the revisions, lease ids and session ids that another copy of this state
   * may have issued. If the revision and the last session id are below `floor` (revision-floor.ts),
   * the counters jump to it and this returns true. Otherwise they all rise by `gap`.
   */
  skip(gap: number, floor = 0): boolean {
    const { lastId } = this.#sessions
    const isBelow = Math.max(lastId, this.#machine.changes?.revision ?? 0) < floor
    // `count` is the distance from the last session id to the floor. A custom machine may ignore
    // `floor` and just add `count` to its counters. They end up near the floor too, because every
    // earlier restore raised them by as much as the session ids.
    const count = isBelow ? floor - lastId : gap
    this.#machine.skip?.(count, isBelow ? floor : 0)
    this.#sessions.skip(count)
    return isBelow
  }

  get counts(): StateMachine['counts'] {
    return this.#machine.counts
  }

  /** The machine's change history, or null if it keeps none. */
  get changes(): ChangeHistory | null {
    return this.#machine.changes ?? null
  }

  /**
   * `logTimeMs` is the node's estimate of log time, from which remaining TTLs are computed. Throws
   * MalformedError.
   */
  query(query: Uint8Array, logTimeMs = this.#logTimeMs): Uint8Array {
    return this.#machine.query(query, logTimeMs)
  }

  /**
   * Begins a query that takes many turns (`LongRead` in machine.ts). Returns null if the machine
   * supports none.
   */
  beginLongRead(query: Uint8Array, logTimeMs: number): LongRead | null {
    return this.#machine.beginLongRead?.(query, logTimeMs) ?? null
  }

  /** Loads the data for queries that are about to run into the CPU cache. */
  prefetchQueries(queries: readonly Uint8Array[]): void {
    if (queries.length >= PREFETCHED_MIN) this.#machine.prefetchQueries?.(queries)
  }

  /** Returns the state hash as 16 hex digits. */
  hash(): string {
    return hashOf(this.#parts)
  }

  get #parts(): Parts {
    return {
      machine: this.#machine,
      sessions: this.#sessions,
      keys: this.#keys,
      logTimeMs: this.#logTimeMs,
      moves: this.#moves,
      movedMs: this.#movedMs,
    }
  }

  /** Returns a restorer that only verifies that a snapshot can be read. */
  checker(): StateRestorer {
    return AppliedState.restorer(this.#options, 'check')
  }

  /**
   * Captures the state for a snapshot, and applying continues at once. The key-value store is
   * cloned copy-on-write, in a few milliseconds. A snapshot without the watch history can only
   * start a new cluster.
   */
  capture({ hasHistory = true }: CaptureOptions = {}): CapturedState {
    const machine = this.#machine.clone()
    const featureLevel = this.#featureLevel
    const dropsHistory = !hasHistory && machine.dropWatchHistory !== undefined
    if (dropsHistory) machine.dropWatchHistory?.()
    const sessions = new Sessions(this.#sessions)
    const keys = new IdempotencyKeys(this.#keys)
    const meta: Meta = {
      index: this.#index,
      logTimeMs: this.#logTimeMs,
      moves: this.#moves,
      movedMs: this.#movedMs,
      maxStateBytes: this.#maxStateBytes,
      hashVersion: HASH_VERSION,
      hash: dropsHistory ? hashOf({ ...this.#parts, machine }) : this.hash(),
      hashes: this.#hashes,
      sessions: sessions.count,
      keys: keys.count,
      ...(featureLevel > 1 && { featureLevel }),
    }
    const before = this.#machineBytes - this.#correctionBytes
    const measured = (bytes: number): void => {
      this.#machineBytes += bytes - before - this.#correctionBytes
      this.#correctionBytes = bytes - before
    }
    function* pieces(): Generator<Uint8Array> {
      try {
        const records = measure(machine.lastPieces?.() ?? machine.pieces(), measured)
        yield* piecesOf(meta, [sessions.pieces(), records, keys.pieces()])
      } finally {
        machine.release?.()
      }
    }
    return { index: meta.index, pieces }
  }

  /**
   * `options.machine` only gives the kind of machine: its state does not matter. With `check` the
   * machine may drop the items that it has read, so the restored state must not be used.
   */
  static restorer(options: AppliedStateOptions, use: RestorerUse = 'state'): StateRestorer {
    let meta: Meta | null = null
    let at = META
    const sessions = Sessions.restorer()
    const checker = use === 'check' ? options.machine.checker?.() : undefined
    const machine: Restorer = checker ?? options.machine.restorer()
    const keys = IdempotencyKeys.restorer()
    let machineBytes = 0
    // The index in this array is the piece's type byte minus 1.
    const joiners = [sessions, machine, keys].map(
      (restorer) =>
        new PieceJoiner(
          (record) => restorer.write(record),
          restorer === machine && machine.borrows,
        ),
    )
    return {
      write: (piece) => {
        const part = piece[0] ?? META
        if (part < at || (part === META) !== (meta === null)) {
          throw new MalformedError(`a piece of part ${part} is out of order`)
        }
        at = part
        const rest = part === MACHINE && machine.borrows ? piece.subarray(1) : piece.slice(1)
        const joiner = joiners[part - 1]
        if (part === MACHINE) machineBytes += rest.length
        if (part === META) meta = decodeMeta(rest)
        else if (joiner !== undefined) joiner.write(rest)
        else
          throw new MalformedError(
            `the part of a piece must be 0 to ${joiners.length}, but is ${part}`,
          )
      },
      finish: () => {
        if (meta === null) throw new MalformedError('the snapshot is empty')
        for (const joiner of joiners) joiner.finish()
        const parts = {
          sessions: sessions.finish(),
          machine: machine.finish(),
          keys: keys.finish(),
          logTimeMs: meta.logTimeMs,
          moves: meta.moves,
          movedMs: meta.movedMs,
        }
        return joined(options, meta, parts, machineBytes)
      },
    }
  }

  /**
   * Applies the commands in groups, so that what is decoded and prefetched is still in the CPU's
   * cache when it is applied.
   */
  *#applyBatch(payload: Uint8Array, decoded: readonly Command[] | undefined): Sliced<Uint8Array[]> {
    const batch = new CommandBatchReader(payload)
    const outcomes: Uint8Array[] = []
    this.#outcomeBytes = 0
    for (;;) {
      const from = outcomes.length
      const commands = decoded?.slice(from, from + GROUP_SIZE) ?? batch.commands(GROUP_SIZE)
      if (commands.length >= PREFETCHED_MIN) {
        this.#machine.prefetch?.(commands.map((command) => command?.operation ?? NOTHING))
      }
      // In a generator, `for of` would allocate a result for each command.
      for (let at = 0; at < commands.length; at++) {
        const command = commands[at] ?? null
        // `Sessions.apply` and `IdempotencyKeys.apply` cannot yield. So a sliced operation runs
        // first, and their callback only returns its result.
        const slices = command && this.#slicesOf(command)
        if (slices === null) outcomes.push(this.#applyCommand(command, this.#run))
        else {
          const result = yield* slices
          outcomes.push(this.#applyCommand(command, () => result))
        }
      }
      if (commands.length < GROUP_SIZE) return outcomes
    }
  }

  /**
   * Returns the command's operation as sliced work. Returns null if the machine does not slice it,
   * or if it would not run (a retry or a refusal).
   */
  #slicesOf(command: Command): Sliced<Uint8Array> | null {
    const operation = operationOf(command)
    if (operation === null || this.#machine.mayPause?.(operation) !== true) return null
    const wouldRun =
      command.kind === 'keyed'
        ? this.#keys.wouldRun(command.operation, this.#isLate(command))
        : this.#sessions.wouldRun(command)
    return wouldRun ? (this.#machine.applyInSlices?.(operation) ?? null) : null
  }

  #applyCommand(command: Command | null, run: StateMachine['apply']): Uint8Array {
    const outcome = this.#outcomeOf(command, run)
    this.#outcomeBytes += outcome.length
    const isTooMuch = this.#outcomeBytes > OUTCOMES_BYTES_MAX
    return isTooMuch && outcome.length > SMALL_OUTCOME_BYTES ? NOTHING : outcome
  }

  /**
   * A malformed command is a no-op on every member. It must not crash the cluster, or affect the
   * other commands of its entry.
   */
  #outcomeOf(command: Command | null, run: StateMachine['apply']): Uint8Array {
    if (command === null) {
      mark('machine: a command is malformed')
      return NOTHING
    }
    if (command.kind === 'keyed')
      return this.#keys.apply(command.operation, this.#isLate(command), run)
    return this.#sessions.apply(command, run)
  }

  /**
   * The `sequence` of a keyed command is the number of moves that its node had seen when it
   * accepted the request. Two moves later the command is late, because its idempotency key may be
   * gone: the first move timestamps the key, and a later one expires it. A `sequence` above the
   * current count, which no correct node sends, is refused too: it would let a duplicate run again
   * once the key has expired.
   */
  #isLate(command: Command): boolean {
    return this.#moves >= command.sequence + 2 || command.sequence > this.#moves
  }

  readonly #run = (operation: Uint8Array): Uint8Array => {
    this.#machineBytes += operation.length
    return this.#machine.apply(operation)
  }

  #useLevel(level: number): void {
    this.#featureLevel = level
    this.#machine.useLevel?.(level)
  }

  /**
   * Limits the replies that sessions and idempotency keys keep. The limits are replicated, so all
   * members drop the same replies.
   */
  #limit(maxStateBytes: number): void {
    this.#maxStateBytes = maxStateBytes
    const { repliesBytesMax, keysBytesMax } = stateLimits(maxStateBytes)
    this.#sessions.limit(repliesBytesMax)
    this.#keys.limit(keysBytesMax)
  }

  /** Applies a time entry. A malformed one is ignored, and log time never goes back. */
  *#advance(entry: Entry): Sliced {
    const {
      timeMs = 0,
      outageMs = 0,
      unlogged,
    } = decodeTimeEntry(entry.payload, this.#featureLevel) ?? {}
    const machine = this.#machine
    if (unlogged && machine.renewableLeases)
      yield* machine.renewableLeases.renew(Math.max(timeMs, this.#logTimeMs), unlogged)
    if (outageMs > 0 && machine.extendLeases) {
      yield* machine.extendLeases(Math.max(timeMs, this.#logTimeMs), outageMs)
    }
    if (timeMs <= this.#logTimeMs) return
    this.#logTimeMs = timeMs
    if (machine.advanceInSlices) yield* machine.advanceInSlices(timeMs)
    else machine.advance?.(timeMs)
    if (timeMs < this.#nextMoveMs) return
    this.#moves++
    this.#movedMs = timeMs
    this.#sessions.advance(timeMs, this.#sessionTtlMs)
    this.#keys.advance(timeMs, this.#keyTtlMs)
  }
}

/** Returns null if the bytes are not a well-formed command. */
export function readCommand(payload: Uint8Array): Command | null {
  return orNull(() => decodeCommand(payload))
}

function metaPiece(meta: Meta): Uint8Array {
  const json = encodeAsciiJson(meta)
  return new ByteWriter(1 + json.length).u8(META).raw(json).finish()
}

function* piecesOf(meta: Meta, parts: readonly Iterable<Uint8Array>[]): Generator<Uint8Array> {
  yield metaPiece(meta)
  for (const [at, part] of parts.entries()) yield* cutIntoPieces(at + 1, part)
}

/** Passes the records through, and calls `done` with their total size after the last one. */
function* measure(
  records: Iterable<Uint8Array>,
  done: (bytes: number) => void,
): Generator<Uint8Array> {
  let bytes = 0
  for (const record of records) {
    bytes += record.length
    yield record
  }
  done(bytes)
}

function joined(
  options: AppliedStateOptions,
  meta: Meta,
  parts: Parts,
  machineBytes: number,
): AppliedState {
  const { sessions, keys, machine } = parts
  if (sessions.count !== meta.sessions) {
    throw new MalformedError(
      `its metadata lists ${meta.sessions} sessions, but it holds ${sessions.count}`,
    )
  }
  if (keys.count !== meta.keys) {
    throw new MalformedError(
      `its metadata lists ${meta.keys} idempotency keys, but it holds ${keys.count}`,
    )
  }
  const { index, maxStateBytes, featureLevel = 1 } = meta
  // The hash of a machine may depend on the level.
  machine.useLevel?.(featureLevel)
  // A snapshot of another HASH_VERSION cannot be verified here, so only the file's checksums
  // protect it.
  if (meta.hashVersion === HASH_VERSION && hashOf(parts) !== meta.hash) {
    throw new MalformedError(
      `the restored state has another hash than the snapshot records (${meta.hash})`,
    )
  }
  // Hashes sampled under another HASH_VERSION cannot be compared with ours.
  const hashes = meta.hashVersion === HASH_VERSION ? meta.hashes : []
  const before = { index, maxStateBytes, machineBytes, hashes, featureLevel }
  return new AppliedState({ ...options, machine }, { ...before, ...parts })
}

/**
 * Empty parts do not change the hash, so a state without idempotency keys or log time hashes as if
 * these parts did not exist.
 */
function hashOf({ machine, sessions, keys, logTimeMs, moves, movedMs }: Parts): string {
  const sum = new MultisetHash(keys.lanes)
  for (const hex of [machine.hash(), sessions.hash()]) {
    sum.add(
      lanesOfHex(hex) ?? {
        a: Number.parseInt(hex.slice(0, 8), 16),
        b: Number.parseInt(hex.slice(8), 16),
      },
    )
  }
  if (logTimeMs > 0) {
    sum.add(hashItem(LOG_TIME, new ByteWriter(16).u64(moves).u64(movedMs).finish(), logTimeMs))
  }
  return sum.hex()
}

function decodeMeta(bytes: Uint8Array): Meta {
  const meta = decodeAsciiJson(bytes)
  if (!isMeta(meta)) throw new MalformedError("the snapshot's metadata is malformed")
  return meta
}
