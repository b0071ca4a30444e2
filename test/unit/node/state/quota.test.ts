/**
 * The limit on the replicated state: what grows it is refused before it enters the log, and
 * whatever makes room works.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../../base/pure/advice.ts'
import { encodeChangeRequest } from '../../../../node/members/change-request.ts'
import type { ServiceAnswer } from '../../../../node/replica/request-table.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { stateLimits } from '../../../../node/state/state-limits.ts'
import {
  decodeCommand,
  decodeOutcome,
  encodeCommand,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'
import { Counter } from '../../../support/counter.ts'
import {
  del,
  errorOf,
  keyedPut,
  openSession,
  outcomeOf,
  put,
  ReplicaCluster,
  type ReplicaNode,
  sessionIn,
} from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const MAX_STATE_BYTES = 64 * 1024
const VALUE = 'v'.repeat(1000)
const QUOTA = { code: 'quota', maybeApplied: false }
const DONE = { status: 'done', succeeded: true }

class Lab {
  readonly cluster = new ReplicaCluster({ settings: { maxStateBytes: MAX_STATE_BYTES } })
  readonly leader = this.cluster.elect()
  readonly follower = this.cluster.followers()[0] as ReplicaNode
  #requests = 0
  #sequence = 0
  readonly session = this.open()

  ask(node: ReplicaNode, request: ReturnType<typeof put>): ServiceAnswer {
    const id = ++this.#requests
    node.replica.request(id, request)
    return this.cluster.answerOf(node, id)
  }

  open(): number {
    const opened = this.ask(this.leader, openSession())
    return sessionIn(opened)
  }

  get next(): { readonly session: number; readonly sequence: number } {
    return { session: this.session, sequence: ++this.#sequence }
  }

  /** Writes keys until one is refused; returns how many are there. */
  fill(firstOutstanding?: number): number {
    for (let count = 0; ; count++) {
      const write = { ...this.next, ...(firstOutstanding ? { firstOutstanding } : {}) }
      const answer = this.ask(this.leader, put(write, `key ${count}`, VALUE))
      if (answer.ok) continue
      assert.equal(errorOf(answer), QUOTA)
      return count
    }
  }

  set(maxStateBytes: number): void {
    const body = encodeChangeRequest({ verb: 'settings', settings: { maxStateBytes } })
    const answer = this.ask(this.leader, { type: 'change', body, timeoutMs: 10_000 })
    assert.ok(answer.ok)
    this.cluster.tick(20)
  }

  checkEqual(): void {
    this.cluster.tick(20)
    const [first, ...others] = this.cluster.nodes.map(({ replica }) => replica.stateHash)
    for (const other of others) assert.equal(other, first)
  }
}

const quota = suite('quota')

quota('a full state refuses what grows it, on every node, and says so', () => {
  const lab = new Lab()
  const before = lab.leader.replica.quota.size
  assert.is(before.bytesMax, stateLimits(MAX_STATE_BYTES).roomBytes)
  assert.is(lab.leader.replica.quota.takeAlarm(), null)
  const count = lab.fill()
  assert.ok(count > 30 && count < 64, `${count} values fit`)
  for (const node of [lab.leader, lab.follower]) {
    assert.equal(errorOf(lab.ask(node, put(lab.next, 'another', VALUE))), QUOTA)
    assert.match(plain(node.replica.quota.takeAlarm() ?? ''), 'max-state')
  }
  lab.checkEqual()
})

quota('deletes, smaller values and new sessions work in a full state, and make room', () => {
  const lab = new Lab()
  const count = lab.fill()
  lab.open()
  assert.equal(outcomeOf(lab.ask(lab.leader, put(lab.next, 'key 0', VALUE))), DONE)
  assert.equal(outcomeOf(lab.ask(lab.follower, put(lab.next, 'key 1', 'small'))), DONE)
  for (let key = 2; key < count; key++) {
    assert.equal(outcomeOf(lab.ask(lab.follower, del(lab.next, `key ${key}`))), DONE)
  }
  assert.equal(outcomeOf(lab.ask(lab.follower, put(lab.next, 'another', VALUE))), DONE)
  assert.is(lab.leader.replica.quota.takeAlarm(), null)
  lab.checkEqual()
})

quota('a repeat of a write that ran gets its answer though the state is full', () => {
  const lab = new Lab()
  const write = put(lab.next, 'first', VALUE)
  const first = lab.ask(lab.leader, write)
  lab.ask(lab.leader, keyedPut({ name: 'name', accepted: 0 }, 'second', VALUE))
  lab.fill(1)
  assert.equal(lab.ask(lab.follower, write), {
    ...first,
    index: lab.leader.replica.raft.log.lastIndex,
  })
  assert.equal(
    outcomeOf(lab.ask(lab.leader, keyedPut({ name: 'name', accepted: 0 }, 'second', VALUE))),
    DONE,
  )
  assert.equal(
    errorOf(lab.ask(lab.leader, keyedPut({ name: 'other', accepted: 0 }, 'third', VALUE))),
    QUOTA,
  )
})

quota('a refused write stays refused when the network repeats its forward', () => {
  const lab = new Lab()
  lab.fill()
  const request = keyedPut({ name: 'late', accepted: 0 }, 'another', VALUE)
  const { replica } = lab.leader
  const receive = replica.receive.bind(replica)
  const forwards: Parameters<typeof receive>[] = []
  replica.receive = (from, frame) => {
    if (frame.type === 'forward') forwards.push([from, frame])
    receive(from, frame)
  }
  assert.equal(errorOf(lab.ask(lab.follower, request)), QUOTA)
  assert.is(forwards.length, 1)
  lab.set(2 * MAX_STATE_BYTES)
  const before = replica.quota.size.bytes
  for (const forward of forwards) receive(...forward)
  lab.cluster.tick(20)
  assert.is(replica.quota.size.bytes, before)
  assert.equal(outcomeOf(lab.ask(lab.follower, request)), DONE)
})

quota('thousands of writes in one turn do not jump over the limit', () => {
  const lab = new Lab()
  const { replica } = lab.leader
  for (let i = 0; i < 900; i++) replica.request(10_000 + i, put(lab.next, `burst ${i}`, VALUE))
  lab.cluster.tick(20)
  const answers = lab.leader.answers.filter(({ requestId }) => requestId >= 10_000)
  assert.is(answers.length, 900)
  const refused = answers.filter(({ answer }) => !answer.ok)
  assert.ok(refused.length > 800)
  for (const { answer } of refused) {
    assert.ok(['quota', 'overloaded'].includes(errorOf(answer).code))
    assert.is(errorOf(answer).maybeApplied, false)
  }
  const { bytes, bytesMax } = replica.quota.size
  assert.ok(bytes <= bytesMax, `${bytes} of ${bytesMax}`)
})

quota(
  'short steps of transactions grow the state more than the log, and do not jump over it',
  () => {
    const lab = new Lab()
    const { replica } = lab.leader
    for (let i = 0; i < 100; i++) {
      const steps = Array.from({ length: 100 }, (_, at) => {
        const key = Uint8Array.of(i, at)
        const value = new Uint8Array(0)
        return { type: 'put', key, value, condition: { type: 'none' } } as const
      })
      const operation = encodeMultiKeyOperation({
        type: 'transaction',
        if: [],
        do: steps,
        else: [],
      })
      const numbers = { ...lab.next, sessionKey: SESSION_KEY, firstOutstanding: 1 }
      const command = encodeCommand({ kind: 'operation', ...numbers, operation })
      replica.request(10_000 + i, { type: 'command', command, timeoutMs: 10_000 })
    }
    lab.cluster.tick(20)
    const answers = lab.leader.answers.filter(({ requestId }) => requestId >= 10_000)
    assert.is(answers.length, 100)
    assert.ok(answers.some(({ answer }) => answer.ok))
    const { bytes, bytesMax } = replica.quota.size
    assert.ok(bytes <= bytesMax, `${bytes} of ${bytesMax}`)
  },
)

quota('deletes of a missing key, never acknowledged, do not make the state larger', () => {
  const lab = new Lab()
  const sessions = [lab.open(), lab.open(), lab.open()]
  lab.fill()
  const before = lab.leader.replica.quota.size
  let id = 50_000
  for (let sequence = 1; sequence <= 300; sequence++) {
    for (const session of sessions) {
      lab.leader.replica.request(++id, del({ session, sequence }, 'missing'))
    }
    if (sequence % 20 === 0) lab.cluster.tick()
  }
  lab.cluster.tick(20)
  const answers = lab.leader.answers.filter(({ requestId }) => requestId > 50_000)
  assert.is(answers.length, 900)
  assert.ok(
    answers.every(({ answer }) => answer.ok),
    'each of them was answered',
  )
  assert.equal(lab.leader.replica.quota.size, before)
  lab.checkEqual()
  // The oldest replies are gone, and their writes do not run again.
  const again = lab.ask(lab.leader, del({ session: sessions[0] as number, sequence: 1 }, 'missing'))
  assert.is(again.ok && decodeOutcome(again.body).status, 'forgotten')
})

quota(
  'the limit is raised and lowered while the cluster runs; members that start over it start',
  () => {
    const lab = new Lab()
    lab.fill()
    lab.set(2 * MAX_STATE_BYTES)
    assert.equal(outcomeOf(lab.ask(lab.leader, put(lab.next, 'another', VALUE))), DONE)
    assert.is(lab.leader.replica.quota.takeAlarm(), null)
    lab.set(MAX_STATE_BYTES / 2)
    assert.equal(errorOf(lab.ask(lab.leader, put(lab.next, 'one more', VALUE))), QUOTA)
    lab.cluster.crash(lab.follower)
    lab.cluster.restart(lab.follower)
    lab.cluster.tick(20)
    assert.match(plain(lab.follower.replica.quota.takeAlarm() ?? ''), 'max-state')
    lab.checkEqual()
  },
)

quota('a snapshot carries the limit, and is read back whatever the state takes', () => {
  const options = { machine: new KvMachine(), hashEveryEntries: 8, hashesKept: 4 }
  const lab = new Lab()
  lab.fill()
  lab.set(MAX_STATE_BYTES / 2)
  const captured = lab.leader.replica.capture()
  assert.ok(captured)
  const restorer = AppliedState.restorer(options)
  for (const piece of captured?.pieces() ?? []) restorer.write(piece)
  const restored = restorer.finish()
  assert.equal(restored.size, lab.leader.replica.quota.size)
  assert.is(restored.hash(), lab.leader.replica.stateHash.hash)
})

quota('a machine that does not say how large it is counts by its snapshots and operations', () => {
  const state = new AppliedState({ machine: new Counter(), hashEveryEntries: 8, hashesKept: 4 })
  const numbers = { session: 1, sessionKey: SESSION_KEY, sequence: 1, firstOutstanding: 1 }
  const command = encodeCommand({ kind: 'operation', ...numbers, operation: new Uint8Array(500) })
  const opening = { session: 0, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding: 0 }
  const open = encodeCommand({ kind: 'openSession', ...opening, operation: new Uint8Array(0) })
  state.apply({ term: 1, index: 1, kind: 'command', payload: encodeCommandBatch([open]) })
  const { bytes: empty } = state.size
  assert.is(state.growthOf(decodeCommand(command)), 500)
  state.apply({ term: 1, index: 2, kind: 'command', payload: encodeCommandBatch([command]) })
  assert.is(state.size.bytes, empty + 500)
  // A backup may overlap a snapshot.
  for (const one of [state.capture(), state.capture()]) Array.from(one.pieces())
  assert.is(state.size.bytes, empty + 1, 'its sum has one digit')
})

quota.run()
