/**
 * How much one turn of the event loop applies: all that is cheap, of whatever kind, and little of
 * what takes long.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LIMITS } from '../../../../options/config.ts'
import {
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'
import { createNode, defineMachine } from '../../../../server/node.ts'
import { start } from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const KEY = Uint8Array.of(1)
const WRITE = { key: KEY, value: KEY, condition: { type: 'none' } } as const
const PUT = { type: 'put', ...WRITE } as const
const CHEAP = {
  put: encodeKvOperation(PUT),
  append: encodeKvOperation({ type: 'append', ...WRITE }),
  transaction: encodeMultiKeyOperation({ type: 'transaction', if: [], do: [PUT], else: [] }),
  'range delete': encodeMultiKeyOperation({ type: 'deleteRange', from: KEY, to: null }),
  grant: encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 60_000 }),
  'keep-alive': encodeMultiKeyOperation({ type: 'keepLease', lease: 1 }),
  revocation: encodeMultiKeyOperation({ type: 'revokeLease', lease: 1 }),
}
const WRITES = 20

/** A follower has got the entries of so many turns of the leader, and has not had a turn since. */
function behind(operation: Uint8Array) {
  const { cluster, leader, follower, session } = start()
  cluster.hold = ({ to }) => to === follower.peer
  for (let sequence = 1; sequence <= WRITES; sequence++) {
    const numbers = { session, sessionKey: SESSION_KEY, sequence, firstOutstanding: sequence }
    const command = encodeCommand({ kind: 'operation', ...numbers, operation })
    leader.replica.request(100 + sequence, { type: 'command', command, timeoutMs: 1000 })
    cluster.settle()
  }
  const { term, log } = leader.replica.raft
  const prevIndex = follower.replica.raft.log.lastIndex
  const entries = log.slice(prevIndex + 1, log.lastIndex, Number.POSITIVE_INFINITY)
  const append = { term, prevIndex, prevTerm: term, entries, commit: log.commitIndex }
  follower.replica.receive(leader.peer, { type: 'raft', message: { type: 'append', ...append } })
  return { replica: follower.replica, expected: leader.replica.stateHash, count: entries.length }
}

const budget = suite('the budget for applying')

budget('cheap entries of any kind are applied in one turn', () => {
  for (const [kind, operation] of Object.entries(CHEAP)) {
    const { replica, expected, count } = behind(operation)
    assert.ok(count >= WRITES, kind)
    assert.is(replica.drain().more, false, kind)
    assert.equal(replica.stateHash, expected, kind)
  }
})

budget('transactions with lists that come in one turn make several entries', () => {
  const { cluster, leader, follower, other, session } = start()
  for (let at = 0; at < 1000; at++) {
    const put = encodeKvOperation({ ...PUT, key: Uint8Array.of(...KEY, at >> 8, at) })
    for (const { machine } of [leader, follower, other]) machine.apply(put)
  }
  const list = { type: 'list', prefix: KEY, after: null, limit: 1000, keysOnly: false } as const
  const operation = encodeMultiKeyOperation({ type: 'transaction', if: [], do: [list], else: [] })
  const { log } = leader.replica.raft
  const before = log.lastIndex
  for (let sequence = 1; sequence <= 100; sequence++) {
    const numbers = { session, sessionKey: SESSION_KEY, sequence, firstOutstanding: 1 }
    const command = encodeCommand({ kind: 'operation', ...numbers, operation })
    leader.replica.request(100 + sequence, { type: 'command', command, timeoutMs: 1000 })
  }
  cluster.settle()
  // 16 of them fill an entry.
  assert.is(log.lastIndex - before, 7)
  for (let id = 101; id <= 200; id++) assert.ok(leader.answer(id)?.ok)
})

budget('a turn without time applies one entry, and the state is the same in the end', () => {
  for (const [kind, operation] of Object.entries(CHEAP)) {
    const { replica, expected, count } = behind(operation)
    let turns = 1
    while (replica.drain(() => false).more) turns++
    assert.is(turns, count, kind)
    assert.equal(replica.stateHash, expected, kind)
  }
})

budget('a restarted node applies slow commands a few at a time', async () => {
  const commandMs = 5
  let applied = 0
  const slow = (): void => {
    applied++
    for (const untilMs = performance.now() + commandMs; performance.now() < untilMs;);
  }
  const machine = defineMachine({ name: 'slow', initial: {}, commands: { slow } })
  const alone = { dht: 'off', lan: false, local: false, listen: '127.0.0.1:0' } as const
  const options = { topic: 'slow commands', expect: 1, data: temporaryDirectory(), ...alone }
  const first = await createNode(options, { log: false, machine })
  const db = await first.client({ timeoutMs: 20_000 })
  for (let at = 0; at < WRITES; at++) await db.call('slow')
  await first.stop()

  applied = 0
  const second = await createNode(options, { log: false, machine })
  let most = applied
  while (applied < WRITES) {
    const before = applied
    await turn()
    most = Math.max(most, applied - before)
  }
  await second.stop()
  // A busy machine only makes them fewer.
  assert.ok(most <= LIMITS.applyMsMax / commandMs, `${most} in one turn`)
})

budget.run()
