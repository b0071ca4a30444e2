/**
 * Keeps the blobs that were loaded last, so that an asset is not read and hashed for each request.
 * All functions of a process share it, which is safe because a blob's hash was checked.
 */
import { setTimeout } from 'node:timers'
import type { BlobId } from '../store/blobs.ts'

export type LoadBlob = (id: BlobId) => Promise<Uint8Array>

const CACHE_BYTES_MAX = 32 * 2 ** 20
/** The memory overhead of one entry. */
const ENTRY_BYTES = 512
/** An idle process gives the memory back after this time. */
const UNUSED_MS_MAX = 60_000

/** The blobs by hash, least recently used first. */
const cache = new Map<string, { bytes: Promise<Uint8Array>; sizeBytes: number }>()
let cachedBytes = 0
let usedMs = 0
let timer: ReturnType<typeof setTimeout> | undefined

/** Concurrent calls share one read. */
export function cachedBlob(id: BlobId, load: LoadBlob): Promise<Uint8Array> {
  let entry = cache.get(id.hash)
  if (entry === undefined) {
    entry = { bytes: load(id), sizeBytes: id.sizeBytes + ENTRY_BYTES }
    entry.bytes.catch(() => forget(id.hash))
  }
  forget(id.hash)
  for (const oldest of cache.keys()) {
    if (cachedBytes + entry.sizeBytes <= CACHE_BYTES_MAX) break
    forget(oldest)
  }
  cache.set(id.hash, entry)
  cachedBytes += entry.sizeBytes
  usedMs = performance.now()
  if (timer === undefined) emptyWhenUnused()
  return entry.bytes
}

function emptyWhenUnused(): void {
  const isUsed = performance.now() - usedMs < UNUSED_MS_MAX
  timer = isUsed ? setTimeout(emptyWhenUnused, UNUSED_MS_MAX).unref() : undefined
  if (!isUsed) for (const hash of cache.keys()) forget(hash)
}

function forget(hash: string): void {
  cachedBytes -= cache.get(hash)?.sizeBytes ?? 0
  cache.delete(hash)
}
