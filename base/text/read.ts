/**
 * Reads user-supplied files and streams up to a size limit, because the input may be an endless
 * pipe or device.
 */
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { CommandError } from '../command-error.ts'
import { homeFolder } from '../files/home.ts'
import { decodeText } from './decode.ts'

const KIB = 1024
const CHUNK_BYTES = 64 * KIB

/**
 * The size limit for each kind of input, in bytes before decoding. docs/reference/input.md lists
 * them.
 */
export const INPUT_BYTES_MAX = {
  topic: 64 * KIB,
  token: 64 * KIB,
  secret: 64 * KIB,
  config: KIB * KIB,
  /** One line of a script. It is large enough for a key, a value and their quoting. */
  line: 16 * KIB * KIB,
  /**
   * This is enough for the largest transaction that a node accepts, even with escapes or in UTF-16.
   */
  transaction: 32 * KIB * KIB,
  /** A function's main module, and its bundle. */
  module: 16 * KIB * KIB,
  /** A migration or an export of a D1 database. */
  sql: 256 * KIB * KIB,
  /** A PEM file. The bundle of all public certificate authorities has about 200 KiB. */
  certificate: 4 * KIB * KIB,
} as const

/**
 * Expands `~` and `~/x`, which no shell does in a config file, a unit file or after `--flag=`. A
 * path that exists literally is left alone, because raft-p2p 0.1.0 created a folder called `~` and
 * kept data in it.
 */
export function expandHome(path: string): string {
  return /^~($|[/\\])/.test(path) && !existsSync(path) ? join(homeFolder(), path.slice(1)) : path
}

/**
 * The text of a file, with its line ends and white space. Throws CommandError: `io`, `too-large` or
 * `usage`.
 */
export function readTextFile(path: string, bytesMax: number): string {
  return decodeText(readFileBytes(path, bytesMax), path)
}

/** Like `readTextFile`, for a stream such as stdin. `source` names it in errors. */
export async function readTextStream(
  stream: AsyncIterable<Uint8Array>,
  source: string,
  bytesMax: number,
): Promise<string> {
  return decodeText(await readStreamBytes(stream, source, bytesMax), source)
}

/** Throws CommandError: `too-large`, or `io` with the system's error as its `cause`. */
export function readFileBytes(path: string, bytesMax: number): Buffer {
  const parts: Uint8Array[] = []
  let sizeBytes = 0
  let descriptor: number | null = null
  try {
    descriptor = openSync(expandHome(path), 'r')
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
    while (sizeBytes <= bytesMax) {
      const count = readSync(descriptor, chunk, 0, CHUNK_BYTES, null)
      if (count === 0) return Buffer.concat(parts)
      parts.push(Buffer.from(chunk.subarray(0, count)))
      sizeBytes += count
    }
  } catch (error) {
    throw unreadable(path, error)
  } finally {
    if (descriptor !== null) closeSync(descriptor)
  }
  throw tooLarge(path, bytesMax)
}

/** Throws as `readFileBytes` does. */
export async function readStreamBytes(
  stream: AsyncIterable<Uint8Array>,
  source: string,
  bytesMax: number,
): Promise<Buffer> {
  const parts: Uint8Array[] = []
  let sizeBytes = 0
  try {
    for await (const part of stream) {
      sizeBytes += part.length
      if (sizeBytes > bytesMax) break
      parts.push(part)
    }
  } catch (error) {
    throw unreadable(source, error)
  }
  if (sizeBytes > bytesMax) throw tooLarge(source, bytesMax)
  return Buffer.concat(parts)
}

/** Whether this error of `readFileBytes` or `readTextFile` means that the file does not exist. */
export function isMissing(error: unknown): boolean {
  return ((error as Error).cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT'
}

export function tooLarge(source: string, bytesMax: number): CommandError {
  const what = `${source} has more than ${bytesMax} bytes, the limit for this input`
  return new CommandError('too-large', what, 'Check that it is the right input, or split it')
}

function unreadable(source: string, cause: unknown): CommandError {
  const error = new CommandError('io', `cannot read ${source}: ${(cause as Error).message}`)
  return Object.assign(error, { cause })
}
