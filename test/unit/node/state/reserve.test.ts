/** What may use the reserve of a full state, and where that ends. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../../node/members/feature-level.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { type Change, encodeChange } from '../../../../node/state/catalog/changes.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { StateQuota } from '../../../../node/state/state-quota.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { encodeKvOperation, encodeMultiKeyOperation } from '../../../../protocol/protocol.ts'
import { put as etcdPut, latin1, txn } from '../../../support/etcd-requests.ts'

const LIMIT = 64 * 1024
const ID = 'a'.repeat(24)

const step = (key: string, bytes: number, more = {}) =>
  ({
    type: 'put',
    key: latin1(key),
    value: new Uint8Array(bytes),
    condition: { type: 'none' },
    ...more,
  }) as const
const put = (...args: Parameters<typeof step>) => encodeKvOperation(step(...args))
const together = (...steps: ReturnType<typeof step>[]) =>
  encodeMultiKeyOperation({ type: 'transaction', if: [], do: steps, else: [] })
const claim = (bytes: number) =>
  encodeMultiKeyOperation({
    type: 'claim',
    queue: latin1('lock/a/'),
    ttlMs: 5000,
    places: 1,
    value: new Uint8Array(bytes),
  })
const file = (bucket: string, key: string) =>
  encodeChange({
    type: 'putInline',
    bucket,
    key,
    content: { size: 0, etag: '0'.repeat(32), modifiedMs: 0 },
    attributes: { headers: [] },
    condition: {},
    shareBytes: LIMIT,
  } as Change)

/** Each operation, with the share of the reserve that it may fill. */
const SHARES: [string, Uint8Array, number][] = [
  ['a key', put('key', 10), 0],
  ['a key with a lease', put('key', 10, { lease: 1 }), 0],
  ['a key that expires', put('key', 10, { ttlMs: 5000 }), 0],
  ['a claim that carries data', claim(3000), 0],
  ['a new key of an app', put('functions/app/blobs/1', 10), 0],
  ["a key beside a host's", together(step('functions/.hosts/a', 9, { lease: 1 }), step('b', 9)), 0],
  ['a leased key of etcd', encodeEtcdRequest(etcdPut('key1f', '', { lease: 31n })), 0],
  ['a file', file('photos', 'v1/do/a'), 0],
  ['an R2 object', file('fn-app', 'v1/services/r2/a'), 0],
  ['a key named like a primary', put('volumes/a/primary', 10), 0],
  ["another key of a volume's prefix", put('volumes/a/mine', 10, { lease: 1 }), 0],
  ['a log without a volume', put('volumes/b/log/000000000000001', 10), 0],
  ["another file in a volume's bucket", file('vol-a', 'mine'), 0],
  ["a volume's log", put('volumes/a/log-7/000000000000001', 10), 1 / 2],
  ["a volume's base", put('volumes/a/base', 100), 1 / 2],
  ["a volume's file", file('vol-a', 'log/1-0123456789ab'), 1 / 2],
  ["a volume's primary", put('volumes/a/primary', 100, { lease: 1 }), 1],
  ["a volume's replica", put('volumes/a/runners/1f', 100, { lease: 1 }), 1],
  ['a database', file('fn-app', 'v1/do/a'), 1 / 2],
  ['the record of an instance', file('fn-app', 'v1/nodes/a'), 3 / 4],
  ['lines of a log', put('functions/.readers/a/n1', 3000, { lease: 1 }), 3 / 4],
  ['the record of an app', put('functions/app', 100), 3 / 4],
  ['a point', encodeChange({ type: 'shareSegments', point: ID, blobs: [ID] }), 3 / 4],
  ['a lease', encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 5000 }), 1],
  ['a claim', claim(100), 1],
  ['an instance', together(step('functions/.instances/a', 300, { lease: 1 })), 1],
  ['a lock of etcd', encodeEtcdRequest(txn([etcdPut('lock/1f', '', { lease: 31n })])), 1],
]

function fullState() {
  const machine = new KvMachine()
  const applied = new AppliedState({ machine, hashEveryEntries: 8, hashesKept: 4 })
  machine.useLevel(FEATURE_LEVEL)
  machine.apply(encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 5000 }))
  for (const key of ['functions/app', 'volumes/a/base']) machine.apply(put(key, 0))
  const log = { termAt: () => 1, appliedIndex: 1, lastIndex: 1, unappliedBytes: 0 }
  const quota = new StateQuota({
    raft: { log, term: 1 } as never,
    applied: () => applied,
    memoryLimit: () => ({ member: { memberId: 1 } as never, bytesMax: LIMIT }),
  })
  return {
    growTo(bytes: number) {
      machine.apply(put('filler', 0))
      machine.apply(put('filler', bytes - machine.bytes))
    },
    refusal(operation: Uint8Array, underWayBytes = 0) {
      const command = { kind: 'operation', operation } as never
      applied.growthOf = () => machine.growth(operation)
      return quota.refusal(command, operation.length, underWayBytes)
    },
  }
}

for (const [what, operation, share] of SHARES) {
  test(`${what} may fill ${share} of the reserve`, () => {
    const state = fullState()
    state.growTo(LIMIT + share * LIMIT - 4000)
    assert.is(state.refusal(operation), null)
    assert.is(state.refusal(operation, 4000), 'overloaded')
    state.growTo(LIMIT + share * LIMIT)
    assert.is(state.refusal(operation), 'quota')
  })
}

test('far above a lowered limit the reserve begins at the state, and follows it down', () => {
  const state = fullState()
  state.growTo(10 * LIMIT)
  assert.equal([state.refusal(claim(0)), state.refusal(put('key', 0))], [null, 'quota'])
  state.growTo(11 * LIMIT)
  assert.is(state.refusal(claim(0)), 'quota')
  state.growTo(5 * LIMIT)
  assert.is(state.refusal(claim(0)), null)
  state.growTo(6 * LIMIT)
  assert.is(state.refusal(claim(0)), 'quota')
})

test.run()
