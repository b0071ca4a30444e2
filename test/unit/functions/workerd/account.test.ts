/** The bucket that holds the state of a function. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bucketOf } from '../../../../functions/workerd/account.ts'
import { isBucketName } from '../../../../protocol/objects.ts'

test('every name of a function has a bucket of its own', () => {
  const buckets = ['a', 'a-', 'a--', 'a'.repeat(62), 'a'.repeat(63)].map(bucketOf)
  assert.ok(buckets.every(isBucketName))
  assert.is(new Set(buckets).size, buckets.length)
})

test.run()
