// long
/** Leases and small writes beside bulk data, on uplinks of 5 Mbit/s in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toPut } from '../../../protocol/kv/transaction.ts'
import {
  decodeLeaseResult,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../../protocol/protocol.ts'
import { Cluster } from './line-cluster.ts'

const LINE = {
  rttMs: 30,
  jitterMs: 2,
  lossPpm: 0,
  uplinkBytesPerSecond: 625_000,
  reaches: () => true,
}
const NODES = [0, 1, 2]
const TTL_MS = 3000
/** A holder renews at 0.3 of the TTL, and gives its lock up at 0.9. */
const RENEWAL_MS_MAX = 0.6 * TTL_MS
const BULK_BYTES = 3_000_000
const GRANT = encodeMultiKeyOperation({ type: 'grantLease', ttlMs: TTL_MS })

/** Each node gets a client that renews a lease, and one that grants and revokes others. */
function withHolders(cluster: Cluster) {
  const seen = { renewalMs: 0, grantMs: 0, lostLeases: 0 }
  for (const index of NODES) {
    const holder = cluster.writerAt(index)
    const other = cluster.writerAt(index)
    holder(GRANT, (granted) => {
      const { lease } = decodeLeaseResult(granted)
      cluster.every(0.3 * TTL_MS, () =>
        holder(encodeMultiKeyOperation({ type: 'keepLease', lease }), (result, tookMs) => {
          seen.renewalMs = Math.max(seen.renewalMs, tookMs)
          if (decodeLeaseResult(result).refused !== undefined) seen.lostLeases++
        }),
      )
    })
    cluster.every(1100, () =>
      other(GRANT, (granted, tookMs) => {
        seen.grantMs = Math.max(seen.grantMs, tookMs)
        const { lease } = decodeLeaseResult(granted)
        other(encodeMultiKeyOperation({ type: 'revokeLease', lease }), () => {})
      }),
    )
  }
  cluster.idle(1000)
  return seen
}

/** Sends all at once, and returns the share of the leader's uplink that the values got. */
function load(cluster: Cluster, index: number, valueBytes: number): number {
  const write = cluster.writerAt(index)
  const count = BULK_BYTES / valueBytes
  const answered: number[] = []
  for (let at = 0; at < count; at++)
    write(encodeKvOperation(toPut(`k${at}`, new Uint8Array(valueBytes), {})), () =>
      answered.push(at),
    )
  const seconds = cluster.until(() => answered.length === count) + cluster.catchUp()
  assert.ok(
    answered.every((at, position) => at === position),
    'the writes of a session keep their order',
  )
  return (2 * BULK_BYTES) / LINE.uplinkBytesPerSecond / seconds
}

for (const [where, index, valueBytes, grantMsMax] of [
  ['the leader', 0, 5000, 3000],
  ['a follower', 2, 5000, 3000],
  // A write that enters the log cannot overtake a value that is on its way.
  ['a follower', 2, 1_500_000, 13_000],
] as const) {
  test(`values of ${valueBytes} bytes at ${where} fill the line, and delay no renewal`, () => {
    const cluster = new Cluster(1, LINE)
    const seen = withHolders(cluster)
    const share = load(cluster, index, valueBytes)
    cluster.idle(1000)
    const told = JSON.stringify({ ...seen, share })
    assert.ok(seen.lostLeases === 0 && seen.renewalMs < RENEWAL_MS_MAX, told)
    assert.ok(seen.grantMs < grantMsMax && share > 0.7, told)
    assert.equal(cluster.disturbances, [])
  })
}

test('a snapshot on its way delays neither renewals nor writes', () => {
  const cluster = new Cluster(1, LINE)
  cluster.burst(0)
  const seen = withHolders(cluster)
  cluster.join()
  assert.ok(seen.lostLeases === 0 && seen.renewalMs < 1000, JSON.stringify(seen))
  assert.ok(seen.grantMs < 1000, JSON.stringify(seen))
})

test.run()
