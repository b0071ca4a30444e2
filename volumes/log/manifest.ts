/**
 * A base's manifest lists the volume's inodes, and where each span of their contents is. It is
 * compressed, and has one JSON value on each line: a header, and then a row for each inode.
 */

import { hash } from 'node:crypto'
import { PIECE_BYTES, pieceAt } from '../copy/dirty.ts'
import { type Inode, isFile, isReplicated, Tree } from '../copy/tree.ts'
import type { BaseRecord } from '../store.ts'
import type { Turns } from '../turns.ts'
import { compress, decompress } from './batches.ts'

/**
 * A span of a file, within one piece. `pack` is a position in the header's list. Bytes that no span
 * covers are zeros. In format 1, a span is a whole piece, and `start` is the piece's number.
 */
export type StoredSpan = readonly [
  start: number,
  hash: string,
  pack: number,
  at: number,
  length: number,
]

export interface Header {
  readonly nextId: number
  /** The files that hold the spans, each with its size before compression. Some were in the log. */
  readonly packs: readonly (readonly [file: string, bytes: number])[]
}

export type Attributes = readonly [
  id: number,
  mode: number,
  size: number,
  atimeUs: number,
  mtimeUs: number,
  ctimeUs: number,
  uid?: number | null,
  gid?: number | null,
]

/** `content` is a link's target, a folder's entries, or a file's spans. */
export type Row = readonly [
  attributes: Attributes,
  content: string | readonly (readonly [name: string, id: number])[] | readonly StoredSpan[],
]

export type Manifest = Header & { readonly rows: () => Generator<Row> }

export function attributesOf({
  id,
  mode,
  size,
  atimeUs,
  mtimeUs,
  ctimeUs,
  uid,
  gid,
}: Inode): Attributes {
  const common = [id, mode, size, atimeUs, mtimeUs, ctimeUs] as const
  return uid === null && gid === null ? common : [...common, uid, gid]
}

/** Returns the attributes of the replicated files, and the finished rows of all other inodes. */
export function capture(tree: Tree): { rows: string[]; files: Map<number, Attributes> } {
  const rows: string[] = []
  const files = new Map<number, Attributes>()
  for (const inode of tree.inodes.values()) {
    if (!isReplicated(inode)) continue
    if (isFile(inode)) {
      files.set(inode.id, attributesOf(inode))
      continue
    }
    const entries = [...(inode.entries ?? [])]
      .filter(([, one]) => isReplicated(one))
      .map(([name, { id }]) => [name, id] as const)
    rows.push(JSON.stringify([attributesOf(inode), inode.target ?? entries] satisfies Row))
  }
  return { rows, files }
}

export async function treeOf({ nextId, rows }: Manifest, turns: Turns): Promise<Tree> {
  const tree = new Tree()
  const folders = new Map<number, readonly (readonly [string, number])[]>()
  for (const [
    [id, mode, size, atimeUs, mtimeUs, ctimeUs, uid = null, gid = null],
    content,
  ] of rows()) {
    const target = typeof content === 'string' ? content : undefined
    const inode = tree.add({ id, mode, target, uid, gid }, ctimeUs)
    Object.assign(inode, { size, atimeUs, mtimeUs })
    if (inode.entries !== undefined) folders.set(id, content as [string, number][])
    if (turns.isDue) await turns.next()
  }
  for (const [parent, entries] of folders)
    for (const [name, id] of entries) tree.attach({ parent, name }, tree.get(id))
  tree.nextId = nextId
  return tree
}

/** Yields the spans of each regular file, by the pieces in which they lie. */
export function* spansIn(
  { rows }: Manifest,
  { format }: Pick<BaseRecord, 'format'>,
): Generator<[id: number, pieces: Map<number, StoredSpan[]>]> {
  for (const [[id, mode], content] of rows()) {
    if (!isFile({ mode })) continue
    let spans = content as StoredSpan[]
    if (format === 1) spans = spans.map(([piece, ...rest]) => [piece * PIECE_BYTES, ...rest])
    yield [id, Map.groupBy(spans, ([start]) => pieceAt(start))]
  }
}

export function hashOf(bytes: Uint8Array): string {
  return hash('sha256', bytes, 'base64url').slice(0, 22)
}

/** `rows` are in JSON already, which takes less memory than the values. */
export function encodeManifest(header: Header, rows: readonly string[]): Promise<Buffer> {
  return compress(Buffer.from(`${[JSON.stringify(header), ...rows].join('\n')}\n`))
}

export async function decodeManifest(file: Uint8Array): Promise<Manifest> {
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
