/** Reads that take several requests: one level of the tree of keys, and the history of a key. */

import type { Client, ReadOptions, WatchEvent } from '../../client/client.ts'
import { compareBytes } from '../../protocol/bytes.ts'
import { firstRevisionLeft } from '../../protocol/protocol.ts'

const SLASH = 0x2f
const PAGE = 100

export interface Branch {
  /** A whole key, or the common prefix of the keys in a folder. */
  readonly path: Uint8Array
  readonly isFolder: boolean
}

/**
 * Reads up to `limit` keys and folders directly below `prefix`. It skips over each folder, so even
 * one with a million keys normally costs one request.
 */
export async function readLevel(
  client: Client,
  prefix: Uint8Array,
  { limit, ...options }: ReadOptions & { readonly limit: number },
): Promise<{ readonly branches: readonly Branch[]; readonly more: boolean }> {
  const branches: Branch[] = []
  let after: Uint8Array | undefined
  for (;;) {
    const page = await client.listBytes(prefix, { ...options, after, limit: PAGE, keysOnly: true })
    for (const { key } of page.items) {
      const slash = key.indexOf(SLASH, prefix.length)
      const path = slash === -1 ? key : key.slice(0, slash + 1)
      const folderEnd = Uint8Array.of(...path, 0xff)
      after = path.length < key.length && compareBytes(folderEnd, key) > 0 ? folderEnd : key
      const last = branches.at(-1)
      if (last !== undefined && compareBytes(last.path, path) === 0) continue
      if (branches.length === limit) return { branches, more: true }
      branches.push({ path, isFolder: slash !== -1 })
    }
    if (!page.more) return { branches, more: false }
  }
}

/** Yields the changes of a key that are still in the cluster's history, and then each new one. */
export async function* historyOf(
  client: Client,
  { key, revision }: { readonly key: Uint8Array; readonly revision: number },
  signal: AbortSignal,
): AsyncGenerator<WatchEvent> {
  for (let from = 1; from <= revision;) {
    try {
      yield* client.watch({ key }, { from, signal })
    } catch (error) {
      const left = firstRevisionLeft(error)
      if (left === null) throw error
      from = left
    }
  }
  // The history no longer has even the key's last change, so its present value is shown instead.
  yield* client.watch({ key }, { initial: true, signal })
}
