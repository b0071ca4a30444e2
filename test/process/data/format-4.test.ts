// timeout: 240 s
// long
/**
 * The data directory (test/fixtures/v4) and the backups (test/fixtures/backup-1) that 0.4.0 wrote
 * open whole. This needs no git history, and holds at any date.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import {
  BACKUP_KEY,
  bodyOf,
  contentsOf,
  DOMAIN,
  FAR_CRON,
  KEPT,
  OWNER,
  SECRET,
} from '../../fixtures/v4/contents.ts'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  asAdmin,
  endpointOf,
  raw,
  sdkClient,
  startS3Node,
} from '../../support/process/s3-cluster.ts'
import { fileWith } from '../etcd/programs.ts'
import { AppNode } from '../functions/workerd/app-cluster.ts'
import { pageAt } from './domain-page.ts'
import { outputOf } from './versions.ts'

const FIXTURES = join(ROOT, 'test/fixtures')
const expected = JSON.parse(readFileSync(join(FIXTURES, 'v4/expected.json'), 'utf8'))

test.after.each(cleanUp)

async function checkUser(url: string, name: string): Promise<void> {
  const headers = { authorization: `Bearer ${expected[name].token}` }
  assert.is((await http(url, `/v1/kv/${name}/key`, { headers })).text, name)
  assert.match((await http(url, '/v1/kv/other', { headers })).text, 'permission denied')
}

/** Completes the open upload, and checks that the policy, the ACL and the quota are in force. */
async function checkBucket(endpoint: string, name: string): Promise<void> {
  await sdkClient(endpoint, OWNER).completeMultipartUpload(expected[name].upload)
  assert.is(`${(await raw(endpoint, OWNER, { path: `/${name}/open` })).body}`, 'part of open')
  for (const key of ['public/page', 'by-acl'])
    assert.is(`${(await raw(endpoint, null, { path: `/${name}/${key}` })).body}`, key)
  assert.is((await raw(endpoint, null, { path: `/${name}/open` })).status, 403)
  const beyond = { method: 'PUT', path: `/${name}/beyond`, body: Buffer.alloc(2 ** 20) }
  assert.is((await raw(endpoint, OWNER, beyond)).code, 'QuotaExceeded')
}

async function checkServed(
  data: string,
  contents: object,
  names: readonly string[],
): Promise<AppNode> {
  const address = `127.0.0.1:${await freePort()}`
  const args = ['--functions', address, '--https', '127.0.0.1:0', '--http-port', '0']
  const node = await startS3Node({ data, topic: 'demo', args })
  const app = new AppNode(node, `http://${address}`)
  const url = await node.ready()
  // A restored node has a new member id, and must find its chunks first.
  let failure = ''
  const read = () =>
    contentsOf(node, names).catch((error) => {
      failure = `${error}`
    })
  // Each of these buckets has the object `by-acl`, of which the recorded list does not tell.
  const buckets = (contents as { buckets: { name: string }[] }).buckets.map((one) =>
    names.includes(one.name) ? { ...one, hasPublicAcls: true } : one,
  )
  const expected = { ...contents, buckets }
  assert.equal(await eventually(() => `all objects: ${failure}`, read), expected)
  assert.is(await app.until('setting/SECRET'), SECRET)
  assert.is(await app.until('object-row/large?0'), 1)
  for (const name of names) {
    await checkUser(url, name)
    await checkBucket(await endpointOf(node), name)
    assert.is(await app.until(`object-read/${name}`), name)
    assert.is(await app.until(`d1-read/${name}`), name)
    assert.equal(await app.until(`r2-read/${name}`), [name, { name }])
  }
  assert.is(await pageAt(node, DOMAIN, '/public/page'), 'public/page')
  assert.match((await node.status()).alerts ?? '', /^127\.0\.0\.1:\d+$/)
  return app
}

test('a data directory has its zone, schedule and points, and undo brings back what they keep', async () => {
  const { data } = unpackFixture(join(FIXTURES, 'v4'), temporaryDirectory())
  const app = await checkServed(data, expected.inDirectory, ['before', 'after'])
  const { node } = app
  const { clusterId, backup } = await node.status()
  assert.is(clusterId, expected.clusterId)
  const { ageMs, keep, bytesPerSecond, memberId, ...schedule } = backup ?? {}
  assert.type(ageMs, 'number')
  assert.equal([keep, bytesPerSecond, memberId], ['1d:3d', 50e6, 1])
  assert.equal(schedule, { cron: FAR_CRON, target: '/tmp/raft-p2p-fixture-v4', isLate: false })
  assert.match(await app.raft('layout'), /n1 .*home .*954 MiB/)
  const { head: points } = await asAdmin(node, (admin) => askFiles(admin, 'points', {}))
  // The schedule may have added a point since the start.
  assert.equal(points.slice(0, 2), expected.points)
  assert.match(await app.raft('config', 'get', 'restore-points-share'), /\b40\b/)

  const endpoint = await endpointOf(node)
  for (const name of ['before', 'after']) {
    const at = ['--at', `${expected[name].point}`, '--yes']
    assert.is((await raw(endpoint, OWNER, { path: `/${name}/${KEPT[0]}` })).code, 'NoSuchKey')
    await app.raft('undo', 'files', `${name}/kept/`, ...at)
    for (const key of KEPT) {
      const { body, headers } = await raw(endpoint, OWNER, { path: `/${name}/${key}` })
      assert.ok(body.equals(bodyOf(`${name}/${key}`)), `${name}/${key}`)
      assert.is(headers['x-amz-meta-made'], key)
    }
  }
  await app.raft('undo', 'keys', 'before/', '--at', `${expected.before.point}`, '--yes')
  assert.is((await app.raft('get', 'before/deleted')).trim(), 'before')
  const sent = node.running.events.filter(({ event }) => /^(alert|backup)\./.test(event))
  assert.equal(sent, [])
})

for (const kind of ['encrypted', 'plain']) {
  test(`the ${kind} backup verifies, and restores files, users and the rows of the app`, async () => {
    const target = temporaryDirectory()
    const data = temporaryDirectory()
    unpackFixture(join(FIXTURES, 'backup-1', kind), target)
    const key = kind === 'plain' ? ['--no-encryption'] : ['--key-file', fileWith(BACKUP_KEY)]
    const verdict = await outputOf('present', ['backup', 'verify', target, ...key])
    assert.match(verdict, /^OK 1 backup and \d+ chunks? are whole/)
    await outputOf('present', ['backup', 'restore', target, ...key, '--data', data])
    await checkServed(data, expected.inBackup, ['before'])
  })
}

test.run()
