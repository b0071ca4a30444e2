// timeout: 400 s
// long
/** What web apps send: ACLs, policies, host style, forms and links. */
import { Agent } from 'node:http'
import { Upload } from '@aws-sdk/lib-storage'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { http, raft } from '../../support/process/harness.ts'
import { type Credentials, endpointOf, raw, sdkClient } from '../../support/process/s3-cluster.ts'
import { FORM_TYPE, formOf, linkOf, policyFields } from '../../support/s3-forms.ts'
import { fileWith } from '../etcd/programs.ts'

const cluster = await DiskCluster.of([{ env: { RAFT_P2P_S3_DOMAIN: 's3.test,photos.own.test' } }])
const endpoint = await endpointOf(cluster.n(1))
const keys = cluster.credentials as Credentials
const sdk = sdkClient(endpoint, keys)
const Bucket = 'bucket'
test.after(removeAll)

const statusesOf = (...paths: string[]) =>
  Promise.all(paths.map(async (path) => (await raw(endpoint, null, { path })).status))
const textAt = async (path: string) => `${(await cluster.send({ path })).body}`

/** Every name leads to the node. */
function sdkAt(host: string, forcePathStyle = false) {
  const httpAgent = new Agent({
    lookup: (_name, _options, done) => done(null, [{ address: '127.0.0.1', family: 4 }]),
  })
  return sdkClient(endpoint.replace('127.0.0.1', host), keys, {
    forcePathStyle,
    requestHandler: { httpAgent },
  })
}

test('an ACL is read and set, by name and as a document', async () => {
  const object = { Bucket, Key: 'video' }
  await sdk.putObject({ ...object, Body: 'v', ACL: 'public-read' })
  assert.match(await cluster.run('files ls bucket'), 'video  (public)')
  const { Owner, Grants = [] } = await sdk.getObjectAcl(object)
  assert.equal(
    Grants.map(({ Grantee, Permission }) => `${Grantee?.Type} ${Permission}`),
    ['Group READ', 'CanonicalUser FULL_CONTROL'],
  )
  await sdk.putObjectAcl({ ...object, ACL: 'private' })
  await sdk.putBucketAcl({ Bucket, ACL: 'public-read' })
  assert.equal(await statusesOf('/bucket/video', '/bucket'), [403, 200])
  assert.equal((await sdk.getBucketAcl({ Bucket })).Grants, Grants)
  assert.not.match(await cluster.run('files ls bucket'), '(public)')
  await sdk.putObjectAcl({ ...object, AccessControlPolicy: { Owner, Grants } })
  await sdk.putBucketAcl({ Bucket, ACL: 'private' })
  assert.equal(await statusesOf('/bucket/video', '/bucket', '/bucket/video?acl'), [200, 403, 403])
  const AccessControlPolicy = { Grants: [{ ...Grants[0], Permission: 'WRITE' as const }] }
  assert.match(
    await sdk.putBucketAcl({ Bucket, AccessControlPolicy }).then(String, String),
    'NotImplemented',
  )
})

test('a policy opens a prefix, agrees with `bucket public`, and is refused unless all of it is understood', async () => {
  for (const key of ['open/a', 'other/a']) await cluster.put(key, 1)
  const seen = () =>
    statusesOf('/bucket/open/a', '/bucket?prefix=open/', '/bucket/other/a', '/bucket')
  const read = {
    Effect: 'Allow',
    Principal: '*',
    Action: 's3:GetObject',
    Resource: 'arn:aws:s3:::bucket/open/*',
  }
  const list = {
    ...read,
    Action: ['s3:ListBucket'],
    Resource: 'arn:aws:s3:::bucket',
    Condition: { StringLike: { 's3:prefix': 'open/*' } },
  }
  const put = (Statement: unknown) =>
    sdk.putBucketPolicy({ Bucket, Policy: JSON.stringify({ Statement }) })
  await put([read, list])
  for (const change of [
    ...[
      { Effect: 'Deny' },
      { Principal: { AWS: 'someone' } },
      { Action: 's3:*' },
      { NotResource: '' },
    ],
    ...[{ Condition: { IpAddress: {} } }, { Condition: list.Condition }],
    ...['bucket/*.png', 'bucket/*/a/*', 'bucket/o', 'bucket-2/*'].map((path) => ({
      Resource: `arn:aws:s3:::${path}`,
    })),
  ])
    assert.match(await put({ ...read, ...change }).then(String, String), 'NotImplemented')
  assert.equal(await seen(), [200, 200, 403, 403])
  await cluster.run('bucket public bucket/other/')
  const { Policy } = await sdk.getBucketPolicy({ Bucket })
  await sdk.deleteBucketPolicy({ Bucket })
  assert.equal(await seen(), [403, 403, 403, 403])
  await sdk.putBucketPolicy({ Bucket, Policy })
  assert.equal(await seen(), [200, 200, 200, 403])
  await cluster.run('bucket private bucket/open/')
  assert.equal(await seen(), [403, 403, 200, 403])
  await put([read, list])
  await cluster.run('bucket private bucket')
  assert.equal(await seen(), [403, 403, 403, 403])
  assert.match(await sdk.getBucketPolicy({ Bucket }).then(String, String), 'NoSuchBucketPolicy')
})

test('host style works under a domain, and is not misread under another', async () => {
  for (const name of ['photos', 'uploads']) await sdk.createBucket({ Bucket: name })
  await sdk.putObject({ Bucket: 'uploads', Key: 'a.txt', Body: 'old' })
  const object = { Bucket: 'photos', Key: 'uploads/a.txt', Body: 'new' }
  for (const call of [
    () => sdkAt('other.test').putObject(object),
    () => sdkAt('other.test').listObjectsV2(object),
    () => sdkAt('other.test').deleteObject(object),
  ])
    assert.match(await call().then(String, String), '--s3-domain other.test')
  await sdkAt('s3.test').putObject(object)
  assert.is((await sdkAt('s3.test').listObjectsV2(object)).KeyCount, 1)
  assert.equal(
    [await textAt('/uploads/a.txt'), await textAt('/photos/uploads/a.txt')],
    ['old', 'new'],
  )
  for (const host of ['s3.test', 'photos.own.test', 'uploads.other.test', 'files.other.test']) {
    assert.is(
      (await sdkAt(host, true).listObjectsV2({ Bucket: 'uploads' })).Contents?.[0]?.Key,
      'a.txt',
    )
    assert.is((await sdkAt(host, true).listBuckets()).Buckets?.length, 3)
  }
})

test('lib-storage gets a whole URL', async () => {
  const params = { Bucket, Key: 'a b/é', Body: Buffer.alloc(6e6), ACL: 'public-read' as const }
  const { Location = '' } = await new Upload({ client: sdk, params }).done()
  assert.is(Location, `${endpoint}/bucket/a%20b/%C3%A9`)
  const hosted = await new Upload({ client: sdkAt('s3.test'), params }).done()
  assert.is(hosted.Location, `${endpoint.replace('127.0.0.1', 'bucket.s3.test')}/a%20b/%C3%A9`)
})

test('the checksums of parts are kept, also by a copy, and a 416 has the size', async () => {
  await new Upload({
    client: sdk,
    params: { Bucket, Key: 'parts', Body: Buffer.alloc(6e6, 'abc'), ChecksumAlgorithm: 'SHA256' },
  }).done()
  const object = { Bucket, Key: 'copy' }
  await sdk.copyObject({ ...object, CopySource: 'bucket/parts' })
  const { ObjectParts } = await sdk.getObjectAttributes({
    ...object,
    ObjectAttributes: ['ObjectParts'],
  })
  const { Body, ChecksumSHA256 } = await sdk.getObject({ ...object, PartNumber: 2 })
  // The SDK compares the body with the checksum.
  await Body?.transformToByteArray()
  assert.equal(
    [ChecksumSHA256?.length, ObjectParts?.Parts?.[1]?.ChecksumSHA256],
    [44, ChecksumSHA256],
  )
  const { status, headers } = await cluster.send({
    path: '/bucket/copy',
    headers: { range: 'bytes=6000000-' },
  })
  assert.equal([status, headers['content-range']], [416, 'bytes */6000000'])
})

test('each condition of a form is enforced', async () => {
  const conditions = [
    { bucket: Bucket },
    { acl: 'private' },
    ['content-length-range', 2, 3e6],
    ...Object.entries({
      key: 'in/',
      'Content-Type': 'image/',
      success_action_status: '',
      success_action_redirect: '',
    }).map(([name, start]) => ['starts-with', `$${name}`, start]),
  ]
  const post = (changes: object, file = 'new') => {
    const fields = {
      key: `in/\${filename}`,
      acl: 'private',
      'content-type': 'image/png',
      ...policyFields(keys, conditions),
    }
    return raw(endpoint, null, {
      method: 'POST',
      path: '/bucket',
      headers: { 'content-type': FORM_TYPE },
      body: formOf({ ...fields, ...changes, file }),
    })
  }
  const path = '/bucket/in/%C3%A9%20%24%26.txt'
  assert.match(
    `${(await post({ success_action_status: '201' })).body}`,
    `<Location>${endpoint}${path}<`,
  )
  const { status, headers } = await post(
    { success_action_redirect: 'https://app.test/done?a=b' },
    'old',
  )
  assert.match(
    `${status} ${headers.location}`,
    /^303 https:\/\/app.test\/done\?a=b&bucket=bucket&key=in.*&etag=%22/,
  )
  for (const [code, changes, file] of [
    ['AccessDenied', { key: 'out/a' }],
    ['AccessDenied', { acl: 'public-read' }],
    ['AccessDenied', { 'x-amz-acl': 'public-read' }],
    ['AccessDenied', { 'content-type': 'image/png,text/html' }],
    ['AccessDenied', { 'Content-Type': 'text/html' }],
    ['AccessDenied', policyFields(keys, conditions, '2020-01-01T00:00:00Z')],
    ['AccessDenied', policyFields(keys, conditions.slice(1))],
    [
      'AccessDenied',
      { bucket: 'other', ...policyFields(keys, conditions.with(0, { bucket: 'other' })) },
    ],
    ['AccessDenied', policyFields(keys, [...conditions, { 'x-amz-meta-owner': 'me' }])],
    ['InvalidPolicyDocument', policyFields(keys, [...conditions, ['ends-with', '$key', '']])],
    ['SignatureDoesNotMatch', { policy: policyFields(keys, conditions.toReversed()).policy }],
    ['BadDigest', { 'x-amz-checksum-crc32': 'AAAAAA==' }],
    ['EntityTooSmall', {}, 'x'],
    ['EntityTooLarge', {}, 'x'.repeat(3e6 + 1)],
  ] as const)
    assert.is((await post(changes, file)).code, code, JSON.stringify(changes))
  const stored = await cluster.send({ path })
  assert.equal([`${stored.body}`, stored.headers['content-type']], ['old', 'image/png'])
})

test('a link of Signature Version 2 allows only what it has signed', async () => {
  const link = linkOf(keys, 'PUT', '/bucket/linked')
  const put = async (path: string, headers = {}) =>
    (await raw(endpoint, null, { method: 'PUT', path, headers })).status
  const changed = ['&tagging', '&x-amz-acl=public-read', '&Content-Type=text/html'].map(
    (more) => link + more,
  )
  for (const path of [
    ...changed,
    link.replace('linked', 'other'),
    link.replace('4102', '4103'),
    linkOf(keys, 'PUT', '/bucket/linked', '1'),
  ])
    assert.is(await put(path), 403, path)
  assert.equal(
    [await put(link, { 'x-amz-copy-source': 'bucket/video' }), await put(link)],
    [403, 200],
  )
})

test('an unknown parameter is ignored, unless it may name an operation', async () => {
  assert.is(
    (await cluster.send({ method: 'PUT', path: '/bucket/kept?trace=1', body: 'kept' })).status,
    200,
  )
  for (const query of ['future', 'retention=1', 'Tagging=1'])
    assert.is(
      (await cluster.send({ method: 'DELETE', path: `/bucket/kept?${query}` })).code,
      'NotImplemented',
    )
  assert.is(await textAt('/bucket/kept'), 'kept')
})

test('a user keeps its own keys across a restart, until its next token', async () => {
  const own = { accessKeyId: 'OLD@KEY', secretAccessKey: 'old/secret+1' }
  const status = async () =>
    (await raw(await endpointOf(cluster.n(1)), own, { path: '/bucket' })).status
  await cluster.run(
    `bucket access bucket --user OLD@KEY --secret-file ${fileWith('\ufeffold/secret+1\r\n')}`,
  )
  const shown = [
    await cluster.run('user list --json'),
    (await raft(['wal', 'dump', `${cluster.n(1).options.data}`])).stdout,
    cluster.n(1).running.stdout,
    cluster.n(1).running.stderr,
  ]
  assert.not.match(shown.join(), own.secretAccessKey)
  await cluster.run('points take')
  await cluster.n(1).kill()
  cluster.n(1).restart()
  await cluster.n(1).ready()
  assert.is(await status(), 200)
  await cluster.run('user token OLD@KEY')
  assert.is(await status(), 403)
})

test('the metrics count requests, errors, bytes and time', async () => {
  const names = [
    'requests_total{method="GET",status="404"}',
    'received_bytes_total',
    'request_duration_seconds_count',
    'sent_bytes_total',
  ]
  const read = async () => {
    const { text } = await http(await cluster.n(1).url(), '/metrics')
    return names.map((name) => Number.parseFloat(text.split(`\nraft_p2p_s3_${name} `)[1] ?? '0'))
  }
  const before = await read()
  await cluster.put('counted', 500_000)
  const { length } = (await textAt('/bucket/counted')) + (await textAt('/bucket/absent'))
  assert.equal(
    (await read()).map((count, at) => count - Number(before[at])),
    [1, 500_000, 3, length],
  )
})

test('a node without a quorum is alive, but not ready', async () => {
  const paths = ['/minio/health/live', '/minio/health/ready', '/minio/health/cluster', '/health']
  assert.equal(await statusesOf(...paths), [200, 200, 200, 200])
  const alone = new DiskCluster()
  await alone.add()
  const other = await endpointOf(alone.n(1))
  assert.equal(
    await Promise.all(paths.map(async (path) => (await raw(other, null, { path })).status)),
    [200, 503, 503, 503],
  )
})

test.run()
