/** The folders of empty objects are deleted, and no write is lost to that (rule 70). */
import { gzipSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listObjects } from '../../../node/state/catalog/listing.ts'
import { messageOf } from '../../../objects/databases/capnp.ts'
import { EmptyDatabases } from '../../../objects/databases/empty-databases.ts'
import { pagesFrameOf, snapshotHeadOf, snapshotKeyOf } from '../../../objects/databases/format.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { FakeHost } from './fake-host.ts'

const bucket = 'fn-shop'
const caller = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
type Files = Record<string, Buffer | string>

const owner = (node: string, epoch = 1, from = epoch): Files => ({
  'leader.json': JSON.stringify({ node, epoch, from }),
})
const snapshot = (end: number, lanes: number, session = 1): Files => {
  const listed = Array.from({ length: lanes }, (_, at) => ({ name: `db${at}`, size: 0 }))
  return { [snapshotKeyOf('', session, end)]: gzipSync(snapshotHeadOf(session, end, listed)) }
}
const deletion = (at: number, lane = 0): Files => ({
  [`log/ze/a${at + 1}`]: gzipSync(messageOf([1, at, lane, 1, 0, 0, 0, 0], [])),
})
const write = (at: number): Files => ({
  [`log/ze/a${at + 1}`]: gzipSync(
    pagesFrameOf(1, { type: 'pages', lane: 0, first: at, last: at, pageCount: 1, pages: [] }),
  ),
})
const EMPTIED = { ...snapshot(3, 1), ...deletion(3) }

async function open() {
  const host = new FakeHost()
  host.sleep = () => new Promise((resolve) => setImmediate(resolve))
  const store = new ObjectStore(host)
  await store.createBucket(caller, bucket, {})
  const put = async (prefix: string, files: Files, by: object = {}) => {
    for (const [name, content] of Object.entries(files)) {
      const bytes = Buffer.from(content)
      const key = prefix + name
      const size = bytes.length
      await store.put(
        { ...caller, ...by },
        { bucket, key, attributes: { headers: [] }, condition: {} },
        { size, bytes: [bytes], digest: () => ({ size, etag: 'x' }) },
      )
    }
  }
  await put('v1/nodes/', { 'live.json': '{"expires_ms":1}', 'expired.json': '{"expires_ms":0}' })
  const keys = (prefix = 'v1/do/c/') =>
    listObjects(host.catalog, {
      bucket,
      prefix,
      delimiter: '',
      after: '',
      limit: 1000,
    }).entries.map(({ key }) => key.slice(prefix.length))
  const sweep = async () => {
    for (let after: string | null = ''; after !== null;)
      after = (await new EmptyDatabases(store, caller, bucket).sweep(after))?.next ?? null
  }
  /** Holds the next write back until `meanwhile` has ended. */
  const delay = (meanwhile: () => Promise<unknown>) => {
    const { write } = host
    host.write = async (operation) => {
      host.write = write
      await meanwhile()
      return host.write(operation)
    }
  }
  return { host, put, keys, sweep, delay }
}

test('only an empty object without a running owner is deleted', async () => {
  const { put, keys, sweep } = await open()
  const deleted = [
    ...['gone', 'expired', ''].map((node) => ({ ...owner(node), ...EMPTIED })),
    { ...owner('gone'), ...snapshot(4, 0) },
    { ...owner('gone'), ...snapshot(3, 2), ...deletion(3, 1), ...deletion(4) },
    { ...owner('gone', 2), ...EMPTIED },
    ...Array.from({ length: 150 }, () => owner('gone')),
  ]
  const kept = {
    running: { ...owner('live'), ...EMPTIED },
    claimed: { ...owner('live', 2, 1), ...EMPTIED },
    full: { ...owner('gone'), ...snapshot(3, 1) },
    refilled: { ...owner('gone'), ...EMPTIED, ...write(4) },
    facet: { ...owner('gone'), ...snapshot(3, 2), ...deletion(3, 1) },
    gap: { ...owner('gone'), ...snapshot(3, 1), ...deletion(5) },
    'later session': { ...owner('gone', 2), ...EMPTIED, ...snapshot(1, 1, 2) },
    'lost snapshot': { ...owner('gone', 2), ...snapshot(3, 1) },
    damaged: { ...owner('gone'), 'log/ze/a4': 'no gzip' },
    'damaged owner': { 'leader.json': '{' },
    'no owner': EMPTIED,
    foreign: { ...owner('gone'), notes: 'mine' },
  }
  for (const [name, files] of [...deleted.entries(), ...Object.entries(kept)])
    await put(`v1/do/c/${name}/`, files)
  const wanted = keys().filter((key) => !/^\d/.test(key))
  await sweep()
  assert.equal(keys(), wanted)
})

test('a folder stays whole if anything in it changes before the delete', async () => {
  for (const change of [owner('live', 2, 1), write(4), deletion(3)]) {
    const { put, keys, sweep, delay } = await open()
    const files = { ...owner('gone'), ...EMPTIED }
    await put('v1/do/c/a/', files)
    delay(() => put('v1/do/c/a/', change))
    await sweep()
    assert.equal(keys('v1/do/c/a/'), Object.keys({ ...files, ...change }).sort())
  }
})

test("an old owner's late write gets into no deleted folder, nor into its successor", async () => {
  for (const successor of [{}, owner('live')]) {
    const { put, keys, sweep, delay } = await open()
    await put('v1/do/c/a/', { ...owner('expired'), ...EMPTIED })
    let hasGone = false
    delay(async () => {
      hasGone = true
      await sweep()
      await put('v1/do/c/a/', successor)
    })
    await put('v1/do/c/a/', write(4), { hasGivenUp: () => hasGone }).catch(() => {})
    assert.equal(keys('v1/do/c/a/'), Object.keys(successor))
  }
})

test.run()
