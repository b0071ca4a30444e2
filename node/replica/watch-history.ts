/**
 * Watches of this node's clients. A watch is a cursor into the replicated history of changes
 * (protocol/watch-protocol.ts), never a queue: what a client has not asked for takes no memory
 * here. This file finds the changes from a cursor on, and wakes the watches that wait for a change.
 * Pure.
 *
 * Example: the store is at revision 4. Watch A is on the prefix "a/" and watch B on the key "b". A
 * cursor is (from, skip): the next revision to read, and how many of the watch's events in that
 * revision were already delivered. `applied` runs after each write.
 *
 *   operation                revision  waiting  cursor A  cursor B  result
 *   wait(A), wait(B)         4         A, B     (5, 0)    (5, 0)
 *   put c                    5         A, B     (5, 0)    (5, 0)    no target matches, so neither watch wakes
 *   put a/1, a/2 in one txn  6         B        (6, 0)    (5, 0)    A wakes at 6, and never scans revision 5
 *   read(A)                  6         B        (6, 1)    (5, 0)    returns only a/1, whose large value fills ANSWER_BYTES
 *   read(A)                  6         B        (7, 0)    (5, 0)    returns a/2; A is up to date
 *   tick(WAIT_MS)            6         none     (7, 0)    (7, 0)    B wakes without events, and its cursor advances
 *
 * Once the history has dropped revision 6, a read from (5, 0) returns null for A. It still succeeds
 * for B, which has lost no change of its own.
 */
import { ByteWriter } from '../../protocol/bytes.ts'
import {
  encodeChanges,
  isInRange,
  type KeyRange,
  rangeOfCursor,
  type WatchCursor,
  type WatchPosition,
} from '../../protocol/protocol.ts'
import type { Change } from '../state/kv/history/history.ts'
import type { ChangeHistory } from '../state/machine.ts'
import { packBytes } from '../state/sessions/kept-reply.ts'

/** An answer ends with the event that brings it to this size. */
const ANSWER_BYTES = 256 * 1024
/**
 * A read for an etcd watch also ends after this many events, because the node decodes and encodes
 * each of them again.
 */
const SCOPED_EVENTS_MAX = 512
/**
 * A read stops at the next revision boundary once it has scanned this many bytes of events. Those
 * that `changesIn` skips are not counted.
 */
const SCAN_BYTES = 1024 * 1024
/**
 * An idle watch is woken after this time, so that its cursor stays recent and the client sees that
 * the node is alive.
 */
const WAIT_MS = 5000
const SWEEP_MS = 1000
/**
 * The limit on waiting watches, across all clients. Each takes the size of its key plus a few
 * hundred bytes.
 */
const WATCHES_MAX = 100_000
const NO_CHANGES: AppliedChanges = { first: 1, revision: 0, byName: new Map() }
/**
 * The suffix that tells a watch of one key from a watch of a prefix. No key contains it, because
 * keys are stored with one character per byte.
 */
const WHOLE_KEY = '\u0100'

export interface WatchRead {
  /** The revision at which the next read starts. */
  readonly from: number
  /** Encoded Changes. */
  readonly body: Uint8Array
  /** Whether the read found no events and reached the end of the history. */
  readonly isIdle: boolean
  /** Whether the read reached the end of the history. */
  readonly isCurrent: boolean
  /** How many bytes of the history this read has looked at. */
  readonly scannedBytes: number
}

/** What an etcd watch needs beyond its cursor. */
export interface WatchScope {
  /**
   * The watched keys, a subset of the cursor's target (its key or prefix). The cursor's `skip`
   * counts only events in this range.
   */
  readonly range: KeyRange
  /** Whether the watch goes on waiting while this node has no leader. */
  readonly isPatient: boolean
}

interface Waiting {
  /** The first revision that the watch is interested in. */
  readonly from: number
  readonly sinceMs: number
  readonly isPatient: boolean
  /**
   * Called once. The cursor may advance to `from`, because the watch has no events before that
   * revision.
   */
  readonly wake: (from: number) => void
}

/**
 * The latest changes, grouped by target (the watched key or prefix), so that a woken watch finds
 * its own without scanning the others.
 */
interface AppliedChanges {
  readonly first: number
  /**
   * The last revision included. Once the store is at a higher revision, `byName` is incomplete and
   * must not be used.
   */
  readonly revision: number
  readonly byName: ReadonlyMap<string, readonly Change[]>
}

/**
 * Beyond this many changes in one turn, every waiter is woken to look for its own, instead of each
 * change being matched against the waiters. The fewer the waiters, the sooner that is the cheaper
 * way.
 */
export function matchedChangesMax(waiters: number): number {
  return Math.min(20_000, 2000 + 200 * waiters)
}

export class Watches {
  /** The waiting watches, by the name of their target (see `nameOf`). */
  readonly #waiting = new Map<string, Set<Waiting>>()
  /** How many different prefixes of each length are watched. */
  readonly #lengths = new Map<number, number>()
  #count = 0
  #latest = NO_CHANGES
  #nowMs = 0
  #sweptMs = 0
  /** Caches the last read: many watches of one target wake together and make the same read. */
  #last: { readonly name: string; readonly revision: number; readonly read: WatchRead } | null =
    null

  get count(): number {
    return this.#count
  }

  /** The revision up to which `applied` has woken the watches. */
  get revision(): number {
    return this.#latest.revision
  }

  /**
   * Returns the events from the cursor on, up to the limits of one read, or null when the history
   * has dropped one of them.
   */
  read(history: ChangeHistory, cursor: WatchCursor, scope?: WatchScope): WatchRead | null {
    const { revision } = history
    const target = nameOf(cursor)
    const keys = scope === undefined ? target : nameOfRange(scope.range)
    const name = `${cursor.from} ${cursor.skip} ${cursor.hasPrevious} ${keys}`
    if (this.#last?.name === name && this.#last.revision === revision) {
      const { from, body, isIdle, isCurrent } = this.#last.read
      return { from, body, isIdle, isCurrent, scannedBytes: 0 }
    }
    const { first, revision: latestRevision, byName } = this.#latest
    const isInLatest = revision === latestRevision && cursor.from >= first
    const changes = isInLatest ? byName.get(target) : undefined
    const read = readChanges(history, cursor, scope, changes)
    if (read !== null) this.#last = { name, revision, read }
    return read
  }

  /**
   * Calls `wake` once, when there may be events from the cursor on. Returns a function that cancels
   * the wait, or null when there are too many watches.
   */
  wait(cursor: WatchCursor, wake: (from: number) => void, isPatient = false): (() => void) | null {
    if (this.#count >= WATCHES_MAX) return null
    const name = nameOf(cursor)
    const waiting = { from: cursor.from, sinceMs: this.#nowMs, isPatient, wake }
    const others = this.#waiting.get(name)
    if (others === undefined) {
      this.#waiting.set(name, new Set([waiting]))
      if (!cursor.isKey) this.#lengths.set(name.length, (this.#lengths.get(name.length) ?? 0) + 1)
    } else others.add(waiting)
    this.#count++
    return () => this.#remove(name, waiting)
  }

  /**
   * Wakes the watches that the new changes match. Call it after each turn in which something may
   * have been applied.
   */
  applied(history: ChangeHistory): void {
    const first = this.#latest.revision + 1
    const { revision } = history
    if (revision < first) return
    const byName = new Map<string, Change[]>()
    this.#latest = { first, revision, byName }
    if (this.#count === 0) return
    const changes = history.changesFrom(first)
    // The history does not reach back to the previous call, as after a snapshot has replaced the
    // state, so wake every watch.
    if (changes === null) return this.#wakeWhere(() => true, first)
    let left = matchedChangesMax(this.#count)
    for (const change of changes) {
      if (left-- === 0) {
        byName.clear()
        return this.#wakeWhere(() => true, first)
      }
      for (const name of this.#namesOf(change.key)) {
        const others = byName.get(name)
        if (others === undefined) byName.set(name, [change])
        else others.push(change)
      }
    }
    for (const [name, of] of byName) this.#wake(name, of)
  }

  /**
   * Yields the names of the watched targets that match this key: the key itself and its prefixes.
   */
  *#namesOf(key: Uint8Array): Generator<string> {
    const text = packBytes(key)
    if (this.#waiting.has(text + WHOLE_KEY)) yield text + WHOLE_KEY
    for (const length of this.#lengths.keys()) {
      const prefix = text.slice(0, length)
      if (length <= text.length && this.#waiting.has(prefix)) yield prefix
    }
  }

  tick(elapsedMs: number): void {
    this.#nowMs += elapsedMs
    if (this.#nowMs - this.#sweptMs < SWEEP_MS) return
    this.#sweptMs = this.#nowMs
    this.#wakeWhere(({ sinceMs }) => sinceMs + WAIT_MS <= this.#nowMs, this.#latest.revision + 1)
  }

  /** Wakes every waiting watch, whether or not it has events. */
  wakeAll(): void {
    this.#wakeWhere(() => true, this.#latest.revision + 1)
  }

  /** Wakes the watches that must be told when this node has no leader. */
  wakeImpatient(): void {
    this.#wakeWhere(({ isPatient }) => !isPatient, this.#latest.revision + 1)
  }

  #wakeWhere(isDue: (waiting: Waiting) => boolean, revision: number): void {
    const due: Waiting[] = []
    for (const [name, all] of this.#waiting) {
      for (const waiting of all) {
        if (!isDue(waiting)) continue
        this.#remove(name, waiting)
        due.push(waiting)
      }
    }
    for (const { from, wake } of due) wake(Math.max(from, revision))
  }

  #wake(name: string, changes: readonly Change[]): void {
    for (const waiting of [...(this.#waiting.get(name) ?? [])]) {
      const first = changes.find(({ revision }) => revision >= waiting.from)
      if (first === undefined) continue
      this.#remove(name, waiting)
      waiting.wake(first.revision)
    }
  }

  /** Idempotent. */
  #remove(name: string, waiting: Waiting): void {
    const all = this.#waiting.get(name)
    if (all?.delete(waiting) !== true) return
    this.#count--
    if (all.size > 0) return
    this.#waiting.delete(name)
    if (name.endsWith(WHOLE_KEY)) return
    const left = (this.#lengths.get(name.length) ?? 0) - 1
    if (left === 0) this.#lengths.delete(name.length)
    else this.#lengths.set(name.length, left)
  }
}

/** `known`: all changes from the cursor on that are for this watch, if the caller has them. */
function readChanges(
  history: ChangeHistory,
  cursor: WatchCursor,
  scope: WatchScope | undefined,
  known?: readonly Change[],
): WatchRead | null {
  const { hasPrevious, skip } = cursor
  const range = scope?.range ?? rangeOfCursor(cursor)
  let eventsLeft = scope === undefined ? Number.POSITIVE_INFINITY : SCOPED_EVENTS_MAX
  const { revision: lastRevision } = history
  const from = cursor.from === 0 ? lastRevision + 1 : cursor.from
  const events = new ByteWriter(256)
  if (from > lastRevision) return found({ from, skip: cursor.skip }, events, 0, true)
  const unseen = known === undefined ? history.changesIn?.(range, cursor) : undefined
  const changes = unseen === undefined ? (known ?? history.changesFrom(from)) : unseen
  if (changes === null) return null
  let scannedBytes = 0
  /** The revision being scanned, and how many of its events matched this watch so far. */
  let revision = from
  let count = unseen === undefined ? 0 : skip
  for (const change of changes) {
    if (change.revision < from) continue
    const isNext = change.revision !== revision
    if (isNext) count = 0
    revision = change.revision
    if (
      eventsLeft === 0 ||
      events.length >= ANSWER_BYTES ||
      (isNext && scannedBytes >= SCAN_BYTES)
    ) {
      return found({ from: revision, skip: count }, events, scannedBytes, false)
    }
    scannedBytes += change.eventBytes ?? change.event.length
    if (!isInRange(change.key, range)) continue
    count++
    if (revision === from && count <= cursor.skip) continue
    events.bytes(hasPrevious ? change.event : change.alone)
    eventsLeft--
  }
  return found({ from: lastRevision + 1, skip: 0 }, events, scannedBytes, true)
}

function found(
  next: WatchPosition,
  events: ByteWriter,
  scannedBytes: number,
  isCurrent: boolean,
): WatchRead {
  const isIdle = isCurrent && events.length === 0
  const body = encodeChanges(next, events.finish())
  return { from: next.from, body, isIdle, isCurrent, scannedBytes }
}

function nameOf({ target, isKey }: WatchCursor): string {
  return isKey ? packBytes(target) + WHOLE_KEY : packBytes(target)
}

function nameOfRange({ from, to }: KeyRange): string {
  return WHOLE_KEY + packBytes(from) + (to === null ? '' : WHOLE_KEY + packBytes(to))
}
