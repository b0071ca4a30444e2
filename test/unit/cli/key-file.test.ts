/** The files of `export` and `import`: what is read back, and how damage is named. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeKeyLine, type KeyRecord, Tally } from '../../../backup/export/key-lines.ts'
import { progressLine } from '../../../cli/output/progress.ts'
import { keysIn } from '../../../cli/transfer/key-file.ts'

const RECORDS: readonly KeyRecord[] = [
  { key: Uint8Array.of(97), value: new TextEncoder().encode('\ufeffé\n'), mediaType: '', ttlMs: 0 },
  { key: Uint8Array.of(0xff), value: Uint8Array.of(0x80, 0), mediaType: 'image/png', ttlMs: 5 },
]
/** The format is a promise: this text is read by every later release. */
const EXPORT = `{"format":"raft-p2p-keys","version":1}
{"key":"a","value":"\ufeffé\\n"}
{"keyBase64":"/w==","valueBase64":"gAA=","mediaType":"image/png","ttlMs":5}
{"count":2,"sha256":"aa8d93e79c543fe4bd6edb3a19583ac46323c01f531b1dbe57c7e79f451869a4"}
`

async function* chunksOf(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

/** The records, or the message of the refusal. */
async function read(input: string | Uint8Array, chunkBytes = 7): Promise<KeyRecord[] | string> {
  const records: KeyRecord[] = []
  try {
    for await (const { key, value, mediaType, ttlMs } of keysIn(
      chunksOf(Buffer.from(input), chunkBytes),
      'f',
    )) {
      records.push({ key, value, mediaType, ttlMs })
    }
    return records
  } catch (error) {
    assert.is((error as { code?: string }).code, 'bad-file')
    return (error as Error).message
  }
}

const files = suite('files of keys')

files('an export is written and read as documented', async () => {
  const tally = new Tally()
  for (const record of RECORDS) tally.add(record)
  const lines = [
    encodeKeyLine({ kind: 'header' }),
    ...RECORDS.map((record) => encodeKeyLine({ kind: 'key', ...record })),
    encodeKeyLine({ kind: 'trailer', ...tally.finish() }),
  ]
  assert.is(`${lines.join('\n')}\n`, EXPORT)
  assert.equal(await read(EXPORT), RECORDS)
  assert.equal(await read(EXPORT + EXPORT), [...RECORDS, ...RECORDS])
  assert.equal(await read(lines.slice(1, -1).join('\n\n')), RECORDS)
})

files('it survives the tools of Windows', async () => {
  const text = `\ufeff${EXPORT.replaceAll('\n', '\r\n')}`
  for (const bytes of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    assert.equal(await read(bytes), RECORDS)
  }
})

files(
  'an array, comments, objects over several lines and CR line ends give the same keys',
  async () => {
    const lines = EXPORT.trimEnd().split('\n')
    const objects = lines.map((line) => JSON.parse(line))
    const texts = [
      JSON.stringify(objects),
      JSON.stringify(objects.slice(1, -1), null, 2),
      objects.map((one) => JSON.stringify(one, null, '\t')).join('\n'),
      `# keys {"\n${lines.join('\n  // a comment ]\n')}\n#`,
      `[\r// first\r${lines.join(', # next\r')}\r]`,
      lines.join('\r'),
    ]
    for (const text of texts) {
      for (const size of [1, 7, 1000]) assert.equal(await read(text, size), RECORDS, text)
    }
    const [tricky] = await read(JSON.stringify([{ key: '#}', value: '\\"]//{\\' }]))
    assert.is(`${Buffer.from((tricky as KeyRecord).value)}`, '\\"]//{\\')
    assert.match(String(await read('#\r\n\r\r\n{}', 1)), 'line 4: ')
  },
)

files('a cut at any byte is refused with its line', async () => {
  const bytes = Buffer.from(EXPORT.trimEnd())
  for (let end = 0; end < bytes.length; end++) {
    const line = bytes.subarray(0, end).toString().trimEnd().split('\n').length
    assert.match(String(await read(bytes.subarray(0, end))), `f, line ${line}: `, `${end} bytes`)
  }
})

files('no flipped bit goes unnoticed', async () => {
  const bytes = Buffer.from(EXPORT.trimEnd())
  for (let at = 0; at < bytes.length; at++) {
    const flipped = bytes.map((byte, index) => (index === at ? byte ^ (1 << (at % 8)) : byte))
    const result = await read(flipped, 1000)
    // A line end may become other white space.
    if (bytes[at] !== 10 || typeof result === 'string') assert.type(result, 'string', `byte ${at}`)
    else assert.equal(result, RECORDS)
  }
})

files('a bad line is named with its cause', async () => {
  const [header, first, , trailer] = EXPORT.split('\n')
  const cases: Readonly<Record<string, string>> = {
    '{"key":"a"}': 'line 1: "value" must be a string, but is missing',
    '\n{"key":"a","value":1}': 'line 2: "value" must be a string, but is a number',
    '{"key":"","value":""}': 'at least one byte',
    '{"key":"a","valueBase64":"a b"}': 'must be base64',
    '{"key":"\\ud800","value":""}': '"key" must be valid Unicode',
    '{"key":"a","value":"","lease":7}': '"lease" is unknown',
    '{"key":"a","value":"","ttlMs":0}': '"ttlMs" must be an integer',
    '{"key":"a","value":"","mediaType":"é"}': 'mediaType',
    '[\n"a"\n]': 'line 2: ',
    '[{"key":"a","value":""},\n{"key":"b","value":""}': 'line 2: the array of line 1 must end',
    '# only a comment\n': 'the input is empty',
    '{"key":"a","value":""} x': 'line 1: a JSON object',
    '{"format":"raft-p2p-keys","version":2}': 'version 2',
    [`${header}\n${first}\n${trailer}`]: 'line 3: the trailer counts 2 keys, but there are 1',
    [`${first}\n${trailer}`]: 'line 2: a trailer has no header',
    [`${header}\n${EXPORT}`]: 'line 2: the export of line 1 has no trailer',
  }
  for (const [text, cause] of Object.entries(cases)) assert.match(String(await read(text)), cause)
  assert.match(
    String(await read(Buffer.alloc(33 << 20, 'x'), 1 << 20)),
    'line 1: a line or object may have',
  )
})

files('the progress line fits the terminal', () => {
  const task = { label: 'saving', unit: 'bytes', total: 4096 } as const
  const half = `saving [${'='.repeat(15).padEnd(30)}]  50%  2.0 KiB of 4.0 KiB  3 s left`
  assert.is(progressLine(task, 2048, 3000, 100), half)
  assert.ok(progressLine(task, 2048, 3000, 30).length < 30)
  assert.match(progressLine({ ...task, total: 0 }, 0, 0, 80), '100%')
  assert.is(
    progressLine({ label: 'exporting', unit: 'keys', total: null }, 1500, 2100, 80),
    'exporting  1,500 keys  2 s',
  )
})

files.run()
