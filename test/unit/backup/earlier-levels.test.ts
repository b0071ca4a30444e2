/** Which feature level a client's snapshot has, and when a node refuses one. */
import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { holdPoint } from '../../../client/admin/cluster-calls.ts'
import type { Client } from '../../../client/client.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { connect } from '../../../client/node.ts'
import { defineMachine } from '../../../node/machines/define-machine.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { AppliedState } from '../../../node/state/applied-state.ts'
import { recordAtLevel } from '../../../node/state/earlier-levels.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import {
  SnapshotReading,
  snapshotVersion,
} from '../../../node/storage/snapshots/snapshot-format.ts'
import { decodeIndex } from '../../../objects/segments/segment-index.ts'
import { LIMITS } from '../../../options/config.ts'
import { createNode } from '../../../server/node.ts'
import { Counter } from '../../support/counter.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const HOLD = 'a'.repeat(24)
const ends: (() => unknown)[] = []
test.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

async function start(machine?: () => StateMachine): Promise<() => Promise<Client>> {
  const topic = 'the levels of snapshots'
  const data = temporaryDirectory()
  const node = await createNode(
    { topic, data, expect: 1, listen: '127.0.0.1:0', dht: 'off', lan: false, local: false },
    { log: false, ...(machine && { machine }) },
  )
  ends.push(() => node.stop())
  await node.ready()
  return async () => {
    const client = await connect(node.url, { topic, role: 'admin', followLeader: false })
    ends.push(() => client.close())
    return client
  }
}

/** Restores a snapshot of this level, which also checks its state hash. */
async function restored(db: Client, readsLevel: number, machine: StateMachine = new KvMachine()) {
  const { chunks, checksum } = await db.snapshot({ readsLevel })
  const file = new Uint8Array(await buffer(chunks))
  assert.is(createHash('sha256').update(file).digest('hex'), checksum)
  assert.is(snapshotVersion(file), readsLevel)
  assert.ok(Buffer.from(file).includes(`"keys":0,"featureLevel":${readsLevel}}`))
  const restorer = AppliedState.restorer({ machine, ...LIMITS })
  assert.is(new SnapshotReading(file.length).push(file, restorer.write), null)
  return restorer.finish()
}

/** Asks as the releases do, without a level. */
async function unstatedLevel(db: Client) {
  // These chunks come from whichever snapshot the connection has opened last.
  const { chunks } = await db.snapshot()
  await db.admin('snapshot.open', {})
  return snapshotVersion((await chunks[Symbol.asyncIterator]().next()).value)
}

test('each level since the first with backups is served, and the node keeps its state', async () => {
  const db = await (await start())()
  const { lease } = await db.grantLease(600_000)
  await db.keepLease(lease)
  for (let at = 0; at < 3; at++) await db.put(`${at}`, new Uint8Array(900_000), { lease })
  for (let readsLevel = 4; readsLevel <= FEATURE_LEVEL; readsLevel++) {
    const { leases, counts } = await restored(db, readsLevel)
    assert.equal([leases?.hasKept, counts?.keys], [readsLevel > 4, 3])
    await askFiles(db, 'openState', { readsLevel })
    const [first] = decodeIndex((await askFiles(db, 'nextSegments', {})).body).segments
    const { body } = await askFiles(db, 'readSegment', { segment: `${first?.id}` })
    assert.is(snapshotVersion(body), readsLevel)
  }
  assert.match(await db.snapshot({ readsLevel: 3 }).then(String, String), 'Upgrade raft-p2p')
  assert.match(await db.snapshot({ readsLevel: 0 }).then(String, String), 'at least 1, but is 0')
})

test('the runs of 0.4.0 and 0.5.0 are recognised, and a plain copy is never refused', async () => {
  const open = await start()
  const run = await open()
  const other = await open()
  assert.is(await unstatedLevel(other), FEATURE_LEVEL)
  await holdPoint(run, HOLD, 'begin')
  assert.is(await unstatedLevel(run), 4)
  assert.is(await unstatedLevel(other), 4, 'it may be that run, after a lost connection')
  assert.is(snapshotVersion(await buffer((await other.snapshot()).chunks)), FEATURE_LEVEL)
  await other.admin('users.add', { name: 'laptop', roaming: true })
  assert.match(await unstatedLevel(run).then(String, String), 'roaming token of the user laptop')
  assert.is(await unstatedLevel(other), 5)
  await run.status()
  assert.is(await unstatedLevel(run), 5)
})

test('a custom machine is converted, also one that allows a single clone', async () => {
  const defined = defineMachine({ name: 'long', initial: { text: 'x'.repeat(6e5) }, commands: {} })
  for (const machine of [defined, () => new Counter()]) {
    const db = await (await start(machine))()
    const lowered = await restored(db, 4, machine())
    const own = await restored(db, FEATURE_LEVEL, machine())
    assert.is(lowered.hash(), own.hash())
    assert.is(await unstatedLevel(db), 4)
  }
})

test('level 4 holds a domain, but no wildcard and no DNS challenge', () => {
  const lower = (host: string, more = {}) => {
    const notes = { [`domain ${host}`]: JSON.stringify({ kind: 's3', to: '', ...more }) }
    return recordAtLevel({ featureLevel: 5, access: { notes } } as never, 4).featureLevel
  }
  assert.is(lower('a.test'), 4)
  assert.throws(() => lower('*.a.test'), /wildcard domain/)
  assert.throws(() => lower('a.test', { challenge: 'dns' }), /DNS challenge of the domain a.test/)
})

test('level 4 has no noted limit, because 0.4.0 lets the state outgrow it', () => {
  const notes = { 'state limit': '{"roomBytes":1,"bytesMax":1}', webhook: '{}' }
  const { access } = recordAtLevel({ featureLevel: 5, access: { notes } } as never, 4)
  assert.equal(access?.notes, { webhook: '{}' })
})

test.run()
