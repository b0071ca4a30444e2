/** The snapshots of workerd's databases keep their content, and write only what has changed. */
import { createHash } from 'node:crypto'
import { gunzipSync, gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Bytes } from '../../../objects/chunks/transfers.ts'
import { SnapshotUpload } from '../../../objects/databases/snapshot-pieces.ts'
import { attributesIn } from '../../../objects/s3/operations/attributes.ts'
import { gather, ObjectStore } from '../../../objects/store.ts'
import { FakeHost } from './fake-host.ts'

const PIECE = 512 * 1024
const DATABASE = createHash('shake128', { outputLength: 12 * PIECE + 100 }).digest()
const PACKED = gzipSync(DATABASE, { level: 0 })
const bucket = 'fn-shop'
const caller = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
const pathOf = (name: string) => ({ bucket, key: `v1/do/class/object/snapshot/${name}` })

async function open() {
  const host = new FakeHost()
  const store = new ObjectStore(host)
  await store.createBucket(caller, bucket, {})
  const put = (name: string, bytes: Bytes) => {
    const request = { ...pathOf(name), attributes: attributesIn(new Map()), condition: {} }
    return new SnapshotUpload(store, caller, request).put(bytes)
  }
  /**
   * Stores the content, reads it back, and returns the number of whole pieces that were written.
   */
  const cost = async (name: string, content: Buffer): Promise<number> => {
    const before = host.files.size
    await put(name, [gzipSync(content, { level: 0 })])
    const { read, close } = await store.open(caller, pathOf(name))
    assert.ok(gunzipSync(await gather(read()).finally(close)).equals(content))
    return [...host.files.values()].slice(before).filter(({ length }) => length >= PIECE).length
  }
  const remove = (name: string) =>
    host.change({ type: 'delete', bucket, objects: [{ key: pathOf(name).key, condition: {} }] })
  return { host, put, cost, remove }
}

test('a database that changes, grows or shrinks costs its new pieces, and leaves nothing behind', async () => {
  const { host, cost, remove } = await open()
  const changed = Buffer.from(DATABASE).fill(7, PIECE - 2, PIECE + 2)
  assert.is(await cost('z', DATABASE), 12)
  assert.is(await cost('y', changed), 2)
  remove('z')
  assert.is(await cost('x', Buffer.concat([changed, DATABASE.subarray(0, PIECE)])), 1)
  assert.is(await cost('w', changed.subarray(0, 3 * PIECE)), 0)
  for (const name of 'yxw') remove(name)
  assert.is(host.catalog.garbage('', 1000).length, host.catalog.chunks('', '', 1000).length)
})

test('a cut or damaged upload stores no object, and the next one resumes it', async () => {
  for (const bytes of [PACKED.subarray(0, -PIECE), Buffer.from(PACKED).fill(0, 1000, 1010)]) {
    const { host, put, cost } = await open()
    assert.instance(await put('z', [bytes]).catch((error) => error), Error)
    assert.is(host.catalog.summary(bucket, pathOf('z').key), null)
    assert.ok((await cost('y', DATABASE)) < 12)
  }
})

test('a piece whose copies are lost is written again', async () => {
  const { host, cost } = await open()
  await cost('z', DATABASE)
  const blob = `${host.catalog.object(bucket, pathOf('z').key)?.extents[3]?.blob}`
  for (const { name, version } of host.catalog.chunks(blob, '', 1))
    host.change({ type: 'setHolders', chunk: name, version, holders: [2] })
  assert.is(await cost('y', DATABASE), 1)
})

test('a piece whose file is damaged or gone, unknown to the catalog, is written again', async () => {
  const { host, cost } = await open()
  await cost('z', DATABASE)
  const [damaged = '', gone = ''] = host.files.keys()
  host.files.set(damaged, Buffer.from(host.files.get(damaged) ?? []).fill(0, 1000, 1010))
  host.files.delete(gone)
  const next = cost('y', DATABASE)
  // A read that fails waits before each further try.
  const clock = setInterval(() => void host.run(1000), 100)
  assert.ok((await next.finally(() => clearInterval(clock))) <= 2)
})

test('it fails as retriable if the previous snapshot is deleted meanwhile', async () => {
  const { put, cost, remove } = await open()
  await cost('z', DATABASE)
  function* deleting(): Generator<Buffer> {
    yield PACKED
    remove('z')
  }
  assert.is((await put('y', deleting()).catch((error) => error)).status, 503)
  assert.is(await cost('y', DATABASE), 12)
})

test.run()
