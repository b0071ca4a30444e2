/** What a member reports of itself, and what it keeps of the reports of the others. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeAsciiJson, encodeAsciiJson } from '../../../../base/pure/ascii-json.ts'
import { type AlarmKind, KINDS } from '../../../../diagnosis/kinds.ts'
import { Meter } from '../../../../node/metrics/meter.ts'
import { RecentLoad } from '../../../../node/metrics/recent-load.ts'
import { type Member, peerIdOf } from '../../../../node/raft/types.ts'
import type { Replica } from '../../../../node/replica/replica.ts'
import { Alarms } from '../../../../node/runtime/monitors/alarms.ts'
import { MemberReports } from '../../../../node/runtime/monitors/member-reports.ts'
import type { Link } from '../../../../node/transport/transport.ts'

function member(memberId: number): Member {
  const nodeKey = `${memberId}`.repeat(64)
  const storageId = `${memberId}`.repeat(32)
  return { memberId, nodeKey, storageId, name: `n${memberId}`, urls: [] }
}
const N1 = member(1)
const N2 = member(2)

/** The reports on n1. n2 answers with n1's own last report, with some fields changed. */
function lab() {
  const world = {
    nowMs: 1e6,
    isLinked: true,
    appliedIndex: 5,
    commitIndex: 5,
    snapshotBytes: 0,
    lastTerm: 1,
    lastIndex: 5,
  }
  const configuration = { members: [N1, N2] }
  const raft = {
    self: peerIdOf(N1),
    leader: null,
    log: world,
    tracker: { configuration, progress: [], voters: [] },
  }
  const replica = { raft, view: world, committed: { configuration } } as unknown as Replica
  const wallClock = () => new Date(world.nowMs)
  const alarms = new Alarms({ announce: () => {}, now: wallClock })
  const load = new RecentLoad(new Meter(() => 0)).sample(0)
  let sent = {}
  const reports = new MemberReports({
    gauges: {
      sample: () => ({ ...load, directory: '/data', freeBytes: 1, clients: 0 }),
      dialFailure: () => 'refused',
    },
    peers: { linkTo: () => (world.isLinked ? ({ rttMs: 20 } as Link) : null), urlsOf: () => [] },
    ...{ alarms, wallClock, nowMs: () => world.nowMs, snapshotBytes: () => world.snapshotBytes },
    ...{ transferTo: () => null, isLogFull: () => false },
    send: (_, [frame]) => {
      if (frame?.type === 'report') sent = decodeAsciiJson(frame.body) as object
    },
  })
  const pass = (seconds: number) => {
    for (let count = 0; count < seconds; count++) {
      world.nowMs += 1000
      alarms.tick({ nowMs: () => world.nowMs }, replica)
      reports.tick(replica)
    }
    return reports.list
  }
  const hear = (change: object, from: Member | null = N2) => {
    reports.hear(from, encodeAsciiJson({ ...sent, ...change }))
    return reports.list[1]
  }
  pass(1)
  return { world, configuration, alarms, pass, hear }
}

const reports = suite('reports of members')

reports('a late report is no wrong clock, and three in a row are', () => {
  const { world, hear } = lab()
  const offsets = [-9010, -10, -9010, -9010, -9010].map(
    (ms) => hear({ timeMs: world.nowMs + ms })?.clockOffsetMs,
  )
  assert.equal(offsets, [null, null, 0, 0, -9000])
})

reports('a stranger is not heard, and a member speaks only for itself', () => {
  const { hear } = lab()
  assert.is(hear({}, null), undefined)
  assert.is(hear({ clients: 'many' }), undefined)
  assert.is(hear({ memberId: 1 })?.memberId, 2)
})

reports('many long alarms are cut, so that the report is accepted', () => {
  const { alarms, pass, hear } = lab()
  for (const kind of Object.keys(KINDS)) alarms.raise(kind as AlarmKind, 'ü'.repeat(5000))
  pass(1)
  assert.is(hear({})?.alarms.length, 8)
})

reports('a report goes with its link, and when no newer one comes', () => {
  const { world, pass, hear } = lab()
  hear({})
  assert.equal([pass(5).length, pass(1).length], [2, 1])
  hear({})
  world.isLinked = false
  assert.equal(
    pass(3).map((one) => one.missingLinks),
    [[{ memberId: 2, forMs: 2000, dial: 'refused' }]],
  )
})

reports('a member stalls only while it is behind and nothing arrives', () => {
  const { world, pass } = lab()
  assert.is(pass(20)[0]?.stalledMs, 0)
  world.commitIndex = 9
  for (const progress of ['snapshotBytes', 'appliedIndex'] as const) {
    assert.is(pass(3)[0]?.stalledMs, 3000)
    world[progress]++
    assert.is(pass(1)[0]?.stalledMs, 0)
  }
})

reports('the alarm about a restored copy ends with its member', () => {
  const { alarms, configuration, pass } = lab()
  alarms.regressed({ member: 2, name: 'n2' })
  assert.is(pass(1)[0]?.alarms.length, 1)
  configuration.members.pop()
  assert.is(pass(1)[0]?.alarms.length, 0)
})

reports('rates are of the last sample, and durations of the last ten seconds', () => {
  const meter = new Meter(() => 0)
  const load = new RecentLoad(meter)
  load.sample(0)
  meter.writes += 100
  for (let at = 0; at < 100; at++) meter.fsync.add(at < 98 ? 1 : 51)
  const fsync = { count: 100, meanMs: 2, p99Ms: 64 }
  assert.equal(load.sample(2000), { writesPerSecond: 50, readsPerSecond: 0, fsync, commit: null })
  assert.equal(load.sample(10_000), { writesPerSecond: 0, readsPerSecond: 0, fsync, commit: null })
  assert.is(load.sample(11_000).fsync, null)
})

reports.run()
