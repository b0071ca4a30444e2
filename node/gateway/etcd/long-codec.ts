/**
 * Encodes a response part by part, to the same bytes as codec.ts would give for the whole. Its
 * repeated fields hold LongLists: lists whose elements are made lazily, in chunks
 * (base/pure/long-list.ts). The protobuf library encodes every field and chunk. This file only
 * writes the nesting around them.
 */
import protobuf, { type Field, type Type, type Writer } from 'protobufjs'
import { invariant } from '../../../base/pure/assert.ts'
import { LongList } from '../../../base/pure/long-list.ts'
import type { Parts } from '../requests/long-reads.ts'
import { jsonOf, PREFIX_BYTES } from './codec.ts'

const LENGTH_DELIMITED = 2
/** A writer that has encoded more than this is not kept. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024

/**
 * One writer serves all pieces, because a new one allocates three times the size of a large value
 * as it grows. Only copies of its bytes leave it.
 */
let idleWriter: Writer | null = null

/**
 * Yields a message with gRPC's prefix. Protobuf puts each length before its content, so the lists
 * are encoded twice: first only to be measured.
 */
export function* protobufParts(type: Type, message: object): Parts {
  const sizes = new Map<object, number>()
  const prefix = Buffer.alloc(PREFIX_BYTES)
  let left = yield* measure(type, message, sizes)
  prefix.writeUInt32BE(left, 1)
  yield prefix
  for (const part of encoded(type, message, sizes)) {
    left -= part.length
    if (left < 0) break
    yield part
  }
  invariant(left === 0, 'a long list yields the same elements at each reading')
}

/**
 * A submessage in a field that holds a LongList at some depth, and so cannot be encoded in one
 * piece.
 */
interface Nested {
  readonly field: Field
  readonly message: object
}

/** Returns the size of the message, and records it and those of the nested ones in `sizes`. */
function* measure(
  type: Type,
  message: object,
  sizes: Map<object, number>,
): Generator<undefined, number> {
  let size = 0
  for (const piece of piecesOf(type, message, (writer) => writer.pos)) {
    if (typeof piece === 'number') size += piece
    else {
      const inner = yield* measure(piece.field.resolvedType as Type, piece.message, sizes)
      size += headOf(piece.field, inner).length + inner
    }
    yield
  }
  sizes.set(message, size)
  return size
}

function* encoded(
  type: Type,
  message: object,
  sizes: ReadonlyMap<object, number>,
): Generator<Uint8Array> {
  for (const piece of piecesOf(type, message, (writer) => writer.finish())) {
    if (piece instanceof Uint8Array) yield piece
    else {
      yield headOf(piece.field, sizes.get(piece.message) as number)
      yield* encoded(piece.field.resolvedType as Type, piece.message, sizes)
    }
  }
}

/**
 * Encodes each field and chunk as a message of its own. Protobuf reads concatenated messages as
 * one.
 */
function* piecesOf<Piece>(
  type: Type,
  message: object,
  take: (writer: Writer) => Piece,
): Generator<Piece | Nested> {
  for (const [field, value] of fieldsOf(type, message)) {
    if (value instanceof LongList) {
      for (const chunk of value.chunks()) yield encodePiece(type, { [field.name]: chunk }, take)
    } else if (!holdsLongList(value)) yield encodePiece(type, { [field.name]: value }, take)
    else for (const inner of [value].flat()) yield { field, message: inner as object }
  }
}

/**
 * Returns what `take` makes of the encoded message. `take` must keep neither the writer nor a view
 * of its buffer.
 */
function encodePiece<Piece>(type: Type, message: object, take: (writer: Writer) => Piece): Piece {
  const writer = idleWriter ?? protobuf.Writer.create()
  // A writer whose encoding throws is left in an unknown state, and is dropped.
  idleWriter = null
  const piece = take(type.encode(message, writer))
  if (writer.pos <= KEPT_BYTES_MAX) idleWriter = writer.reset()
  return piece
}

function headOf({ id }: Field, size: number): Uint8Array {
  return protobuf.Writer.create()
    .uint32((id << 3) | LENGTH_DELIMITED)
    .uint32(size)
    .finish()
}

/** Yields a message as JSON, between the texts `before` and `after`. */
export function* jsonParts(
  type: Type,
  message: object,
  [before, after]: readonly [string, string],
): Parts {
  yield Buffer.from(before)
  for (const text of jsonTexts(type, message)) yield Buffer.from(text)
  yield Buffer.from(after)
}

function* jsonTexts(type: Type, message: object): Generator<string> {
  let separator = ''
  yield '{'
  for (const [field, value] of fieldsOf(type, message)) {
    let isEmpty = true
    for (const text of jsonOfField(type, field, value)) {
      yield isEmpty && text !== '' ? separator + text : text
      isEmpty &&= text === ''
    }
    if (!isEmpty) separator = ','
  }
  yield '}'
}

/** Yields `"name":value` in pieces, or only empty texts for a field that has its default value. */
function* jsonOfField(type: Type, field: Field, value: unknown): Generator<string> {
  const name = `"${field.protoName ?? field.name}":`
  const textOf = (one: unknown): string =>
    JSON.stringify(jsonOf(type, { [field.name]: one })).slice(1, -1)
  if (!holdsLongList(value)) return yield textOf(value)
  let opening = field.repeated ? `${name}[` : name
  if (value instanceof LongList) {
    for (const chunk of value.chunks()) {
      yield chunk.length === 0 ? '' : opening + textOf(chunk).slice(name.length + 1, -1)
      if (chunk.length > 0) opening = ','
    }
  } else {
    for (const inner of [value].flat()) {
      yield opening
      yield* jsonTexts(field.resolvedType as Type, inner as object)
      opening = ','
    }
  }
  if (field.repeated && opening === ',') yield ']'
}

function* fieldsOf(type: Type, message: object): Generator<[Field, unknown]> {
  for (const field of type.fieldsArray) {
    const value = (message as Record<string, unknown>)[field.name]
    if (value !== undefined && value !== null) yield [field.resolve(), value]
  }
}

function holdsLongList(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false
  return value instanceof LongList || Object.values(value).some(holdsLongList)
}
