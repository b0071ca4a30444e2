/**
 * A Range of one key takes a fast path, and the same Range in a transaction takes the general one.
 * Both must agree.
 */
import { deepStrictEqual, ok } from 'node:assert'
import * as fc from 'fast-check'
import { test } from 'uvu'

import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { decodeEtcdResult } from '../../../../protocol/etcd/results.ts'
import { put, range, span, txn } from '../../../support/etcd-requests.ts'

/** The sizes lie around the limits of a pooled writer, of a shared block and of a brief answer. */
const SIZES = [0, 1, 300, 950, 1100, 4000, 4100, 17_000, 70_000, 300_000]

test('a get answers as it does in a transaction, and later answers leave it unchanged', async () => {
  const machine = new KvMachine()
  machine.useLevel(3)
  machine.apply(encodeEtcdRequest({ type: 'grant', id: -7n, ttl: 60 }))
  for (const [at, size] of SIZES.entries()) {
    const value = String.fromCharCode(97 + at).repeat(size)
    machine.apply(encodeEtcdRequest(put(`k${size}`, value, { lease: at % 2 === 0 ? 0n : -7n })))
  }
  const revision = fc.oneof(
    { arbitrary: fc.constant(0), weight: 5 },
    fc.integer({ min: -1, max: 9 }),
  )
  const options = fc.record({
    key: fc.constantFrom('k', ...SIZES.map((size) => `k${size}`)),
    limit: fc.integer({ min: -1, max: 2 }),
    sortOrder: fc.nat(2),
    sortTarget: fc.nat(4),
    keysOnly: fc.boolean(),
    countOnly: fc.constantFrom(false, false, true),
    revision,
    minModRevision: revision,
    maxCreateRevision: revision,
  })
  const property = fc.property(fc.array(options, { minLength: 10 }), (all) => {
    const requests = all.map(({ key, ...more }) => range(span(key), more))
    const answers = requests.map((request) => machine.query(encodeEtcdRequest(request)))
    for (const [at, request] of requests.entries()) {
      const general = decodeEtcdResult(machine.query(encodeEtcdRequest(txn([request]))))
      ok(typeof general !== 'string' && general.type === 'txn')
      deepStrictEqual(decodeEtcdResult(answers[at] as Uint8Array), general.responses[0])
    }
  })
  await fc.assert(property, { seed: 38 })
})

test.run()
