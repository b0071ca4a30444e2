/**
 * Tests, in virtual time, the status that a node reports: it is ready as soon as it can serve, and
 * names a disk fault that prevents that.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { SimMachine } from '../../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../../node/testing/sim-network.ts'
import { Timeline } from '../../../node/testing/timeline.ts'
import { encodeCommand, SESSION_KEY_BYTES } from '../../../protocol/protocol.ts'

const HEARTBEAT_MS = 100
const OPEN_SESSION = {
  kind: 'openSession',
  session: 0,
  sessionKey: new Uint8Array(SESSION_KEY_BYTES).fill(1),
  sequence: 0,
  firstOutstanding: 0,
  operation: new Uint8Array(0),
} as const

function clusterOf(nodes: number, seed: number, expect = nodes) {
  const timeline = new Timeline()
  const dice = new Dice(seed)
  const network = new SimNetwork(timeline, new Dice(dice.next()), CALM, { recode: null })
  const hooks = {
    crashed: (_: unknown, error: unknown) => {
      throw error
    },
  }
  const machines = Array.from({ length: nodes }, (_, index) => {
    return new SimMachine({ timeline, network, hooks }, new Dice(dice.next()), {
      index,
      name: `n${index + 1}`,
      expect,
      mayFound: true,
      heartbeatMs: HEARTBEAT_MS,
      electionMs: 1000,
      autopilot: null,
      makeStateMachine: () => new KvMachine(),
      clockPpm: 1_000_000,
      turnUs: 10,
    })
  })
  const until = (holds: () => boolean, ms: number): boolean => {
    timeline.runUntil(timeline.nowUs + ms * 1000, holds)
    return holds()
  }
  return { machines, until }
}

const ready = suite('a node')

ready('is ready as a follower within a few heartbeats of the first commit of each leader', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { machines, until } = clusterOf(3, seed)
    const running = () => machines.filter(({ process }) => process !== null)
    const leader = () =>
      machines.find(({ process }) => process?.runtime?.replica?.raft.termCommitted === true)
    const allReady = () =>
      running().every(({ process }) => process?.runtime?.readiness().ready === true)
    for (const machine of machines) machine.start()
    for (const event of ['founding', 'failover'] as const) {
      assert.ok(
        until(() => leader() !== undefined, 60_000),
        `${event}: a leader commits`,
      )
      assert.ok(until(allReady, 4 * HEARTBEAT_MS), `seed ${seed}, ${event}: all are ready`)
      leader()?.kill('killed')
    }
  }
})

ready('is not before it has what the new leader has committed', () => {
  const { machines, until } = clusterOf(3, 5)
  for (const machine of machines) machine.start()
  until(() => false, 10_000)
  for (const { process } of machines) {
    const replica = process?.runtime?.replica
    assert.is(process?.runtime?.readiness().ready, true)
    assert.is(replica?.raft.log.appliedIndex, replica?.raft.log.commitIndex)
  }
})

ready('refuses watches while it waits for admission: it would never hear of a change', () => {
  const { machines, until } = clusterOf(4, 7, 3)
  for (const machine of machines) machine.start()
  until(() => false, 10_000)
  const cursor = { from: 1, skip: 0, isKey: false, hasPrevious: false, isBrief: false }
  const answers = machines.map(({ process }) => {
    const given = process?.runtime?.readChanges({ ...cursor, target: new Uint8Array(0) })
    return given !== undefined && 'code' in given ? given.code : 'changes'
  })
  assert.equal(answers.sort(), ['changes', 'changes', 'changes', 'not-founded'])
})

ready('says that its disk is slow for as long as a write hangs', () => {
  const { machines, until } = clusterOf(3, 6)
  for (const machine of machines) machine.start()
  until(() => false, 10_000)
  const [slow] = machines
  const kinds = () => slow?.process?.runtime?.status().alarms.map(({ kind }) => kind) ?? []
  assert.equal(kinds(), [])
  if (slow !== undefined) slow.mood.hangUs = 20_000_000
  const command = encodeCommand(OPEN_SESSION)
  slow?.process?.request({ type: 'command', command, timeoutMs: 60_000 }, () => {})
  assert.ok(
    until(() => kinds().includes('disk-slow'), 10_000),
    'it says so',
  )
  assert.ok(
    until(() => kinds().length === 0, 30_000),
    'and no longer than that',
  )
})

ready.run()
