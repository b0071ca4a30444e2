/** The requests of a long backup or undo. They outlast an election, or a lost connection. */

import { CommandError } from '../../base/command-error.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { ChunkLostError, DisksFullError } from '../../protocol/errors.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { POINTS_LEVEL, RENEW_MS } from '../../protocol/points.ts'
import { errorBody } from '../../protocol/protocol.ts'
import type { Client, NodeStatus } from '../client.ts'
import { askFiles } from '../file-requests.ts'
import { isTransient, retry } from '../retry.ts'

const PAUSE_MS = { first: 100, max: 5000 }
/** This outlasts the reboot of a member, a router or a target. */
const RETRYING_MS = 300_000
/** In this time a client moves to a node with room, if there is one. */
const FULL_MS_MAX = 3000
/** A first contact is tried only this long, because a wrong address is the likelier cause. */
export const FIRST_CONTACT_MS = 16_000
/** A chunk may have to cross a slow line. */
export const SLOW = { timeoutMs: 120_000 }
export const PARALLEL_CHUNKS = 6

/** These are told of each failure that has lasted for seconds, so that a command can show it. */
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
    // The reason says why the work must end, for example that its lock is lost.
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

/** `work` names what needs the cluster, for the errors. */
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
    if (status.featureLevel >= POINTS_LEVEL) return status
    throw new CommandError(
      'unsupported',
      `${work} needs feature level ${POINTS_LEVEL}, but the cluster uses ${status.featureLevel}`,
      advice`Upgrade all members first. Until then there is: ${onCluster('snapshot save')}`,
    )
  }
  return persistently(attempt, retrying)
}

/** A run that has begun outlasts a reboot. Before that, only an election is worth the wait. */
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

/** It waits for a chunk without a reachable copy, because its holder may be rebooting. */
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
  // A node of 0.4.0 says that only in its message.
  const isLost = (error: Error): boolean =>
    error instanceof ChunkLostError || error.message.includes(`copy of chunk ${chunk}`)
  return readChunk(client, chunk, { signal, givesUp: isLost }).catch((error) => {
    if (isLost(error)) return null
    throw error
  })
}

/** Returns those of the blobs that a later snapshot may name. A node before 0.6.0 names none. */
export async function usedBlobs(client: Client, blobs: readonly string[]): Promise<Set<string>> {
  const used = new Set<string>()
  for (let at = 0; at < blobs.length; at += BATCH_MAX) {
    const page = { blobs: blobs.slice(at, at + BATCH_MAX) }
    const answer = await persistently(() => askFiles(client, 'usedBlobs', page)).catch(
      nullIfUnknown,
    )
    for (const blob of answer?.head ?? []) used.add(blob)
  }
  return used
}

/** Whether a run has a hold, or had one until minutes ago. A node of 0.4.0 does not tell. */
export async function isBackingUp(client: Client): Promise<boolean> {
  const answer = await persistently(() => askFiles(client, 'holds', {})).catch(nullIfUnknown)
  return Boolean(answer?.head.length)
}

function nullIfUnknown(error: CommandError): null {
  // A node that is too old for a request, or has another state machine, says only this.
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
 * Keeps a point from expiring while `work` runs. If it is removed anyway, reading its chunks fails.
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
