/**
 * Caches the keys that scrypt derives from topic phrases, so that a host spends the 0.4 s and 128
 * MiB of scrypt once. The file has mode 0600: it holds phrases and keys in clear, like the topic
 * file of a data directory. Its name is fixed, because a name made from a fast hash of the phrase
 * would let another user test guesses without scrypt. A lost or damaged file costs only time, so
 * every failure is ignored.
 */
import { join } from 'node:path'
import type { StretchCache } from '../options/topic.ts'
import type { HostDisk } from './disk.ts'

const APPLICATION_FOLDER = 'raft-p2p'
const FILE_NAME = 'stretched-topics.json'
const PHRASES_MAX = 32

/**
 * Opens the cache in `<dataRoot>/raft-p2p/`, where `dataRoot` is the user's data folder. It keeps
 * the 32 phrases that were stored last.
 */
export function openStretchCache(disk: HostDisk, dataRoot: string): StretchCache {
  const directory = join(dataRoot, APPLICATION_FOLDER)
  const path = join(directory, FILE_NAME)
  return {
    get(phrase) {
      const hex = read(disk, path).find(([known]) => known === phrase)?.[1]
      return hex === undefined ? null : new Uint8Array(Buffer.from(hex, 'hex'))
    },
    set(phrase, key) {
      const others = read(disk, path).filter(([known]) => known !== phrase)
      const hex = Buffer.from(key).toString('hex')
      write(disk, path, directory, [[phrase, hex] as const, ...others].slice(0, PHRASES_MAX))
    },
  }
}

/** Removes a phrase and its key from the cache. */
export function forgetPhrase(disk: HostDisk, dataRoot: string, phrase: string): void {
  const directory = join(dataRoot, APPLICATION_FOLDER)
  const path = join(directory, FILE_NAME)
  const entries = read(disk, path)
  const others = entries.filter(([known]) => known !== phrase)
  if (others.length < entries.length) write(disk, path, directory, others)
}

type Entry = readonly [phrase: string, keyHex: string]

function read(disk: HostDisk, path: string): Entry[] {
  try {
    const parsed: unknown = JSON.parse(new TextDecoder().decode(disk.read(path) ?? undefined))
    return Array.isArray(parsed) ? parsed.filter(isEntry) : []
  } catch {
    return []
  }
}

function isEntry(item: unknown): item is Entry {
  if (!Array.isArray(item)) return false
  const [phrase, key] = item
  return typeof phrase === 'string' && typeof key === 'string' && /^[0-9a-f]{64}$/.test(key)
}

function write(disk: HostDisk, path: string, directory: string, entries: readonly Entry[]): void {
  try {
    disk.makeDirectory(directory)
    disk.replace(path, new TextEncoder().encode(JSON.stringify(entries)))
  } catch {
    // The next start runs scrypt again.
  }
}
