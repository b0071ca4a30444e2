/**
 * Reads a whole file, and fails as soon as no reachable member has one of its chunks. A plain
 * download tries for many seconds then, and a visitor of a site would wait as long.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { askToRead, type FilePath } from '../../client/files/requests.ts'
import { RaftError } from '../../protocol/errors.ts'
import type { Consistency } from '../../protocol/protocol.ts'

/** A node lists a copy as lost about this soon after a read of it has failed. */
const LOOK_MS = 1000

export class UnreadableFile extends Error {}

/** Returns null if the file does not exist, or has another size than `sizeBytes`. */
export async function readFileOrFail(
  client: Client,
  path: FilePath,
  { sizeBytes, consistency }: { sizeBytes: number; consistency: Consistency },
): Promise<Uint8Array | null> {
  const requireReadable = async (): Promise<void> => {
    const query = { ...path, ...(consistency === 'stale' && { consistency }) }
    const { isUnreadable, copies } = await askToRead(client, 'where', query)
    if (isUnreadable)
      throw await unreadable(
        client,
        path,
        copies.flatMap(({ holders }) => holders),
      )
  }
  const stop = new AbortController()
  const { signal } = stop
  const download = async (): Promise<Uint8Array | null> => {
    const file = await client.files.get(path.bucket, path.key, { consistency, signal })
    if (file?.size === sizeBytes) return file.bytes()
    await file?.body.cancel()
    return null
  }
  const watch = async (): Promise<never> => {
    for (;;) {
      await pause(LOOK_MS, null, { signal })
      // Any other failure is left to the download, which has its own retries.
      await requireReadable().catch(
        (error) => error instanceof UnreadableFile && Promise.reject(error),
      )
    }
  }
  try {
    await requireReadable()
    return await Promise.race([download(), watch()])
  } catch (error) {
    if (error instanceof RaftError && error.code === 'not-found') return null
    throw error
  } finally {
    stop.abort()
  }
}

async function unreadable(
  client: Client,
  { bucket, key }: FilePath,
  holders: readonly number[],
): Promise<UnreadableFile> {
  const { members = [] } = await client.status().catch(() => ({}) as { members?: never })
  const names = members.filter(({ memberId }) => holders.includes(memberId)).map(({ name }) => name)
  const place = names.length === 0 ? 'no member has all of it' : `it is on ${names.join(' and ')}`
  return new UnreadableFile(`${bucket}/${key} has no copy that can be read: ${place}`)
}
