/**
 * A writer that appends several parts for each answer, as a busy node's snapshot does, gets one
 * answer in a turn and none while the disk lags.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { GrowingFile } from '../../../../node/storage/snapshots/growing-file.ts'

const PART = new Uint8Array(64 * 1024)
const PARTS = 8

test('batches are answered one in a turn, until a whole write is waiting', async () => {
  const writes: ((error: null) => void)[] = []
  const write = (_parts: unknown, _at: number, done: (error: null) => void) => writes.push(done)
  const disk = { soon: setImmediate, open: () => ({ write }) }
  const file = new GrowingFile(disk as never, 'file', { at: 0 }, 4 * PARTS * PART.length)
  await nextTurn()
  let batches = 0
  const appendBatch = () => {
    batches++
    for (let left = PARTS; left > 0; left--) file.append([PART], () => left > 1 || appendBatch())
  }
  appendBatch()
  const seen: number[] = []
  for (let turn = 0; turn < 6; turn++) {
    seen.push(batches)
    await nextTurn()
  }
  assert.equal(seen, [1, 2, 3, 4, 4, 4])
  writes[0]?.(null)
  await nextTurn()
  assert.is(batches, 5)
})

test.run()
