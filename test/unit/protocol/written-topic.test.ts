/**
 * A topic as people write and paste it is the clean one or is refused. It is never another cluster.
 */
import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import z32 from 'z32'
import { parseTopic, TopicError } from '../../../protocol/secure/topic.ts'
import { meantTopic, spelledTopic, writtenTopic } from '../../../protocol/secure/written-topic.ts'

const SEEDED = { seed: 24, numRuns: 300 }
const ID = '0123456789abcdef'.repeat(2)

/** As docs/internals/topic.md says. */
function generated(key: Uint8Array): string {
  const sum = createHash('sha256').update('raft-p2p/v1/checksum').update(key).digest()
  return `rp1${z32.encode(Buffer.concat([key, sum.subarray(0, 4)]))}`
}

const sha256 = (seed: number): Buffer => createHash('sha256').update(`${seed}`).digest()
const topics = fc.nat().map((seed) => generated(sha256(seed)))
const T = generated(sha256(1))
const read = (given: string | Uint8Array) => parseTopic(meantTopic(writtenTopic(given)))

type Wrap = (topic: string) => string
/** These forms apply to phrases too. */
const WRAPS: readonly Wrap[] = [
  (t) => `${t}\r\n`,
  (t) => `"${t}"`,
  (t) => `'${t}'\n`,
  (t) => `“${t}”`,
  (t) => `# production\r\n\r\n${t}\r\n`,
  (t) => `${t}\n// keep it secret`,
  (t) => `RAFT_P2P_TOPIC=${t}`,
  (t) => `RAFT_P2P_DHT=off\nexport RAFT_P2P_TOPIC="${t}"\n`,
  (t) => `$env:RAFT_P2P_TOPIC = '${t}'`,
  (t) => `{"topic":"${t}"}`,
  (t) => `{\n  "topic": "${t}",\n}\n`,
  (t) => `\u200b${t}`,
  (t) => `${t.slice(0, 3)}\u00ad${t.slice(3)}\u200e`,
]
const WRAPS_OF_GENERATED: readonly Wrap[] = [
  ...WRAPS,
  (t) => ` \t${t}\u00a0`,
  (t) => `\`${t}\``,
  (t) => `${t} # production`,
  (t) => `topic: ${t}`,
  (t) => `Environment="RAFT_P2P_TOPIC=${t}"`,
  (t) => `raft-p2p join ${t}`,
  (t) => `{"invite":"${t}","clusterId":"${ID}"}`,
  (t) => `# old: ${T}\n${t}`,
  (t) => `${t.slice(0, 40)}\n  ${t.slice(40)}`,
  (t) => `"${t.toUpperCase()}"`,
  (t) => Buffer.from(`\ufeff${t}\r\n`, 'utf16le').toString(),
]
const ENCODINGS: readonly ((text: string) => string | Uint8Array)[] = [
  (text) => text,
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\ufeff${text}`),
  (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
]

test('a generated topic or invite is the same in every ordinary form', async () => {
  const ends = fc.constantFrom('', `.${ID}`, `.${ID}.i${ID}`)
  const property = fc.property(topics, ends, (topic, end) => {
    for (const wrap of WRAPS_OF_GENERATED) {
      const text = wrap(topic + end)
      for (const encode of text.includes('\0') ? [String] : ENCODINGS) {
        assert.equal(read(encode(text)), parseTopic(topic + end), `${wrap}`)
      }
    }
  })
  await fc.assert(property, { ...SEEDED, numRuns: 20 })
})

test('so is a phrase', () => {
  for (const wrap of WRAPS) {
    for (const encode of ENCODINGS) assert.is(read(encode(wrap('café prod'))).text, 'café prod')
  }
  assert.is(read(Buffer.from('caf\xe9 prod\r\n', 'latin1')).text, 'café prod')
})

test('a generated topic with one edit anywhere, in any form, is never another topic', async () => {
  const edits = fc.record({
    at: fc.oneof(fc.nat(3), fc.nat(61)),
    lost: fc.nat(8),
    typed: fc.constantFrom('', 'l', 'I', '0', 'x', '-', ' ', '"', 'р', '#', '\n'),
    wrap: fc.constantFrom(String, ...WRAPS_OF_GENERATED),
  })
  const property = fc.property(topics, edits, (topic, { at, lost, typed, wrap }) => {
    const { meant } = writtenTopic(wrap(topic.slice(0, at) + typed + topic.slice(at + lost)))
    if (typeof meant === 'string') assert.is(parseTopic(meant).text, topic)
  })
  await fc.assert(property, { ...SEEDED, numRuns: 1500 })
})

test('what is damaged or ambiguous is refused with its cause, and is not quoted', () => {
  const refused: readonly [string | Uint8Array, RegExp][] = [
    [T.slice(1), /damaged/],
    [`rpl${T.slice(3)}`, /damaged/],
    [`"${T.slice(0, 30)}"`, /checksum is wrong/],
    [`"${T}.${ID.slice(1)}"`, /damaged/],
    [`staging-${T}`, /among other words/],
    [`${T}\n${generated(sha256(2))}`, /2 different topics/],
    [`# ${T}`, /commented out/],
    ['topic.txt', /--topic-file/],
    ['./secrets/cluster', /--topic-file/],
    ['$TOPIC', /not filled in/],
    ['caf\ufffd', /not text/],
    [Uint8Array.of(0x30, 0x82, 0xff, 0xfe, 1, 2), /topic/],
    ['x'.repeat(70_000), /more than 65536 bytes/],
  ]
  for (const [given, cause] of refused) {
    const { meant } = writtenTopic(given)
    assert.instance(meant, TopicError, `${given}`)
    assert.match((meant as Error).message, cause)
    assert.not.match((meant as Error).message, T.slice(8, 20))
  }
})

test('passwords and plain phrases stay what they are, and have no second reading', () => {
  const plain = ['demo', 'two words ', '#1 cluster', "it's", 'topic:orders', 'a=b', '👩‍👩‍👧']
  const random = Array.from({ length: 300 }, (_, seed) => sha256(seed)).flatMap((key) => [
    ...(['hex', 'base64', 'base64url'] as const).map((form) => key.toString(form)),
    z32.encode(key),
  ])
  for (const text of [...plain, ...random]) {
    assert.equal(writtenTopic(text), { text, meant: text, former: null })
  }
})

test('the former reading is the phrase that the bare grammar gives', () => {
  assert.is(writtenTopic(Buffer.from(`"${T}"\n`)).former, `"${T}"`)
  assert.is(writtenTopic(T.slice(1)).former, T.slice(1))
  assert.is(writtenTopic(Buffer.from('caf\xe9', 'latin1')).former, 'caf\ufffd')
  assert.is(writtenTopic(`${T}\n`).former, null)
  assert.is(writtenTopic(Buffer.from(`\ufeff${T}\r\n`, 'utf16le')).former, null)
})

test('every phrase has a spelling that is read as exactly that phrase, also in an invite', async () => {
  const wrapped = fc.constantFrom(
    ...WRAPS.map((wrap) => wrap(T)).filter((text) => !text.startsWith('rp1')),
    T.slice(1),
    'topic.txt',
  )
  const phrases = fc.oneof(wrapped, fc.string({ unit: 'binary', minLength: 1, maxLength: 20 }))
  const property = fc.property(phrases, fc.constantFrom('', `.${ID}`), (phrase, end) => {
    const spelled = spelledTopic(phrase + end)
    assert.equal(read(spelled), parseTopic(phrase + end))
  })
  await fc.assert(property, SEEDED)
  assert.is(spelledTopic(`${T}.${ID}`), `${T}.${ID}`)
  assert.is(read('"rp1phrase:topic.txt"\n').text, 'topic.txt')
  assert.is(read(`"${T}".${ID}`).text, `"${T}"`, 'as `invite` of 0.1.0 prints it')
})

test.run()
