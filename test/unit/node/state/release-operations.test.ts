// timeout: 300 s
// long
/** Whatever this build lets into a log of a released level, that release applies alike: the same result, and the same state hash. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import type { Condition } from '../../../../protocol/protocol.ts'
import { EtcdRequests } from '../../../support/etcd-requests.ts'
import { encodedOperations } from '../../../support/kv-codecs.ts'
import { haveRelease, importRelease, RELEASES } from '../../../support/release.ts'

const alike = suite('operations of released levels')

const key = fc.uint8Array({ maxLength: 2, max: 2 })
const value = fc.uint8Array({ maxLength: 2, min: 48, max: 50 })
const condition = fc.oneof(
  fc.constantFrom<Condition>({ type: 'none' }, { type: 'absent' }, { type: 'exists' }),
  value.map((expected): Condition => ({ type: 'value', value: expected })),
)
const parts = { key, value, condition, lease: fc.integer({ min: 1, max: 3 }) }
const material = {
  keys: ['\0', '\x01', '\x01\x02', '\x02', 'lock/a/1'],
  ends: ['\0', 'm'],
  leases: [0n, 1n, 2n, 9n, -1n],
  ttls: [2, 5000, 9e9],
  revision: () => 10,
}
const ofEtcd = fc
  .nat()
  .map((seed) => encodeEtcdRequest(new EtcdRequests(new Dice(seed), material).next()).slice())
const expiring = encodedOperations({ ...parts, keyTtlMs: fc.constantFrom(1, 700, 9_000_000) })

for (const [release, path, whole] of [
  ['0.1.0', 'node/state/kv.js', encodedOperations(parts)],
  ['0.2.0', 'node/state/kv/kv.js', fc.oneof(expiring, ofEtcd)],
] as const) {
  const test = haveRelease(release) ? alike : alike.skip
  const level = RELEASES[release].featureLevel
  /** One changed byte finds a new code, condition or flag that no generator knows. */
  const changed = fc
    .tuple(whole, fc.oneof(fc.nat(2), fc.nat(200)), fc.oneof(fc.nat(40), fc.nat(255)))
    .map(([bytes, at, byte]) =>
      bytes.map((own, index) => (index === at % bytes.length ? byte : own)),
    )

  test(`${release}: random and changed operations`, async () => {
    const released = await importRelease<{ KvMachine: typeof KvMachine }>(release, path)
    const histories = fc.array(fc.oneof(whole, changed), { minLength: 30, maxLength: 60 })
    const property = fc.property(histories, (history) => {
      const [old, present] = [new released.KvMachine(), new KvMachine()]
      if (level > 1) for (const machine of [old, present]) machine.useLevel(level)
      for (const [at, bytes] of history.entries()) {
        if (present.levelOf(bytes) > level) continue
        assert.equal(present.apply(bytes), old.apply(bytes))
        for (const machine of [old, present]) machine.advance(at * 2_000_000)
        assert.is(present.hash(), old.hash())
      }
    })
    fc.assert(property, { seed: 1, numRuns: 500 })
  })
}

alike.run()
