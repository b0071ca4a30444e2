/** Prefetching reads the memory of a large state by hints that may be out of date, for requests that nobody has checked. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { hashBytes } from '../../../../node/state/hash.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import {
  keyHashesOfOperations,
  keyHashesOfQueries,
} from '../../../../node/state/kv/prefetch-hints.ts'
import { toTransaction } from '../../../../protocol/kv/transaction.ts'
import {
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'

const KEYS = 40_000
const keyOf = (number: number) => new TextEncoder().encode(String(number).padStart(6, '0'))
const getOf = (number: number) => encodeKvQuery({ type: 'get', key: keyOf(number) })

function putOf(number: number): Uint8Array {
  const value = new Uint8Array(number % 40)
  return encodeKvOperation({ type: 'put', key: keyOf(number), value, condition: { type: 'none' } })
}

test('it changes nothing, with any bytes, in removed blocks, and in a clone whose original has changed', () => {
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
    fc.assert(property, { seed: 29 })
    assert.is(one.hash(), hash)
  }
})

test('the hints are the keys of puts and gets, and of the first steps of a transaction', () => {
  const hashes = (...numbers: number[]) => numbers.map((one) => hashBytes(keyOf(one), 0, 6).a)
  const put = (number: number) => ['put', keyOf(number), 'v'] as const
  const transactions = [
    { if: [[keyOf(2), 'exists']], do: [put(3), ['get', keyOf(0)], put(4)], else: [put(5), put(0)] },
    { do: [['delete', keyOf(6)]] },
  ] as const
  const encoded = transactions.map((one) => encodeMultiKeyOperation(toTransaction(one)))
  assert.equal(keyHashesOfOperations([putOf(1), ...encoded]), hashes(1, 2, 3, 4, 5, 6))
  assert.equal(keyHashesOfQueries([getOf(7), new Uint8Array(0), getOf(8)]), hashes(7, 8))
})

test.run()
