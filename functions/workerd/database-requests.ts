/**
 * Carries the requests of `raft-p2p d1` from any machine to a host that runs the function. The
 * request and its answer are objects in the function's bucket, so they may be large. An encrypted
 * key under the command's lease announces each step, and the host that changes it first runs the
 * request.
 */

import { hash, randomUUID } from 'node:crypto'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { encodeJson } from '../../base/json.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { type Client, TIMEOUT_MS_DEFAULT, type WatchEvent } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { linkedSignal } from '../../client/signals.ts'
import type { Access } from '../../hosting/access.ts'
import { decrypt, encrypt } from '../../hosting/cipher.ts'
import { HostLease } from '../../hosting/lease.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { decodeRecordText } from '../store/record.ts'
import { bucketOf } from './account.ts'
import type { Functions } from './bindings/server.ts'
import { getFile, type Path, putFile } from './files.ts'

interface Script {
  readonly sql: string
  /** A command of 0.7.0 sends a dry run or a table rebuild here, and a placeholder in `sql`. */
  readonly guardedSql?: string
}

export type DatabaseRequest =
  /** It answers with the columns and rows of the last statement. */
  | ({ readonly type: 'execute'; readonly isDryRun?: boolean } & Script)
  /** It answers with the names of the applied migrations. */
  | { readonly type: 'applied'; readonly table: string }
  /** It answers with false if the migration was applied before. */
  | ({ readonly type: 'migrate'; readonly table: string; readonly name: string } & Script)

export interface Database {
  /** The name of its function. */
  readonly name: string
  readonly database: string
}

type Step =
  | ({ readonly type: 'asked'; readonly lease: number; readonly digest: string } & Database)
  | { readonly type: 'taken' | 'answered' }
  | ({ readonly type: 'failed' } & Failure)

interface Failure {
  readonly message: string
  readonly maybeApplied: boolean
}

class InDoubtError extends Error {}

const IN_DOUBT = 'the request may have been applied'

export const REQUESTS_PREFIX = `${FUNCTIONS_PREFIX}.requests/`

/**
 * Runs a request at most once, and returns its answer. It fails if no host takes it within
 * `waitMs`.
 */
export async function askDatabase(
  access: Access,
  target: Database,
  request: DatabaseRequest,
  waitMs: number,
  advance?: (chars: number) => void,
  signal = new AbortController().signal,
): Promise<Buffer> {
  const { client, adminToken } = access
  const key = REQUESTS_PREFIX + randomUUID()
  const path = pathOf(target, key)
  const kept = await HostLease.forKeys(client)
  const lease = kept.id
  const progress = { key: `${key}/progress`, lease }
  const bytes = encodeJson({ ...request, progress })
  // On a slow link, the command's --timeout must also extend the time that a transfer may stall.
  const stallMs = Math.max(waitMs, TIMEOUT_MS_DEFAULT)
  const end = linkedSignal(signal, kept.ended)
  try {
    await putFile(client, path, bytes, stallMs)
    const asked: Step = { type: 'asked', ...target, lease, digest: hash('sha256', bytes) }
    const { revision } = await client.put(key, encrypt(asked, key, adminToken), { lease })
    if (advance)
      follow(
        client.watch({ key: progress.key }, { from: revision, signal: end.signal }),
        advance,
      ).catch(() => {})
    const withdraw = setTimeout(
      () => client.cas(key, { revision }, null).catch(() => end.abort()),
      waitMs,
    )
    await untilAnswered(
      client.watch({ key }, { from: revision + 1, signal: end.signal }),
      adminToken,
      target,
    ).finally(() => clearTimeout(withdraw))
    return await getFile(client, path, stallMs).catch(failAfterRun)
  } finally {
    end.abort()
    await Promise.allSettled([kept.release(), remove(client, path)])
  }
}

/**
 * Reports a failed download of the answer. The download's own error would say that nothing was
 * changed, and so invite the user to run the SQL again.
 */
function failAfterRun(error: unknown): never {
  const { code, message } = failureOf(error)
  const text = `the database has run the request, but its answer cannot be read: ${message}`
  throw Object.assign(new CommandError(code, text), { maybeApplied: true })
}

async function follow(
  events: AsyncIterable<WatchEvent>,
  advance: (chars: number) => void,
): Promise<void> {
  let before = 0
  for await (const { value } of events) {
    const done = Number(decodeRecordText(value)) || before
    advance(done - before)
    before = done
  }
}

async function untilAnswered(
  events: AsyncIterable<WatchEvent>,
  adminToken: string,
  { name }: Database,
): Promise<void> {
  let isTaken = false
  for await (const event of events) {
    const step = stepIn(event, adminToken)
    if (step?.type === 'answered') return
    if (step?.type === 'failed') throw errorOf(step)
    if (step === undefined) break
    isTaken = true
  }
  throw isTaken
    ? errorOf(
        { message: `the node that ran the request was lost, and ${IN_DOUBT}`, maybeApplied: true },
        'unreachable',
      )
    : new CommandError(
        'timeout',
        `a database needs a node that runs ${name}, but none took the request`,
        advice`See why: ${onCluster(`functions logs ${name}`)}`,
      )
}

function errorOf({ message, maybeApplied }: Failure, code = 'command-failed'): CommandError {
  return Object.assign(new CommandError(code, message), { maybeApplied })
}

export interface Answerer {
  readonly access: Access
  /**
   * The host's lease. While the request runs its key is under that lease, so the command notices if
   * the host is lost.
   */
  readonly lease: number
  /** Opens another connection, so that a large transfer does not delay a takeover. */
  readonly connect: () => Promise<Client>
  readonly functions: Functions
}

/** Handles a watch event under REQUESTS_PREFIX. */
export async function answerRequest(
  event: WatchEvent,
  { access, lease, connect, functions }: Answerer,
): Promise<void> {
  const { client, adminToken } = access
  const asked = stepIn(event, adminToken)
  if (asked?.type !== 'asked') return
  const owner = functions.get(asked.name)
  // A host on which the function does not start leaves the request to the others.
  if (!(await owner?.wake((process) => 'askDatabase' in process).catch(() => false))) return
  const key = decodeRecordText(event.key)
  const path = pathOf(asked, key)
  const sealed = (step: Step): string => encrypt(step, key, adminToken)
  const { succeeded } = await client.txn({
    if: [[key, 'revision', '=', event.revision]],
    do: [['put', key, sealed({ type: 'taken' }), { lease }]],
  })
  if (!succeeded) return
  const run = async (own: Client): Promise<Step> => {
    const request = await getFile(own, path)
    if (hash('sha256', request) !== asked.digest)
      throw new Error(`${path.bucket}/${path.key} was changed by another client`)
    const answer = await owner?.wake((process) =>
      process.askDatabase?.(asked.database, request).catch(failInDoubt),
    )
    if (answer === undefined)
      throw new Error(`${asked.name} has stopped on this node, and nothing was changed: try again`)
    await putFile(own, path, answer).catch(failInDoubt)
    return { type: 'answered' }
  }
  const outcome = await connect()
    .then((own) => run(own).finally(() => own.close()))
    .catch(
      (error: Error): Step => ({
        type: 'failed',
        message: error.message,
        maybeApplied: error instanceof InDoubtError,
      }),
    )
  // The put fails if the command has ended meanwhile.
  await client
    .put(key, sealed(outcome), { lease: asked.lease })
    .catch(() => Promise.all([client.delete(key), remove(client, path)]))
}

/**
 * Only an SQL error, with the status 400, is known to change nothing. workerd fails a transaction
 * that has run for too long, and may still store it.
 */
function failInDoubt(error: Error & { readonly status?: number }): never {
  if (error.status === 400) throw error
  throw new InDoubtError(
    `${IN_DOUBT}, so check the database before you repeat it: ${error.message}`,
  )
}

function stepIn({ key, value }: WatchEvent, adminToken: string): Step | undefined {
  return decrypt(decodeRecordText(value), decodeRecordText(key), adminToken) as Step | undefined
}

function pathOf({ name }: Database, key: string): Path {
  return { bucket: bucketOf(name), key: `requests/${key.slice(REQUESTS_PREFIX.length)}` }
}

function remove(client: Client, { bucket, key }: Path): Promise<unknown> {
  return askFiles(client, 'remove', { bucket, keys: [key] })
}
