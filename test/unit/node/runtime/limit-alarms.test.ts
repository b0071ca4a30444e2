/** The alarms before a limit: when they come and go, and what the state says of itself. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Replica } from '../../../../node/replica/replica.ts'
import { Alarms } from '../../../../node/runtime/monitors/alarms.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { encodeCommand, encodeMultiKeyOperation } from '../../../../protocol/protocol.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

function alarmLab() {
  const announced: string[] = []
  const alarms = new Alarms({
    announce: ({ kind }) => announced.push(kind),
    now: () => new Date(0),
  })
  const kindsAt = (usedShares: object, { members = 3, clients = 0 } = {}): string[] => {
    const raft = { tracker: { configuration: { members: Array(members) } } }
    const replica = { usedShares, raft } as unknown as Replica
    alarms.tick({ nowMs: () => 0, clientsShare: () => clients }, replica)
    return alarms.list.map(({ kind }) => kind)
  }
  return { alarms, announced, kindsAt }
}

const test = suite('alarms before a limit')

test('an alarm comes at 80%, is announced once, and goes below 75%', () => {
  const { announced, kindsAt } = alarmLab()
  const stands = [0.79, 0.8, 1, 0.75, 0.74, 0.79].map((leases) => kindsAt({ leases }).length)
  assert.equal(stands, [0, 1, 1, 1, 0, 0])
  assert.equal(announced, ['limit-leases'])
})

test('each limit has its alarm, and a full state has only the alarm quota', () => {
  const { alarms, kindsAt } = alarmLab()
  for (const [name, kind] of [
    ['sessions', 'limit-sessions'],
    ['idempotencyKeys', 'limit-idempotency-keys'],
    ['state', 'limit-state'],
  ] as const) {
    assert.equal(kindsAt({ [name]: 0.9 }), [kind])
  }
  assert.equal(kindsAt({}, { members: 52, clients: 0.9 }), ['limit-members', 'limit-clients'])
  alarms.raise('quota', 'full')
  assert.equal(kindsAt({ state: 1 }), ['quota'])
})

test('the applied state tells its shares', () => {
  const machine = new KvMachine()
  const state = new AppliedState({ machine, hashEveryEntries: 1024, hashesKept: 1 })
  const grant = encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 })
  const numbers = { session: 0, sequence: 0, firstOutstanding: 0, sessionKey: SESSION_KEY }
  const commands = [
    encodeCommand({ kind: 'openSession', ...numbers, operation: new Uint8Array(0) }),
    encodeCommand({
      kind: 'keyed',
      ...numbers,
      operation: Uint8Array.of(...new Uint8Array(64), ...grant),
    }),
  ]
  state.apply({ index: 1, term: 1, kind: 'command', payload: encodeCommandBatch(commands) })
  const { state: bytes, leases, sessions, idempotencyKeys } = state.usedShares
  assert.equal([bytes, leases, sessions], [768 / state.size.bytesMax, 1 / 131_072, 1 / 16_384])
  assert.ok(idempotencyKeys >= 1 / 262_144 && idempotencyKeys < 2 / 262_144)
})

test.run()
