/** The object store retries expected failures, but never a failed assertion. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { InvariantError } from '../../../base/pure/assert.ts'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { Copies } from '../../../objects/chunks/copies.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import { FakeHost } from './fake-host.ts'

/** Runs the upkeep of a node on which the deletion of a stray file throws `error`. */
async function upkeepWith(error: Error): Promise<{ thrown: unknown; warnings: string[] }> {
  const host = new FakeHost()
  const store = host.randomId()
  host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
  host.files.set(pathOf({ store, name: chunkName(host.randomId(), 0) }), new Uint8Array(1))
  host.disk.remove = (path) => (path.endsWith('probe') ? Promise.resolve() : Promise.reject(error))
  const thrown = await Promise.race([
    runUpkeep(new ObjectStore(host)).catch((one) => one),
    host.run(2500),
  ])
  return { thrown, warnings: host.warnings }
}

test('the sweeper tries again after an I/O error', async () => {
  const warning = 'the deletion of chunks will try again: EIO'
  assert.equal(await upkeepWith(new Error('EIO')), {
    thrown: undefined,
    warnings: [warning, warning],
  })
})

test('a failed assertion in the sweeper rejects the upkeep', async () => {
  const error = new InvariantError('a bug')
  const { thrown, warnings } = await upkeepWith(error)
  assert.is(thrown, error)
  assert.equal(warnings, [])
})

test('a download that is closed twice does not release the pin of another', async () => {
  const host = new FakeHost()
  const copies = new Copies(host)
  const blobs = [host.randomId()]
  const first = copies.pins.pin(blobs)
  const second = copies.pins.pin(blobs)
  first()
  assert.throws(first, /released only once/)
  assert.equal(await copies.pinnedOn(1, blobs), blobs)
  second()
  assert.equal(await copies.pinnedOn(1, blobs), [])
})

test.run()
