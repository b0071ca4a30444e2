/** The bundles that the executable loads. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../support/process/harness.ts'

// With one other character, V8 keeps the whole source in two bytes for each, and every command and
// node takes 4 MB more. esbuild escapes strings, but not regular expressions and comments.
test('they hold only ASCII', () => {
  for (const name of ['cli.cjs', 'cli-short.cjs']) {
    const text = readFileSync(join(ROOT, 'dist/node', name), 'utf8')
    assert.equal(
      text.match(/^.*\P{ASCII}.*$/gmu),
      null,
      `write \\u escapes in the source of ${name}`,
    )
  }
})

test.run()
