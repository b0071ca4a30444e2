/**
 * The data directory and the backup that 0.2.0 wrote (test/fixtures/v2) open whole. This needs no
 * git history.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { unpackFixture } from '../../fixtures/packed.ts'
import { contentsOf } from '../../fixtures/v2/contents.ts'
import {
  cleanUp,
  http,
  QUICK_ELECTIONS,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { clientOf, nodeOf, outputOf } from './versions.ts'

const FIXTURES = join(ROOT, 'test/fixtures/v2')
const expected = JSON.parse(readFileSync(join(FIXTURES, 'expected.json'), 'utf8'))

const format = suite('format 2')
format.after.each(cleanUp)

const unpacked = () => unpackFixture(FIXTURES, temporaryDirectory())

/** Starts a node on the directory, and checks its keys and what belongs to those under `at`. */
async function checkServed(data: string, contents: object, at: string, etcdLease: number) {
  const node = nodeOf('present', { data, topic: 'demo', args: ['--no-lan', ...QUICK_ELECTIONS] })
  const url = await node.ready()
  const db = await clientOf('present', [node])
  try {
    assert.equal(await contentsOf(db), contents)
    assert.is(await db.get(`${at}/text`), 'café € and more')
    assert.is(Math.round(((await db.ttl(`${at}/expires`)) ?? 0) / 86_400_000), 365)
    assert.equal(await db.once(at, () => 'ran again'), { ran: at })
    assert.is((await db.queues({ name: at }))[0]?.holders[0]?.value, 'fixture')
  } finally {
    db.close()
  }
  const body = JSON.stringify({ ID: etcdLease, keys: true })
  const lease = await http(url, '/v3/lease/timetolive', { method: 'POST', body })
  assert.equal(JSON.parse(lease.text).keys, [btoa(`${at}/etcd`)])
  return node
}

format('a data directory, with a snapshot and a log', async () => {
  const node = await checkServed(unpacked().data, expected.inDirectory, 'after', 7002)
  const { clusterId, stateHashes } = await node.status()
  assert.is(clusterId, expected.clusterId)
  // Members of both versions compare these.
  assert.equal(stateHashes.at(-1), expected.stateHash)
  for (const at of ['before', 'after']) {
    const repeated = { method: 'PATCH', body: '1', headers: { 'idempotency-key': at } }
    const { text } = await http(await node.url(), `/v1/kv/${at}/keyed`, repeated)
    assert.is(JSON.parse(text).value, 1)
  }
})

format('a backup', async () => {
  const data = temporaryDirectory()
  await outputOf('present', ['snapshot', 'restore', unpacked().backup, '--data', data])
  await checkServed(data, expected.inBackup, 'before', 7001)
})

format.run()
