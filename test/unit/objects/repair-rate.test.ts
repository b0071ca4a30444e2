/** Repair and scrubbing keep within `--repair-rate` together, and use it. The clock is fake. */
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { blobOf, chunkName } from '../../../node/state/catalog/records.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import { FakeHost } from './fake-host.ts'

const KIB = 1024
const RATE = 1024 * KIB
/** A chunk of this size gets a file of its own, so the bytes of each write are the chunk's. */
const UNPACKED = 512 * KIB

/**
 * Starts the background work of n1, which holds `held` chunks of this size and lacks `missing`
 * ones. n2 has them all.
 */
function start({
  size = 256 * KIB,
  held = 0,
  missing = 0,
  scrubIntervalMs = 2 ** 40,
  wallMs = 0,
  notes = { scrubbed: undefined } as FakeHost['notes'],
}): FakeHost {
  const host = new FakeHost()
  host.notes = notes
  host.wallClockMs = () => wallMs + host.nowMs()
  const store = host.randomId()
  const data = new Uint8Array(size).fill(7)
  host.cluster = {
    ...host.cluster,
    self: 1,
    isLeader: false,
    members: [1, 2].map((memberId) => ({ memberId, isReachable: true })),
  }
  host.limits = { ...host.limits, repairBytesPerSecond: RATE, scrubIntervalMs }
  host.ask = async () => data
  host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
  for (let at = 0; at < held + missing; at++) {
    const id = host.randomId()
    if (at < held) host.files.set(pathOf({ store, name: chunkName(id, 0) }), data)
    host.change({ type: 'beginBlob', blob: id, writer: 2 })
    host.change({
      ...{ type: 'putBlob', bucket: 'bucket', key: id, condition: {}, attributes: { headers: [] } },
      content: { size, etag: '', modifiedMs: 0 },
      blob: { id, chunks: [{ crc: crc32(data), holders: at < held ? [1, 2] : [2] }] },
    })
  }
  runUpkeep(new ObjectStore(host))
  return host
}

/** Returns the most bytes that were read and written within one second. */
function peakOf({ accesses }: FakeHost): number {
  const from = (startMs: number): number =>
    accesses
      .filter(({ atMs }) => atMs >= startMs && atMs < startMs + 1000)
      .reduce((sum, { bytes }) => sum + bytes, 0)
  return Math.max(...accesses.map(({ atMs }) => from(atMs)))
}

function repaired({ catalog }: FakeHost): number {
  return catalog.holderSets().find(({ holders }) => holders.includes(1))?.count ?? 0
}

test('10 MiB of missing copies take ten seconds at 1 MiB a second', async () => {
  const host = start({ size: UNPACKED, missing: 20 })
  await host.run(4900)
  assert.is(repaired(host), 10)
  await host.run(5000)
  assert.equal([repaired(host), host.files.size, peakOf(host), host.warnings], [20, 20, RATE, []])
})

test('a tiny chunk counts as 64 KiB', async () => {
  const host = start({ size: 1, missing: 40 })
  await host.run(990)
  assert.is(repaired(host), 16)
})

test('an idle time earns no burst', async () => {
  const host = start({ size: UNPACKED, held: 10, scrubIntervalMs: 60_000 })
  await host.run(30_000)
  host.files.clear()
  await host.run(60_000)
  assert.equal([host.files.size, peakOf(host)], [10, RATE])
})

test('scrubbing reads each copy in one burst, and nothing between two bursts', async () => {
  const host = start({ held: 20, scrubIntervalMs: 40_000 })
  const counts = []
  for (const ms of [39_000, 7000, 33_000, 8000])
    counts.push(await host.run(ms).then(() => host.accesses.length))
  assert.equal([counts, peakOf(host)], [[0, 20, 20, 40], RATE])
})

test('a restart continues a burst of scrubbing, and does not postpone the next', async () => {
  const first = start({ held: 100, scrubIntervalMs: 100_000 })
  await first.run(121_000)
  const again = { held: 100, scrubIntervalMs: 100_000, notes: { ...first.notes } }
  const second = start({ ...again, wallMs: 121_000 })
  await second.run(30_000)
  assert.is(second.accesses.length, 19)
  const third = start({ ...again, wallMs: 199_000 })
  await third.run(30_000)
  assert.is(third.accesses.length, 100)
})

test('a clock that was years ahead does not end scrubbing', async () => {
  const host = start({
    held: 4,
    scrubIntervalMs: 100_000,
    notes: { scrubbed: { startedMs: 1e11, after: null } },
  })
  await host.run(5000)
  assert.is(host.accesses.length, 4)
})

test('an idle node lists no folder, and a new or deleted chunk costs only its own file', async () => {
  const host = start({ held: 50 })
  await host.run(3000)
  host.disk.list = () => assert.unreachable('a folder is listed') as never
  await host.run(600_000)
  assert.is(host.accesses.length, 0)
  const [lost, deleted] = host.catalog.chunks('', '', 2).map(({ name }) => name) as [string, string]
  host.files.delete(pathOf({ store: `${host.catalog.store?.id}`, name: lost }))
  host.change({ type: 'setHolders', chunk: lost, version: 0, holders: [2] })
  host.change({
    type: 'delete',
    bucket: 'bucket',
    objects: [{ key: blobOf(deleted), condition: {} }],
  })
  host.change({ type: 'freeBlobs', blobs: [blobOf(deleted)] })
  await host.run(3000)
  assert.equal(
    [host.accesses.length, host.files.size, repaired(host), host.warnings],
    [1, 49, 49, []],
  )
})

test('scrubbing shares the rate with repair, and does not starve it', async () => {
  const host = start({ size: UNPACKED, held: 10, missing: 10, scrubIntervalMs: 1000 })
  await host.run(15_000)
  assert.ok(host.accesses.length > 25)
  assert.equal([repaired(host), peakOf(host)], [20, RATE])
})

test.run()
