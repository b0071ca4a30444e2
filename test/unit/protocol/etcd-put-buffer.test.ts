/** The memory that the encoding of a large etcd put takes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeEtcdRequest, encodeEtcdRequest } from '../../../protocol/etcd/requests.ts'
import { put, range, txn } from '../../support/etcd-requests.ts'

for (const bytes of [20_000, 100_000, 1_500_000]) {
  test(`a put of ${bytes} bytes does not double its buffer, alone or in a transaction`, () => {
    const large = { ...put('key', ''), value: new Uint8Array(bytes).fill(7) }
    for (const request of [
      large,
      txn([large], [], [range({ key: large.key, rangeEnd: new Uint8Array(0) })]),
    ]) {
      const encoded = encodeEtcdRequest(request)
      assert.ok(encoded.buffer.byteLength < Math.max(bytes + 17_000, 33_000))
      const decoded = decodeEtcdRequest(encoded)
      const [first] = decoded.type === 'txn' ? decoded.success : [decoded]
      assert.is(first?.type === 'put' && Buffer.compare(first.value, large.value), 0)
    }
  })
}

test.run()
