/**
 * Tests, in virtual time, the status that a node reports: it is ready as soon as it can serve, and
 * names a disk fault that prevents that.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOG_FOLDER } from '../../../directory/file-names.ts'
import { encodeChangeRequest } from '../../../node/members/change-request.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { DATA_DIRECTORY, SimMachine } from '../../../node/testing/sim-machine.ts'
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

ready('is not ready before it has what the new leader has committed', () => {
  const { machines, until } = clusterOf(5, 5)
  for (const machine of machines) machine.start()
  until(() => false, 10_000)
  const raftOf = ({ process }: SimMachine) => process?.runtime?.replica?.raft
  const leader = () => machines.find((one) => raftOf(one)?.termCommitted) as SimMachine
  const away = machines.find((one) => one !== leader()) as SimMachine
  away.kill('killed')
  leader().kill('killed')
  assert.ok(
    until(() => leader() !== undefined, 60_000),
    'a new leader commits',
  )
  const committed = Number(raftOf(leader())?.log.commitIndex)

  // With a slow disk it hears of the leader long before it has that leader's entries.
  Object.assign(away.mood, { writeUsMin: 300_000, writeUsMax: 300_000 })
  away.start()
  const readiness = () => away.process?.runtime?.readiness()
  assert.ok(
    until(() => raftOf(away)?.leader != null, 10_000),
    'it hears of the leader',
  )
  assert.ok(Number(raftOf(away)?.log.appliedIndex) < committed, 'it is behind')
  assert.equal(readiness(), { ready: false, reason: 'has not caught up yet' })
  assert.ok(
    until(() => readiness()?.ready === true, 10_000),
    'it becomes ready',
  )
  assert.ok(Number(raftOf(away)?.log.appliedIndex) >= committed, 'it has caught up by then')
})

ready('that was admitted refuses to start without its log', () => {
  const { machines, until } = clusterOf(4, 7, 3)
  for (const machine of machines) machine.start()
  until(() => false, 10_000)
  const memberIdOf = ({ process }: SimMachine) => process?.runtime?.status().memberId
  const late = machines.find((one) => memberIdOf(one) === null) as SimMachine
  const body = encodeChangeRequest({ verb: 'add', id: late.options.name })
  const founder = machines.find((one) => one !== late)
  founder?.process?.request({ type: 'change', body, timeoutMs: 10_000 }, () => {})
  assert.ok(
    until(() => memberIdOf(late) === 4, 10_000),
    'it is admitted',
  )
  late.kill('killed')
  late.disk.erase(`${DATA_DIRECTORY}/${LOG_FOLDER}/`)
  assert.equal([late.start(), late.refusal?.code], [false, 'storage-lost'])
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
