/**
 * The table of hints: a key that it forgets costs time and nothing else, so only this test notices.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { viewOf } from '../../../../base/pure/data-view.ts'
import { hashBytes, hashViewed } from '../../../../node/state/hash.ts'
import { KeyLocations } from '../../../../node/state/kv/key-locations.ts'

function hashOf(number: number): number {
  const key = new TextEncoder().encode(`key ${number}`)
  return hashBytes(key, 0, key.length).a
}

test('nearly all keys keep their newest location while the table grows', () => {
  const locations = new KeyLocations()
  const newest = new Map<number, number>()
  for (let count = 1; count <= 9000; count++) {
    for (const hash of [hashOf(count), hashOf(Math.ceil(count / 2))]) {
      locations.note(hash, count, count)
      newest.set(hash, count)
    }
  }
  const known = [...newest].filter(([hash, location]) => locations.get(hash) === location)
  assert.ok(known.length > 0.98 * newest.size, `${known.length} of ${newest.size}`)
  assert.is(locations.get(hashOf(0)), 0)
})

test('bytes have the same hash through a view', () => {
  const bytes = Uint8Array.from({ length: 50 }, (_, at) => 37 * at + 200).subarray(3)
  for (let to = 2; to <= bytes.length; to++) {
    assert.equal(hashViewed(viewOf(bytes), 2, to), hashBytes(bytes, 2, to))
  }
})

test.run()
