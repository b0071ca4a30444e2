/**
 * When a node says that too few voters can be reached, what it says, and what becomes of requests
 * meanwhile.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Tracker } from '../../../../node/raft/tracker.ts'
import type { Member } from '../../../../node/raft/types.ts'
import type { Replica } from '../../../../node/replica/replica.ts'
import { Alarms } from '../../../../node/runtime/monitors/alarms.ts'
import {
  QuorumMonitor,
  type QuorumMonitorOptions,
} from '../../../../node/runtime/monitors/quorum-monitor.ts'
import type { PeerBook } from '../../../../node/runtime/peer-book.ts'

const ELECTION_MS = 1000
const TICK_MS = 100

/** `1 2 3`, or `1 2 3 > 1 4 5` for a joint configuration: the old voters, then the new ones. */
class Bench {
  readonly log: string[] = []
  readonly reached = new Set<string>()
  readonly alarms: Alarms
  readonly watch: QuorumMonitor
  readonly replica: Replica
  leader: string | null = null
  nowMs = Date.parse('2026-01-01T00:00:00Z')

  constructor(voters: string, self = 1) {
    const idsOf = (text: string): number[] => text.trim().split(' ').map(Number)
    const [before = '', after] = voters.split('>')
    const ids = [...new Set([...idsOf(before), ...idsOf(after ?? before)])].sort()
    const members: Member[] = [...new Set([...ids, self])].map((memberId) => ({
      memberId,
      nodeKey: String(memberId).repeat(64),
      storageId: String(memberId).repeat(32),
      name: `n${memberId}`,
      urls: [],
    }))
    const peerOf = (id: number): string => {
      return `${String(id).repeat(64)}.${String(id).repeat(32)}`
    }
    const tracker = new Tracker(peerOf(self))
    tracker.useConfiguration({
      voters: idsOf(after ?? before),
      votersOutgoing: after === undefined ? [] : idsOf(before),
      learners: ids.includes(self) ? [] : [self],
      members,
      nextMemberId: 9,
    })
    const bench = this
    this.replica = {
      raft: {
        self: peerOf(self),
        tracker,
        get leader() {
          return bench.leader
        },
      },
      memberOf: (peer: string) => members.find((one) => peerOf(one.memberId) === peer) ?? null,
      quorumLost: null,
      failStalled: () => {},
    } as unknown as Replica
    const wallClock = (): Date => new Date(this.nowMs)
    const note = (event: string, fields: object = {}): void => {
      this.log.push(`${event} ${(fields as { kind: string }).kind}`)
    }
    this.alarms = new Alarms({ announce: (one) => note('alarm.raised', one), now: wallClock })
    const options: QuorumMonitorOptions = {
      electionMs: ELECTION_MS,
      heartbeatMs: TICK_MS,
      wallClock,
      log: (_level, event, fields) => note(event, fields),
    }
    const peers = { linkTo: (peer: string) => (this.reached.has(peer) ? {} : null) }
    this.watch = new QuorumMonitor(options, {
      alarms: this.alarms,
      peers: peers as unknown as PeerBook,
      describe: () => ({ lostDisks: [], missing: [], waiting: [], isFinal: false, survivor: null }),
    })
  }

  /** Only these members can be reached from now on. */
  reach(...ids: number[]): this {
    const { members } = this.replica.raft.tracker.configuration
    for (const { memberId, nodeKey, storageId } of members) {
      const peer = `${nodeKey}.${storageId}`
      if (ids.includes(memberId)) this.reached.add(peer)
      else if (this.reached.delete(peer)) this.watch.linkEnded(peer)
    }
    return this
  }

  led(by: string | null): this {
    this.leader = by
    return this
  }

  pass(seconds: number): this {
    for (let tick = 0; tick < (seconds * 1000) / TICK_MS; tick++) {
      this.nowMs += TICK_MS
      this.watch.tick(this.replica)
    }
    return this
  }

  get alarm(): string {
    return this.alarms.list.map(({ kind }) => kind).join()
  }
}

const quorum = suite('quorum watch')

quorum('which members must be missing before a node says so', () => {
  for (const [voters, self, reached, expected] of [
    ['1 2 3', 1, [2], ''],
    ['1 2 3', 1, [], 'no-quorum'],
    ['1 2 3', 3, [], 'no-quorum'],
    // Two of four on each side of a cut.
    ['1 2 3 4', 1, [2], 'no-quorum'],
    ['1 2 3 4', 3, [4], 'no-quorum'],
    ['1 2 3 4 5', 1, [2, 3], ''],
    // All five live, and each reaches only its neighbours: one link more would do.
    ['1 2 3 4 5', 2, [1], 'no-quorum'],
    ['1', 1, [], ''],
    // A joint configuration needs the majority of each half.
    ['1 2 3 > 1 4 5', 1, [2, 3], 'no-quorum'],
    ['1 2 3 > 1 4 5', 1, [4, 5], 'no-quorum'],
    ['1 2 3 > 1 4 5', 1, [2, 4], ''],
    // A stand-by has no vote, but its operator asks too.
    ['1 2 3', 7, [1], 'no-quorum'],
    ['1 2 3', 7, [1, 2], ''],
  ] as const) {
    const bench = new Bench(voters, self)
    bench.reach(1, 2, 3, 4, 5, 6, 7).led('somebody').pass(5)
    bench.reach(...reached).led(null)
    bench.pass(1)
    assert.is(bench.alarm, '', `${voters}: not before an election could have ended`)
    bench.pass(5)
    assert.is(bench.alarm, expected, `${voters}, ${self} reaches ${reached}`)
    assert.is(bench.replica.quorumLost !== null, expected !== '')
  }
})

quorum('it says since when, who is missing, how many are needed and what to do', () => {
  const bench = new Bench('1 2 3').reach(2, 3).led('n2').pass(60)
  bench.reach(2).pass(10)
  assert.is(bench.alarm, '', 'one of three may be missing')
  bench.reach().led(null).pass(30)
  const [alarm] = bench.alarms.list
  assert.match(
    alarm?.detail ?? '',
    'This node reaches 1 of 3 voters, and 2 are needed: nothing can be written. ' +
      'Missing: n2 (last seen 2026-01-01T00:01:10Z), n3 (last seen 2026-01-01T00:01:00Z). Start them',
  )
  assert.match(alarm?.detail ?? '', 'Only if they are lost for good')
  assert.match(alarm?.detail ?? '', 'raft-p2p recover')
  assert.match(alarm?.since ?? '', '2026-01-01T00:01:10')
})

quorum('one line when it begins and one when it ends, whatever comes and goes meanwhile', () => {
  const bench = new Bench('1 2 3 4 5').reach(2, 3, 4, 5).led('n2').pass(10)
  bench.reach(2).led(null).pass(20).reach(3).pass(20).reach().pass(20)
  assert.equal(bench.log, ['alarm.raised no-quorum'])
  assert.match(bench.alarms.list[0]?.since ?? '', '2026-01-01T00:00:10')
  assert.is(bench.watch.levelOf('election.started', {}, 'info'), 'debug')
  assert.is(bench.watch.levelOf('role.changed', { to: 'preCandidate' }, 'info'), 'debug')
  assert.is(bench.watch.levelOf('role.changed', { to: 'leader' }, 'info'), 'info')
  bench.reach(2, 3).pass(0.1)
  assert.is(bench.replica.quorumLost, null, 'requests wait for the election that comes now')
  assert.is(bench.alarm, 'no-quorum', 'until somebody leads')
  bench.led('n3').pass(0.1)
  assert.equal(bench.log, ['alarm.raised no-quorum', 'alarm.cleared no-quorum'])
  assert.is(bench.alarm, '')
  assert.is(bench.watch.levelOf('election.started', {}, 'info'), 'info')
})

quorum('a leader that others do not reach says nothing before it has stepped down', () => {
  const bench = new Bench('1 2 3').reach(2, 3).led('n1').pass(10)
  bench.reach().pass(10)
  assert.is(bench.alarm, '')
  bench.led(null).pass(0.1)
  assert.is(bench.alarm, 'no-quorum')
})

quorum('after a start the others have more time', () => {
  const bench = new Bench('1 2 3').pass(4)
  assert.is(bench.alarm, '')
  bench.pass(2)
  assert.match(
    bench.alarms.list[0]?.detail ?? '',
    'n3 (not seen since this node started at 2026-01-01T00:00:00Z)',
  )
})

quorum('enough voters can be reached, and none leads', () => {
  const bench = new Bench('1 2 3').reach(2, 3).pass(15)
  assert.is(bench.alarm, '')
  bench.pass(10)
  assert.is(bench.alarm, 'no-leader')
  assert.is(bench.replica.quorumLost, null)
  bench.reach().pass(5)
  assert.is(bench.alarm, 'no-quorum')
  bench.reach(2).led('n2').pass(1)
  assert.is(bench.alarm, '')
})

quorum.run()
