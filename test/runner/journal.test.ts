/** Which noted results a resumed run may use. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openJournal } from './journal.ts'
import type { Result } from './report.ts'

let root: string
const git = (...args: string[]) =>
  execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.com', ...args], {
    cwd: root,
    stdio: 'pipe',
  })
const resultOf = (path: string) =>
  ({
    plan: { path },
    seed: 1,
    finished: { output: '' },
    verdict: { problems: [] },
  }) as unknown as Result
const has = (path: string, settings = {}) =>
  openJournal(root, settings)?.find(path, 1) !== undefined

test.before.each(() => {
  root = mkdtempSync(join(tmpdir(), 'rp-journal-'))
  writeFileSync(join(root, 'source'), 'first')
  git('init')
  git('add', '.')
  git('commit', '--no-gpg-sign', '-m', 'first')
  openJournal(root, {})?.note(resultOf('a'))
})
test.after.each(() => rmSync(root, { recursive: true }))

test('a result counts for its file, seed and settings', () => {
  assert.equal([has('a'), has('b'), has('a', { strict: true })], [true, false, false])
  assert.is(openJournal(root, {})?.find('a', 2), undefined)
})

const CHANGES = {
  'an edit': () => writeFileSync(join(root, 'source'), 'second'),
  'a new file': () => writeFileSync(join(root, 'new'), ''),
  'a commit': () => git('commit', '--no-gpg-sign', '--allow-empty', '-m', 'second'),
}
for (const [name, change] of Object.entries(CHANGES)) {
  test(`no result counts after ${name}`, () => {
    change()
    assert.is(has('a'), false)
  })
}

test('a line that a crash has cut costs only its own result', () => {
  const folder = join(root, '.git/test-results')
  appendFileSync(join(folder, `${readdirSync(folder)[0]}`), '\n{"plan":{"path":"b"')
  openJournal(root, {})?.note(resultOf('c'))
  assert.equal([has('a'), has('b'), has('c')], [true, false, true])
})

test.run()
