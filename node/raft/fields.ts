/**
 * The fields of a frame: how many bytes each has, how it is written and how it is read. A frame is a row of them, so that no layout is told
 * twice. Reading checks every length before it slices, and throws MalformedFrame and nothing else: a peer is hostile until its bytes were
 * read.
 */

import { toHex, writeHex } from '../../base/pure/hex.ts'
import { readU64, writeU64 } from './entry-codec.ts'

export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame'
  readonly reason: 'malformed' | 'version'

  constructor(message: string, reason: 'malformed' | 'version' = 'malformed') {
    super(message)
    this.reason = reason
  }
}

/** The bytes of one frame, from the next field on. */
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

  /** Where the next `count` bytes begin; goes on behind them. */
  take(count: number): number {
    const at = this.at
    if (count > this.end - at) throw new MalformedFrame('a frame is too short')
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
  /** `before`: the frame with the fields in front of this one. */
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
    if (value === null) throw new MalformedFrame('an integer is larger than 2^53 - 1')
    return value
  },
}

/** One byte: the place of the value in this list. */
export function oneOf<const T>(values: readonly T[]): Field<T> {
  return {
    bytes: () => 1,
    write: (body, value) => body.view.setUint8(body.take(1), values.indexOf(value)),
    read: (body) => {
      const value = values[body.view.getUint8(body.take(1))]
      if (value === undefined) throw new MalformedFrame('a choice is out of range')
      return value
    },
  }
}

export const flag: Field<boolean> = oneOf([false, true])

/** Lower-case hex digits, two for each of `count` bytes. */
export function hex(count: number): Field<string> {
  return {
    bytes: () => count,
    write: (body, value) => writeHex(body.bytes, body.take(count), value),
    read: (body) => toHex(body.raw(count)),
  }
}

/** All bytes up to the end of the frame. Reading returns a view. */
export const rest: Field<Uint8Array> = {
  bytes: (value) => value.length,
  write: (body, value) => body.bytes.set(value, body.take(value.length)),
  read: (body) => body.raw(body.end - body.at),
}

/** Refuses values that are not right. `before`: the fields in front of it. */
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

/** The type of the frame says it: it takes no bytes. */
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

/** Rows by name. `type`: that of the frame, where it is not the name. */
type Rows = Readonly<
  Record<string, { readonly code: number; readonly type?: string; readonly fields: object }>
>

/** What the rows say of their frames. */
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
