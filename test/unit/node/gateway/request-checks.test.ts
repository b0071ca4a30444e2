/** Plain puts and gets pass the gateway without being decoded. It must judge them as if they were. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  checkedOperation,
  checkQuery,
  refusalOf,
  requireSizes,
} from '../../../../node/gateway/requests/request-checks.ts'
import { decodeKvQuery, decodeOperation } from '../../../../protocol/protocol.ts'

const LIMITS = { keyBytesMax: 3, valueBytesMax: 4, stepsMax: 2 }

test('a put of any lengths', () => {
  let admitted = 0
  for (const flags of [0, 3, 0x10, 0x80]) {
    for (const keyBytes of [0, 1, 3, 4, 9, 255]) {
      for (let length = 1; length < 18; length++) {
        const bytes = Uint8Array.from({ length }, (_, at) => [1, flags, 0, 0, 0, keyBytes][at] ?? 7)
        const refusal = refusalOf(() => checkedOperation(() => bytes, LIMITS))
        const expected = refusalOf(() => requireSizes(decodeOperation(bytes), LIMITS))
        assert.equal(refusal, expected, String(bytes))
        if (refusal === null && flags === 0) admitted++
      }
    }
  }
  // Keys of 1 and 3 bytes, with values of 0 to 4.
  assert.is(admitted, 10)
})

test('a get of any length', () => {
  const codes = [0, 1, 2, 3, 4, 5].map((length) => {
    const bytes = new Uint8Array(length).fill(1)
    const expected = refusalOf(() => requireSizes(decodeKvQuery(bytes), LIMITS))
    assert.equal(checkQuery(bytes, LIMITS), expected)
    return expected?.code
  })
  assert.equal(codes, ['bad-request', 'bad-request', undefined, undefined, undefined, 'too-large'])
})

test.run()
