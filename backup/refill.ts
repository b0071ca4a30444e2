/** Restores from a backup the chunks of which a running cluster has no reachable copy. */
import { setTimeout as sleep } from 'node:timers/promises'
import { callAdmin } from '../client/admin/call.ts'
import { persistently, SLOW } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { FILE_PIECE_BYTES } from '../protocol/objects.ts'
import type { Repository } from './repository.ts'

const LISTING_MS = { max: 15_000, step: 100 }

/**
 * `lost` counts the chunks that the target lacks too. The client must not follow the leader,
 * because the pieces of a chunk must all go to one node.
 */
export async function refillChunks(
  client: Client,
  repository: Repository,
  advance: (bytes: number) => void,
): Promise<{ refilled: number; lost: number }> {
  const counts = { refilled: 0, lost: 0 }
  const send = async (chunk: string, bytes: Buffer): Promise<void> => {
    for (let start = 0; start < bytes.length; start += FILE_PIECE_BYTES) {
      const body = bytes.subarray(start, start + FILE_PIECE_BYTES)
      await askFiles(client, 'refillChunk', { chunk, start }, { ...SLOW, body })
    }
  }
  let last = { after: '', sent: new Set<string>() }
  for (let after = ''; ;) {
    const sent = new Set<string>()
    const { chunks, next } = await callAdmin(client, 'chunks.lost', { after })
    for (const chunk of chunks) {
      const bytes = await repository.chunkOrNull(chunk)
      if (bytes !== null) await persistently(() => send(chunk, bytes)).then(() => sent.add(chunk))
      counts[bytes === null ? 'lost' : 'refilled']++
      advance(bytes?.length ?? 0)
    }
    if (sent.size > 0) last = { after, sent }
    if (next === null) break
    after = next
  }
  await untilListed(client, last.after, last.sent)
  return counts
}

/**
 * Waits until the catalog lists holders for the sent chunks. That takes a moment, and until then
 * their files seem unreadable.
 */
async function untilListed(
  client: Client,
  after: string,
  sent: ReadonlySet<string>,
): Promise<void> {
  const endMs = performance.now() + LISTING_MS.max
  for (; sent.size > 0 && performance.now() < endMs; await sleep(LISTING_MS.step)) {
    const { chunks } = await callAdmin(client, 'chunks.lost', { after })
    if (!chunks.some((one) => sent.has(one))) return
  }
}
