/** The tool with which `npm run format` wraps comments. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { wrapComments } from '../../scripts/comments/wrap.ts'

/** Each word takes ten columns with its space. */
const words = (count: number) => Array(count).fill('wordiness').join(' ')
const wrap = (...lines: string[]) => wrapComments(lines.join('\n')).split('\n')

test('a long docstring becomes a block', () => {
  assert.equal(wrap(`/** ${words(11)} */`), ['/**', ` * ${words(9)}`, ` * ${words(2)}`, ' */'])
})

test('a list item keeps its indent, and does not run into the next one', () => {
  assert.equal(wrap(`// - ${words(10)}`, '//   end', '// - next'), [
    `// - ${words(9)}`,
    `//   ${words(1)} end`,
    '// - next',
  ])
})

test('code, tables, examples and directives stay', () => {
  const starts = ['const a = 1 //', ' *   put', ' * name   ', '// biome-ignore lint:']
  const lines = starts.map((start) => `${start} ${words(12)}`)
  assert.equal(wrap(...lines), lines)
})

test('every word stays in its order, the lines fit, and a second pass changes nothing', async () => {
  const word = fc.constantFrom('a', 'leader', 'ends.', '`npm test`', 'rule 12', 'x - y', 'is 3.')
  const line = fc.array(word, { minLength: 1, maxLength: 40, size: 'max' })
  const property = fc.property(fc.array(line, { minLength: 1 }), (lines) => {
    const wrapped = wrap(...lines.map((one) => `// ${one.join(' ')}`))
    assert.is(wrapped.map((one) => one.slice(3)).join(' '), lines.flat().join(' '))
    assert.ok(wrapped.every((one) => one.length <= 100))
    assert.equal(wrap(...wrapped), wrapped)
  })
  await fc.assert(property)
})

test.run()
