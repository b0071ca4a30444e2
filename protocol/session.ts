/**
 * A session numbers writes, so that the replicated state can tell a repeat from a new write (thesis
 * 6.3). The client library has one, and each node has one for HTTP requests. The number and the
 * bytes of a write never change once it was sent.
 */
import { type Command, SESSION_KEY_BYTES } from './protocol.ts'

/**
 * The size of the sliding window of writes, from the oldest unanswered one to the newest. The
 * cluster keeps at most this many replies per session.
 */
const WINDOW_MAX = 1024
/**
 * A session that was idle for longer is not used again. The cluster may have expired it, and then
 * the client could not tell whether its next write ran. Opening a new session costs one round trip.
 */
export const SESSION_IDLE_MS = 60_000

const NOTHING = new Uint8Array(0)

export interface SessionLimits {
  readonly windowMax?: number
  readonly idleMsMax?: number
}

/**
 * Returns a random session key. A session id can be guessed but the key cannot, so no other client
 * can write in the session.
 */
export function newSessionKey(): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(SESSION_KEY_BYTES))
}

export function openingCommand(sessionKey: Uint8Array): Command {
  const numbers = { session: 0, sequence: 0, firstOutstanding: 0 }
  return { kind: 'openSession', sessionKey, ...numbers, operation: NOTHING }
}

export class Session {
  readonly id: number
  readonly #key: Uint8Array
  readonly #windowMax: number
  readonly #idleMsMax: number
  #nextSequence = 1
  /** The lowest sequence without an answer; `#nextSequence` when there is none. */
  #firstOutstanding = 1
  /**
   * A ring buffer that tells, for each write from `#firstOutstanding` on, whether it was answered.
   * Sequence n is at index n % windowMax.
   */
  readonly #isAnswered: boolean[] = []
  #usedAtMs: number

  /** `key` must be the session key that was passed to `openingCommand`. */
  constructor(
    { id, key }: { readonly id: number; readonly key: Uint8Array },
    nowMs: number,
    { windowMax = WINDOW_MAX, idleMsMax = SESSION_IDLE_MS }: SessionLimits = {},
  ) {
    this.id = id
    this.#key = key
    this.#usedAtMs = nowMs
    this.#windowMax = windowMax
    this.#idleMsMax = idleMsMax
  }

  /** Whether every write has its answer. */
  get isIdle(): boolean {
    return this.#firstOutstanding === this.#nextSequence
  }

  get hasRoom(): boolean {
    return this.#nextSequence - this.#firstOutstanding < this.#windowMax
  }

  isStale(nowMs: number): boolean {
    return this.isIdle && nowMs - this.#usedAtMs > this.#idleMsMax
  }

  /**
   * Gives a write its sequence number. A retry must send the same command. Call it only while
   * `hasRoom` is true.
   */
  admit(operation: Uint8Array): Command {
    if (!this.hasRoom) throw new Error('bug: too many writes of one session without an answer')
    const sequence = this.#nextSequence++
    this.#isAnswered[sequence % this.#windowMax] = false
    return this.#command('operation', sequence, operation)
  }

  /**
   * Marks a write as settled: its answer came, or the caller gave up. It must not be sent again.
   * Idempotent.
   */
  forget(sequence: number): void {
    // This write was forgotten already, and its slot in the ring may belong to a later write.
    if (sequence < this.#firstOutstanding) return
    this.#isAnswered[sequence % this.#windowMax] = true
    while (
      this.#firstOutstanding < this.#nextSequence &&
      this.#isAnswered[this.#firstOutstanding % this.#windowMax]
    ) {
      this.#firstOutstanding++
    }
  }

  /**
   * Restarts the idle time from `sentMs`. Call it when a write sent at that time was answered,
   * which shows that the session had not expired.
   */
  touch(sentMs: number): void {
    this.#usedAtMs = sentMs
  }

  closingCommand(): Command {
    return this.#command('closeSession', this.#nextSequence, NOTHING)
  }

  #command(kind: Command['kind'], sequence: number, operation: Uint8Array): Command {
    return {
      kind,
      session: this.id,
      sessionKey: this.#key,
      sequence,
      firstOutstanding: this.#firstOutstanding,
      operation,
    }
  }
}
