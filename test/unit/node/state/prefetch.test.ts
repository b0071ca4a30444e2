/** Prefetching reads the memory of a large state by hints that may be out of date, for requests that nobody has checked. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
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

test.run()
