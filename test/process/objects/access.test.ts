/**
 * Who may do what with objects. Two tables try every S3 route and every native request without a
 * grant.
 */
import { hash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { connect } from '../../../client/node.ts'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { ROUTES } from '../../../objects/s3/routes.ts'
import { FILE_ROWS } from '../../../protocol/admin/table.ts'
import { cleanUp, eventually, http, type NodeProcess } from '../../support/process/harness.ts'
import {
  addUser,
  asAdmin,
  beginRaw,
  type Credentials,
  chunkFilesOf,
  raw,
  startS3Cluster,
} from '../../support/process/s3-cluster.ts'
import { linkOf, postOf } from '../../support/s3-forms.ts'

const access = suite('access to objects')
let cluster: Awaited<ReturnType<typeof startS3Cluster>>
let node: NodeProcess
let uploadId = ''

const userWith = (name: string, grants: object) =>
  asAdmin(node, (admin) => addUser(admin, name, grants))
const administer = (operation: string, args: object) =>
  asAdmin(node, (admin) => admin.admin(operation, args)) as Promise<{ token: string }>

function send(who: Credentials | null, line: string, more = {}) {
  const [method = '', path = ''] = line.split(' ')
  return raw(cluster.endpoints[0], who, { method, path, ...more })
}

access.before(async () => {
  cluster = await startS3Cluster(1)
  node = cluster.nodes[0] as NodeProcess
  for (const path of ['/bucket', '/bucket-2']) await send(cluster.credentials, `PUT ${path}`)
  await send(cluster.credentials, 'PUT /bucket/key', { body: 'secret' })
  uploadId =
    /<UploadId>(\w+)/.exec(
      `${(await send(cluster.credentials, 'POST /bucket/key?uploads')).body}`,
    )?.[1] ?? ''
})
access.after(cleanUp)

const BODIES: Readonly<Record<string, string>> = {
  delete: '<Delete><Object><Key>key</Key></Object></Delete>',
  cors: '<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>',
  lifecycle:
    '<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>',
  acl: '<AccessControlPolicy/>',
  policy: '{"Statement":[]}',
  tagging: '<Tagging><TagSet/></Tagging>',
}

/** Returns the routes that do not refuse the caller. */
async function openTo(who: Credentials | null): Promise<string[]> {
  const open = []
  for (const route of Object.keys(ROUTES)) {
    const line = route.replace('uploadId', `$&=${uploadId}`).replace(/partNumber|list-type/, '$&=2')
    const body = route.startsWith('P') ? BODIES[route.split('?')[1] ?? ''] : undefined
    const [method = '', path = ''] = line.split(' ')
    const keys = who ?? { accessKeyId: '', secretAccessKey: '' }
    const answers =
      route === 'POST /bucket'
        ? [await send(null, line, postOf(keys, '/bucket/key', Buffer.from('form')))]
        : [
            await send(who, line, { body }),
            await send(null, `${method} ${who ? linkOf(who, method, path) : path}`, { body }),
          ]
    const verdicts = new Set(
      answers.map((one) => one.status !== 403 && !one.body.includes('AccessDenied')),
    )
    assert.is(verdicts.size, 1, `${route} treats the two signatures differently`)
    if (verdicts.has(true)) open.push(route)
  }
  assert.is(`${(await send(cluster.credentials, 'GET /bucket/key')).body}`, 'secret')
  return open
}

access('every S3 route needs a grant', async () => {
  assert.equal(await openTo(null), [])
  assert.equal(await openTo({ ...cluster.credentials, secretAccessKey: 'wrong' }), [])
  const stranger = await userWith('stranger', {
    write: ['', { bucket: 'buck' }, { bucket: 'bucket-*' }],
  })
  assert.equal(await openTo(stranger), ['GET /'])
  assert.equal(`${(await send(stranger, 'GET /')).body}`.match(/<Name>[^<]+/g), ['<Name>bucket-2'])
  // PUT only tells these two that the bucket exists.
  const reader = await userWith('reader', { read: [{ bucket: 'bucket' }] })
  assert.equal(
    await openTo(reader),
    Object.keys(ROUTES).filter((route) => /^(GET|HEAD|PUT \/bucket$)/.test(route)),
  )
  const neighbour = await userWith('a neighbour/é', { write: [{ bucket: 'bucket/é/' }] })
  assert.equal(await openTo(neighbour), [
    'GET /',
    'PUT /bucket',
    'HEAD /bucket',
    'GET /bucket?location',
    'GET /bucket?versioning',
  ])
  assert.is((await send(neighbour, 'PUT /bucket/%C3%A9/a')).status, 200)
  assert.is((await send(neighbour, 'GET /bucket?prefix=%C3%A9/')).status, 200)
  assert.is(
    (
      await send(neighbour, 'PUT /bucket/%C3%A9/a', {
        headers: { 'x-amz-copy-source': 'bucket/key' },
      })
    ).code,
    'AccessDenied',
  )
  assert.is(
    (await send(neighbour, `GET /bucket/%C3%A9/a?uploadId=${uploadId}`)).code,
    'NoSuchUpload',
  )
})

access('every native request needs a grant or a role', async () => {
  const args = {
    bucket: 'bucket',
    key: 'key',
    keys: ['key'],
    prefix: '',
    delimiter: '',
    after: '',
    isPublic: true,
    size: 0,
    mediaType: '',
    ...{ etag: '*', metadata: {} },
    md5: hash('md5', ''),
    user: 'tester',
    ...{ member: 'n1', members: [], settings: {}, reason: 'none', step: 'begin' as const },
    ...{ blob: 'a'.repeat(24), blobs: [], chunk: chunkName('a'.repeat(24), 0) },
    ...{ isDryRun: true, isMissingOnly: false, start: 0, origins: [], isAllowed: true },
    ...{ table: 1, what: 'bucket/key', kind: 'script' as const },
  }
  const answered = async ({ token }: { token: string }) => {
    const client = await connect(await node.url(), { token })
    const types = []
    const refusals = []
    for (const type of Object.keys(FILE_ROWS) as (keyof typeof FILE_ROWS)[]) {
      const error = await askFiles(client, type, args).then(
        () => null,
        (thrown) => thrown,
      )
      if (error === null) types.push(type)
      else refusals.push(`${error.code} ${error.message} (${type})`)
    }
    const { objects } = await client.status()
    client.close()
    const expected = /^unauthorised|transfer has ended|exists already/
    assert.equal(
      refusals.filter((text) => !expected.test(text)),
      [],
    )
    return [types, objects?.buckets]
  }
  // A user who may delete keys may ask for the restore point before that.
  assert.equal(await answered(await administer('users.add', { name: 'keys', write: ['bucket'] })), [
    ['buckets', 'pointBeforeDelete'],
    undefined,
  ])
  assert.equal(await answered(await administer('users.add', { name: 'all keys', write: [''] })), [
    ['buckets', 'pointBeforeDelete'],
    undefined,
  ])
  assert.equal(await answered(await administer('token', { role: 'read' })), [
    ['buckets', 'list', 'where', 'open', 'read', 'check'],
    2,
  ])
})

access(
  'a public bucket or object is only read, and never on the port of the dashboard',
  async () => {
    const setPublic = (isPublic: boolean) =>
      asAdmin(node, (admin) => askFiles(admin, 'setPublic', { bucket: 'bucket', isPublic }))
    await setPublic(true)
    assert.equal(await openTo(null), ['GET /bucket/key', 'HEAD /bucket/key'])
    assert.is((await http(await node.url(), '/bucket/key')).status, 404)
    await setPublic(false)
    await send(cluster.credentials, 'PUT /bucket/open', { headers: { 'x-amz-acl': 'public-read' } })
    assert.equal([(await send(null, 'GET /bucket/open')).status, await openTo(null)], [200, []])
  },
)

access('only a bucket with a public listing tells anybody that a key is absent', async () => {
  await send(cluster.credentials, 'PUT /listed', { headers: { 'x-amz-acl': 'public-read' } })
  await send(cluster.credentials, 'PUT /listed/key', { body: 'secret' })
  const answers = ['/listed/absent', '/listed/key', '/bucket/absent'].map((path) =>
    send(null, `GET ${path}`),
  )
  const codes = (await Promise.all(answers)).map(({ code }) => code)
  for (const path of ['/listed/key', '/listed']) await send(cluster.credentials, `DELETE ${path}`)
  assert.equal(codes, ['NoSuchKey', 'AccessDenied', 'AccessDenied'])
})

access('a presigned URL allows one request until it expires', async () => {
  const { request, response } = beginRaw(cluster.endpoints[0], cluster.credentials, {
    method: 'PUT',
    path: '/bucket/signed?x-amz-meta-a=b',
    signQuery: true,
  })
  request.end('data')
  assert.is((await response).resume().statusCode, 200)
  const { body, headers } = await send(cluster.credentials, 'GET /bucket/signed', {
    signQuery: true,
  })
  assert.equal([`${body}`, headers['x-amz-meta-a']], ['data', 'b'])
  assert.is(
    (await send(null, `PUT ${request.path.replace('signed', 'key')}`)).code,
    'SignatureDoesNotMatch',
  )
  assert.is(
    (await send(null, `PUT ${request.path}`, { headers: { 'x-amz-copy-source': 'bucket/key' } }))
      .code,
    'AccessDenied',
  )
  assert.is(
    (
      await send(cluster.credentials, 'GET /bucket/key?X-Amz-Date=20200101T000000Z', {
        signQuery: true,
      })
    ).code,
    'AccessDenied',
  )
})

access('a new token ends the key, with its upload and its download', async () => {
  const who = await userWith('leaver', { write: [{ bucket: 'bucket' }] })
  const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
  await send(who, 'PUT /bucket/large', { headers, body: Buffer.alloc(48 * 1024 * 1024) })
  const download = beginRaw(cluster.endpoints[0], who, { path: '/bucket/large' })
  download.request.end()
  await download.response
  const upload = beginRaw(cluster.endpoints[0], who, {
    method: 'PUT',
    path: '/bucket/key',
    headers,
  })
  upload.request.write(Buffer.alloc(3_000_000))
  await eventually('a chunk of the upload', () => chunkFilesOf(node).length === 25)
  await administer('users.token', { name: 'leaver' })
  upload.request.end()
  assert.is((await upload.response).resume().statusCode, 403)
  assert.instance(await buffer(await download.response).catch((error) => error), Error)
  assert.equal(await openTo(who), [])
  await eventually('the end of that chunk', () => chunkFilesOf(node).length === 24)
})

access.run()
