/** A comment that cites a rule or a page helps only while the rule and the page exist. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { projectFiles, ROOT, read } from './source.ts'

const files = projectFiles()
const text = files.filter((path) => /\.(ts|md|txt)$/.test(path))

/** The numbers in the first column of the tables of a page: `12`, or `F6`. */
function numbersIn(page: string): Set<string> {
  return new Set([...read(page).matchAll(/^\| (F?\d+) \|/gm)].map(([, number = '']) => number))
}

/** Where `pattern` stands, with the number that its first group caught. */
function cited(pattern: RegExp): { place: string; number: string }[] {
  return text.flatMap((path) =>
    read(path)
      .split('\n')
      .flatMap((line, at) =>
        [...line.matchAll(pattern)].map(([, number = '']) => ({
          place: `${path}:${at + 1}`,
          number,
        })),
      ),
  )
}

const citations = suite('citations')

citations('every cited rule stands in docs/internals/rules.md', () => {
  const rules = numbersIn('docs/internals/rules.md')
  assert.ok(rules.size > 50, `${rules.size} rules`)
  const found = cited(/\brules? (\d+)\b/g)
  assert.ok(found.length > 30, `${found.length} citations`)
  assert.equal(
    found.filter(({ number }) => !rules.has(number)),
    [],
  )
})

citations('every cited rule of founding stands in docs/internals/founding.md', () => {
  const rules = numbersIn('docs/internals/founding.md')
  assert.ok(rules.has('F1'))
  const found = cited(/\b(F\d+)\b(?!\d)/g).filter(({ place }) => /founding/.test(place))
  assert.equal(
    found.filter(({ number }) => !rules.has(number)),
    [],
  )
})

citations('every rule names tests that exist', () => {
  for (const line of read('docs/internals/rules.md').split('\n')) {
    if (!/^\| \d+ \|/.test(line)) continue
    const tests = [...line.matchAll(/`(test\/[^`]+)`/g)].map(([, path = '']) => path)
    assert.ok(tests.length > 0, `no test holds: ${line}`)
    for (const path of tests) assert.ok(existsSync(join(ROOT, path)), `${path} is not there`)
  }
})

citations('every page that a comment or a page names is in the repository', () => {
  const dead = text.flatMap((path) =>
    [...read(path).matchAll(/(?<![\w/.-])((?:docs\/)[\w/-]+\.md)\b/g)]
      .map(([, page = '']) => page)
      .filter((page) => !existsSync(join(ROOT, page)))
      .map((page) => `${path} -> ${page}`),
  )
  assert.equal(dead, [])
})

citations('no comment and no page cites a book that is not in the repository', () => {
  // In parts, so that this line does not cite them.
  const books = 'HAZ-ARDS|CORRECT-NESS|CON-TRACT|DES-IGN|FOUND-ING'.replaceAll('-', '')
  assert.equal(cited(new RegExp(`\\b(${books})\\b`, 'g')), [])
})

citations.run()
