/** Abandoned reads use almost no memory, however long a node lags. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  LinearizableReads,
  ROUNDS_MAX,
  SWEEP_MIN,
} from '../../../../node/replica/linearizable-reads.ts'
import type { Pending } from '../../../../node/replica/request-table.ts'
import { pendingOf } from '../../../support/pending.ts'

function lab() {
  const log = { appliedIndex: 0, commitIndex: 0 }
  const asked: number[] = []
  const refused: number[] = []
  const served: number[] = []
  const prefetched: number[] = []
  const reads = new LinearizableReads({
    raft: { log, readIndex: (id) => asked.push(id) > 0 },
    tell: () => {},
    refuse: (requester) => refused.push(requester.requestId),
    serve: ({ requestId }) => served.push(requestId),
    prefetch: (queries) => prefetched.push(queries.length),
  })
  return { log, asked, refused, served, prefetched, reads }
}

function read(requestId: number): Pending {
  return pendingOf(requestId, {
    type: 'query',
    query: new Uint8Array([1]),
    consistency: 'linearizable',
    timeoutMs: 1000,
  })
}

const reads = suite('linearizable reads')

reads(
  'a node that applies nothing forgets the reads whose clients have lost their patience',
  () => {
    const { log, served, reads: pending } = lab()
    const asked: Pending[] = []
    // Ten at a time wait, and each is given up when ten more have come.
    for (let id = 1; id <= 100_000; id++) {
      const one = read(id)
      asked.push(one)
      if (id > 10) (asked.shift() as Pending).isOpen = false
      pending.wait(7, [one])
      pending.serveDue()
      assert.ok(pending.count <= SWEEP_MIN, `${pending.count} wait`)
    }
    log.appliedIndex = 7
    pending.serveDue()
    assert.equal(
      served,
      [...Array(10)].map((_, i) => 99_991 + i),
    )
    assert.is(pending.count, 0)
  },
)

reads('those that clients still wait for are kept, however many they are', () => {
  const { log, served, reads: pending } = lab()
  const count = 10 * SWEEP_MIN
  for (let id = 1; id <= count; id++) {
    pending.wait(id, [read(id)])
  }
  assert.is(pending.count, count)
  log.appliedIndex = count - 1
  pending.serveDue()
  assert.is(served.length, count - 1)
  assert.is(pending.count, 1)
})

reads(
  'a leader that can confirm nothing refuses what would be too much, and takes more later',
  () => {
    const { asked, refused, served, reads: pending } = lab()
    for (let id = 1; id <= ROUNDS_MAX + 5; id++) pending.start([read(id)])
    assert.is(pending.count, ROUNDS_MAX)
    assert.equal(
      refused,
      [1, 2, 3, 4, 5].map((more) => ROUNDS_MAX + more),
    )
    for (const id of [...asked]) pending.confirmed(id, 0)
    pending.serveDue()
    assert.is(served.length, ROUNDS_MAX)
    served.length = 0
    pending.start([read(ROUNDS_MAX + 9)])
    pending.confirmed(asked.at(-1) as number, 0)
    pending.serveDue()
    assert.equal(served, [ROUNDS_MAX + 9])
  },
)

reads(
  'of the reads that are due together, the first 256 are prefetched, and all are served',
  () => {
    const { log, served, prefetched, reads: pending } = lab()
    pending.wait(
      1,
      Array.from({ length: 40 }, (_, id) => read(id)),
    )
    pending.wait(
      2,
      Array.from({ length: 300 }, (_, id) => read(id)),
    )
    log.appliedIndex = 1
    pending.serveDue()
    assert.equal(prefetched.splice(0), [32, 8])
    log.appliedIndex = 2
    pending.serveDue()
    assert.equal(prefetched, Array(8).fill(32))
    assert.is(served.length, 340)
  },
)

reads.run()
