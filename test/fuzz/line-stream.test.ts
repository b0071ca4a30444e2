/**
 * The lines of a shell that is fed in pieces: however the bytes are cut, the lines are those of the
 * whole.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { linesOf } from '../../cli/shell/script-lines.ts'
import { codePoint } from '../support/code-point.ts'
import { holds } from './runs.ts'

const stream = suite('lines of a stream')

/** Bytes cut at the given places, the pieces in order, some of them empty. */
function cut(bytes: Uint8Array, places: readonly number[]): Uint8Array[] {
  const sorted = places.map((place) => place % (bytes.length + 1)).sort((a, b) => a - b)
  return [0, ...sorted].map((from, at) => bytes.subarray(from, sorted[at] ?? bytes.length))
}

async function read(pieces: readonly (string | Uint8Array)[]): Promise<string[]> {
  const lines: string[] = []
  async function* input() {
    yield* pieces
  }
  for await (const line of linesOf(input())) lines.push(line)
  return lines
}

/**
 * The plain definition: cut at every \n, one \r before it taken away; nothing after the last one is
 * no line.
 */
function expected(text: string): string[] {
  const lines = text.split('\n').map((line) => line.replace(/^\ufeff+/, ''))
  if (lines.at(-1) === '') lines.pop()
  return lines.map((line) => (line.endsWith('\r') ? line.slice(0, -1) : line))
}

const text = fc.array(
  fc.oneof(
    fc.constantFrom('\n', '\r\n', '\r', '\u2028', '\u20ac', '\u{1f600}', '\ufeff', 'PUT a b', '"'),
    fc.string({ unit: codePoint, maxLength: 4 }),
  ),
  { maxLength: 20 },
)
const places = fc.array(fc.nat(), { maxLength: 8 })
const encode = fc.constantFrom(
  (script: string) => Buffer.from(script),
  (script: string) => Buffer.from(`\ufeff${script}`),
  (script: string) => Buffer.from(`\ufeff${script}`, 'utf16le'),
  (script: string) => Buffer.from(script, 'utf16le').swap16(),
)

stream('cut anywhere, in any encoding', async () => {
  await holds(
    fc.property(text, encode, places, async (parts, bytesOf, at) => {
      const script = `#\n${parts.join('')}`
      assert.equal(await read(cut(bytesOf(script), at)), expected(script))
    }),
    1000,
  )
})

stream('any bytes give the same lines or are refused, however they are cut', async () => {
  const outcome = (pieces: readonly Uint8Array[]) =>
    read(pieces).catch((error) => (error.code === 'usage' ? 'refused' : Promise.reject(error)))
  await holds(
    fc.property(fc.uint8Array({ maxLength: 40 }), places, async (all, at) => {
      assert.equal(await outcome(cut(all, at)), await outcome([all]))
    }),
    1000,
  )
})

stream.run()
