/** How rotations note that the functions need new keys. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { AccessChange } from '../../../../node/members/change-request.ts'
import { changedAccess, knownEpochs, noteRefusal } from '../../../../node/members/member-secret.ts'
import type { AccessRecord } from '../../../../node/raft/types.ts'

const FIRST: AccessRecord = {
  epoch: 0,
  secret: 's0',
  earlier: [],
  changedAtMs: 0,
  earlierUntilMs: 0,
  revoked: false,
  invites: [],
}
const rotate = (secret: string, revoke = false): AccessChange => ({
  type: 'rotate',
  secret,
  graceMs: 0,
  revoke,
})
const rekeyed = (epoch: number): AccessChange => ({ type: 'rekeyed', epoch })

function after(changes: AccessChange[]): AccessRecord {
  return changes.reduce((access, change) => {
    const next = changedAccess(access, change, { nowMs: 0 })
    return typeof next === 'string' ? access : next
  }, FIRST)
}

test('rotations add up until the newest epoch is rekeyed', () => {
  const invite: AccessChange = { type: 'invite', hash: '', validMs: 1, once: false }
  const two = [rotate('s1', true), rotate('s2'), invite, rekeyed(1)]
  assert.equal(after(two).rekeying, { sinceEpoch: 0, isRevoked: true })
  assert.is(after([...two, rekeyed(2)]).rekeying, undefined)
  assert.equal(after([...two, rekeyed(2), rotate('s3')]).rekeying, {
    sinceEpoch: 2,
    isRevoked: false,
  })
})

test('each known epoch has its own secret, also after the oldest were dropped', () => {
  for (const count of [0, 2, 40]) {
    const [first, ...later] = knownEpochs(
      after(Array.from({ length: count }, (_, at) => rotate(`s${at + 1}`))),
    )
    assert.equal([first, later.length], [{ epoch: 0, secret: null }, Math.min(count, 33)])
    for (const { epoch, secret } of later) assert.is(secret, `s${epoch}`)
  }
})

test('notes outlast rotations, remember a revocation, and are bounded', () => {
  const note = (name: string, text: string) => ({ type: 'note', name, text }) as const
  const access = after([
    note('a', '1'),
    note('b', '2'),
    rotate('s1', true),
    rotate('s2'),
    note('b', ''),
  ])
  assert.equal([access.notes, access.notesRevokedEpoch], [{ a: '1' }, 1])
  const codeOf = (change: object) => noteRefusal(access, { ...note('a', '2'), ...change })?.[0]
  assert.equal(
    [codeOf({ ifText: '1' }), codeOf({ ifText: '' }), codeOf({ text: 'ü'.repeat(100_000) })],
    [undefined, 'compare-failed', 'quota'],
  )
})

test.run()
