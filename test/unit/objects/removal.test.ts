/**
 * A removal relies on a member's copies only when that member has compared its disk with the
 * catalog. The clock is fake.
 */
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { removeSafely } from '../../../objects/upkeep/removal.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import { FakeHost } from './fake-host.ts'

const DATA = new Uint8Array(100).fill(7)

/** The catalog lists one chunk on n1, which has just started, and on n2, which is down. */
function start({ hasFile }: { hasFile: boolean }) {
  const host = new FakeHost()
  const store = host.randomId()
  const id = host.randomId()
  const members = [1, 2, 3].map((memberId) => ({ memberId, isReachable: memberId !== 2 }))
  host.cluster = { ...host.cluster, self: 1, isLeader: false, members }
  host.change({ type: 'createBucket', bucket: 'bucket', store, createdMs: 0, settings: {} })
  host.change({ type: 'beginBlob', blob: id, writer: 2 })
  host.change({
    ...{ type: 'putBlob', bucket: 'bucket', key: 'a', condition: {}, attributes: { headers: [] } },
    content: { size: DATA.length, etag: '', modifiedMs: 0 },
    blob: { id, chunks: [{ crc: crc32(DATA), holders: [1, 2] }] },
  })
  const file = { store, name: chunkName(id, 0), size: DATA.length, crc: crc32(DATA) }
  if (hasFile) host.files.set(pathOf(file), DATA)
  return { host, file, store: new ObjectStore(host) }
}

/** Asks for the removal of n2, and returns `removed` or the refusal. */
async function removal(store: ObjectStore) {
  let outcome = 'no answer'
  removeSafely(store, { member: 2, isDryRun: false }, async () => 'removed')
    .catch((error) => error.message)
    .then((text) => {
      outcome = text
    })
  await (store.host as FakeHost).run(8000)
  return outcome
}

test('a member that has restarted with an empty folder does not count as a holder', async () => {
  const { store } = start({ hasFile: false })
  const outcome = removal(store)
  runUpkeep(store)
  assert.match(await outcome, /only reachable copy of 1 chunk.*Start it again.*--lose-data/)
})

test('a member counts as a holder once it has compared its files', async () => {
  const { store } = start({ hasFile: true })
  assert.match(await removal(store), /member 1 or member 3 has not confirmed its copies/)
  const outcome = removal(store)
  runUpkeep(store)
  assert.is(await outcome, 'removed')
})

test('a copy that has failed a read does not count while it is still listed', async () => {
  const { host, file, store } = start({ hasFile: true })
  runUpkeep(store)
  await host.run(1500)
  host.files.clear()
  assert.not.ok(await store.copies.verify(1, file))
  assert.match(await removal(store), 'only reachable copy')
})

test('a member that does not answer delays a removal, and does not prevent it', async () => {
  const { host, store } = start({ hasFile: true })
  host.ask = () => new Promise(() => {})
  runUpkeep(store)
  assert.is(await removal(store), 'removed')
})

test.run()
