/** Large repetitive inputs, which show a decoder that is quadratic or recurses without a limit. */
import * as fc from 'fast-check'
import { SEED } from '../../support/seed.ts'
import { DECODERS } from './decoders.ts'
import { jsonText } from './mutations.ts'
import type { AnyRow } from './rows.ts'

const SIZE = 140_000
/** Of lists in lists: more than a stack holds. */
const DEPTH = 50_000

/** What is repeated: each is a beginning that some pattern or loop may go back to. */
const PIECES = [
  ...'/.:,-"\\ \t\n%[=&9a?@',
  '\u00e9',
  '\u{1f600}',
  '%41',
  '\\x41',
  'a=b&',
  '1,',
  '"a" ',
  'ws://a/',
  'RP2B',
  '\0\0\0\x01',
  '\0\0\0\0',
  '\xff\xff\xff\xff',
]

/** Sets of options are an operator's own, and each of their values has a row. */
export const LARGE_ROWS: readonly AnyRow[] = DECODERS.filter(
  (row) => !row.name.startsWith('options in'),
)

/** A valid input, and inputs that begin, end or are filled with very many of one piece. */
export async function largeInputs(row: AnyRow): Promise<unknown[]> {
  const encoded: unknown = row.encode((await fc.sample(row.values, { numRuns: 1, seed: SEED }))[0])
  if (row.kind === 'json') return typeof encoded === 'string' ? texts(encoded) : trees(encoded)
  const isText = row.kind === 'text'
  const written = isText
    ? (encoded as string)
    : Buffer.from(encoded as Uint8Array).toString('latin1')
  const long = texts(written)
  const nested = row.inner === 'json' ? deep(JSON.parse(utf8(encoded))) : []
  if (isText) return [...long, ...nested]
  return [
    ...long.map((text) => new Uint8Array(Buffer.from(text, 'latin1'))),
    ...nested.map((text) => new TextEncoder().encode(text)),
  ]
}

function utf8(encoded: unknown): string {
  return typeof encoded === 'string' ? encoded : new TextDecoder().decode(encoded as Uint8Array)
}

function texts(text: string): string[] {
  return PIECES.flatMap((piece) => {
    const many = piece.repeat(SIZE / piece.length)
    const middle = Math.floor(text.length / 2)
    const inside = text.slice(0, middle) + many + text.slice(middle)
    return [many, `${text}${many}x`, inside]
  })
}

/** Each text of a tree in turn becomes a long one. */
function trees(tree: unknown): unknown[] {
  if (typeof tree !== 'object' || tree === null) return []
  return Object.entries(tree).flatMap(([key, value]) =>
    typeof value === 'string' ? texts(value).map((text) => ({ ...tree, [key]: text })) : [],
  )
}

/** Each value at the top of a tree in turn becomes lists in lists, or objects in objects. */
function deep(tree: unknown): string[] {
  if (typeof tree !== 'object' || tree === null) return []
  const nested = ['[', '{"a":'].map((open) => {
    const close = open === '[' ? ']' : '}'
    const depth = DEPTH
    return `${open.repeat(depth)}${open === '[' ? '' : '1'}${close.repeat(depth)}`
  })
  const places = Object.keys(tree).flatMap((key) =>
    nested.map((inner) => jsonText({ ...tree, [key]: '@deep@' }).replace('"@deep@"', inner)),
  )
  return [...nested, ...places]
}
