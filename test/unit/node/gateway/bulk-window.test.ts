import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BulkWindow } from '../../../../node/gateway/requests/bulk-window.ts'

const KIB = 1024

function lab() {
  const clock = { ms: 10_000 }
  const window = new BulkWindow(() => clock.ms)
  const open: ((isAnswered: boolean) => void)[] = []
  const enter = (count: number, bytes: number) =>
    Array.from({ length: count }, () => {
      const leave = window.enter(bytes, () => open.push((isAnswered) => leave(isAnswered)))
      return leave
    })
  return { clock, open, enter }
}

test('the window doubles with each batch, also on a disk that takes seconds', () => {
  const { clock, open, enter } = lab()
  enter(100, 64 * KIB)
  const batches = []
  for (let round = 0; round < 4; round++) {
    batches.push(open.length)
    clock.ms += 3000
    for (const leave of open.splice(0)) leave(true)
  }
  assert.equal(batches, [2, 4, 8, 16])
})

test('on a thin line it holds about a second, and it starts small after a pause', () => {
  const { clock, open, enter } = lab()
  enter(100, 32 * KIB)
  for (let answered = 0; answered < 100; answered++) {
    assert.ok(open.length <= 11, `${open.length}`)
    clock.ms += 100
    open.shift()?.(true)
  }
  clock.ms += 2000
  enter(100, 32 * KIB)
  assert.is(open.length, 4)
})

test('a write that is given up while it waits never begins', () => {
  const { open, enter } = lab()
  const [, second] = enter(2, 900 * KIB)
  second?.(false)
  open.shift()?.(true)
  assert.is(open.length, 0)
})

test('no more than 32 MiB wait', () => {
  const { open, enter } = lab()
  enter(40, 1024 * KIB)
  assert.is(open.length, 8)
})

test.run()
