/** Gives a cluster the chunks of which it has no reachable copy, from a backup. */
import type { CommandError } from '../base/command-error.ts'
import { callAdmin } from '../client/admin/call.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { FILE_PIECE_BYTES } from '../protocol/objects.ts'
import { persistently, SLOW } from './cluster-calls.ts'
import { PATHS, type Repository } from './repository.ts'

/** `lost` counts the chunks that the target lacks too. The client must stay with its node. */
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
  for (let after = ''; ; ) {
    const { chunks, next } = await callAdmin(client, 'chunks.lost', { after })
    for (const chunk of chunks) {
      const bytes = await chunkOrNull(repository, chunk)
      if (bytes !== null) await persistently(() => send(chunk, bytes))
      counts[bytes === null ? 'lost' : 'refilled']++
      advance(bytes?.length ?? 0)
    }
    if (next === null) return counts
    after = next
  }
}

export function chunkOrNull(repository: Repository, name: string): Promise<Buffer | null> {
  return repository.read(PATHS.chunk(name)).catch((error: CommandError) => {
    if (error.code === 'bad-file') return null
    throw error
  })
}
