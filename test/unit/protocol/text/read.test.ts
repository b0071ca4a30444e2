/** Text and JSON as editors and shells save them, and the limits of the readers. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeText } from '../../../../base/text/decode.ts'
import { JSON_DEPTH_MAX, parseJsonText } from '../../../../base/text/json-text.ts'
import { expandHome, readTextFile, readTextStream } from '../../../../base/text/read.ts'

const SEEDED = { seed: 24, numRuns: 300 }
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1')
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

test('every Unicode encoding of a text gives that text', async () => {
  const texts = fc.string({ unit: 'grapheme' }).map((text) => `a${text}`)
  const property = fc.property(texts, (text) => {
    const forms = [text, `\ufeff${text}`].flatMap((one) => [
      Buffer.from(one),
      utf16(one),
      utf16(one).swap16(),
    ])
    for (const bytes of forms) assert.is(decodeText(bytes, 'f'), text)
  })
  await fc.assert(property, SEEDED)
})

test('invalid UTF-8 is read as Windows-1252', () => {
  assert.is(decodeText(latin1('caf\xe9 \x80 \x93a\x94 \x9f\r\n'), 'f'), 'café € “a” Ÿ\r\n')
})

test('what is in no known encoding is refused by name', () => {
  const refused: readonly [Buffer, RegExp][] = [
    [latin1('\xef\xbb\xbfcaf\xe9'), /f is not valid UTF-8$/],
    [latin1('caf\xc3\xa9 caf\xe9'), /not valid UTF-8 or Windows-1252/],
    [latin1('\xcf\xf0\xe8\xe2\xe5\xf2'), /not valid UTF-8 or Windows-1252/],
    [latin1('a\x81'), /not valid UTF-8 or Windows-1252/],
    [utf16('\ufeffab').subarray(0, 5), /not valid UTF-16LE/],
    [utf16('\ufeffa\ud800b'), /not valid UTF-16LE/],
    [latin1('\xff\xfe\0\0a\0\0\0'), /UTF-32/],
    [Buffer.concat([latin1('one\n'), utf16('two\n')]), /mix of UTF-8 and UTF-16/],
  ]
  for (const [bytes, cause] of refused) assert.throws(() => decodeText(bytes, 'f'), cause)
})

test('a file is read up to its limit, and one without an end is refused', () => {
  const folder = mkdtempSync(join(tmpdir(), 'text-'))
  const path = join(folder, 'f')
  try {
    writeFileSync(path, 'x'.repeat(100_000))
    assert.is(readTextFile(path, 100_000), 'x'.repeat(100_000))
    assert.throws(() => readTextFile(path, 99_999), /more than 99999 bytes/)
    assert.throws(() => readTextFile('/dev/zero', 1000), /more than 1000 bytes/)
    assert.throws(() => readTextFile(folder, 10), /cannot read .*EISDIR/)
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test('a stream is not read past its limit', async () => {
  let taken = 0
  async function* endless(): AsyncIterable<Uint8Array> {
    for (; ; taken++) yield Buffer.alloc(10, 'x')
  }
  const error = await readTextStream(endless(), 'stdin', 100).catch((thrown) => thrown)
  assert.equal([error.code, taken], ['too-large', 10])
})

test('~ is the home folder only as a whole first part', () => {
  const expanded = ['~', '~/d', '~d', 'a/~/d'].map(expandHome)
  assert.equal(expanded, [homedir(), join(homedir(), 'd'), '~d', 'a/~/d'])
})

test('plain JSON reads as JSON.parse reads it', async () => {
  const texts = fc.json({ maxDepth: 4, stringUnit: 'grapheme' })
  const same = (text: string) =>
    assert.is(JSON.stringify(parseJsonText(text, 'f')), JSON.stringify(JSON.parse(text)))
  await fc.assert(fc.property(texts, same), SEEDED)
  same('{"__proto__":{"a":1}}')
})

test('JSON may have comments and trailing commas', () => {
  const text = '// top\r\n{ "a": [1, /* two */ 2,], "b": "//c", "b": "//c", }\r\n'
  assert.equal(parseJsonText(text, 'f'), { a: [1, 2], b: '//c' })
})

test('an error in JSON has its line, column and cause', () => {
  const refused = {
    '{\r\n  "a": 1\r\n  "b": 2 }': /f is not JSON: line 3, column 3: comma expected/,
    '{"if":[1],\n "if":[]}': /line 2, column 2: the key "if" is given twice/,
    '{“a”: 1}': /line 1, column 2: .*straight double quotes/,
    '"C:\\data"': /write a backslash as/,
    '["\\ud800"]': /column 2: .*surrogate/,
    '{} {}': /column 4: more text follows/,
    '{"a": [1': /close bracket expected/,
    '': /value expected/,
  }
  for (const [text, cause] of Object.entries(refused)) {
    assert.throws(() => parseJsonText(text, 'f'), cause)
  }
  assert.throws(() => parseJsonText('{', 'f', 7), /line 7,/)
})

test('JSON is refused at the first bracket past the limit', () => {
  const deepest = '['.repeat(JSON_DEPTH_MAX) + ']'.repeat(JSON_DEPTH_MAX)
  assert.is(JSON.stringify(parseJsonText(deepest, 'f')), deepest)
  assert.throws(() => parseJsonText('['.repeat(2e6), 'f'), /column 65: nested deeper than 64/)
})

test.run()
