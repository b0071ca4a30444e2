// timeout: 240 s
// long
/** What an app's bucket and port let in. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findWorkerd } from '../../../../functions/workerd/binary.ts'
import { listFiles } from '../../../../functions/workerd/files.ts'
import { cleanUp, eventually, Running } from '../../../support/process/harness.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  endpointOf,
  raw,
} from '../../../support/process/s3-cluster.ts'
import { type AppNode, projectOf, signalAll, startApps } from '../workerd/app-cluster.ts'

const BUCKET = 'fn-stateful'
const R2 = `${BUCKET}/v1/services/r2/files/`
let app: AppNode
let endpoint: string
let keys: Credentials

test.before(async () => {
  ;[app] = (await startApps([{ args: ['--s3', '127.0.0.1:0'] }])) as [AppNode]
  endpoint = await endpointOf(app.node)
  keys = await asAdmin(app.node, (admin) =>
    addUser(admin, 'tool', { write: [{ bucket: '*' }, { bucket: BUCKET }] }),
  )
  // This ACL lets anybody list the bucket.
  await raw(endpoint, keys, {
    method: 'PUT',
    path: `/${BUCKET}`,
    headers: { 'x-amz-acl': 'public-read' },
  })
  await app.deployStateful()
  for (const path of ['d1-write/a?row', 'r2-write/image-1?x', 'r2-write/invoice?x'])
    await app.until(path)
})
test.after(cleanUp)

const statusesOf = (...paths: string[]) =>
  Promise.all(paths.map(async (path) => (await raw(endpoint, null, { path: `/${path}` })).status))

test("only the R2 objects of an app's public bucket are public", async () => {
  await app.raft('bucket', 'public', BUCKET)
  const files = await asAdmin(app.node, (admin) => listFiles(admin, { bucket: BUCKET, key: '' }))
  const paths = files.map(({ key }) => `${BUCKET}/${key}`)
  assert.ok(paths.some((path) => path.includes('/v1/do/')))
  assert.equal(
    await statusesOf(...paths),
    paths.map((path) => (path.startsWith(R2) ? 200 : 403)),
  )
  assert.equal(await statusesOf(BUCKET, `${BUCKET}?prefix=v1/do/`), [403, 403])
  await app.raft('bucket', 'private', BUCKET)
})

test('an ordinary bucket may have such a name', async () => {
  await app.raft('bucket', 'create', 'fn-docs', '--public')
  await raw(endpoint, keys, { method: 'PUT', path: '/fn-docs/v1/index.html', body: 'x' })
  assert.equal(await statusesOf('fn-docs/v1/index.html'), [200])
})

test('a prefix is public until it or its bucket is made private', async () => {
  const both = () => statusesOf(`${R2}image-1`, `${R2}invoice`)
  const refusalOf = async (...args: string[]) => (await app.attempt(['bucket', ...args])).stderr
  for (const wider of [`${R2}image-`, BUCKET]) {
    await app.raft('bucket', 'public', `${R2}image-`)
    assert.equal(await both(), [200, 403])
    assert.match(await app.raft('bucket', 'list'), 'public: v1/services/r2/files/image-')
    assert.match(await refusalOf('private', `${R2}image-1`), 'make that private first')
    await app.raft('bucket', 'private', wider)
    assert.equal(await both(), [403, 403])
  }
  assert.match(await refusalOf('public', `${BUCKET}/v1/do/`), 'must begin with v1/services/r2/')
  assert.match(await refusalOf('public', `${R2}*`), 'must not end with a star')
})

test('code that an S3 key has put into the bucket does not run', async () => {
  const project = projectOf(
    'planted',
    'console.log("unsigned code runs"); export default { fetch() {} }',
  )
  const where = ['--bucket', `s3://${BUCKET}`, '--endpoint', endpoint, '--region', 'auto']
  const deploy = new Running({
    command: [`${findWorkerd()}`, 'deploy', '--experimental', project, ...where],
    env: { AWS_ACCESS_KEY_ID: keys.accessKeyId, AWS_SECRET_ACCESS_KEY: keys.secretAccessKey },
  })
  assert.is((await deploy.ended()).code, 0, deploy.tail())
  const instance = await app.until('instance')
  signalAll(app.instancePids, 'SIGKILL')
  await app.until('instance', (id) => id !== instance)
  assert.is(await app.until('d1-read/a'), 'row')
  assert.not.match(app.log, 'unsigned code runs')
})

const REFUSING = `let seen = 0
export default { fetch({ url, headers }) {
  if (url.includes('/other/')) seen++
  if (!headers.has('upgrade')) return Response.json(seen)
  return new Response(url.endsWith('?stream') ? new Blob(['log in']).stream().pipeThrough(new TransformStream()) : 'log in', { status: 401 })
} }`

for (const engine of ['workerd', 'built-in']) {
  test(`a refused upgrade ends its connection: ${engine}`, async () => {
    await app.raft('deploy', projectOf(engine, REFUSING), '--engine', engine, '--public')
    const smuggled = 'GET /fn/other/ HTTP/1.1\r\nhost: a\r\ncf-connecting-ip: 192.0.2.1\r\n\r\n'
    for (const [query, early] of [
      ['', ''],
      ['', smuggled],
      ['?stream', smuggled],
    ]) {
      const socket = connect(Number(new URL(app.url).port), '127.0.0.1').on('error', () => {})
      const key = 'sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\nsec-websocket-version: 13'
      socket.write(
        `GET /fn/${engine}/${query} HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n${key}\r\n\r\n${early}`,
      )
      const pieces: Buffer[] = []
      await once(
        socket.on('data', (piece: Buffer) => pieces.push(piece)),
        'data',
      )
      socket.write(smuggled)
      await eventually('the end', () => socket.destroyed)
      assert.is(await app.ask('', engine), 0)
      assert.match(pieces.join(''), /^HTTP\/1.1 401 .*connection: close.*log in/is)
    }
  })
}

test.run()
