/** Unpacks a file for the search for secrets, because people compress what they save. */

import { constants, gunzipSync, inflateRawSync } from 'node:zlib'
import { encodingOf } from '../../../base/text/decode.ts'

export interface Content {
  /** The path of the file. For an entry of an archive, it is ARCHIVE/ENTRY. */
  readonly path: string
  readonly bytes: Buffer
  /**
   * The content with one character for each byte. The zero bytes of UTF-16 and a BOM are dropped.
   */
  readonly text: string
}

type Entry = readonly [path: string, bytes: Buffer]

const UNPACKED_BYTES_MAX = 32 * 2 ** 20
/** Deflate expands its input at most 1032 times. */
const RATIO_MAX = 1032
const DEPTH_MAX = 2
const ENTRIES_MAX = 10_000
const TAR_BLOCK_BYTES = 512
const ZIP_ENTRY = Buffer.from('PK\x03\x04', 'latin1')
const ZIP_HEAD_BYTES = 30

/** Returns the file itself, and what it holds if it is in the format of gzip, tar or zip. */
export function contentsOf(bytes: Buffer, path: string): Content[] {
  const contents: Content[] = []
  let roomBytes = UNPACKED_BYTES_MAX
  const add = ([path, bytes]: Entry, depth: number): void => {
    contents.push({ path, bytes, text: textOf(bytes) })
    for (const entry of depth < DEPTH_MAX ? entriesOf(bytes, path) : []) {
      if (roomBytes <= 0 || contents.length > ENTRIES_MAX) return
      add(entry, depth + 1)
      roomBytes -= entry[1].length
    }
  }
  add([path, bytes], 0)
  return contents
}

/**
 * Drops the zero bytes of UTF-16. PowerShell redirects output as UTF-16, and may append that to a
 * file in UTF-8, so small files get this even without a BOM.
 */
function textOf(bytes: Buffer): string {
  const text = bytes.toString('latin1')
  const isNarrowed = bytes.length <= 64 * 1024 || encodingOf(bytes) !== null
  return (isNarrowed ? text.replaceAll('\0', '') : text).replace(
    /^(\xff\xfe|\xfe\xff|\xef\xbb\xbf)/,
    '',
  )
}

function* entriesOf(bytes: Buffer, path: string): Generator<Entry> {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b)
    yield [path.replace(/\.gz$/i, ''), unpacked(gunzipSync, bytes)]
  else if (bytes.toString('latin1', 257, 262) === 'ustar') yield* entriesOfTar(bytes, path)
  else if (bytes.subarray(0, ZIP_ENTRY.length).equals(ZIP_ENTRY)) yield* entriesOfZip(bytes, path)
}

function* entriesOfTar(bytes: Buffer, path: string): Generator<Entry> {
  for (let at = 0; bytes[at];) {
    const name = bytes.toString('latin1', at, at + 100).replace(/\0.*/s, '')
    const size = Math.abs(Number.parseInt(bytes.toString('latin1', at + 124, at + 136), 8)) || 0
    at += TAR_BLOCK_BYTES
    yield [`${path}/${name}`, bytes.subarray(at, at + size)]
    at += Math.ceil(size / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES
  }
}

/** An entry that was written as a stream has the size 0 in its head. */
function* entriesOfZip(bytes: Buffer, path: string): Generator<Entry> {
  for (let at = 0; at !== -1 && at + ZIP_HEAD_BYTES <= bytes.length;) {
    const nameEnd = at + ZIP_HEAD_BYTES + bytes.readUInt16LE(at + 26)
    const start = nameEnd + bytes.readUInt16LE(at + 28)
    const size = bytes.readUInt32LE(at + 18)
    const isDeflated = bytes.readUInt16LE(at + 8) === 8
    const next = bytes.indexOf(ZIP_ENTRY, start + size)
    // An entry of unknown size ends at the next signature, but its data may contain one by chance.
    // So it is inflated up to the signature after that. Inflating each entry up to the archive's
    // end would take quadratic time.
    const limit = next === -1 ? -1 : bytes.indexOf(ZIP_ENTRY, next + 1)
    const end = size > 0 || !isDeflated ? start + size : limit === -1 ? bytes.length : limit
    const data = bytes.subarray(start, end)
    const name = bytes.toString('latin1', at + ZIP_HEAD_BYTES, nameEnd)
    yield [`${path}/${name}`, isDeflated ? unpacked(inflateRawSync, data) : data]
    at = next
  }
}

/**
 * If the data is too large or damaged, returns only its beginning, or nothing if that is damaged
 * too.
 */
function unpacked(unpack: typeof gunzipSync, bytes: Buffer): Buffer {
  const options = { maxOutputLength: UNPACKED_BYTES_MAX, finishFlush: constants.Z_SYNC_FLUSH }
  for (const part of [bytes, bytes.subarray(0, UNPACKED_BYTES_MAX / RATIO_MAX)]) {
    try {
      return unpack(part, options)
    } catch {
      // Try again with only the beginning.
    }
  }
  return Buffer.alloc(0)
}
