/** Unpacks a file for the search for secrets, because people compress what they save. */

import { constants, gunzipSync, inflateRawSync } from 'node:zlib'
import { encodingOf } from '../../../base/text/decode.ts'

export interface Content {
  /** That of the file, or of an entry below its archive. */
  readonly path: string
  readonly bytes: Buffer
  /** Each byte is one character. UTF-16 is narrowed, and a BOM is dropped. */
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

/** PowerShell redirects output into UTF-16, and may append that to a file in UTF-8. */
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
  for (let at = 0; bytes[at]; ) {
    const name = bytes.toString('latin1', at, at + 100).replace(/\0.*/s, '')
    const size = Math.abs(Number.parseInt(bytes.toString('latin1', at + 124, at + 136), 8)) || 0
    at += TAR_BLOCK_BYTES
    yield [`${path}/${name}`, bytes.subarray(at, at + size)]
    at += Math.ceil(size / TAR_BLOCK_BYTES) * TAR_BLOCK_BYTES
  }
}

/** An entry that was written as a stream has the size 0 in its head. */
function* entriesOfZip(bytes: Buffer, path: string): Generator<Entry> {
  for (let at = 0; at !== -1 && at + ZIP_HEAD_BYTES <= bytes.length; ) {
    const nameEnd = at + ZIP_HEAD_BYTES + bytes.readUInt16LE(at + 26)
    const start = nameEnd + bytes.readUInt16LE(at + 28)
    const size = bytes.readUInt32LE(at + 18)
    const isDeflated = bytes.readUInt16LE(at + 8) === 8
    const next = bytes.indexOf(ZIP_ENTRY, start + size)
    // The data may have the mark of an entry by chance. But if every entry were inflated up to the
    // archive's end, the time would be quadratic.
    const limit = next === -1 ? -1 : bytes.indexOf(ZIP_ENTRY, next + 1)
    const end = size > 0 || !isDeflated ? start + size : limit === -1 ? bytes.length : limit
    const data = bytes.subarray(start, end)
    const name = bytes.toString('latin1', at + ZIP_HEAD_BYTES, nameEnd)
    yield [`${path}/${name}`, isDeflated ? unpacked(inflateRawSync, data) : data]
    at = next
  }
}

/** Returns only the beginning of what is too large, and nothing of what is damaged there. */
function unpacked(unpack: typeof gunzipSync, bytes: Buffer): Buffer {
  const options = { maxOutputLength: UNPACKED_BYTES_MAX, finishFlush: constants.Z_SYNC_FLUSH }
  for (const part of [bytes, bytes.subarray(0, UNPACKED_BYTES_MAX / RATIO_MAX)]) {
    try {
      return unpack(part, options)
    } catch {
      // The shorter part is next.
    }
  }
  return Buffer.alloc(0)
}
