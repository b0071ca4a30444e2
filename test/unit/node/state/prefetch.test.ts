/**
 * Prefetching reads the memory of a large state by hints that may be out of date, for requests that
 * nobody has checked.
 */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { hashBytes } from '../../../../node/state/hash.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { hashOfGetKey, hashOfPlainKey } from '../../../../node/state/kv/prefetch-hints.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import {
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'

import { range } from '../../../support/etcd-requests.ts'

const KEYS = 40_000
const keyOf = (number: number) => new TextEncoder().encode(String(number).padStart(6, '0'))
const getOf = (number: number) => encodeKvQuery({ type: 'get', key: keyOf(number) })

function putOf(number: number): Uint8Array {
  const value = new Uint8Array(number % 40)
  return encodeKvOperation({ type: 'put', key: keyOf(number), value, condition: { type: 'none' } })
}

test('it changes nothing, with any bytes, in removed blocks, and in a clone whose original has changed', async () => {
  const machine = new KvMachine()
  for (let number = 0; number < KEYS; number++) machine.apply(putOf(number))
  machine.apply(
    encodeMultiKeyOperation({ type: 'deleteRange', from: keyOf(5000), to: keyOf(14_000) }),
  )
  const clone = machine.clone()
  for (let number = 0; number < KEYS; number += 97) machine.apply(putOf(number))
  assert.ok(clone.size > 30_000)
  const numbers = fc.array(fc.nat(KEYS + 1000), { maxLength: 32 })
  const others = fc.array(fc.uint8Array({ maxLength: 20, max: 20 }))
  for (const one of [machine, clone]) {
    const hash = one.hash()
    const property = fc.property(numbers, others, (some, bytes) => {
      const before = some.map((number) => one.query(getOf(number)).slice())
      one.prefetch([...some.map(putOf), ...bytes])
      one.prefetchQueries([...some.map(getOf), ...bytes])
      assert.equal(
        some.map((number) => one.query(getOf(number)).slice()),
        before,
      )
    })
    await fc.assert(property, { seed: 29 })
    assert.is(one.hash(), hash)
  }
})

test('the hint for an etcd request is the hash of its first key, and 0 once that key is cut off', () => {
  const key = keyOf(7)
  const none = new Uint8Array(0)
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false }
  const compare = { key, rangeEnd: none, result: 0, target: 2, value: none, number: 5n }
  const requests = [
    { type: 'put', key, value: keyOf(8), lease: 0n, ...flags },
    { type: 'deleteRange', key, rangeEnd: none, prevKv: false },
    { type: 'txn', compare: [compare], success: [], failure: [] },
    range({ key, rangeEnd: none }),
  ] as const
  for (const hint of [hashOfPlainKey, hashOfGetKey]) {
    for (const request of requests) {
      const bytes = encodeEtcdRequest(request)
      assert.is(hint(bytes), hashBytes(key, 0, key.length).a, request.type)
      const keyEnd = Buffer.from(bytes).indexOf(key) + key.length
      for (let length = 0; length < keyEnd; length++) assert.is(hint(bytes.slice(0, length)), 0)
    }
    assert.is(hint(encodeEtcdRequest({ type: 'revoke', id: 1n })), 0)
  }
})

test.run()
