/**
 * Frees the disk space of the Cache API. workerd removes an expired entry only when it is asked for
 * that entry. Each is a file, whose first line is its expiry in ms since the Unix epoch.
 *
 * An instance is *stateful* if its function keeps data in its bucket, as with Durable Objects or
 * D1.
 */
import { lstat, open, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { roomBytesAt } from './work-folder.ts'

const CACHE_BYTES_MAX = 1024 ** 3
/**
 * The cache shares its disk with the node's log, so it takes at most this share of the space that
 * would be free without it.
 */
const ROOM_SHARE = 0.25
const TOMBSTONE = 'expired'

interface Entry {
  readonly path: string
  readonly expiresMs: number
  readonly bytes: number
}

/** Removes the expired entries, and beyond the cache's limit those that expire first. */
export async function sweepCache(root: string, bytesMax = CACHE_BYTES_MAX): Promise<void> {
  const entries: Entry[] = []
  for (const cache of await readdir(root, { withFileTypes: true })) {
    const folder = join(root, cache.name)
    for (const file of cache.isDirectory() ? await readdir(folder, { withFileTypes: true }) : []) {
      // A stateless instance gives an entry a name that begins with a dot while it writes it. In
      // the cache of a stateful instance, the entries themselves have such names.
      if (!file.isFile() || file.name.startsWith('.') !== isClustered(folder)) continue
      // workerd may remove an entry at any time.
      const entry = await entryAt(join(folder, file.name)).catch(() => null)
      if (entry !== null) entries.push(entry)
    }
  }
  let usedBytes = entries.reduce((sum, { bytes }) => sum + bytes, 0)
  const limitBytes = Math.min(bytesMax, ROOM_SHARE * (usedBytes + (await roomBytesAt(root))))
  for (const { path, expiresMs, bytes } of entries.sort((a, b) => a.expiresMs - b.expiresMs)) {
    if (expiresMs > Date.now() && usedBytes <= limitBytes) return
    await (isClustered(dirname(path)) ? bury(root, path) : rm(path, { force: true }))
    usedBytes -= bytes
  }
}

function isClustered(folder: string): boolean {
  return basename(folder).startsWith('cluster-')
}

async function entryAt(path: string): Promise<Entry | null> {
  const file = await open(path)
  try {
    const { buffer } = await file.read(Buffer.alloc(24), 0, 24, 0)
    const [digits] = /^\d+(?=\r\n)/.exec(buffer.toString('latin1')) ?? []
    const { blocks } = await file.stat()
    return digits === undefined ? null : { path, expiresMs: Number(digits), bytes: 512 * blocks }
  } finally {
    await file.close()
  }
}

/**
 * A stateful instance remembers its entries, and fails a lookup whose file is missing. So the file
 * becomes a link to an empty, expired entry, which takes no disk block.
 */
async function bury(root: string, path: string): Promise<void> {
  const tombstone = join(root, TOMBSTONE)
  const { size } = await lstat(tombstone).catch(() => ({ size: 0 }))
  if (size === 0) await writeFile(tombstone, '0\r\n')
  await symlink(`../${TOMBSTONE}`, `${path}.link`)
  await rename(`${path}.link`, path)
}
