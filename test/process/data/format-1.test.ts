// timeout: 400 s
// long
/**
 * The data directories and the snapshot file that 0.1.0 wrote (test/fixtures/v1/released) open
 * whole. This needs no git history, and holds at any date.
 *
 * `data` has a function and the keys under `before/` in a snapshot, and those under `after/` in its
 * log. `backup` is the file of that snapshot. `bank` ran bank-machine.js, with three commands
 * before its snapshot and three after it, and `file-store` ran examples/files. Each folder in
 * `misread` is the data root of a node that took stray text for a part of its topic.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { contentsOf } from '../../fixtures/v2/contents.ts'
import {
  CLI,
  cleanUp,
  eventually,
  get,
  http,
  OPEN_ACCESS,
  ROOT,
  Running,
  statusOf,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { StoreMachine } from '../machines/file-store.ts'
import { started } from './fixture-node.ts'
import { clientOf, nodeOf, outputOf } from './versions.ts'

const FIXTURE = join(ROOT, 'test/fixtures/v1/released')
const expected = JSON.parse(readFileSync(join(FIXTURE, 'expected.json'), 'utf8'))

function unpacked(name = ''): string {
  const folder = temporaryDirectory()
  unpackFixture(join(FIXTURE, name), folder)
  return folder
}

test.after.each(cleanUp)

async function checkServed(data: string, keys: readonly string[]) {
  const app = await started(data)
  const db = await clientOf('present', [app.node])
  try {
    const { keys: all } = await contentsOf(db)
    assert.equal(
      all.filter((line) => /^(before|after)\//.test(line)),
      keys,
    )
    assert.equal(await db.once('before', () => 'ran again'), { ran: 'before' })
  } finally {
    db.close()
  }
  // The app reads a key outside its prefix. Its host creates the user that needs the grant.
  const grant = ['user', 'grant', 'fn_hello', '--read', 'before/']
  await eventually('the grant', async () => (await app.attempt(grant)).code === 0)
  const answer = ['second', 'good morning', 'sesame', 'café € and more']
  assert.equal(await app.until('', undefined, 'hello'), answer)
  await eventually(
    'the level',
    async () => (await app.node.status()).featureLevel === FEATURE_LEVEL,
  )
  return app
}

test('a data directory serves its keys and its function, and keeps its topic and tokens', async () => {
  const app = await checkServed(unpacked('data'), expected.inDirectory)
  const { clusterId, stateHashes } = await app.node.status()
  assert.is(clusterId, expected.clusterId)
  assert.equal(
    stateHashes.find(({ index }) => index === expected.stateHash.index),
    expected.stateHash,
  )
  assert.is((await app.raft('token')).trim(), expected.token)
  for (const at of ['before', 'after']) {
    const repeated = { method: 'PATCH', body: '1', headers: { 'idempotency-key': at } }
    const { text } = await http(await app.node.url(), `/v1/kv/${at}/keyed`, repeated)
    assert.is(JSON.parse(text).value, 1)
  }
  await app.raft('functions', 'rollback', 'hello')
  await app.until('', ([version]) => version === 'first', 'hello')
})

test('that directory is recovered', async () => {
  const data = unpacked('data')
  const confirm = ['--confirm', expected.clusterId.slice(0, 8)]
  await outputOf('present', ['recover', '--data', data, ...confirm])
  await checkServed(data, expected.inDirectory)
})

test('the snapshot file is restored', async () => {
  const data = temporaryDirectory()
  const file = join(unpacked(), 'backup')
  await outputOf('present', ['snapshot', 'restore', file, '--data', data, '--topic', 'demo'])
  await checkServed(data, expected.inBackup)
})

test('a defined machine has its state', async () => {
  const args = ['--no-lan', '--machine', join(ROOT, 'test/fixtures/bank-machine.js')]
  const node = nodeOf('present', { data: unpacked('bank'), topic: 'demo', args })
  await node.ready()
  const db = await clientOf('present', [node])
  try {
    assert.is(JSON.stringify(await db.ask('all')), JSON.stringify(expected.bank))
    assert.is(await db.call('book', [2]), 3)
  } finally {
    db.close()
  }
})

test('the file store of the examples has its files, and takes a conditional write', async () => {
  const place = temporaryDirectory()
  unpackFixture(join(FIXTURE, 'file-store'), join(place, 'n1'))
  const machine = new StoreMachine({ place, name: 'n1', expect: 1, flags: ['--copies', '1'] })
  for (let at = 0; at < 3; at++)
    assert.equal(await machine.get(`old/é ${at}`), Buffer.alloc(1250 * at, `file ${at} `))
  assert.is((await machine.ask('GET', '/removed')).status, 404)
  assert.is((await machine.ask('PUT', '/once', { 'if-none-match': '*' }, 'once')).status, 201)
})

const BY_FILE = ['--topic-file', 'topic.txt']

for (const [name, args] of Object.entries({
  quoted: BY_FILE,
  'first-letter-lost': [...BY_FILE, '--data', 'd'],
  'file-name': ['topic.txt'],
  'utf-16': BY_FILE,
}))
  test(`a cluster with a misread topic starts with its command line, and warns: ${name}`, async () => {
    const cwd = unpacked(`misread/${name}`)
    const node = new Running({
      command: [process.execPath, CLI, 'join', ...args, '--no-lan', '--listen', '127.0.0.1:0'],
      env: { RAFT_P2P_DATA_ROOT: cwd, ...OPEN_ACCESS },
      cwd,
    })
    const url = `${(await node.waitForEvent('node.listening')).url}`.replace(/^ws/, 'http')
    assert.is((await node.waitForEvent('topic.misread')).level, 'warn')
    assert.is(await get(url, 'k'), 'kept')
    assert.is((await statusOf(url)).clusterId, expected.misread.clusterIds[name])
  })

test.run()
