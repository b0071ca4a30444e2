// timeout: 240 s
// long
/**
 * The data directory and the backup that 0.3.0 wrote (test/fixtures/v3) open whole. This needs no
 * git history.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { unpackFixture } from '../../fixtures/packed.ts'
import { contentsOf, FIRST_PART, LARGE, SECRET } from '../../fixtures/v3/contents.ts'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  type NodeProcess,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { endpointOf, raw, sdkClient, startS3Node } from '../../support/process/s3-cluster.ts'
import { AppNode } from '../functions/workerd/app-cluster.ts'
import { outputOf } from './versions.ts'

const FIXTURES = join(ROOT, 'test/fixtures/v3')
const expected = JSON.parse(readFileSync(join(FIXTURES, 'expected.json'), 'utf8'))

test.after.each(cleanUp)

async function checkUsers(url: string, name: string): Promise<void> {
  const { token, revoked } = expected[name]
  const get = (key: string, as: string) =>
    http(url, `/v1/kv/${key}`, { headers: { authorization: `Bearer ${as}` } })
  assert.is((await get(`${name}/key`, token)).text, name)
  assert.match((await get('other', token)).text, 'permission denied')
  assert.is((await get(`${name}/key`, revoked)).status, 401)
  const body = JSON.stringify({ name: `${name}-etcd`, password: SECRET })
  const { status, text } = await http(url, '/v3/auth/authenticate', { method: 'POST', body })
  assert.is(status, 200, text)
}

/** Completes the open upload, and reads without credentials, as the bucket's settings allow. */
async function checkBucket(endpoint: string, name: string): Promise<void> {
  const s3 = sdkClient(endpoint, expected.keys)
  const { MultipartUpload, ...upload } = expected[name].upload
  const { ETag } = await s3.uploadPart({ ...upload, PartNumber: 2, Body: 'last' })
  const Parts = [...MultipartUpload.Parts, { PartNumber: 2, ETag }]
  await s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts } })
  const get = (path: string) => raw(endpoint, null, { path: `/${name}${path}` })
  const { body, headers } = await get('/open')
  assert.ok(body.equals(Buffer.concat([FIRST_PART, Buffer.from('last')])))
  assert.is(headers['x-amz-meta-made'], name)
  assert.ok((await get('/copy')).body.equals(LARGE))
  assert.match(`${(await get('?list-type=2')).body}`, '<Key>open</Key>')
}

async function checkServed(
  data: string,
  contents: object,
  names: readonly string[],
): Promise<NodeProcess> {
  const address = `127.0.0.1:${await freePort()}`
  const node = await startS3Node({ data, topic: 'demo', args: ['--functions', address] })
  const app = new AppNode(node, `http://${address}`)
  const url = await node.ready()
  // A restored node has a new member id, and must find its chunks first.
  let failure = ''
  const read = () =>
    contentsOf(node, expected.keys, names).catch((error) => {
      failure = `${error}`
    })
  assert.equal(await eventually(() => `all objects: ${failure}`, read), contents)
  assert.is(await app.until('secret'), SECRET)
  for (const name of names) {
    await checkUsers(url, name)
    await checkBucket(await endpointOf(node), name)
    assert.equal(await app.until(`${name}?new`), ['kept', 'new'])
  }
  return node
}

test('a data directory, with a snapshot, a log and chunks', async () => {
  const { data } = unpackFixture(FIXTURES, temporaryDirectory())
  const node = await checkServed(data, expected.inDirectory, ['before', 'after'])
  assert.is((await node.status()).clusterId, expected.clusterId)
})

test('an upgraded cluster is offered restore points, and its backup holds everything', async () => {
  const { data } = unpackFixture(FIXTURES, temporaryDirectory())
  const fresh = temporaryDirectory()
  const node = await startS3Node({ data, topic: 'demo' })
  await eventually('level 4', async () => (await node.status()).points)
  assert.match(await outputOf('present', ['status', '--data', data]), 'restore-points=on')
  const target = [temporaryDirectory(), '--no-encryption']
  for (const verb of ['init', 'run'])
    await outputOf('present', ['backup', verb, ...target, '--data', data])
  await node.kill()
  await outputOf('present', ['backup', 'restore', ...target, '--data', fresh])
  await checkServed(fresh, expected.inDirectory, ['before', 'after'])
})

test('a backup, restored beside its chunks', async () => {
  const folder = temporaryDirectory()
  const { backup } = unpackFixture(FIXTURES, folder)
  const data = join(folder, 'beside-backup')
  await outputOf('present', ['snapshot', 'restore', backup, '--data', data, '--topic', 'demo'])
  await checkServed(data, expected.inBackup, ['before'])
})

test.run()
