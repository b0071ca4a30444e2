/** The leader ends the pending blobs of writers that will not finish them. The clock is fake. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ObjectStore } from '../../../objects/store.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import { FakeHost } from './fake-host.ts'

test('the uploads of a member that stays out of reach end after replace-after, and no others', async () => {
  const host = new FakeHost()
  const members = [1, 2, 3].map((memberId) => ({ memberId, isReachable: memberId !== 2 }))
  host.cluster = { self: 1, isLeader: true, members }
  host.limits = { ...host.limits, awayMs: 10_000 }
  const store = host.randomId()
  host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
  for (const writer of [2, 3, 4]) host.change({ type: 'beginBlob', blob: host.randomId(), writer })
  const writers = () =>
    host.catalog
      .pendingBlobs()
      .map(({ writer }) => writer)
      .sort()
  runUpkeep(new ObjectStore(host))
  await host.run(9000)
  assert.equal(writers(), [2, 3])
  await host.run(4000)
  assert.equal(writers(), [3])
})

test.run()
