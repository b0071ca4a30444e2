/** The patterns of static assets, against the regular expressions that define them. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { globOf, match, patternOfRule } from '../../../functions/bindings/url-patterns.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { SEED } from '../../support/seed.ts'

test('a rule captures what its regular expression does', () => {
  const dice = new Dice(SEED)
  let matched = 0
  for (let round = 0; round < 5000; round++) {
    const rule = `/${dice.shuffle(['*', ':a', ':b', '/', '/', '-', '-']).slice(dice.below(8)).join('')}`
    const path = `/${Array.from({ length: dice.below(8) }, () => dice.pick(['/', '-', 'x'])).join('')}`
    const wanted = new RegExp(
      `^${rule.replace('*', '(?<splat>.*)').replace(/:(\w)/g, '(?<$1>[^/]+)')}$`,
    ).exec(path)
    const found = match(patternOfRule(rule), path)
    assert.equal(
      found && Object.fromEntries(found),
      wanted && { ...wanted.groups },
      `${rule} ${path}`,
    )
    if (found) matched++
  }
  assert.ok(matched > 300)
})

test('a placeholder in the host is one label', () => {
  const pattern = patternOfRule('https://:site.example/:file')
  assert.equal([...(match(pattern, 'https://a.example/b.c')?.values() ?? [])], ['a', 'b.c'])
  assert.is(match(pattern, 'https://a.a.example/b'), null)
})

test('a long path that nearly matches many wildcards comes to an end', () => {
  assert.is(match(globOf('/*/*/*/*/api/*'), '/'.repeat(16_000)), null)
  assert.is(match(patternOfRule('/:year-:month-:day-:title'), `/${'-'.repeat(16_000)}/`), null)
})

test.run()
