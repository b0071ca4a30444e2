/** What the host makes of workerd's output. */
import { inspect } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Output } from '../../../../functions/workerd/output.ts'

function outputOf(...entries: object[]) {
  const lines: string[] = []
  const sourceMap = JSON.stringify({ sources: ['src/app.ts'], mappings: 'AAIE' })
  const workerd = {
    modules: [{ name: 'index.js', type: 'esModule', content: '' } as const],
    exports: [],
  }
  const output = new Output({ code: '', sourceMap, workerd }, {}, (line) => lines.push(line))
  for (const entry of entries) output.add(JSON.stringify({ timestamp: 1, ...entry }))
  return { lines, fileError: Promise.race([output.fileError, null]) }
}

test('a frame names its source file', () => {
  const message =
    '    at f (file:///bundle/index.js:1:9)\n    at index.js:1:9\n    at myindex.js:1:9'
  assert.equal(outputOf({ message }).lines, [
    '    at f (src/app.ts:5:3)',
    '    at src/app.ts:5:3',
    '    at myindex.js:1:9',
  ])
})

// With quadratic work, each of these lines would take hours.
for (const piece of ['A', ':1', '1', ' ', '(', 'file:///bundle/', '\x1b[', '; stack', 'jsg']) {
  test(`a long line of ${JSON.stringify(piece)} passes`, () => {
    const long = `${piece.repeat(2e6 / piece.length)}!`
    for (const start of ['    at ', 'uncaught exception; source = ', 'Uncaught exception: ']) {
      const { lines } = outputOf({ message: start + long, source: 'workerd', level: 'error' })
      assert.ok(lines.length === 1 && lines[0] === start + long)
    }
  })
}

test("only workerd's own file errors count, and not what the function prints or throws", async () => {
  const message = 'commit failed: io: No space left on device (os error 28)'
  const own = { source: 'bridge.rs', level: 'error' }
  assert.is(await outputOf({ ...own, message }).fileError, 'No space left on device')
  const others = [
    { level: 'error', message },
    { ...own, level: 'info', message: `uncaught exception; source = Uncaught; stack = ${message}` },
    { ...own, message: `Uncaught exception: remote.jsg.Error: ${message}` },
  ]
  assert.is(await outputOf(...others).fileError, null)
})

test('a secret is also hidden where an object is printed with escapes', () => {
  for (const key of ['top"secret\\9', 'top\'"`\tsecret', 'top"one\ntop\\two']) {
    const lines: string[] = []
    const output = new Output({ code: '', sourceMap: null }, { key }, (line) => lines.push(line))
    for (const entry of [
      { source: 'workerd', message: `console.log(); message() = ${JSON.stringify([{ key }])}` },
      { message: JSON.stringify({ key }) },
      { message: inspect({ key }) },
    ])
      output.add(JSON.stringify({ timestamp: 1, ...entry }))
    assert.is(lines.filter((line) => /\[secret]/.test(line) && !/top/.test(line)).length, 3)
  }
})

test.run()
