// long
/** Requests that programs send by default, and that MinIO answers in the same way. */

import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../support/process/harness.ts'
import {
  beginRaw,
  type Credentials,
  type RawRequest,
  raw,
  sdkClient,
  startS3Cluster,
} from '../../support/process/s3-cluster.ts'
import { FORM_TYPE, formOf, policyFields } from '../../support/s3-forms.ts'
import { areInstalled } from '../etcd/programs.ts'
import { startMinio } from './s3-programs.ts'

interface Server {
  readonly endpoint: string
  readonly credentials: Credentials
}

const OBJECT = { Bucket: 'box', Key: 'a' }
const MINIO_OWNER = '02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4'
let own: Server

function send({ endpoint, credentials }: Server, line: string, rest: Partial<RawRequest> = {}) {
  const [method = '', path = ''] = line.split(' ')
  return raw(endpoint, credentials, { method, path, ...rest })
}

async function checkAnswers(server: Server): Promise<void> {
  const sdk = sdkClient(server.endpoint, server.credentials)
  const ID = (await sdk.listBuckets({})).Owner?.ID
  const StorageClass = 'REDUCED_REDUNDANCY'
  for (const GrantFullControl of [`id=${ID}`, `id="${ID}", id="${MINIO_OWNER}"`]) {
    const wanted = { ...OBJECT, StorageClass, GrantFullControl } as const
    await sdk.putObject({ ...wanted, Body: 'a' })
    await sdk.copyObject({ ...wanted, Key: 'copy', CopySource: 'box/a' })
    await sdk.createMultipartUpload(wanted)
  }
  await sdk.copyObject({ ...OBJECT, CopySource: 'box/a', StorageClass: 'STANDARD' })
  await sdk.createBucket({ Bucket: 'granted', GrantFullControl: `id=${ID}` })
  await sdk.putObject({ ...OBJECT, Body: 'a', ACL: 'bucket-owner-read' })
  for (const id of [ID, MINIO_OWNER, undefined]) {
    const grant = {
      Grantee: { Type: 'CanonicalUser', ID: id },
      Permission: 'FULL_CONTROL',
    } as const
    const AccessControlPolicy = { Owner: { ID: id }, Grants: [grant] }
    await sdk.putObjectAcl({ ...OBJECT, AccessControlPolicy })
    await sdk.putBucketAcl({ Bucket: 'box', AccessControlPolicy })
  }
  const fields = {
    key: 'form',
    'x-amz-storage-class': StorageClass,
    'x-amz-grant-full-control': `id=${ID}`,
  }
  const conditions = Object.entries({ bucket: 'box', ...fields }).map(([name, value]) => ({
    [name]: value,
  }))
  const body = formOf({ ...fields, ...policyFields(server.credentials, conditions), file: 'a' })
  const posted = await raw(server.endpoint, null, {
    method: 'POST',
    path: '/box',
    headers: { 'content-type': FORM_TYPE },
    body,
  })
  assert.is(posted.status, 204, `${posted.body}`)
  for (const [path, answer] of Object.entries({
    '/box?object-lock': '404 ObjectLockConfigurationNotFoundError',
    '/box?encryption': '404 ServerSideEncryptionConfigurationNotFoundError',
    '/box?replication': '404 ReplicationConfigurationNotFoundError',
    '/box?website': '404 NoSuchWebsiteConfiguration',
    '/absent?encryption': '404 NoSuchBucket',
    '/box/a?legal-hold': '400 InvalidRequest',
    '/box/a?retention': '400 InvalidRequest',
  })) {
    const { status, code } = await send(server, `GET ${path}`)
    assert.is(`${status} ${code}`, answer, path)
  }
}

test.before(async () => {
  const {
    endpoints: [endpoint = ''],
    credentials,
  } = await startS3Cluster(1)
  own = { endpoint, credentials }
  await send(own, 'PUT /box')
})
test.after(cleanUp)

const withMinio = areInstalled('minio') ? test : test.skip
withMinio('MinIO gives the expected answers', async () => checkAnswers(await startMinio('box')))
test('a node gives the same answers', () => checkAnswers(own))

test("the owner's grant makes an object private, and other grants and classes are refused", async () => {
  await send(own, 'PUT /box/open', { headers: { 'x-amz-acl': 'public-read' } })
  await send(own, 'PUT /box/open?acl', { headers: { 'x-amz-grant-full-control': 'id=raft-p2p' } })
  assert.is((await raw(own.endpoint, null, { path: '/box/open' })).status, 403)
  for (const headers of [
    { 'x-amz-grant-full-control': 'id=raft-p2p, id=other' },
    { 'x-amz-grant-full-control': 'uri="http://acs.amazonaws.com/groups/global/AllUsers"' },
    { 'x-amz-storage-class': 'GLACIER' },
  ])
    assert.is((await send(own, 'PUT /box/open', { headers })).code, 'NotImplemented')
  for (const grantee of ['<ID>other</ID>', '<EmailAddress>a@b.example</EmailAddress>']) {
    const body = `<AccessControlPolicy><AccessControlList><Grant><Grantee>${grantee}</Grantee><Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>`
    assert.is((await send(own, 'PUT /box/open?acl', { body })).code, 'NotImplemented')
  }
})

test('a signature error names the signed header that a proxy may have changed or dropped', async () => {
  for (const signQuery of [false, true]) {
    for (const [name, value, expected] of [
      ['accept-encoding', 'gzip', /accept-encoding \(arrived as \S*gzip/],
      ['x-amz-meta-a_b', null, /x-amz-meta-a_b \(did not arrive\)/],
      ['x-amz-meta-a', 'b', /Host header or the path</],
    ] as const) {
      const { request, response } = beginRaw(own.endpoint, own.credentials, {
        path: '/box',
        headers: { [name]: 'identity' },
        signQuery,
      })
      if (value === null) request.removeHeader(name)
      else request.setHeader(name, value)
      request.end()
      assert.match(await text(await response), expected)
    }
  }
})

test.run()
