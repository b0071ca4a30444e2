/** Deletes that share a log operation have the outcomes that they would have alone. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { GroupedDeletes } from '../../../objects/databases/grouped-deletes.ts'
import { ANONYMOUS, type Caller } from '../../../objects/host.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { BATCH_MAX } from '../../../protocol/object-names.ts'
import { FakeHost } from './fake-host.ts'

const bucket = 'fn-shop'
const owner: Caller = { rights: () => ({ read: [''], write: [''] }) }

async function open() {
  const host = new FakeHost()
  const keys = ['a', 'b', 'c']
  const store = new ObjectStore(host)
  await store.createBucket(owner, bucket, {})
  for (const key of keys)
    await store.put(
      owner,
      { bucket, key, attributes: { headers: [] }, condition: {} },
      { size: 0, bytes: [], digest: () => ({ size: 0, etag: 'x' }) },
    )
  const deletes = new GroupedDeletes(store)
  const write = host.write.bind(host)
  const log = [] as unknown[]
  host.write = (operation) => write(operation).finally(() => log.push(operation))
  const left = () => keys.filter((key) => host.catalog.summary(bucket, key) !== null)
  const remove = (key: string, { caller = owner, from = bucket, condition = {} } = {}) =>
    deletes.delete(caller, from, { key, condition }).then(
      () => (left().includes(key) ? 'answered early' : 'done'),
      (error) => error.code ?? error.message,
    )
  const outcomesOf = (...all: Promise<string>[]) => host.run(100).then(() => Promise.all(all))
  return { host, log, left, remove, outcomesOf }
}

test('a burst is one log operation, and each delete has its own outcome', async () => {
  const { log, left, remove, outcomesOf } = await open()
  assert.equal(
    await outcomesOf(remove('a'), remove('b', { condition: { match: ['y'] } }), remove('c')),
    ['done', 'PreconditionFailed', 'done'],
  )
  assert.equal([log.length, left()], [1, ['b']])
  assert.equal(await outcomesOf(remove('b')), ['done'])
})

test('a delete joins no group of another caller or bucket', async () => {
  const { left, remove, outcomesOf } = await open()
  const from = 'fn-absent'
  assert.equal(
    await outcomesOf(
      remove('a'),
      remove('b', { caller: ANONYMOUS }),
      remove('b', { from }),
      remove('c', { from }),
    ),
    ['done', 'AccessDenied', 'NoSuchBucket', 'NoSuchBucket'],
  )
  assert.equal(left(), ['b', 'c'])
})

test('a burst may exceed the limit of one change', async () => {
  const { log, remove, outcomesOf } = await open()
  const absent = Array.from({ length: BATCH_MAX }, (_, at) => remove(`${at}`))
  assert.equal([...new Set(await outcomesOf(...absent, remove('a')))], ['done'])
  assert.is(log.length, 2)
})

test('a failed write fails its whole group, and not the next', async () => {
  const { host, remove, outcomesOf } = await open()
  host.beforeWrite = () => {
    host.beforeWrite = null
    throw new Error('no leader')
  }
  assert.equal(await outcomesOf(remove('a'), remove('b')), ['no leader', 'no leader'])
  assert.equal(await outcomesOf(remove('a')), ['done'])
})

test.run()
