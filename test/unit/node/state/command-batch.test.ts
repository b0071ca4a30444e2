/**
 * All writes of one event-loop turn share an entry. Each has its own answer, revision and session,
 * whatever happens to the others.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TURN_BYTES } from '../../../../base/turn-budget.ts'
import type { ReplicaOptions } from '../../../../node/replica/replica.ts'
import type { ServiceAnswer, ServiceRequest } from '../../../../node/replica/request-table.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import {
  BATCH_BYTES_MAX,
  encodeCommandBatch,
  readCommandBatch,
} from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import {
  decodeCommand,
  decodeKvResult,
  decodeOutcome,
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'
import {
  type FrameFlight,
  get,
  openSession,
  outcomeOf,
  put,
  ReplicaCluster,
  type ReplicaNode,
  sessionIn,
  valueIn,
} from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const NOTHING = new Uint8Array(0)

function start(options: Partial<ReplicaOptions> = {}) {
  const cluster = new ReplicaCluster({ options })
  const leader = cluster.elect()
  const [follower] = cluster.followers() as [ReplicaNode]
  leader.replica.request(1, openSession())
  const session = sessionIn(cluster.answerOf(leader, 1))
  cluster.tick(3)
  return { cluster, leader, follower, session }
}

function revisionIn(answer: ServiceAnswer | null): number {
  assert.ok(answer?.ok)
  return answer?.ok ? decodeKvResult(decodeOutcome(answer.body).body).revision : 0
}

function commandsIn(node: ReplicaNode): number[] {
  const entries = node.disk.entries.filter(({ kind }) => kind === 'command')
  return entries.map(({ payload }) => readCommandBatch(payload).length)
}

const batches = suite('batches of commands')

batches('all writes of a turn are one entry, with an answer and a revision for each', () => {
  const { cluster, leader, follower, session } = start()
  for (let i = 1; i <= 5; i++) {
    leader.replica.request(
      10 + i,
      put({ session, sequence: i, firstOutstanding: 1 }, 'k', `${i}`, i === 3),
    )
  }
  follower.replica.request(20, put({ session, sequence: 6, firstOutstanding: 1 }, 'k', 'forwarded'))
  cluster.drain(follower)
  for (const flight of cluster.flights.splice(0)) cluster.deliver(flight)
  cluster.settle()
  assert.equal(commandsIn(leader), [1, 6], 'the opening, and one entry for all')
  const answers = [11, 12, 13, 14, 15].map((id) => leader.answer(id))
  answers.push(cluster.answerOf(follower, 20))
  // The forwarded write came first; the condition of the third one did not hold.
  assert.equal(answers.map(revisionIn), [2, 3, 3, 4, 5, 1])
  assert.is(outcomeOf(answers[2] ?? null).succeeded, false)
  const indexes = answers.map((answer) => (answer?.ok ? answer.index : 0))
  assert.is(new Set(indexes).size, 1)
  follower.replica.request(21, get('k'))
  assert.is(valueIn(cluster.answerOf(follower, 21)), '5')
})

batches('sessions that are opened in one turn have ids of their own', () => {
  const { cluster, leader, session } = start()
  for (const id of [2, 3, 4]) leader.replica.request(id, openSession())
  const ids = [2, 3, 4].map((id) => sessionIn(cluster.answerOf(leader, id)))
  assert.equal(ids, [session + 1, session + 2, session + 3])
  assert.equal(commandsIn(leader), [1, 3])
})

batches('a malformed command changes nothing, and those beside it run', () => {
  const state = new AppliedState({ machine: new KvMachine(), hashEveryEntries: 8, hashesKept: 4 })
  const command = (kind: 'openSession' | 'operation', sequence: number, operation: Uint8Array) => {
    const numbers = { session: kind === 'openSession' ? 0 : 1, sequence, firstOutstanding: 0 }
    return encodeCommand({ kind, sessionKey: SESSION_KEY, ...numbers, operation })
  }
  const write = (sequence: number) => {
    const key = Uint8Array.of(sequence)
    const value = NOTHING
    const condition = { type: 'none' } as const
    return command('operation', sequence, encodeKvOperation({ type: 'put', key, value, condition }))
  }
  const whole = [
    command('openSession', 0, NOTHING),
    write(1),
    Uint8Array.of(9, 9),
    NOTHING,
    write(2),
  ]
  // The last one is cut off.
  const payload = encodeCommandBatch([...whole, write(3)]).subarray(0, -1)
  const outcomes = state.apply({ term: 1, index: 1, kind: 'command', payload })
  assert.equal(
    outcomes.map((outcome) => (outcome.length === 0 ? null : decodeOutcome(outcome).status)),
    ['done', 'done', null, null, 'done'],
  )
  assert.is(state.size.bytes > 0 && state.index, 1)
})

batches(
  'an entry that a conflict cuts loses all of its writes, and each runs once under the next leader',
  () => {
    const { cluster, leader, session } = start()
    cluster.isolate(leader.name)
    for (let i = 1; i <= 4; i++) {
      leader.replica.request(
        10 + i,
        put({ session, sequence: i, firstOutstanding: 1 }, `k${i}`, 'v'),
      )
    }
    cluster.settle()
    assert.is(leader.disk.entries.at(-1)?.kind, 'command', 'it stands on this disk alone')
    cluster.tick(40)
    const next = cluster.elect()
    assert.is.not(next, leader)
    next.replica.request(30, put({ session, sequence: 9, firstOutstanding: 1 }, 'other', 'v'))
    cluster.answerOf(next, 30)
    cluster.heal()
    const revisions = [11, 12, 13, 14].map((id) => revisionIn(cluster.answerOf(leader, id)))
    assert.equal(revisions, [2, 3, 4, 5])
    cluster.tick(5)
    const hashes = cluster.nodes.map(({ replica }) => replica.stateHash.hash)
    assert.is(new Set(hashes).size, 1)
  },
)

batches('a turn with many bytes makes several entries, and a large write has its own', () => {
  const { cluster, leader, session } = start({ pendingRequestBytesMax: 1 << 24 })
  let sequence = 0
  const write = (...sizes: readonly number[]): void => {
    const ids = sizes.map((size) => {
      const numbers = { session, sequence: ++sequence, firstOutstanding: 1 }
      leader.replica.request(100 + sequence, put(numbers, 'k', 'x'.repeat(size)))
      return 100 + sequence
    })
    for (const id of ids) assert.is(revisionIn(cluster.answerOf(leader, id)), id - 100)
  }
  write(120_000, 120_000, 120_000, 10)
  write(10, BATCH_BYTES_MAX + 1, 10)
  assert.equal(commandsIn(leader), [1, 2, 2, 1, 1, 1])
})

for (const through of ['leader', 'follower'] as const)
  batches(`the large writes that a ${through} admits in one turn share an entry`, () => {
    for (const size of [32 * 1024, 60_000, 64 * 1024, 100_000, 128 * 1024]) {
      const { cluster, session, ...nodes } = start({ pendingRequestBytesMax: 1 << 24 })
      const count = Math.ceil(TURN_BYTES / size)
      for (let sequence = 1; sequence <= count; sequence++) {
        const numbers = { session, sequence, firstOutstanding: 1 }
        nodes[through].replica.request(100 + sequence, put(numbers, 'k', 'x'.repeat(size)))
      }
      assert.is(revisionIn(cluster.answerOf(nodes[through], 100 + count)), count)
      assert.equal(commandsIn(nodes.leader), [1, count], `values of ${size} bytes`)
    }
  })

batches('a short entry with long answers takes little memory, and each answer comes', () => {
  const { cluster, leader, follower, session } = start()
  const long = put({ session, sequence: 1, firstOutstanding: 1 }, 'long', 'x'.repeat(60_000))
  leader.replica.request(10, long)
  cluster.answerOf(leader, 10)
  const get = { type: 'get', key: new TextEncoder().encode('long') } as const
  const operation = encodeMultiKeyOperation({ type: 'transaction', if: [], do: [get], else: [] })
  const commands = Array.from({ length: 400 }, (_, i) => {
    const numbers = { session, sequence: 2 + i, firstOutstanding: 2 }
    return encodeCommand({ kind: 'operation', sessionKey: SESSION_KEY, ...numbers, operation })
  })
  for (const [i, command] of commands.entries()) {
    const node = i % 2 === 0 ? leader : follower
    node.replica.request(100 + i, { type: 'command', command, timeoutMs: 10_000 })
  }
  for (const i of commands.keys()) {
    const answer = cluster.answerOf(i % 2 === 0 ? leader : follower, 100 + i)
    assert.is(answer.ok && decodeOutcome(answer.body).body.length > 60_000, true)
  }

  // The same commands are applied to a bare state, which then goes through a snapshot with all of
  // these answers.
  const options = { machine: new KvMachine(), hashEveryEntries: 8, hashesKept: 4 }
  const restorer = AppliedState.restorer(options)
  for (const piece of leader.replica.capture()?.pieces() ?? []) restorer.write(piece)
  const state = restorer.finish()
  assert.is(state.hash(), leader.replica.stateHash.hash)
  const payload = encodeCommandBatch(commands)
  const outcomes = state.apply({ term: 9, index: state.index + 1, kind: 'command', payload })
  const bytes = outcomes.reduce((sum, outcome) => sum + outcome.length, 0)
  assert.ok(bytes < 17 * 1024 * 1024, `${payload.length} bytes of log, ${bytes} of answers`)
})

batches(
  'a follower forwards all writes of a turn in one frame, and gets their answers in one',
  () => {
    const { cluster, leader, follower, session } = start()
    cluster.hold = ({ frame }) => frame.type === 'forward' || frame.type === 'forwardReply'
    for (const sequence of [1, 2, 3]) {
      const write = put({ session, sequence, firstOutstanding: 1 }, `k${sequence}`, 'v')
      follower.replica.request(10 + sequence, write)
    }
    cluster.settle()
    const [forward, ...more] = cluster.held.splice(0)
    assert.is(more.length, 0)
    leader.replica.receive(follower.peer, (forward as FrameFlight).frame)
    cluster.settle()
    const [reply, ...others] = cluster.held.splice(0)
    assert.is(others.length, 0)
    follower.replica.receive(leader.peer, (reply as FrameFlight).frame)
    cluster.drain(follower)
    assert.equal(
      [11, 12, 13].map((id) => revisionIn(follower.answer(id))),
      [1, 2, 3],
    )
  },
)

batches('one forwarded write is refused, and those beside it run', () => {
  const { cluster, leader, follower, session } = start()
  const write = (sequence: number) => {
    const request = put({ session, sequence, firstOutstanding: 1 }, 'k', 'v')
    return request.type === 'command' ? request.command : NOTHING
  }
  const body = encodeCommandBatch([write(1), Uint8Array.of(9, 9), write(2)])
  cluster.hold = ({ frame }) => frame.type === 'forwardReply'
  leader.replica.receive(follower.peer, {
    type: 'forward',
    requestId: 7,
    request: 'command',
    body,
  })
  cluster.settle()
  const replies = cluster.held.flatMap(({ frame }) => {
    return frame.type === 'forwardReply' ? frame.replies : []
  })
  assert.equal(
    replies.map(({ requestId, position, outcome }) => [requestId, position, outcome]),
    [
      [7, 1, 'bad-request'],
      [7, 0, 'done'],
      [7, 2, 'done'],
    ],
  )
})

batches(
  'a long entry applies as its commands would one by one, wherever it ends or is malformed',
  () => {
    const bytesOf = (request: ServiceRequest) =>
      request.type === 'command' ? request.command : NOTHING
    const applyAll = (entries: Uint8Array[][], { tail = NOTHING, isDecoded = false } = {}) => {
      const options = { machine: new KvMachine(), hashEveryEntries: 1000, hashesKept: 1 }
      const state = new AppliedState(options)
      const outcomes = [[bytesOf(openSession())], ...entries].flatMap((commands, at) => {
        const payload = Uint8Array.from([...encodeCommandBatch(commands), ...tail])
        const entry = { kind: 'command', term: 1, index: at + 1, payload } as const
        return state.apply(entry, isDecoded ? commands.map(decodeCommand) : undefined)
      })
      return { outcomes, hash: state.hash(), revision: state.changes?.revision }
    }
    for (const count of [31, 32, 33, 64, 65, 100]) {
      const commands = Array.from({ length: count }, (_, at) =>
        bytesOf(put({ session: 1, sequence: at + 1, firstOutstanding: 1 }, `k${at % 7}`, `v${at}`)),
      )
      const expected = applyAll(commands.map((command) => [command]))
      assert.is(expected.revision, count)
      assert.equal(applyAll([commands]), expected)
      assert.equal(applyAll([commands], { isDecoded: true }), expected)
      assert.equal(applyAll([commands], { tail: Uint8Array.of(0, 0, 0, 9, 1) }), expected)
      const damaged = commands.with(Math.min(31, count - 1), Uint8Array.of(9))
      assert.equal(applyAll([damaged]), applyAll(damaged.map((command) => [command])))
    }
  },
)

batches.run()
