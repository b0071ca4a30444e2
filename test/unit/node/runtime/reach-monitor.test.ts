/** When a node says that no carrier reaches another, and when it must not. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../../base/pure/advice.ts'
import type { Member } from '../../../../node/raft/types.ts'
import { Alarms } from '../../../../node/runtime/monitors/alarms.ts'
import { ReachMonitor } from '../../../../node/runtime/monitors/reach-monitor.ts'
import type { Hello } from '../../../../node/transport/links/hello.ts'

const KEY = 'ab'.repeat(32)
const MEMBERS = [{ nodeKey: KEY, name: 'n2' } as Member]

/** n1, behind a router with random ports, and one other node in the DHT. */
class Home {
  readonly alarms = new Alarms({ announce: () => {}, now: () => new Date(0) })
  isLinked = false
  isOffline = false
  answeredMs: number | null = null
  heardMs: number | null = null
  address = '10.0.0.2'
  nowMs = 0
  readonly watch = new ReachMonitor({
    name: 'n1',
    nowMs: () => this.nowMs,
    peers: { identityOfKey: () => (this.isLinked ? ({} as Hello) : null) },
    alarms: this.alarms,
    surroundings: {
      heard: () =>
        this.heardMs === null
          ? []
          : [{ nodeKey: KEY, address: '192.168.1.3', msAgo: this.nowMs - this.heardMs }],
      listener: () => ({ port: 7701, localAddress: '192.168.1.2' }),
      view: () => {
        const answeredMsAgo = this.answeredMs === null ? null : this.nowMs - this.answeredMs
        const seen = [
          {
            nodeKey: KEY,
            nat: { kind: 'random-ports', address: this.address } as const,
            answeredMsAgo,
          },
        ]
        return {
          nat: { kind: 'random-ports', address: '10.0.0.1' },
          seen,
          isOffline: this.isOffline,
        }
      },
    },
  })

  /** Returns the alarm. */
  pass(
    seconds: number,
    { answers = false, members = [] as readonly Member[] } = {},
  ): string | null {
    for (let second = 0; second < seconds; second++) {
      if (answers) this.answeredMs = this.nowMs + 1
      this.nowMs += 1000
      this.watch.tick(members)
    }
    return this.alarms.list[0]?.detail ?? null
  }
}

test('a node that answers through the DHT runs: the alarm names both, the cause and the port', () => {
  const home = new Home()
  assert.is(home.pass(8, { answers: true }), null)
  const alarm = home.pass(2, { answers: true }) ?? ''
  assert.match(alarm, 'n1 cannot reach node abababab (behind 10.0.0.2), although it runs: the NAT')
  assert.match(alarm, 'Forward TCP port 7701 on the router of n1 to 192.168.1.2.')
  home.isLinked = true
  assert.is(home.watch.cause, null)
  assert.is(home.pass(1), null)
})

test('a node that cannot answer may run, unless it is in the same home', () => {
  assert.match(new Home().pass(10) ?? '', '(behind 10.0.0.2). If it runs, ')
  const home = new Home()
  home.address = '10.0.0.1'
  assert.is(home.pass(60), null)
  assert.is(home.watch.cause, null)
})

test('a member that was killed does not run, and one that returns gets time to link', () => {
  const home = new Home()
  home.isLinked = true
  home.pass(5, { answers: true, members: MEMBERS })
  home.isLinked = false
  assert.is(home.pass(30, { members: MEMBERS }), null)
  assert.match(plain(home.watch.cause ?? ''), /^The cluster has had a link there before[^.]*\.$/)
  home.isOffline = true
  assert.match(plain(home.watch.cause ?? ''), 'The internet connection of n1 seems to be down')
  home.isOffline = false
  assert.is(home.pass(7, { answers: true, members: MEMBERS }), null)
  assert.match(home.pass(2, { members: MEMBERS }) ?? '', 'although it runs')
  assert.is(home.pass(60, { members: MEMBERS }), null)
})

test('routers are not blamed for a node that is refused', () => {
  const home = new Home()
  home.watch.refused({ reason: 'wrong-cluster', nodeKey: KEY })
  assert.is(home.pass(45, { answers: true }), null)
})

test('a node that keeps answering by mDNS is on this LAN, and a single answer proves nothing', () => {
  const home = new Home()
  home.address = '10.0.0.1'
  home.pass(2)
  home.heardMs = home.nowMs
  assert.is(home.pass(30), null)
  home.heardMs = home.nowMs
  const alarm = home.pass(1) ?? ''
  assert.match(alarm, '(at 192.168.1.3), although it runs: a host firewall')
  assert.not.match(alarm, 'router')
  assert.is(home.pass(60), null)
})

test.run()
