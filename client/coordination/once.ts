/**
 * Runs a function on one of the callers that name the same key, and gives its result to all of them. Two keys tell how far it is:
 * `once/KEY/run` is there from the start of a run on and holds its result later, and `once/KEY/runner` lives as long as the lease of the
 * caller that runs. docs/guide/locks.md says what "once" can and cannot mean.
 */
import { RaftError } from '../../protocol/errors.ts'
import { textOf } from '../../protocol/kv/transaction.ts'
import { type KvItem, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import {
  type Clock,
  deletionUnder,
  KeptLease,
  LEASE_MS_DEFAULT,
  type LeaseClient,
  lost,
  SYSTEM_CLOCK,
} from './kept-lease.ts'
import type { Held } from './locks.ts'

export interface OnceOptions {
  /**
   * What happens when a run does not finish, because its process died, was out of reach for longer than `ttlMs`, or the function threw. False:
   * it never runs again, and all other callers fail with `unfinished`. True: another caller runs it again. Default false.
   */
  readonly retry?: boolean | undefined
  /** How long the result is kept, 24 hours by default and at most. After that the key is new. `Infinity` keeps it until it is deleted. */
  readonly keepMs?: number | undefined
  /** How long others wait after the runner has vanished: 10 seconds by default. */
  readonly ttlMs?: number | undefined
  /** Ends the wait, and aborts the signal of the function. */
  readonly signal?: AbortSignal | undefined
}

const FOREVER = Number.POSITIVE_INFINITY
const KEEP_MS_DEFAULT = LEASE_TTL_MS_MAX
const RESULT_BYTES_MAX = 64 * 1024
/** The function has run, so its result is worth a longer wait than other calls. */
const FINISH_MS = 5 * 60 * 1000

const JSON_TYPE = 'application/json'
const BYTES_TYPE = 'application/octet-stream'
/** The media type of a run that has no result. */
const STARTED = ''

export async function once<T>(
  db: LeaseClient,
  key: string,
  work: (held: Held) => T | Promise<T>,
  options: OnceOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<T> {
  const { retry = false, keepMs = KEEP_MS_DEFAULT, signal } = options
  // Said now, and not after the function has run.
  if (!(keepMs >= LEASE_TTL_MS_MIN) || (keepMs > LEASE_TTL_MS_MAX && keepMs !== FOREVER)) {
    throw new TypeError(`a result is kept for 1 second to 24 hours, or Infinity, not ${keepMs} ms`)
  }
  const prefix = `once/${encodeURIComponent(key)}/`
  for (;;) {
    const { items } = await db.listBytes(prefix, { signal })
    const [run, runner] = ['run', 'runner'].map((name) =>
      items.find(({ key }) => textOf(key) === prefix + name),
    )
    if (run !== undefined && run.mediaType !== STARTED) return resultOf(run) as T
    if (runner !== undefined) {
      const { key: target, revision } = runner
      await deletionUnder(db, { key: target }, { from: revision + 1, signal, clock })
      continue
    }
    if (run !== undefined && !retry) throw unfinished(key, run)
    const attempt = { prefix, before: run?.revision ?? 0 }
    const result = await runOnce(db, attempt, work, options, clock)
    if (result !== null) return resultOf(result) as T
  }
}

/** Returns null, without having run anything, when another caller was quicker. */
async function runOnce(
  db: LeaseClient,
  { prefix, before }: { readonly prefix: string; readonly before: number },
  work: (held: Held) => unknown,
  { keepMs = KEEP_MS_DEFAULT, ttlMs = LEASE_MS_DEFAULT, signal }: OnceOptions,
  clock: Clock,
): Promise<Result | null> {
  const [run, runner] = [`${prefix}run`, `${prefix}runner`]
  const lease = await KeptLease.grant(db, ttlMs, { clock, signal })
  try {
    const start = db.txn(
      {
        if: [
          [run, 'revision', '=', before],
          [runner, 'absent'],
        ],
        do: [
          ['put', run, '', { mediaType: STARTED }],
          ['put', runner, '', { lease: lease.id }],
        ],
      },
      { signal },
    )
    const { succeeded, revision: token } = await start.catch((error) => {
      if (lease.isAlive()) throw error
      return { succeeded: false, revision: 0 }
    })
    if (!succeeded || !lease.isAlive()) return null
    const proof = [runner, 'createRevision', '=', token] as const
    const held = { token, proof, lease: lease.id, signal: lease.signalWith(signal) }
    const result = toResult(await work(held))
    const attributes = { mediaType: result.mediaType, ...(await leaseFor(db, keepMs)) }
    const end = await db.txn(
      {
        if: [[run, 'revision', '=', token]],
        do: [
          ['put', run, result.value, attributes],
          ['delete', runner],
        ],
      },
      { timeoutMs: FINISH_MS },
    )
    if (end.succeeded) return result
    if (attributes.lease !== undefined) await db.revokeLease(attributes.lease).catch(() => {})
    throw lost('had ended, and another caller ran the function again')
  } finally {
    await lease.release()
  }
}

async function leaseFor(db: LeaseClient, keepMs: number): Promise<{ lease?: number }> {
  if (keepMs === FOREVER) return {}
  return db.grantLease(keepMs, { timeoutMs: FINISH_MS })
}

type Result = Pick<KvItem, 'value' | 'mediaType'>

function toResult(value: unknown): Result {
  const isBytes = value instanceof Uint8Array
  // Nothing, and what JSON leaves out, is an empty text.
  const bytes = isBytes ? value : new TextEncoder().encode(JSON.stringify(value) ?? '')
  if (bytes.length <= RESULT_BYTES_MAX) {
    return { value: bytes, mediaType: isBytes ? BYTES_TYPE : JSON_TYPE }
  }
  const message = `a result has at most ${RESULT_BYTES_MAX} bytes, not ${bytes.length}: put it under a key of its own`
  throw new RaftError({ code: 'too-large', message, retriable: false, maybeApplied: true })
}

/** Also for the caller that ran the function, so that all callers get the same. */
function resultOf({ value, mediaType }: Result): unknown {
  if (mediaType === BYTES_TYPE) return value
  return value.length === 0 ? undefined : JSON.parse(textOf(value))
}

function unfinished(name: string, run: KvItem): RaftError {
  const message =
    `the run of "${name}" did not finish: its process ended or was cut off, or the function failed. ` +
    `To let it run again, delete the key ${textOf(run.key)}`
  return new RaftError({ code: 'unfinished', message, retriable: false, maybeApplied: true })
}
