/**
 * When a node asks V8 for a young collection, and that this V8 then frees dead buffers without a
 * full one.
 */
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DeadBuffers } from '../../../cli/node/dead-buffers.ts'
import { exposeCollector } from '../../../cli/node/v8-flags.ts'

const MIB = 1024 * 1024

test('it collects after 12 MiB of growth, and stops polling when there is none', () => {
  let liveBytes = 500 * MIB
  let deadBytes = 0
  let collections = 0
  const buffers = new DeadBuffers({
    bufferBytes: () => liveBytes + deadBytes,
    isMarking: () => false,
    collectYoung() {
      deadBytes = 0
      collections++
    },
  })
  const poll = (times: number, { live = 0, dead = 0 } = {}) => {
    for (let left = times; left > 0; left--) {
      liveBytes += live
      deadBytes += dead
      buffers.poll()
    }
  }
  buffers.wake()
  poll(260, { dead: MIB })
  assert.equal([collections, buffers.isPolling], [20, true])
  // Buffers that stay alive cause one collection for each 12 MiB too, not one for each poll.
  poll(26, { live: MIB })
  assert.is(collections, 22)
  poll(100)
  assert.equal([collections, buffers.isPolling], [22, false])
  buffers.check()
  assert.not.ok(buffers.isPolling)
  deadBytes += 3 * MIB
  buffers.check()
  assert.ok(buffers.isPolling)
})

test('it waits for a full collection that is under way', () => {
  let bytes = 0
  let isMarking = true
  let collections = 0
  const buffers = new DeadBuffers({
    bufferBytes: () => bytes,
    isMarking: () => isMarking,
    collectYoung: () => collections++,
  })
  buffers.poll()
  bytes = 50 * MIB
  buffers.poll()
  assert.is(collections, 0)
  isMarking = false
  buffers.poll()
  assert.is(collections, 1)
})

test('the collector runs a young collection, and leaves no global', async () => {
  const before = globalThis.gc
  const collect = exposeCollector()
  assert.is(globalThis.gc, before)
  const observer = new PerformanceObserver(() => {})
  observer.observe({ entryTypes: ['gc'] })
  for (let left = 20; left > 0; left--) collect({ type: 'minor' })
  await new Promise((resolve) => setImmediate(resolve))
  const kinds = observer.takeRecords().map((entry) => Reflect.get(entry, 'detail').kind)
  observer.disconnect()
  assert.ok(kinds.filter((kind) => kind === constants.NODE_PERFORMANCE_GC_MINOR).length >= 20)
})

test.run()
