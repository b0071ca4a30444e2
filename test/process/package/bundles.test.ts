/** The bundles that the executable loads. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CLI, cleanUp, ROOT, temporaryDirectory } from '../../support/process/harness.ts'

const textOf = (name: string): string => readFileSync(join(ROOT, 'dist/node', name), 'utf8')

test.after(cleanUp)

// With one other character, V8 keeps the whole source in two bytes for each, and every command and
// node takes 4 MB more. esbuild escapes strings, but not regular expressions and comments.
test('they hold only ASCII', () => {
  for (const name of readdirSync(join(ROOT, 'dist/node')).filter((one) => one.endsWith('.cjs'))) {
    assert.equal(
      textOf(name).match(/^.*\P{ASCII}.*$/gmu),
      null,
      `write \\u escapes in the source of ${name}`,
    )
  }
})

test('they have no indentation, and keep the names that a stack trace shows', () => {
  assert.ok(textOf('cli.cjs').includes('async function startNode(options,'))
  // Some strings have several lines.
  const lines = textOf('cli.cjs').split('\n')
  assert.ok(lines.filter((line) => line.startsWith('  ')).length < lines.length / 10)
})

test('a host loads less than half of the code', () => {
  const script = join(temporaryDirectory(), 'loaded.cjs')
  writeFileSync(script, `process.on('exit', () => console.log(...Object.keys(require.cache)))`)
  const args = ['--require', script, CLI, 'serve', '--idle', 'soon']
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.match(stderr, '--idle takes a duration')
  assert.equal(stdout.match(/cli[\w-]*\.cjs/g), ['cli-host.cjs'])
  assert.ok(textOf('cli-host.cjs').length < textOf('cli.cjs').length / 2)
})

test('no small bundle has the code that restores a data directory without needing it', () => {
  for (const name of ['short', 'files', 'host', 'run'])
    assert.not.match(textOf(`cli-${name}.cjs`), '"cli/backup/restore.ts"', name)
})

test.run()
