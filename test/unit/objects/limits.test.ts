/** The quotas of a bucket and the room in the state, through the store of one node. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { BucketSettings } from '../../../node/state/catalog/records.ts'
import { gather, ObjectStore } from '../../../objects/store.ts'
import { FakeHost } from './fake-host.ts'

const ROOT = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error) => error.code ?? error,
  )

function start(settings: BucketSettings = {}, bucket = 'bucket') {
  const host = new FakeHost()
  host.sleep = async () => {}
  host.cluster = { ...host.cluster, members: [{ memberId: 1, isReachable: true, isVoter: true }] }
  host.change({ type: 'createBucket', bucket, store: host.randomId(), createdMs: 0, settings })
  const store = new ObjectStore(host)
  const put = (key: string, size: number) =>
    outcomeOf(
      store.put(
        ROOT,
        { bucket, key, condition: {}, attributes: { headers: [] } },
        { size, bytes: [new Uint8Array(size)], digest: () => ({ size, etag: '' }) },
      ),
    )
  return { host, store, put }
}

test('a quota is exact, and a write that does not grow the bucket passes beyond it', async () => {
  const { host, put } = start({ quotaBytes: 30_000, quotaObjects: 2 })
  assert.equal(
    [await put('a', 20_000), await put('b', 10_001), await put('b', 10_000), await put('c', 0)],
    ['done', 'QuotaExceeded', 'done', 'QuotaExceeded'],
  )
  host.change({ type: 'configureBucket', bucket: 'bucket', settings: { quotaBytes: 1 } })
  assert.equal([await put('a', 20_000), await put('a', 20_001)], ['done', 'QuotaExceeded'])
})

test('an upload that is larger than a blob or the disk is refused before its data is read', async () => {
  const { host, store } = start()
  const outcomeFor = async (size: number): Promise<unknown> => {
    const bytes = {
      [Symbol.iterator](): never {
        throw 'read'
      },
    }
    const request = { bucket: 'bucket', key: 'a', condition: {}, attributes: { headers: [] } }
    return outcomeOf(store.put(ROOT, request, { size, bytes, digest: () => ({ size, etag: '' }) }))
  }
  assert.is(await outcomeFor(128 * 2 ** 30), 'read')
  assert.is(await outcomeFor(128 * 2 ** 30 + 1), 'EntityTooLarge')
  host.change({ type: 'describeMembers', members: [1], fields: { diskBytes: 50e9 } })
  assert.equal([await outcomeFor(50e9), await outcomeFor(100e9)], ['read', 'InsufficientStorage'])
  host.change({ type: 'describeMembers', members: [1], fields: { capacity: 2e8 } })
  assert.equal([await outcomeFor(2e8), await outcomeFor(3e8)], ['read', 'InsufficientStorage'])
})

test('the parts of an unfinished upload count once, until it ends', async () => {
  const { host, store, put } = start({ quotaBytes: 100 })
  const path = { bucket: 'bucket', key: 'a', upload: host.randomId() }
  host.change({
    type: 'createUpload',
    ...path,
    attributes: { headers: [] },
    summary: { createdMs: 0, activeMs: 0 },
  })
  const part = (number: number, size: number) =>
    outcomeOf(
      store.transfers.write({ ...path, number }, [new Uint8Array(size)], (blob) =>
        store.change(ROOT, {
          type: 'putPart',
          ...path,
          number,
          ...blob,
          content: { size, etag: '', modifiedMs: 0 },
        }),
      ),
    )
  assert.equal(
    [await part(1, 60), await part(1, 70), await part(2, 31), await put('b', 31)],
    ['done', 'done', 'QuotaExceeded', 'QuotaExceeded'],
  )
  const extents = host.catalog.parts(path.upload, 0, 9).map(({ blob, size }) => ({ blob, size }))
  host.change({
    type: 'completeUpload',
    ...path,
    extents,
    condition: {},
    content: { size: 70, etag: '', modifiedMs: 0 },
  })
  assert.is(await put('b', 30), 'done')
})

test("concurrent writes stop at the catalog's share, although each was admitted", async () => {
  const { host, put } = start()
  host.room.freeBytes = 10_000
  const outcomes = await Promise.all(Array.from({ length: 50 }, (_, at) => put(`${at}`, 1000)))
  assert.equal(outcomes, [...Array(7).fill('done'), ...Array(43).fill('InsufficientStorage')])
})

test("no limit refuses an app's state, but each refuses its R2 objects", async () => {
  for (const [room, settings, code] of [
    [{ freeBytes: 0 }, {}, 'InsufficientStorage'],
    [{ isCramped: true }, {}, 'InsufficientStorage'],
    [{}, { quotaBytes: 0 }, 'QuotaExceeded'],
  ] as const) {
    const { host, put } = start(settings, 'fn-app')
    Object.assign(host.room, room)
    assert.equal(
      [await put('v1/do/a', 1), await put('v1/do/b', 20_000), await put('v1/services/r2/a', 1)],
      ['done', 'done', code],
    )
  }
})

test('a small object goes into a chunk while a minority has no room for a larger state', async () => {
  const { host, put } = start()
  host.cluster = {
    ...host.cluster,
    members: [1, 2, 3].map((memberId) => ({ memberId, isReachable: true, isVoter: true })),
  }
  host.ask = async () => new Uint8Array(0)
  host.change({ type: 'describeMembers', members: [2], fields: { isCramped: true } })
  assert.equal([await put('a', 1), host.catalog.summary('bucket', 'a')?.isInline], ['done', false])
  host.change({ type: 'describeMembers', members: [3], fields: { isCramped: true } })
  assert.is(await put('b', 1), 'InsufficientStorage')
})

test('a lookup begins again if its blob was reported as unread meanwhile', async () => {
  const { host, store, put } = start()
  await put('a', 20_000)
  const blobs = host.catalog.object('bucket', 'a')?.extents.map(({ blob }) => blob) ?? []
  // The leader knows of an overwrite, which this node applies only when it catches up again.
  const steps = [() => store.copies.pinnedOn(1, blobs), () => put('a', 1)]
  host.catchUp = async () => void (await steps.shift()?.())
  assert.is(
    (await gather((await store.open(ROOT, { bucket: 'bucket', key: 'a' })).read())).length,
    1,
  )
})

test.run()
