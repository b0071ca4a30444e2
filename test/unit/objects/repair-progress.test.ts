/** A long copy is progress with the time left, until it stalls. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { RepairProgress } from '../../../objects/upkeep/repair-progress.ts'

test('the rate is that of the last two minutes, and uploads do not make it negative', () => {
  const progress = new RepairProgress()
  progress.note(0, 1e9)
  assert.equal(progress.status, { bytesLeft: 1e9, bytesPerSecond: 0 })
  let left = 1e9
  for (let second = 3; second <= 600; second += 3) {
    left -= second <= 300 ? 9000 : 3000
    progress.note(1000 * second, left)
  }
  assert.equal(progress.status, { bytesLeft: left, bytesPerSecond: 1000 })
  progress.note(603_000, 2e9)
  assert.equal(progress.status, { bytesLeft: 2e9, bytesPerSecond: 975 })
})

test('there is none after two minutes without a copy, or when nothing is missing', () => {
  const progress = new RepairProgress()
  const noted = (second: number, left: number) => {
    progress.note(1000 * second, left)
    return progress.status?.bytesLeft
  }
  assert.equal(
    [noted(0, 9), noted(3, 8), noted(120, 8), noted(123, 8), noted(126, 7), noted(129, 0)],
    [9, 8, 8, undefined, 7, undefined],
  )
  assert.is(noted(9000, 5), 5)
})

test('the copies of new uploads do not hide that repair has stalled', () => {
  const progress = new RepairProgress()
  // Each upload lacks its third copy for a moment, while 1 GB stays with one copy.
  for (let second = 0; second <= 600; second += 3) {
    progress.note(1000 * second, 1e9 + (second % 30 === 3 ? 1e6 : 0), 1e9)
    if (second >= 150) assert.is(progress.status, undefined, `${second}`)
  }
  progress.note(603_000, 9e8, 9e8)
  assert.is(progress.status?.bytesLeft, 9e8)
})

test('the time in which a member was down does not count for the rate', () => {
  const progress = new RepairProgress()
  progress.among([{ memberId: 3, isReachable: false }])
  for (let second = 0; second <= 90; second += 3) progress.note(1000 * second, 9e6 - second)
  progress.among([{ memberId: 4, isReachable: true }])
  progress.note(93_000, 9e6)
  progress.among([{ memberId: 4, isReachable: true }])
  progress.note(96_000, 6e6)
  assert.equal(progress.status, { bytesLeft: 6e6, bytesPerSecond: 1e6 })
})

test.run()
