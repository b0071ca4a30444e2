/** What garbage collection ends, and what it leaves for a while. The clock is fake. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { commitBlob, discardBlob } from '../../../node/state/catalog/blobs.ts'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { updateStore } from '../../../node/state/catalog/rows.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { KEEPING_MS } from '../../../objects/upkeep/sweeper.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import { FakeHost } from './fake-host.ts'

test('the uploads of a member that stays out of reach end after replace-after, and no others', async () => {
  const host = new FakeHost()
  const members = [1, 2, 3].map((memberId) => ({ memberId, isReachable: memberId !== 2 }))
  host.cluster = { ...host.cluster, self: 1, isLeader: true, members }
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

test('while a member is out of reach, only the garbage that it may know waits', async () => {
  const host = new FakeHost()
  const store = host.randomId()
  host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
  const commit = () => {
    const blob = host.randomId()
    host.change({ type: 'beginBlob', blob, writer: 1 })
    const fields = { blob: { id: blob, chunks: [{ crc: 0, holders: [1] }] } }
    assert.is(commitBlob(host.catalog, fields, 1).next().value, 'done')
    return blob
  }
  const waiting = async (blobs: string[]) => {
    for (const blob of blobs) discardBlob(host.catalog, blob)
    await host.run(3000)
    return host.catalog.garbage('', 10)
  }
  const old = commit()
  const members = [1, 2].map((memberId) => ({ memberId, isReachable: memberId === 1 }))
  host.cluster = { ...host.cluster, members, epoch: 'first' }
  runUpkeep(new ObjectStore(host))
  await host.run(2000)
  const recent = commit()
  const seen = commit()
  assert.equal(await waiting([old, recent]), [old])
  // A link has come and gone between two runs of the collector.
  host.cluster = { ...host.cluster, epoch: 'second' }
  assert.equal(await waiting([seen]), [old, seen].sort())
})

test('after a take-over, the unknown chunks of an old disk stay for 7 days of running time', async () => {
  for (const end of ['time', 'operator']) {
    const host = new FakeHost()
    const store = host.randomId()
    host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
    updateStore(host.catalog, { keepsFound: true })
    host.notes.keeping = { member: 1, ms: KEEPING_MS - 1 }
    const found = pathOf({ store, name: chunkName(host.randomId(), 0) })
    host.files.set(found, Uint8Array.of(1))
    const objects = new ObjectStore(host)
    runUpkeep(objects)
    await host.run(3000)
    const size = 300_000
    const abandoned = { store, name: chunkName(host.randomId(), 0), size, crc: 0 }
    await objects.copies.own.write(abandoned, new Uint8Array(size))
    await host.run(3000)
    assert.equal([host.files.has(found), host.files.has(pathOf(abandoned))], [true, false])
    if (end === 'operator') host.change({ type: 'resumeCollection' })
    await host.run(end === 'time' ? 3_600_000 : 3000)
    assert.not(host.files.has(found), end)
  }
})

test("a member whose log is full deletes by the leader's word, unless one voter is all there is", async () => {
  for (const isVoter of [true, false]) {
    const host = new FakeHost()
    const store = host.randomId()
    host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
    const members = [1, 2].map((memberId) => {
      return { memberId, isReachable: true, isVoter: isVoter || memberId === 2 }
    })
    host.cluster = { ...host.cluster, self: 1, isLeader: false, leader: 2, members }
    host.room = { ...host.room, isLogFull: true }
    const path = pathOf({ store, name: chunkName(host.randomId(), 0) })
    host.files.set(path, Uint8Array.of(1))
    const objects = new ObjectStore(host)
    objects.copies.unknownTo = async (_, names) => names
    runUpkeep(objects)
    await host.run(3000)
    assert.is(host.files.has(path), !isVoter)
  }
})

test.run()
