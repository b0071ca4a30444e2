/** Which feature level a client's snapshot has, and when a node refuses one. */
import { buffer } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pointSource } from '../../../backup/undo/sources.ts'
import type { Client } from '../../../client/client.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { connect } from '../../../client/node.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { AppliedState } from '../../../node/state/applied-state.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import {
  SnapshotReading,
  snapshotVersion,
} from '../../../node/storage/snapshots/snapshot-format.ts'
import { decodeIndex, framed } from '../../../objects/segments/segment-index.ts'
import { LIMITS } from '../../../options/config.ts'
import { createNode } from '../../../server/node.ts'
import { Counter } from '../../support/counter.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const ends: (() => unknown)[] = []
test.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

async function start(machine?: () => StateMachine): Promise<Client> {
  const topic = 'the levels of snapshots'
  const data = temporaryDirectory()
  const node = await createNode(
    { topic, data, expect: 1, listen: '127.0.0.1:0', dht: 'off', lan: false, local: false },
    { log: false, ...(machine && { machine }) },
  )
  ends.push(() => node.stop())
  await node.ready()
  const client = await connect(node.url, { topic, role: 'admin', followLeader: false })
  ends.push(() => client.close())
  return client
}

/** Restores a snapshot, which also checks its state hash. */
function restored(file: Uint8Array, machine: StateMachine) {
  assert.is(snapshotVersion(file), FEATURE_LEVEL)
  const restorer = AppliedState.restorer({ machine, ...LIMITS })
  assert.is(new SnapshotReading(file.length).push(file, restorer.write), null)
  return restorer.finish()
}

/** Joins the segments that a backup gets. */
async function segmented(db: Client): Promise<Uint8Array> {
  await askFiles(db, 'openState', { readsLevel: FEATURE_LEVEL })
  const parts: Uint8Array[] = []
  for (;;) {
    const { segments } = decodeIndex((await askFiles(db, 'nextSegments', {})).body)
    if (segments.length === 0) return Buffer.concat(parts)
    for (const one of segments)
      parts.push(framed(one, (await askFiles(db, 'readSegment', { segment: one.id })).body))
  }
}

test("a backup has the cluster's level and its whole state", async () => {
  const db = await start()
  const { lease } = await db.grantLease(600_000)
  await db.keepLease(lease)
  for (let at = 0; at < 3; at++) await db.put(`${at}`, new Uint8Array(900_000), { lease })
  const whole = await buffer((await db.snapshot({ readsLevel: FEATURE_LEVEL })).chunks)
  for (const file of [whole, await segmented(db)]) {
    const { leases, counts } = restored(file, new KvMachine())
    assert.equal([leases?.hasKept, counts?.keys], [true, 3])
  }
})

test("a restore point has the cluster's level, and none of its secrets", async () => {
  const db = await start()
  await db.put('key', 'value')
  await db.admin('token.rotate', {})
  const { head: point } = await askFiles(db, 'takePoint', { reason: 'a test' })
  const record = await pointSource(db, [point], point, undefined).state.configuration()
  assert.is(record?.featureLevel, FEATURE_LEVEL)
  const { epoch, secret, earlier } = record?.access ?? {}
  assert.equal([epoch, secret, earlier], [1, '0'.repeat(64), []])
})

test('a client that reads only lower levels is refused, and a plain copy never', async () => {
  const db = await start()
  const requests = [
    (readsLevel: number) => db.snapshot({ readsLevel }),
    (readsLevel: number) => askFiles(db, 'openState', { readsLevel }),
  ]
  for (const ask of requests) {
    const refusal = await ask(FEATURE_LEVEL - 1).catch((error) => error)
    assert.is(refusal.code, 'unsupported')
    assert.match(refusal.message, `the cluster uses ${FEATURE_LEVEL}. Upgrade raft-p2p`)
    assert.match(await ask(0).then(String, String), 'at least 1, but is 0')
    await ask(FEATURE_LEVEL + 1)
  }
  restored(await buffer((await db.snapshot()).chunks), new KvMachine())
})

test('so it is with a machine that allows a single clone', async () => {
  const db = await start(() => new Counter())
  assert.is((await askFiles(db, 'openState', { readsLevel: FEATURE_LEVEL })).head, null)
  const refusal = await db.snapshot({ readsLevel: FEATURE_LEVEL - 1 }).then(String, String)
  assert.match(refusal, 'Upgrade raft-p2p')
  restored(await buffer((await db.snapshot({ readsLevel: FEATURE_LEVEL })).chunks), new Counter())
})

test.run()
