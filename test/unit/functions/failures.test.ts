/** When a function counts as failing, and how long one that keeps ending waits for its start. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Failures } from '../../../functions/host/failures.ts'
import { RestartDelay } from '../../../functions/restart-delay.ts'

const NONE = { requests: 0, thrown: 0 }

test('rare errors of a busy function do not count, and frequent ones do', () => {
  const failures = new Failures(NONE, () => 0)
  for (let at = 1; at <= 50; at++) {
    failures.printed('Uncaught Error: rare')
    assert.is(failures.judge({ requests: 100 * at, thrown: 10 * at }), null)
  }
  assert.is(failures.judge({ requests: 5100, thrown: 530 })?.symptom, 'its requests get status 500')
})

test('each kind of failure counts only when it repeats, and ends after five quiet minutes', () => {
  const kinds: [number, (failures: Failures) => void][] = [
    [3, (one) => one.ended('Uncaught Error: bad\n    at main.js:1:1')],
    [3, (one) => one.ran('changed', 'Uncaught Error: bad')],
    [5, (one) => one.printed('Uncaught Error: bad')],
  ]
  for (const [count, fail] of kinds) {
    let nowMs = 0
    const failures = new Failures(NONE, () => nowMs)
    for (let at = 0; at < count; at++) {
      assert.is(failures.judge(NONE), null)
      fail(failures)
      failures.printed('    at new Error (main.js:1:1)')
    }
    assert.is(failures.judge(NONE)?.error, 'Uncaught Error: bad')
    nowMs += 300_000
    assert.is(failures.judge(NONE), null)
  }
})

test('an error that an RPC caller or a Workflow may have caught does not count', () => {
  const plain = { env: {}, classes: [], migrationTag: null, consumers: [], workflows: [] }
  const consumer = { ...plain, consumers: [{ queue: 'a' }] }
  for (const [bindings, line, counts] of [
    [plain, 'Uncaught Error: bad', false],
    [{ ...consumer, workflows: [{ name: 'a', className: 'A' }] }, 'Uncaught Error: bad', false],
    [consumer, 'Uncaught Error: bad', true],
    [plain, 'Uncaught in alarm(), which runs again in 2 s: Error: bad', true],
  ] as const) {
    const failures = new Failures(NONE, () => 0)
    for (let at = 0; at < 9; at++) {
      failures.printed(line, bindings)
      assert.is(failures.judge(NONE) !== null, counts && at >= 4)
    }
  }
})

test('the backoff doubles up to 30 s, and begins anew after a stable run', () => {
  const delay = new RestartDelay()
  const waitAfter = (nowMs: number): number => {
    delay.ended(nowMs)
    let waitMs = 0
    while (!delay.isOver(nowMs + waitMs)) waitMs += 500
    return waitMs / 1000
  }
  assert.equal([0, 1, 2, 3, 4, 5, 6, 7, 100_000].map(waitAfter), [0.5, 1, 2, 4, 8, 16, 30, 30, 0.5])
})

test.run()
