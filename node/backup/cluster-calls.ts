/** The requests of a long backup or undo. They outlast an election, or a lost connection. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { ChunkLostError } from '../../protocol/errors.ts'
import { RENEW_MS } from '../../protocol/points.ts'

const PAUSES_MS = [100, 500, 1000, 2000, 4000, 8000]
const PASSING = ['unreachable', 'timeout', 'no-leader', 'overloaded', 'closing', 'not-founded']
const RETRYING_MS_MAX = 150_000
/** A chunk without a reachable copy is awaited this long, because its holder may be rebooting. */
const HOLDER_MS_MAX = 240_000
/** A chunk may have to cross a slow line. */
export const SLOW = { timeoutMs: 120_000 }

/** `attempt` must be safe to repeat. */
export async function persistently<T>(attempt: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + RETRYING_MS_MAX
  for (const pauseMs of PAUSES_MS) {
    try {
      return await attempt()
    } catch (error) {
      if (!PASSING.includes((error as { code: string }).code) || performance.now() > endMs)
        throw error
    }
    await sleep(pauseMs)
  }
  return attempt()
}

export async function readChunk(
  client: Client,
  chunk: string,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  const read = () => askFiles(client, 'readChunk', { chunk }, { ...SLOW, signal })
  for (const endMs = performance.now() + HOLDER_MS_MAX; ; ) {
    try {
      return (await persistently(read)).body
    } catch (error) {
      if (!(error instanceof ChunkLostError) || performance.now() > endMs) throw error
    }
  }
}

/** Whether `readChunk` has failed because the cluster has no reachable copy of the chunk. */
export function isChunkLost(error: Error, chunk: string): boolean {
  // A node of 0.4.0 says that only in its message.
  return error instanceof ChunkLostError || error.message.includes(`copy of chunk ${chunk}`)
}

export async function holdPoint(
  client: Client,
  blob: string,
  step: 'begin' | 'taken' | 'renew',
): Promise<void> {
  await persistently(() => askFiles(client, 'holdPoint', { blob, step }))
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

/** Works on `count` items at a time. After a failure it waits for the running ones, and rejects. */
export async function inParallel<T>(
  items: Iterable<T>,
  count: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  // A worker that throws closes this generator for all of them.
  const queue = (function* () {
    yield* items
  })()
  const worker = async (): Promise<void> => {
    for (const item of queue) await work(item)
  }
  for (const end of await Promise.allSettled(Array.from({ length: count }, worker)))
    if (end.status === 'rejected') throw end.reason
}
