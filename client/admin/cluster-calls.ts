/** The requests of a long backup or undo. They outlast an election, or a lost connection. */

import { CommandError } from '../../base/command-error.ts'
import { ChunkLostError, DisksFullError } from '../../protocol/errors.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { RENEW_MS } from '../../protocol/points.ts'
import { errorBody } from '../../protocol/protocol.ts'
import type { Client, NodeStatus } from '../client.ts'
import { askFiles } from '../file-requests.ts'
import { isTransient, retry } from '../retry.ts'

const PAUSE_MS = { first: 100, max: 5000 }
/**
 * How long a failing request is retried. That is enough for a member, a router or a backup's target
 * to reboot.
 */
const RETRYING_MS = 300_000
/**
 * How long a request is retried while the node's disks are full. That is enough for the client to
 * move to a node with free space, if there is one.
 */
const FULL_MS_MAX = 3000
/**
 * How long the first request is retried. That is shorter, because a wrong address is then the
 * likelier cause of a failure.
 */
export const FIRST_CONTACT_MS = 16_000
/** The options of a request for a chunk, which may have to cross a slow network link. */
export const SLOW = { timeoutMs: 120_000 }
export const PARALLEL_CHUNKS = 6

/**
 * These listeners are called for each failure that has lasted for seconds, so that a command can
 * show why it waits.
 */
export const waitListeners = new Set<(error: Error) => void>()

interface Retrying {
  readonly signal?: AbortSignal | undefined
  /** Says whether to give up early, given the time since the first failure. */
  readonly givesUp?: (error: Error, failingMs: number) => boolean
}

export { isTransient as isPassing }

/** Repeats `attempt` for minutes after its first failure, so it must be safe to repeat. */
export function persistently<T>(
  attempt: () => Promise<T>,
  { signal, givesUp }: Retrying = {},
): Promise<T> {
  return retry(attempt, {
    signal,
    // An abort throws the signal's own reason, which says why the work must end, for example that
    // its lock is lost.
    abortError: ({ reason }) => reason,
    pauseMs: PAUSE_MS,
    failingMsMax: RETRYING_MS,
    mayPass: (error, failingMs) =>
      isTransient(error) &&
      !(error instanceof DisksFullError && failingMs > FULL_MS_MAX) &&
      !givesUp?.(error as Error, failingMs),
    onFailure(error, failingMs) {
      if (failingMs > PAUSE_MS.max) for (const tell of waitListeners) tell(error as Error)
    },
  })
}

function isFullDisk({ kind }: { readonly kind: string }): boolean {
  return kind === 'disk-full'
}

/**
 * Fetches the status, and retries until the node is a member and knows a leader. `work` names the
 * task in errors.
 */
export function currentStatus(
  client: Client,
  retrying: Retrying = {},
  work = 'a backup',
): Promise<NodeStatus> {
  const attempt = async (): Promise<NodeStatus> => {
    const status = await client.status()
    if (status.leaderId === null || status.memberId === null) {
      const isFull = [status, ...(status.reports ?? [])].some(({ alarms }) =>
        alarms.some(isFullDisk),
      )
      throw isFull
        ? new DisksFullError(
            errorBody(
              'no-leader',
              `${work} needs a cluster with a leader, but has none while a disk is full`,
            ),
          )
        : new CommandError(
            'no-leader',
            `${work} needs a majority of the voters, but this node knows no leader`,
          )
    }
    return status
  }
  return persistently(attempt, retrying)
}

/**
 * Fetches the status at the start of a run. A run that has begun waits long enough for a member to
 * reboot, but this first request waits only long enough for an election.
 */
export async function statusAtStart(
  client: Client,
  signal: AbortSignal,
  work?: string,
): Promise<NodeStatus> {
  const endMs = performance.now() + FIRST_CONTACT_MS
  const briefly = { signal, givesUp: (): boolean => performance.now() > endMs }
  const status = await currentStatus(client, briefly, work)
  // With full disks a node may win elections and still commit nothing, which only a read shows.
  if (status.machine === null) await persistently(() => askFiles(client, 'points', {}), briefly)
  return status
}

/**
 * Reads a chunk. If no copy is reachable it keeps retrying, because the chunk's holder may be
 * rebooting.
 */
export async function readChunk(
  client: Client,
  chunk: string,
  retrying: Retrying = {},
): Promise<Uint8Array> {
  const options = { ...SLOW, signal: retrying.signal }
  return (await persistently(() => askFiles(client, 'readChunk', { chunk }, options), retrying))
    .body
}

/** Returns null at once if the cluster has no reachable copy of the chunk. */
export function reachableChunk(
  client: Client,
  chunk: string,
  signal: AbortSignal,
): Promise<Uint8Array | null> {
  const isLost = (error: Error): boolean => error instanceof ChunkLostError
  return readChunk(client, chunk, { signal, givesUp: isLost }).catch((error) => {
    if (isLost(error)) return null
    throw error
  })
}

/**
 * Returns those of the blobs that are still in use, so that a later snapshot may name them.
 */
export async function usedBlobs(client: Client, blobs: readonly string[]): Promise<Set<string>> {
  const used = new Set<string>()
  for (let at = 0; at < blobs.length; at += BATCH_MAX) {
    const page = { blobs: blobs.slice(at, at + BATCH_MAX) }
    const answer = await persistently(() => askFiles(client, 'usedBlobs', page)).catch(
      nullWithoutFiles,
    )
    for (const blob of answer?.head ?? []) used.add(blob)
  }
  return used
}

/**
 * Whether a backup holds chunks back from garbage collection (`points.hold`), or did until minutes
 * ago.
 */
export async function isBackingUp(client: Client): Promise<boolean> {
  const answer = await persistently(() => askFiles(client, 'holds', {})).catch(nullWithoutFiles)
  return Boolean(answer?.head.length)
}

function nullWithoutFiles(error: CommandError): null {
  // This code is the only sign that a node runs another state machine.
  if (error.code === 'bad-request') return null
  throw error
}

export async function holdPoint(
  client: Client,
  blob: string,
  step: 'begin' | 'taken' | 'renew',
  signal?: AbortSignal,
): Promise<void> {
  await persistently(() => askFiles(client, 'holdPoint', { blob, step }), { signal })
}

/**
 * Keeps a restore point from expiring while `work` runs. If it is removed anyway, reading its
 * chunks fails.
 */
export async function whileRenewing<T>(
  client: Client,
  blob: string,
  work: () => Promise<T>,
): Promise<T> {
  await holdPoint(client, blob, 'renew')
  const timer = setInterval(() => holdPoint(client, blob, 'renew').catch(() => {}), RENEW_MS)
  return work().finally(() => clearInterval(timer))
}
