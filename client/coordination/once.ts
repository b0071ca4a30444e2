/**
 * Runs a function on one of the callers that name the same key, and gives its result to all of
 * them. Two keys track its progress. `once/KEY/run` holds a start marker (the *mark*) when a run
 * begins, and later its result. `once/KEY/runner` lives as long as the lease of the caller that
 * runs the function. docs/guide/locks.md states the guarantees and limits.
 */
import { equalBytes } from '../../protocol/bytes.ts'
import { RaftError } from '../../protocol/errors.ts'
import { ONCE_TYPES } from '../../protocol/kv/once-results.ts'
import { type Compare, decodeUtf8, type PutAttributes } from '../../protocol/kv/transaction.ts'
import {
  KEY_TTL_MS_MAX,
  type KvItem,
  LEASE_MS_DEFAULT,
  LEASE_TTL_MS_MIN,
  UNCHANGED,
} from '../../protocol/protocol.ts'
import { CLEAN_UP, type CleanUpOptions } from '../connection/call.ts'
import { linkedSignal, NOT_NEEDED, onAbort } from '../signals.ts'
import { type Clock, SYSTEM_CLOCK } from './clock.ts'
import { briefly, checkLeaseTime, type Delegation, KeptLease, lost } from './kept-lease.ts'
import type { LeaseClient } from './lease-client.ts'
import type { Held } from './locks.ts'
import { lookUntil } from './look-until.ts'
import { decodeResult, encodeResult, type Result } from './result-values.ts'
import { retried } from './retry.ts'
import { Wait } from './wait.ts'

export interface OnceOptions {
  /**
   * Whether another caller runs the function again when a run does not finish, because its process
   * died, was out of reach for longer than `ttlMs`, or the function threw. By default it never runs
   * again, and all other callers fail with `unfinished`.
   */
  readonly retry?: boolean | undefined
  /**
   * How long the result is kept. After that the function can run again. By default, or with
   * `Infinity`, it is kept until it is deleted.
   */
  readonly keepMs?: number | undefined
  /** How long others wait after the runner has vanished: 10 seconds by default. */
  readonly ttlMs?: number | undefined
  /**
   * How long to wait for another caller's result before failing with `timeout`. It does not limit
   * the function itself. By default the call waits indefinitely.
   */
  readonly waitMs?: number | undefined
  /** Ends the wait, and aborts the signal of the function. */
  readonly signal?: AbortSignal | undefined
}

const FOREVER = Number.POSITIVE_INFINITY
/** With `retry`, an unfinished run may be forgotten, because it would run again anyway. */
const UNFINISHED_MS = 24 * 60 * 60 * 1000
/**
 * How long storing the result is still retried after the caller's signal has aborted, because the
 * function has already run.
 */
const FINISH_MS = 10_000

/**
 * After a change of leader, others wait this long before they report `unfinished`. Meanwhile a
 * caller whose lease expired in the outage, before its function began, can recognise its own mark
 * and start the run under a new lease.
 */
const RETAKE_MS = 2_000

const STARTED = ONCE_TYPES.started

/** This caller runs the function, under this lease. */
export interface Run {
  readonly token: number
  readonly kept: KeptLease
  /** The key that lives as long as the lease. */
  readonly runner: string
}

interface Keys {
  readonly run: string
  readonly runner: string
}

export async function once<T>(
  db: LeaseClient,
  key: string,
  work: (held: Held) => T | Promise<T>,
  options: OnceOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<T> {
  const begun = await beginRun(db, key, options, clock)
  if (!('kept' in begun)) return decodeResult(begun) as T
  const { token, kept, runner } = begun
  try {
    const proof = [runner, 'createRevision', '=', token] as const
    const signal = kept.signalWith(options.signal)
    const result = encodeResult(await work({ token, proof, lease: kept.id, signal }))
    await finishRun(db, { key, token, result }, options, clock)
    return decodeResult(result) as T
  } finally {
    await kept.release()
  }
}

/** Waits until there is a result, or until this caller is the one to run the function. */
export async function beginRun(
  db: LeaseClient,
  key: string,
  options: OnceOptions & Delegation,
  clock: Clock,
): Promise<Result | Run> {
  const { retry = false, ttlMs = LEASE_MS_DEFAULT, isDelegated = false } = options
  // The options are validated here, so that a mistake fails before the function runs.
  const keepMs = keepMsOf(options)
  checkLeaseTime(ttlMs)
  const keys = keysOf(key)
  // Without `retry` the mark never expires, because only the mark keeps the function from running
  // again.
  const markMs = retry ? ttlMs + (keepMs === FOREVER ? UNFINISHED_MS : keepMs) : FOREVER
  return Wait.during({ db, clock, what: keys.run }, options, async (wait) => {
    const start = new Start(db, keys, wait)
    let term = db.leader()?.term
    try {
      for (;;) {
        const { run, runner } = await wait.retried(() => readKeys(db, keys, wait.signal))
        if (run !== undefined && run.mediaType !== STARTED) return run
        if (runner !== undefined) {
          wait.blocked()
          await wait.retried(() => untilRunnerGoes(db, keys, runner, wait))
          continue
        }
        if (run !== undefined && !retry && !start.isOwn(run)) {
          if (term === db.leader()?.term) throw unfinished(key, run)
          term = db.leader()?.term
          await clock.wait(RETAKE_MS, wait.signal)
          continue
        }
        const begun = await start.attempt(run, { ttlMs, markMs, isDelegated })
        if (begun !== null) return begun
      }
    } catch (error) {
      await start.takeBack()
      throw error
    }
  })
}

/**
 * One caller's attempts to mark the run as begun. The mark's value is the id of the caller's lease.
 * So a caller whose answer was lost, or whose lease ended before the function began, recognises its
 * own mark and knows that the function has not run under it.
 */
class Start {
  readonly #db: LeaseClient
  readonly #keys: Keys
  readonly #wait: Wait
  readonly #marks: string[] = []
  #kept: KeptLease | null = null
  /**
   * False once this caller has tried to replace another caller's mark. The function may then have
   * begun elsewhere.
   */
  #isFirst = true

  constructor(db: LeaseClient, keys: Keys, wait: Wait) {
    this.#db = db
    this.#keys = keys
    this.#wait = wait
  }

  isOwn(run: KvItem): boolean {
    return this.#marks.includes(decodeUtf8(run.value))
  }

  /**
   * Tries to start the run under a new lease. Returns null when another caller was quicker, or the
   * lease has ended.
   */
  async attempt(
    before: KvItem | undefined,
    options: { ttlMs: number; markMs: number; isDelegated: boolean },
  ): Promise<Run | null> {
    const db = this.#db
    const wait = this.#wait
    if (before !== undefined && !this.isOwn(before)) this.#isFirst = false
    const kept = await KeptLease.grant(db, options.ttlMs, wait)
    this.#kept = kept
    if (!options.isDelegated) await wait.race(db.endLeaseWith(kept.id, []))
    this.#marks.push(String(kept.id))
    const token = await wait.retried(() => this.#mark(kept.id, before, options.markMs))
    if (token !== null && (await kept.rely(wait, options))) {
      return { token, kept, runner: this.#keys.runner }
    }
    await kept.giveUp()
    this.#kept = null
    return null
  }

  /**
   * Removes this caller's marks and releases its lease, when it gives up before the function has
   * begun. The marks stay if they may have replaced another caller's mark, because the function may
   * have begun there.
   */
  async takeBack(): Promise<void> {
    const db = this.#db
    const kept = this.#kept
    const { run, runner } = this.#keys
    const retry = { clock: this.#wait.clock, signal: db.ended }
    const cleanUp: CleanUpOptions = { [CLEAN_UP]: true }
    const unmark = async (): Promise<void> => {
      for (const mark of this.#isFirst ? this.#marks : []) {
        const parts = {
          if: [[run, 'value', '=', mark]],
          do: [
            ['delete', run],
            ['delete', runner],
          ],
        } as const
        await retried(() => db.txn(parts, cleanUp), retry)
      }
    }
    // The marks are removed before the lease is released, or waiting callers would find a mark
    // without a runner and fail with `unfinished`. They are removed again afterwards, because a
    // write of a mark that is still in flight may be applied until the lease ends.
    const released = unmark().finally(() => kept?.release())
    await briefly(released.then(unmark), this.#wait.clock)
  }

  /**
   * Puts the mark and the runner key. Returns the token, or null when another caller was quicker or
   * the lease has ended. It is safe to retry.
   */
  async #mark(lease: number, before: KvItem | undefined, markMs: number): Promise<number | null> {
    const db = this.#db
    const { run, runner } = this.#keys
    const { signal } = this.#wait
    try {
      const { succeeded, revision, results } = await db.txn(
        {
          if: [
            [run, 'revision', '=', before?.revision ?? 0],
            [runner, 'absent'],
          ],
          do: [
            ['put', run, String(lease), { mediaType: STARTED, ...expiryOf(markMs) }],
            ['put', runner, '', { lease }],
          ],
          else: [['get', runner]],
        },
        { signal },
      )
      if (succeeded) return revision
      return results[0]?.lease === lease ? results[0].createRevision : null
    } catch (error) {
      if (error instanceof RaftError && error.code === 'not-found') return null
      throw error
    }
  }
}

/**
 * Stores the result of the run with this token. Fails with `lock-lost` if another run has taken
 * over. The function has run in any case.
 */
export async function finishRun(
  db: LeaseClient,
  { key, token, result }: { readonly key: string; readonly token: number; readonly result: Result },
  options: OnceOptions & Delegation,
  clock: Clock,
): Promise<void> {
  const keepMs = keepMsOf(options)
  const keys = keysOf(key)
  const { run, runner } = keys
  const stop = linkedSignal(db.ended)
  const { signal } = stop
  const cleanUp = { signal, [CLEAN_UP]: true }
  const cancel = onAbort(options.signal, () => {
    void clock.wait(FINISH_MS, signal).then(() => stop.abort(options.signal?.reason))
  })
  const store = (condition: readonly Compare[]): Promise<{ readonly succeeded: boolean }> => {
    const attributes = { mediaType: result.mediaType, ...expiryOf(keepMs) }
    const put = ['put', run, result.value, attributes] as const
    return db.txn({ if: condition, do: [put, ['delete', runner]] }, cleanUp)
  }
  // A node that acts for an HTTP caller (delegate.ts) cannot know whether that caller sent this
  // result before, so it may be stored already.
  let isInDoubt = options.isDelegated === true
  const attempt = async (): Promise<boolean> => {
    if ((await store([[run, 'revision', '=', token]])).succeeded) return true
    const now = await readKeys(db, keys, signal)
    if (now.run !== undefined) return isInDoubt && isSame(now.run, result)
    // With `retry` the mark expires, and may do so during a long run.
    if (options.retry !== true && options.isDelegated !== true) return false
    const isRunner = [runner, 'createRevision', '=', token] as const
    return (await store([[run, 'absent'], isRunner])).succeeded
  }
  const onFailure = ({ maybeApplied }: RaftError): void => {
    isInDoubt ||= maybeApplied
  }
  try {
    if (await retried(attempt, { clock, signal, onFailure })) return
  } catch (error) {
    if (!(error instanceof RaftError)) throw error
    const why = error.message.replace(`; ${UNCHANGED}`, '')
    const message = `the function of "${key}" has run, but its result may not be stored: ${why}`
    const { code, cause } = error
    throw new RaftError({ code, message, retriable: false, maybeApplied: true, cause })
  } finally {
    cancel()
    stop.abort(NOT_NEEDED)
  }
  throw lost('had ended, and another caller ran the function again')
}

function expiryOf(ttlMs: number): Pick<PutAttributes, 'ttlMs'> {
  return ttlMs === FOREVER ? {} : { ttlMs: Math.min(Math.ceil(ttlMs), KEY_TTL_MS_MAX) }
}

function keepMsOf({ keepMs = FOREVER }: OnceOptions): number {
  if (keepMs >= LEASE_TTL_MS_MIN && (keepMs <= KEY_TTL_MS_MAX || keepMs === FOREVER)) return keepMs
  throw new TypeError(`"keepMs" must be 1 second to 100 years, or Infinity, but is ${keepMs} ms`)
}

function keysOf(key: string): Keys {
  const run = `once/${encodeURIComponent(key)}/run`
  return { run, runner: `${run}ner` }
}

async function readKeys(
  db: LeaseClient,
  keys: Keys,
  signal: AbortSignal,
): Promise<Record<keyof Keys, KvItem | undefined>> {
  const { items } = await db.listBytes(keys.run, { signal })
  const [run, runner] = [keys.run, keys.runner].map((name) =>
    items.find(({ key }) => decodeUtf8(key) === name),
  )
  return { run, runner }
}

async function untilRunnerGoes(
  db: LeaseClient,
  keys: Keys,
  { key, revision }: KvItem,
  { signal, clock }: Wait,
): Promise<void> {
  await lookUntil(db, { target: { key }, type: 'delete', signal, clock }, async () => {
    const { runner } = await readKeys(db, keys, signal)
    return runner?.revision === revision ? null : true
  })
}

function isSame(a: Result, b: Result): boolean {
  return a.mediaType === b.mediaType && equalBytes(a.value, b.value)
}

function unfinished(name: string, run: KvItem): RaftError {
  const message =
    `the run of "${name}" did not finish: its process ended or was cut off, or the function failed. ` +
    `To let it run again, delete the key ${decodeUtf8(run.key)}`
  return new RaftError({ code: 'unfinished', message, retriable: false, maybeApplied: true })
}
