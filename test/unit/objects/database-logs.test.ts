/** Merged logs of databases give the same files as the batches that they replace. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { gunzipSync, gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Replay } from '../../../functions/databases/replay.ts'
import { statementsIn, withSqlite } from '../../../functions/databases/sqlite-file.ts'
import { WORKERD_VERSION } from '../../../functions/workerd/binary.ts'
import { prefixOfStore } from '../../../functions/workerd/data-paths.ts'
import { listObjects } from '../../../node/state/catalog/listing.ts'
import { KEYS } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { putBatch } from '../../../objects/databases/batch-put.ts'
import {
  ContentReader,
  type DatabaseFile,
  databaseFileOf,
  pagesFrameOf,
  snapshotHeadOf,
  snapshotKeyOf,
} from '../../../objects/databases/format.ts'
import { BATCHES_MAX, LogMerger, YOUNG_MS } from '../../../objects/databases/log-merger.ts'
import { gather, ObjectStore } from '../../../objects/store.ts'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'
import { FakeHost } from './fake-host.ts'

const bucket = 'fn-shop'
const FOLDER = 'v1/do/class/object/'
const PAGE = 512
const PAGES = 300
const caller = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
const keyOf = (end: number) =>
  `${FOLDER}log/ze/${' abc'[end.toString(16).length]}${end.toString(16)}`
const apply = (replay: Replay, key: string, content: Buffer[]) =>
  replay.apply(databaseFileOf(key) as DatabaseFile, new ContentReader(content))

/** Writes a log of two lanes, as workerd does. */
async function open(seed: number) {
  const host = new FakeHost()
  const dice = new Dice(seed)
  const store = new ObjectStore(host)
  const merger = new LogMerger(store)
  await store.createBucket(caller, bucket, {})
  const lanes = [0, 1].map(() => Buffer.alloc(PAGES * PAGE))
  let end = 0
  const write = async (count = dice.between(1, 3)) => {
    const lane = dice.below(2)
    const first = end
    end += dice.between(1, 3)
    const pages = Array.from({ length: count }, () => {
      const number = dice.between(1, PAGES)
      const content = createHash('shake128', { outputLength: PAGE }).update(dice.hex(8)).digest()
      lanes[lane]?.set(content, (number - 1) * PAGE)
      return [number, content] as const
    })
    const bytes = gzipSync(
      pagesFrameOf(1, { type: 'pages', lane, first, last: end - 1, pageCount: PAGES, pages }),
    )
    const size = bytes.length
    const path = { bucket, key: keyOf(end) }
    const request = { ...path, attributes: { headers: [] }, condition: {} }
    await store.put(caller, request, { size, bytes: [bytes], digest: () => ({ size, etag: 'x' }) })
    return { merged: merger.stored(caller, path) }
  }
  const keys = () =>
    listObjects(host.catalog, {
      bucket,
      prefix: '',
      delimiter: '',
      after: '',
      limit: 1000,
    }).entries.map(({ key }) => key)
  /** Takes a snapshot, and returns a check of whether it and the log give the present files. */
  const snapshot = () => {
    const head = snapshotHeadOf(
      1,
      end,
      ['db', 'a-facet/db'].map((name) => ({ name, size: PAGES * PAGE })),
    )
    const key = snapshotKeyOf(FOLDER, 1, end)
    const content = Buffer.concat([head, ...lanes])
    return async () => {
      const replay = new Replay(temporaryDirectory())
      await apply(replay, key, [content])
      for (const key of keys()) {
        const { read, close } = await store.open(caller, { bucket, key })
        await apply(replay, key, [gunzipSync(await gather(read()).finally(close))])
      }
      const files = Buffer.concat(replay.lanes.map(({ path }) => readFileSync(path)))
      return { isComplete: replay.end === end, isSame: files.equals(Buffer.concat(lanes)) }
    }
  }
  const remove = (key = '') =>
    host.change({ type: 'delete', bucket, objects: [{ key, condition: {} }] })
  return { host, store, merger, dice, write, keys, snapshot, remove }
}

test.after(cleanUp)

test('a merged log is short, and continues a snapshot from any place in it', async () => {
  for (const seed of [1, 2, 3]) {
    const { host, dice, write, keys, snapshot } = await open(seed)
    const checks = []
    for (let count = 0; count < 5 * BATCHES_MAX; count++) {
      if (count % 150 === 0) checks.push(snapshot())
      await (await write(dice.below(100) === 0 ? dice.pick([50, 200]) : undefined)).merged
    }
    for (const check of checks) assert.equal(await check(), { isComplete: true, isSame: true })
    assert.ok(keys().length < 20, `${keys()}`)
    assert.is(host.catalog.counter(KEYS.usage(bucket)).count, keys().length)
    assert.equal(host.warnings, [])
  }
})

test('a young log is merged late, without a further write, and not after the next snapshot', async () => {
  for (const isOver of [false, true]) {
    const { host, merger, write, keys, snapshot } = await open(1)
    const check = snapshot()
    const noteSnapshot = () => merger.stored(caller, { bucket, key: snapshotKeyOf(FOLDER, 1, 0) })
    await noteSnapshot()
    const merges = []
    for (let count = 0; count < 5 * BATCHES_MAX; count++) merges.push((await write(1)).merged)
    if (isOver) await noteSnapshot()
    await host.run(YOUNG_MS)
    await Promise.all(merges)
    assert.ok(isOver ? keys().length === 5 * BATCHES_MAX : keys().length < 10, `${keys().length}`)
    assert.equal(await check(), { isComplete: true, isSame: true })
  }
})

test('a merge hides no gap, also if a batch is deleted meanwhile', async () => {
  for (const isLate of [false, true]) {
    const { host, write, keys, snapshot, remove } = await open(1)
    const check = snapshot()
    for (let count = 1; count < BATCHES_MAX; count++) await write()
    if (!isLate) remove(keys()[50])
    const { merged } = await write()
    if (isLate) host.beforeWrite = () => remove(keys()[50])
    await merged
    assert.equal([keys().length, (await check()).isComplete], [isLate ? BATCHES_MAX - 1 : 3, false])
  }
})

test('a batch that arrives again after a merge replaces nothing', async () => {
  const { host, store, write, keys, snapshot } = await open(1)
  const check = snapshot()
  for (let count = 1; count < BATCHES_MAX; count++) await write()
  const sent = keys().map((key) => [key, host.catalog.object(bucket, key)?.inline] as const)
  await (await write()).merged
  assert.is(keys().length, 2)
  for (const [key, bytes = Buffer.of()] of [...sent.slice(60, 61), ...sent.slice(-1)]) {
    const request = { bucket, key, attributes: { headers: [] }, condition: {} }
    const size = bytes.length
    await putBatch(store, caller, request, {
      size,
      bytes: [bytes],
      digest: () => ({ size, etag: 'x' }),
    })
  }
  assert.equal(await check(), { isComplete: true, isSame: true })
})

test('a put absorbs nothing beyond its grant', async () => {
  const { store, write, keys } = await open(1)
  await write()
  const before = keys()
  const absorbs = [{ key: `${keys()[0]}`, version: 1 }]
  const putting = store.put(
    { rights: () => ({ read: [], write: [`${bucket}/own/`] }) },
    { bucket, key: 'own/a', attributes: { headers: [] }, condition: {}, absorbs },
    { size: 0, bytes: [], digest: () => ({ size: 0, etag: 'x' }) },
  )
  assert.equal([await putting.catch(({ code }) => code), keys()], ['AccessDenied', before])
})

test('the files of the pinned workerd are read, and damage gives a RangeError', async () => {
  const fixture = new URL(`../../fixtures/workerd-buckets/${WORKERD_VERSION}.bin`, import.meta.url)
  const objects: { Key: string; base64: string }[] = JSON.parse(
    `${gunzipSync(readFileSync(fixture))}`,
  )
  const replay = new Replay(temporaryDirectory())
  const dice = new Dice(1)
  for (const { Key, base64 } of objects.reverse()) {
    const file = databaseFileOf(Key)
    if (file?.folder !== prefixOfStore({ type: 'd1', database: 'main' })) continue
    const content = gunzipSync(Buffer.from(base64, 'base64'))
    await apply(replay, Key, [content.subarray(0, 3), content.subarray(3)])
    for (let round = 0; round < 1000; round++) {
      const damaged = Buffer.from(content)
      damaged[dice.below(120)] = dice.below(256)
      const reader = new ContentReader([damaged])
      await (file.isSnapshot ? reader.lanes() : reader.frames().next()).catch((error) =>
        assert.instance(error, RangeError),
      )
    }
  }
  const sql = await withSqlite(`${replay.lanes[0]?.path}`, (one) => [...statementsIn(one)].join(''))
  assert.match(sql, "VALUES('kept','d1')")
})

test.run()
