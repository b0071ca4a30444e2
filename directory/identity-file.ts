/**
 * What commands and the client library need of `identity.json`, without the server's types. Only
 * node/storage/identity.ts validates the whole file and writes it.
 */
import { createHash } from 'node:crypto'
import { decodeJsonObject } from '../base/json.ts'
import type { Disk } from './disk.ts'
import { IDENTITY_FILE } from './file-names.ts'
import { StorageError } from './storage-error.ts'

export const IDENTITY_BYTES_MAX = 4 << 20

/**
 * Returns `left` when the node asked to leave and its removal is committed. Returns `none` also
 * when the file is missing or damaged.
 */
export function membershipIn(disk: Disk, directory: string): 'member' | 'left' | 'none' {
  const { checksum, ...content } = storedIn(disk, directory) ?? {}
  if (checksum !== checksumOf(content)) return 'none'
  if (content.removed === true && content.leaving === true) return 'left'
  return typeof content.memberId === 'number' ? 'member' : 'none'
}

/**
 * Returns `removed` for a node that its cluster has removed or replaced, and that did not ask to
 * leave. A damaged file counts as `bound`, because the node's start then says what to do.
 */
export function standingIn(disk: Disk, directory: string): 'blank' | 'bound' | 'removed' {
  const { checksum, ...content } = storedIn(disk, directory) ?? {}
  if (checksum !== checksumOf(content)) return 'bound'
  if (content.removed === true && content.leaving !== true) return 'removed'
  return content.clusterId === null ? 'blank' : 'bound'
}

function storedIn(disk: Disk, directory: string): Record<string, unknown> | null {
  try {
    const bytes = disk.read(`${directory}/${IDENTITY_FILE}`)
    return bytes === null || bytes.length > IDENTITY_BYTES_MAX ? null : decodeJsonObject(bytes)
  } catch (error) {
    if (error instanceof StorageError) return null
    throw error
  }
}

/**
 * The checksum covers all other fields as JSON. It is null when they are nested too deeply to be
 * encoded, which no real identity is.
 */
export function checksumOf(content: object): string | null {
  try {
    return createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32)
  } catch (error) {
    if (error instanceof RangeError) return null
    throw error
  }
}
