/** Tests the meter under a fake clock, and the Prometheus text that is made from it. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Histogram } from '../../../../base/pure/histogram.ts'
import { Exposition } from '../../../../node/metrics/exposition.ts'
import { findTraces } from '../../../../node/metrics/find-traces.ts'
import { Meter } from '../../../../node/metrics/meter.ts'
import { errorBody } from '../../../../protocol/protocol.ts'
import { nodeIn } from '../../../support/backup-lab.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const NOTHING = new Uint8Array(0)
const WRITE = { type: 'command', command: NOTHING, timeoutMs: 1 } as const

const metrics = suite('metrics')

metrics('a bucket counts all durations up to its bound, in seconds', () => {
  const histogram = new Histogram()
  for (const durationMs of [0, 1, 1.5, 9997.5]) histogram.add(durationMs)
  const out = new Exposition('')
  out.histogram('a', '', histogram)
  const buckets = { '0.000125': 1, '0.001': 2, '0.002': 3, '8.192': 3, '+Inf': 4 }
  for (const [bound, count] of Object.entries(buckets)) {
    assert.match(out.text, `a_bucket{le="${bound}"} ${count}\n`)
  }
  assert.match(out.text, 'a_sum 10\na_count 4\n')
})

metrics('the name of a member cannot add a sample', () => {
  const out = new Exposition('')
  out.gauge('a', '', [[{ peer: '\\"} 1\nb' }, true]])
  assert.equal(out.text.split('\n').slice(2), [String.raw`a{peer="\\\"} 1\nb"} 1`, ''])
})

metrics('a thousand writes of one turn read the clock three times', () => {
  const times = [10, 14, 15]
  const meter = new Meter(() => times.shift() ?? Number.NaN)
  const arrivals = Array.from({ length: 1000 }, () => meter.asked(WRITE))
  meter.drainBegins(6)
  meter.drained(7, true)
  for (const arrival of arrivals) {
    assert.ok(arrival)
    meter.answered(arrival, { ok: true, index: 7, body: NOTHING })
  }
  meter.answered({ atMs: 0 }, { ok: false, error: errorBody('timeout', '') })
  assert.equal([meter.writes, meter.failedWrites], [1000, 1])
  assert.equal([meter.commit.sumMs, meter.apply.sumMs], [5000, 1])
  assert.is.not(meter.asked(WRITE), arrivals[0])
})

metrics('the renewal of a lease is no write', async () => {
  const node = await nodeIn(temporaryDirectory())
  try {
    const client = await node.client()
    const writes = () => Number(/^raft_p2p_server_writes_total (\d+)/m.exec(node.metrics())?.[1])
    const { lease } = await client.grantLease(60_000)
    const before = writes()
    for (let count = 0; count < 5; count++) await client.keepLease(lease)
    await client.put('key', 'value')
    assert.is(writes() - before, 1)
  } finally {
    await node.stop()
  }
})

metrics('without a tracer provider nothing is traced', async () => {
  assert.is(await findTraces(assert.unreachable), null)
})

metrics.run()
