/**
 * A base's manifest lists the volume's inodes, and where each piece of their contents is. It is
 * compressed, and has one JSON value on each line: a header, and then a row for each inode.
 */
import { createHash } from 'node:crypto'
import type { Inode } from '../copy/tree.ts'
import { compress, decompress } from './batches.ts'

/** `pack` is a position in the header's list. A piece lacks the zeros at its end. */
export type Piece = readonly [index: number, hash: string, pack: number, at: number, length: number]

export interface Header {
  readonly nextId: number
  /** The files that hold the pieces, each with its size before compression. */
  readonly packs: readonly (readonly [file: string, bytes: number])[]
}

export type Attributes = readonly [
  id: number,
  mode: number,
  size: number,
  atimeUs: number,
  mtimeUs: number,
  ctimeUs: number,
]

/** `content` is a link's target, a folder's entries, or a file's pieces. */
export type Row = readonly [
  attributes: Attributes,
  content: string | readonly (readonly [name: string, id: number])[] | readonly Piece[],
]

export function attributesOf({ id, mode, size, atimeUs, mtimeUs, ctimeUs }: Inode): Attributes {
  return [id, mode, size, atimeUs, mtimeUs, ctimeUs]
}

export function hashOf(piece: Uint8Array): string {
  return createHash('sha256').update(piece).digest('base64url').slice(0, 22)
}

/** `rows` are in JSON already, which takes less memory than the values. */
export function encodeManifest(header: Header, rows: readonly string[]): Promise<Buffer> {
  return compress(Buffer.from(`${[JSON.stringify(header), ...rows].join('\n')}\n`))
}

export async function decodeManifest(
  file: Uint8Array,
): Promise<Header & { readonly rows: () => Generator<Row> }> {
  const text = await decompress(file)
  if (text.at(-1) !== 0x0a) throw new Error('a manifest must end with a newline, but is cut short')
  const start = text.indexOf('\n') + 1
  function* rows(): Generator<Row> {
    for (let at = start; at < text.length;) {
      const end = text.indexOf('\n', at)
      yield JSON.parse(text.toString('utf8', at, end))
      at = end + 1
    }
  }
  return { ...JSON.parse(text.toString('utf8', 0, start)), rows }
}
