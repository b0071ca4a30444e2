/**
 * Seeded properties of the parsers of request targets and conditions, against the URL standard and
 * the rules of RFC 9110, 13.2.2.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readStatus, writeCondition } from '../../../../node/gateway/http/routes/conditions.ts'
import { parseTarget, splitAuthority } from '../../../../node/gateway/http/wire/request-target.ts'
import { Refusal } from '../../../../node/gateway/requests/refusal.ts'

const RUNS = { seed: 24, numRuns: 500 }

const properties = suite('parsers of HTTP')

properties('a target in either form means what it means to a URL parser', async () => {
  const name = fc.string({ unit: 'binary-ascii', minLength: 1, maxLength: 5 })
  const urls = fc.record({
    origin: fc.constantFrom('http://localhost:7700', 'https://[::1]:1', 'http://10.0.0.1'),
    key: fc.string({ unit: 'grapheme', maxLength: 6 }),
    query: fc.uniqueArray(fc.tuple(name, fc.string({ unit: 'grapheme' })), {
      selector: ([one]) => one,
      maxLength: 4,
    }),
  })
  const property = fc.property(urls, ({ origin, key, query }) => {
    const url = new URL(`${origin}/v1/kv/k${encodeURIComponent(key)}?${new URLSearchParams(query)}`)
    const { authority, rest = '' } = splitAuthority(url.href) ?? {}
    const target = parseTarget(rest)
    const read = [...target.query].map(([one, bytes]) => [one, Buffer.from(bytes).toString()])
    assert.equal([authority, target.path, read], [url.host, url.pathname, query])
    assert.is(splitAuthority(rest), null)
  })
  await fc.assert(property, RUNS)
})

properties('an authority that is accepted is the one that a URL parser sees', async () => {
  const parts = fc.constantFrom('localhost', 'other', '@', ':', '7', '/', '?', '#', '.')
  const property = fc.property(fc.array(parts, { maxLength: 6 }), (all) => {
    const url = `http://${all.join('')}`
    const split = splitAuthority(url)
    if (split === null || !URL.canParse(url)) return
    assert.is(new URL(`http://${split.authority}`).href, `${new URL(url).origin}/`)
    assert.match(split.rest, /^\//)
  })
  await fc.assert(property, RUNS)
})

interface Tag {
  readonly isWeak: boolean
  readonly opaque: string
}
type Field = readonly Tag[] | '*' | undefined

const tag = fc.record({
  isWeak: fc.boolean(),
  opaque: fc.constantFrom('0', '1', '2', '3', '01', '', '1,2', 'W/', '*', '9007199254740993'),
})
const field: fc.Arbitrary<Field> = fc.oneof(
  { weight: 4, arbitrary: fc.array(tag, { minLength: 1, maxLength: 4 }) },
  fc.constantFrom('*' as const, undefined),
)

function textOf(tags: Field, comma: string): string | undefined {
  if (typeof tags !== 'object') return tags
  return tags.map(({ isWeak, opaque }) => `${isWeak ? 'W/' : ''}"${opaque}"`).join(comma)
}

function matches(tags: Field, revision: number, takesWeak: boolean): boolean {
  if (revision === 0 || tags === undefined) return false
  if (tags === '*') return true
  return tags.some(({ isWeak, opaque }) => opaque === `${revision}` && (takesWeak || !isWeak))
}

function holds(condition: ReturnType<typeof writeCondition>, revision: number): boolean {
  if ('revisions' in condition) {
    return condition.revisions.includes(revision) === (condition.type === 'oneOf')
  }
  if (condition.type === 'revision') return revision > 0 && condition.revision === revision
  return condition.type === 'none' || revision > 0 === (condition.type === 'exists')
}

properties('conditions hold exactly when RFC 9110 says so', async () => {
  const comma = fc.constantFrom(',', ', ', ' ,\t', ', ,')
  const property = fc.property(field, field, comma, (match, none, between) => {
    const headers = { 'if-match': textOf(match, between), 'if-none-match': textOf(none, between) }
    for (const revision of [0, 1, 2, 3]) {
      const isMatched = match === undefined || matches(match, revision, false)
      const status = isMatched ? (matches(none, revision, true) ? 304 : 200) : 412
      assert.is(holds(writeCondition(headers), revision), status === 200)
      if (revision > 0) assert.is(readStatus(headers, revision), status)
    }
  })
  await fc.assert(property, RUNS)
})

properties('a write takes a condition exactly when it has the grammar of RFC 9110', async () => {
  const grammar = /^ *\* *$|^[ ,]*(W\/)?"[^" ]*"( *,[ ,]*(W\/)?"[^" ]*")*[ ,]*$/
  const parts = fc.constantFrom('"', '"1"', '"2"', 'W/', ',', ' ', '*', '1', 'w/')
  const property = fc.property(fc.array(parts, { maxLength: 6 }), (all) => {
    const parse = () => writeCondition({ 'if-none-match': all.join('') })
    if (grammar.test(all.join(''))) parse()
    else assert.throws(parse, (error: unknown) => error instanceof Refusal)
  })
  await fc.assert(property, RUNS)
})

properties.run()
