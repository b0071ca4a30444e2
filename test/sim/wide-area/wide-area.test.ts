// long
/**
 * Clusters with the default timeouts on home lines, in virtual time: 150 ms round trip, jitter, 1 %
 * loss and an uplink of 10 Mbit/s. `WIDE_AREA_SEEDS=100` runs more of them.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { diagnose } from '../../../diagnosis/diagnosis.ts'
import { BURST_BYTES, Cluster, UPLINK } from './line-cluster.ts'
import type { LineQuality } from './lines.ts'

const SEEDS = Number(process.env.WIDE_AREA_SEEDS ?? 1)
const HOME: LineQuality = {
  rttMs: 150,
  jitterMs: 20,
  lossPpm: 10_000,
  uplinkBytesPerSecond: UPLINK,
  reaches: () => true,
}
/** Only n2 accepts connections. */
const BEHIND_NAT: LineQuality = { ...HOME, reaches: (_from, to) => to === 1 }

/** The share of an uplink that carried so many copies of the burst. */
function shareOf(copies: number, seconds: number): number {
  return (copies * BURST_BYTES) / UPLINK / seconds
}

for (const [carrier, quality, leastShare] of [
  ['direct', HOME, 0.6],
  ['relayed', BEHIND_NAT, 0.4],
] as const) {
  test(`${carrier} links: large values and a snapshot fill the line, and starve no heartbeat`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const cluster = new Cluster(seed, quality)
      const carriers = cluster
        .node(0)
        .status()
        .members.map((member) => member.carrier)
      assert.ok(carriers.includes(carrier), `${carriers}`)
      cluster.keepReading()
      cluster.idle(30_000)
      const shares = {
        leader: shareOf(2, cluster.burst(0)),
        follower: shareOf(2, cluster.burst(2)),
        snapshot: cluster.join(),
      }
      cluster.catchUp()
      const seen = `seed ${seed}: ${JSON.stringify(shares)}, a read took ${cluster.slowestReadMs} ms`
      assert.equal(cluster.disturbances, [], seen)
      assert.ok(cluster.slowestReadMs < 1500, seen)
      assert.ok(Math.min(...Object.values(shares)) > leastShare, seen)
    }
  })
}

test('a follower that is probed while large entries wait gets each of them once', () => {
  const cluster = new Cluster(1, { ...HOME, uplinkBytesPerSecond: UPLINK / 5 })
  const { replica } = cluster.node(0)
  // As after a lost link.
  for (const peer of replica?.raft.tracker.peers ?? []) replica?.raft.linkClosed(peer, true)
  const share = 5 * shareOf(2, cluster.burst(0))
  assert.ok(share > 0.8, `${share} of the line`)
  assert.equal(cluster.disturbances, [])
})

test('timeouts that are too short for the round trip are named, with values that are long enough', () => {
  const advice = (rttMs: number, electionMs: number): unknown[] => {
    const cluster = new Cluster(1, { ...HOME, rttMs }, electionMs)
    cluster.idle(30_000)
    return diagnose(cluster.node(0).status()).findings.map(
      ({ kind, steps }) => `${kind}: ${steps[0]?.command}`,
    )
  }
  assert.equal(advice(150, 1000), [])
  assert.equal(advice(350, 1000), [
    'timeouts-short: raft-p2p config set election=4s heartbeat=400ms',
  ])
  assert.equal(advice(350, 4000), [])
})

test.run()
