/**
 * Codecs for the fields of a frame: each gives its size, and writes and reads its value. A frame is
 * a list of fields, so that its layout is defined only once. Reading checks every length before it
 * slices, and throws only MalformedFrame, because a peer's bytes are untrusted.
 */

import { readU64, writeU64 } from './entry-codec.ts'

export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame'
  readonly reason: 'malformed' | 'version'

  constructor(message: string, reason: 'malformed' | 'version' = 'malformed') {
    super(message)
    this.reason = reason
  }
}

/** A cursor over the bytes of one frame. `at` is the offset of the next field. */
export class Body {
  readonly view: DataView
  readonly bytes: Uint8Array
  at: number
  readonly end: number

  constructor(view: DataView, bytes: Uint8Array, at: number, end: number) {
    this.view = view
    this.bytes = bytes
    this.at = at
    this.end = end
  }

  /** Returns the offset of the next `count` bytes, and advances past them. */
  take(count: number): number {
    const at = this.at
    if (count > this.end - at)
      throw new MalformedFrame(
        `a peer's frame is too short: a field needs ${count} bytes, but ${this.end - at} are left`,
      )
    this.at = at + count
    return at
  }

  raw(count: number): Uint8Array {
    const at = this.take(count)
    return this.bytes.subarray(at, at + count)
  }
}

export interface Field<T> {
  bytes(value: T): number
  write(body: Body, value: T): void
  /** `before` holds the fields of the frame that were already read. */
  read(body: Body, before: object): T
}

export const u32: Field<number> = {
  bytes: () => 4,
  write: (body, value) => body.view.setUint32(body.take(4), value),
  read: (body) => body.view.getUint32(body.take(4)),
}

export const u64: Field<number> = {
  bytes: () => 8,
  write: (body, value) => writeU64(body.view, body.take(8), value),
  read: (body) => {
    const value = readU64(body.view, body.take(8))
    if (value === null)
      throw new MalformedFrame("a 64-bit field in a peer's frame is larger than 2^53 - 1")
    return value
  },
}

/** Encodes a value as one byte: its index in `values`. */
export function oneOf<const T>(values: readonly T[]): Field<T> {
  return {
    bytes: () => 1,
    write: (body, value) => body.view.setUint8(body.take(1), values.indexOf(value)),
    read: (body) => {
      const value = values[body.view.getUint8(body.take(1))]
      if (value === undefined)
        throw new MalformedFrame(
          `an enum in a peer's frame is out of range: it must be below ${values.length}`,
        )
      return value
    },
  }
}

export const flag: Field<boolean> = oneOf([false, true])

/** Lower-case hex digits, two for each of `count` bytes. */
export function hex(count: number): Field<string> {
  return {
    bytes: () => count,
    write: (body, value) => body.bytes.subarray(body.take(count)).setFromHex(value),
    read: (body) => body.raw(count).toHex(),
  }
}

/** All bytes up to the end of the frame. Reading returns a view. */
export const rest: Field<Uint8Array> = {
  bytes: (value) => value.length,
  write: (body, value) => body.bytes.set(value, body.take(value.length)),
  read: (body) => body.raw(body.end - body.at),
}

/**
 * Wraps a field so that reading throws `problem` for a value that fails `isRight`. `before` holds
 * the fields that were already read.
 */
export function checked<T>(
  field: Field<T>,
  isRight: (value: T, before: object) => boolean,
  problem: string,
): Field<T> {
  const read: Field<T>['read'] = (body, before) => {
    const value = field.read(body, before)
    if (isRight(value, before)) return value
    throw new MalformedFrame(problem)
  }
  return { ...field, read }
}

/** A constant that follows from the frame's type byte. It takes no bytes. */
export function always<const T>(value: T): Field<T> {
  return { bytes: () => 0, write: () => {}, read: () => value }
}

/** One type of frame, with its fields in their order. */
export interface Layout {
  /** The first byte of the frame. Never given to another type. */
  readonly code: number
  readonly type: string
  readonly fields: readonly (readonly [name: string, field: Field<unknown>])[]
}

/** Frame definitions by name. `type` is the frame's type, and defaults to the name. */
type Rows = Readonly<
  Record<string, { readonly code: number; readonly type?: string; readonly fields: object }>
>

/** The union of the frame types that the definitions describe. */
export type FrameOf<Of extends Rows> = {
  [Name in keyof Of]: {
    readonly type: Of[Name] extends { readonly type: infer Type } ? Type : Name
  } & {
    readonly [F in keyof Of[Name]['fields']]: Of[Name]['fields'][F] extends Field<infer T>
      ? T
      : never
  }
}[keyof Of]

export function layoutsOf<Of extends Rows>(rows: Of): Readonly<Record<keyof Of, Layout>> {
  const all = Object.entries(rows).map(([name, { code, type = name, fields }]) => [
    name,
    { code, type, fields: Object.entries(fields) },
  ])
  return Object.fromEntries(all)
}

type Values = Record<string, unknown>

export function encodedSize({ fields }: Layout, value: object): number {
  let sum = 0
  for (const [name, field] of fields) sum += field.bytes((value as Values)[name])
  return sum
}

export function write({ fields }: Layout, body: Body, value: object): void {
  for (const [name, field] of fields) field.write(body, (value as Values)[name])
}

export function read({ type, fields }: Layout, body: Body): object {
  const value: Values = { type }
  for (const [name, field] of fields) value[name] = field.read(body, value)
  return value
}
