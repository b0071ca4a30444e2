/** The expiry of objects and of abandoned uploads, by a fake wall clock. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listObjects, listUploads } from '../../../node/state/catalog/listing.ts'
import type { LifecycleRule, Pair } from '../../../node/state/catalog/records.ts'
import { DAY_MS, Expiry } from '../../../objects/upkeep/expiry.ts'
import { FakeHost } from './fake-host.ts'

const HOUR_MS = 3_600_000
const NOON_MS = 100 * DAY_MS + 12 * HOUR_MS
const bucket = 'bucket'
const EVERYTHING = { bucket, prefix: '', delimiter: '', after: '', limit: 1000 }

/** One bucket, whose wall clock begins at noon of day 100. */
class Lab {
  readonly host = new FakeHost()
  readonly #expiry = new Expiry(this.host)

  constructor(...rules: Partial<LifecycleRule>[]) {
    this.host.wallMs = NOON_MS
    this.host.change({
      type: 'createBucket',
      bucket,
      store: this.host.randomId(),
      createdMs: 0,
      settings: {},
    })
    this.setRules(...rules)
  }

  setRules(...given: Partial<LifecycleRule>[]): void {
    const rules = given.map((rule) => ({ prefix: '', tags: [], ...rule }))
    this.host.change({
      type: 'configureBucket',
      bucket,
      settings: { lifecycle: { rules, xml: '' } },
    })
  }

  put(key: string, size = 1, tags: Pair[] = []): void {
    const content = { size, etag: '', modifiedMs: this.host.wallMs }
    this.host.change(
      {
        type: 'putInline',
        bucket,
        key,
        content,
        condition: {},
        attributes: { headers: [], tags },
        shareBytes: 2 ** 20,
      },
      new Uint8Array(size),
    )
  }

  /** Returns a function that uploads part 1, and returns its blob. */
  beginUpload(key: string): () => string {
    const { host } = this
    const path = { bucket, key, upload: host.randomId() }
    const summary = { createdMs: host.wallMs, activeMs: host.wallMs }
    host.change({ type: 'createUpload', ...path, summary, attributes: { headers: [] } })
    return () => {
      const blob = { id: host.randomId(), chunks: [{ crc: 0, holders: [1] }] }
      host.change({ type: 'beginBlob', blob: blob.id, writer: 1 })
      host.change({
        type: 'putPart',
        ...path,
        number: 1,
        blob,
        content: { size: 1, etag: '', modifiedMs: host.wallMs },
      })
      return blob.id
    }
  }

  /**
   * Runs the job at this wall-clock time, lets `passingMs` pass, and returns the keys of the
   * objects and uploads that are left.
   */
  async leftAt(wallMs: number, passingMs = 2 * HOUR_MS): Promise<string[]> {
    const { catalog } = this.host
    this.host.wallMs = wallMs
    await Promise.all([this.#expiry.run(), this.host.run(passingMs)])
    return [listObjects(catalog, EVERYTHING), listUploads(catalog, EVERYTHING)].flatMap(
      ({ entries }) => entries.map(({ key }) => key),
    )
  }
}

test('an object expires at the first midnight UTC after its days', async () => {
  const lab = new Lab({ days: 2 })
  lab.put('old')
  lab.host.wallMs += DAY_MS
  lab.put('young')
  assert.equal(await lab.leftAt(103 * DAY_MS - 1), ['old', 'young'])
  assert.equal(await lab.leftAt(103 * DAY_MS), ['young'])
  assert.equal(await lab.leftAt(104 * DAY_MS), [])
})

test('a rule with a date expires its objects from that date on, over many pages', async () => {
  const lab = new Lab({ dateMs: 101 * DAY_MS })
  for (let at = 0; at < 450; at++) lab.put(`k${at}`)
  assert.is((await lab.leftAt(101 * DAY_MS - 1)).length, 450)
  assert.equal(await lab.leftAt(101 * DAY_MS), [])
})

test('a rule takes only objects with its prefix, all its tags, and a size strictly within its bounds', async () => {
  const tags: Pair[] = [
    ['a', '1'],
    ['b', '2'],
  ]
  const lab = new Lab(
    { days: 1, prefix: 'logs/', tags, largerThan: 2, smallerThan: 4 },
    { uploadDays: 1 },
  )
  lab.put('logs/expired', 3, [...tags, ['c', '3']])
  lab.put('logs/large', 4, tags)
  lab.put('logs/one-tag', 3, tags.slice(1))
  lab.put('logs/other-value', 3, [
    ['a', '1'],
    ['b', '3'],
  ])
  lab.put('logs/small', 2, tags)
  lab.put('other', 3, tags)
  assert.equal(await lab.leftAt(1000 * DAY_MS), [
    'logs/large',
    'logs/one-tag',
    'logs/other-value',
    'logs/small',
    'other',
  ])
})

test('an object that is replaced while its expiry is under way stays', async () => {
  const lab = new Lab({ days: 1 })
  lab.put('expired')
  lab.put('replaced')
  lab.host.beforeWrite = () => lab.put('replaced')
  assert.equal(await lab.leftAt(200 * DAY_MS), ['replaced'])
})

test('a rule that is withdrawn during a sweep stops after the current page', async () => {
  const lab = new Lab({ days: 1 })
  for (let at = 0; at < 450; at++) lab.put(`k${at}`)
  lab.host.beforeWrite = () => lab.setRules()
  assert.is((await lab.leftAt(200 * DAY_MS)).length, 250)
})

test('only the leader sweeps: once an hour, and at once after a change of the rules', async () => {
  const lab = new Lab({ days: 1, prefix: 'a' })
  lab.put('a')
  lab.put('b')
  lab.host.cluster = { ...lab.host.cluster, isLeader: false }
  assert.equal(await lab.leftAt(200 * DAY_MS), ['a', 'b'])
  lab.host.cluster = { ...lab.host.cluster, isLeader: true }
  assert.equal(await lab.leftAt(200 * DAY_MS, HOUR_MS - 1000), ['b'])
  lab.put('a')
  assert.equal(await lab.leftAt(300 * DAY_MS, 2000), ['a', 'b'])
  assert.equal(await lab.leftAt(300 * DAY_MS, 1000), ['b'])
  lab.setRules({ days: 1 })
  assert.equal(await lab.leftAt(300 * DAY_MS), [])
})

test('without a rule, an upload expires seven days after its last part, which becomes garbage', async () => {
  const lab = new Lab()
  lab.beginUpload('idle')
  const putPart = lab.beginUpload('active')
  lab.host.wallMs += DAY_MS
  const blob = putPart()
  assert.equal(await lab.leftAt(NOON_MS + 7 * DAY_MS - 1), ['active', 'idle'])
  assert.equal(await lab.leftAt(NOON_MS + 7 * DAY_MS), ['active'])
  assert.equal(lab.host.catalog.garbage('', 10), [])
  assert.equal(await lab.leftAt(NOON_MS + 8 * DAY_MS), [])
  assert.equal(lab.host.catalog.garbage('', 10), [blob])
})

test('the shortest rule that covers an upload replaces the seven days', async () => {
  const lab = new Lab({ prefix: 'a', uploadDays: 30 }, { prefix: 'ab', uploadDays: 1 })
  for (const key of ['a', 'ab', 'b']) lab.beginUpload(key)
  assert.equal(await lab.leftAt(102 * DAY_MS - 1), ['a', 'ab', 'b'])
  assert.equal(await lab.leftAt(102 * DAY_MS), ['a', 'b'])
  assert.equal(await lab.leftAt(131 * DAY_MS - 1), ['a'])
  assert.equal(await lab.leftAt(131 * DAY_MS), [])
})

test('an upload that gets a part while its expiry is under way stays', async () => {
  const lab = new Lab()
  lab.host.beforeWrite = lab.beginUpload('active')
  lab.beginUpload('idle')
  assert.equal(await lab.leftAt(200 * DAY_MS), ['active'])
})

test("a rule for all keys leaves an app's databases and assets alone", async () => {
  const host = new FakeHost()
  const lifecycle = { rules: [{ prefix: '', tags: [], dateMs: 0 }], xml: '' }
  const buckets = {
    'fn-shop': { kept: ['v1/do/a/1', 'v1/other'], expired: ['v1/services/r2/a'] },
    'fn.assets': { kept: [`site/${'a'.repeat(64)}`], expired: ['notes'] },
    'fn-docs': { kept: [], expired: ['notes'] },
  }
  for (const [bucket, { kept, expired }] of Object.entries(buckets)) {
    const store = host.randomId()
    host.change({ type: 'createBucket', bucket, store, createdMs: 0, settings: { lifecycle } })
    const rest = { condition: {}, attributes: { headers: [], tags: [] }, shareBytes: 2 ** 20 }
    const content = { size: 0, etag: '', modifiedMs: 0 }
    for (const key of [...kept, ...expired])
      host.change({ type: 'putInline', bucket, key, content, ...rest }, new Uint8Array(0))
  }
  await Promise.all([new Expiry(host).run(), host.run(1000)])
  for (const [bucket, { kept }] of Object.entries(buckets))
    assert.equal(
      listObjects(host.catalog, { ...EVERYTHING, bucket }).entries.map(({ key }) => key),
      kept,
    )
})

test.run()
