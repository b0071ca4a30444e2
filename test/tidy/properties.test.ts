/** fast-check reports a failure through a promise, so a test that drops it asserts nothing. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { projectFiles, read } from './source.ts'

test('every property is awaited or returned', () => {
  const users = projectFiles().filter(
    (path) => path.endsWith('.ts') && /from 'fast-check'/.test(read(path)),
  )
  assert.ok(users.includes('test/fuzz/runs.ts'))
  assert.equal(
    users.filter((path) => /(?<!=>\n)^ *(void )?(fc\.assert|holds)\(/m.test(read(path))),
    [],
  )
})

test.run()
