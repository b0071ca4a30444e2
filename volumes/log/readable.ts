/** Finds out which parts of a volume the cluster still has, without reading them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { askFiles } from '../../client/file-requests.ts'
import type { CheckedPage } from '../../protocol/objects.ts'
import type { BaseRecord, LogEntry, VolumeStore } from '../store.ts'
import { decodeManifest } from './manifest.ts'

/** A file counts as damaged after this time, because its members may only be restarting. */
const DOUBT_MS = 5000

/** Returns the volume's keys, and the files of which some member in reach has every chunk. */
export async function readableParts(store: VolumeStore, signal: AbortSignal): Promise<Set<string>> {
  const { client, bucket, prefix } = store
  const parts = new Set<string>()
  for await (const { key } of client.listBytes(prefix, { keysOnly: true, signal }))
    parts.add(`${Buffer.from(key)}`)
  await store.renewBucket(signal)
  for await (const { key } of client.files.list(bucket, { signal })) parts.add(key)
  const damaged = await damagedFiles(store, signal)
  if (damaged.size === 0) return parts
  await sleep(DOUBT_MS, null, { signal })
  return parts.difference(damaged.intersection(await damagedFiles(store, signal)))
}

/** Returns the first batch of each stretch that the log lacks before the batch `end`. */
export function gapsIn(base: BaseRecord, log: readonly LogEntry[], end = 0): number[] {
  const starts = log.map((entry) => ('batches' in entry ? entry.sequence : (entry.first ?? 0)))
  return [...starts, end].flatMap((start, at) => {
    const next = (log[at - 1] ?? base).sequence + 1
    return start > next ? next : []
  })
}

/** Whether the cluster has every batch and file that a machine without a copy would fetch. */
export async function hasAllParts(
  store: VolumeStore,
  base: BaseRecord,
  signal: AbortSignal,
): Promise<boolean> {
  const log = await store.log(signal)
  if (gapsIn(base, log).length > 0) return false
  const readable = await readableParts(store, signal)
  if (!readable.has(base.file)) return false
  const { packs } = await decodeManifest(await store.read(base.file, signal))
  return (
    packs.every(([file]) => readable.has(file)) &&
    log.every((entry) => !('file' in entry) || readable.has(entry.file))
  )
}

async function damagedFiles(
  { client, bucket }: VolumeStore,
  signal: AbortSignal,
): Promise<Set<string>> {
  const damaged = new Set<string>()
  try {
    for (let after: string | null = ''; after !== null;) {
      const page: CheckedPage = (await askFiles(client, 'check', { bucket, after }, { signal }))
        .head
      for (const { key } of page.damaged) damaged.add(key)
      after = page.next
    }
  } catch (error) {
    // A node of 0.7.0 answers only an administrator.
    if ((error as { code?: string }).code !== 'unauthorised') throw error
  }
  return damaged
}
