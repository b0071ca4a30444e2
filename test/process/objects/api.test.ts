// long
/** The S3 operations on three nodes, through the AWS SDK. */
import { hash, randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { ChecksumAlgorithm, type ListObjectsV2Output, type S3 } from '@aws-sdk/client-s3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, list } from '../../support/process/harness.ts'
import { chunkFilesOf, raw, sdkClient, startS3Cluster } from '../../support/process/s3-cluster.ts'

const api = suite('the S3 API')
const MIB = 1024 * 1024
let cluster: Awaited<ReturnType<typeof startS3Cluster>>
let clients: S3[]
let s3: S3
let Bucket = 'bucket'

const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ name }) => name,
  )
const send = (request: Parameters<typeof raw>[2]) =>
  raw(cluster.endpoints[1], cluster.credentials, request)
const keys = async () => (await s3.listObjectsV2({ Bucket })).Contents?.map(({ Key }) => Key) ?? []

async function bytesOf(Key: string, more = {}): Promise<Buffer> {
  const { Body } = await (clients[2] as S3).getObject({ Bucket, Key, ...more })
  return Buffer.from((await Body?.transformToByteArray()) ?? [])
}

/** Returns the arguments that complete the upload. */
async function uploaded(Key: string, bodies: readonly Buffer[], more = {}) {
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key, ...more })
  const Parts = await Promise.all(
    bodies.map(async (Body, at) => {
      const { $metadata: _, ...part } = await s3.uploadPart({
        Bucket,
        Key,
        UploadId,
        PartNumber: at + 1,
        Body,
        ...more,
      })
      return { ...part, PartNumber: at + 1 }
    }),
  )
  return { Bucket, Key, UploadId, MultipartUpload: { Parts } }
}

api.before(async () => {
  cluster = await startS3Cluster(3, { args: ['--election', '3s', '--max-state', '2MiB'] })
  clients = cluster.endpoints.map((endpoint) => sdkClient(endpoint, cluster.credentials))
  s3 = clients[0] as S3
})
api.before.each(async () => {
  Bucket += 'x'
  await s3.createBucket({ Bucket })
})
api.after(cleanUp)

api(
  'keys stay as sent, are listed in the order of their bytes, and are invisible to the store of keys',
  async () => {
    const all = [
      ' a ',
      '%41+?#',
      '/x',
      '007',
      '<&>"\r\n',
      'a/../b',
      'a//b',
      'a/',
      'k'.repeat(1024),
      'é',
      '\uff5e',
      '😀',
    ].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
    for (const Key of all) await s3.putObject({ Bucket, Key, Body: Key })
    assert.equal(await keys(), all)
    for (const key of all) assert.is(`${await bytesOf(key)}`, key)
    const paged = []
    for (let token: string | undefined = ''; token !== undefined;) {
      const page: ListObjectsV2Output = await s3.listObjectsV2({
        Bucket,
        Delimiter: '/',
        MaxKeys: 1,
        ContinuationToken: token,
      })
      paged.push(page.Contents?.[0]?.Key ?? page.CommonPrefixes?.[0]?.Prefix)
      token = page.NextContinuationToken
    }
    assert.equal(paged, [...new Set(all.map((key) => key.replace(/\/.*/, '/')))])
    assert.is(
      await outcomeOf(s3.putObject({ Bucket, Key: 'é'.repeat(513), Body: '' })),
      'KeyTooLongError',
    )
    assert.is((await list((await cluster.nodes[0]?.url()) ?? '', '')).size, 0)
    assert.is(await outcomeOf(s3.deleteBucket({ Bucket })), 'BucketNotEmpty')
    await s3.deleteObjects({ Bucket, Delete: { Objects: all.map((Key) => ({ Key })) } })
    await s3.deleteBucket({ Bucket })
  },
)

api('a copy outlives its source, and the chunks go with the last copy', async () => {
  const Body = randomBytes(3 * MIB)
  await s3.putObject({
    Bucket,
    Key: 'a b',
    Body,
    Metadata: { colour: 'red' },
    Tagging: 'x=1',
    ContentType: 'a/b',
  })
  await s3.copyObject({ Bucket, Key: 'copy', CopySource: `${Bucket}/a%20b` })
  await s3.putObject({ Bucket, Key: 'marker', Body })
  await s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: 'a b' }, { Key: 'marker' }] } })
  await eventually('the end of the marker', () => cluster.nodes.flatMap(chunkFilesOf).length === 6)
  assert.ok(Body.equals(await bytesOf('copy')))
  const { Metadata, ContentType, ETag } = await s3.headObject({ Bucket, Key: 'copy' })
  assert.equal([Metadata, ContentType, ETag], [{ colour: 'red' }, 'a/b', `"${hash('md5', Body)}"`])
  assert.equal((await s3.getObjectTagging({ Bucket, Key: 'copy' })).TagSet, [
    { Key: 'x', Value: '1' },
  ])
  await s3.deleteObject({ Bucket, Key: 'copy' })
  await eventually('no chunks', () => cluster.nodes.flatMap(chunkFilesOf).length === 0)
})

api('of nine racing conditional writes, one wins', async () => {
  const Key = 'contested'
  for (const size of [10, 100_000]) {
    await s3.deleteObject({ Bucket, Key })
    for (let round = 0; round < 3; round++) {
      const condition =
        round === 0
          ? { IfNoneMatch: '*' }
          : { IfMatch: (await s3.headObject({ Bucket, Key })).ETag }
      const bodies = Array.from({ length: 9 }, () => randomBytes(size))
      const writes = await Promise.all(
        bodies.map(async (Body, at) => {
          const client = clients[at % 3] as S3
          if (at < 3) return () => client.putObject({ Bucket, Key, Body, ...condition })
          if (at < 6) {
            await s3.putObject({ Bucket, Key: `${at}`, Body })
            return () =>
              client.copyObject({ Bucket, Key, CopySource: `${Bucket}/${at}`, ...condition })
          }
          const upload = await uploaded(Key, [Body])
          return () => client.completeMultipartUpload({ ...upload, ...condition })
        }),
      )
      const outcomes = await Promise.all(writes.map((write) => outcomeOf(write())))
      assert.equal(outcomes.toSorted(), [...Array(8).fill('PreconditionFailed'), 'ok'])
      assert.ok(bodies[outcomes.indexOf('ok')]?.equals(await bytesOf(Key)))
    }
  }
  assert.is(
    await outcomeOf(s3.deleteObject({ Bucket, Key, IfMatch: '"other"' })),
    'PreconditionFailed',
  )
  assert.is(
    await outcomeOf(s3.putObject({ Bucket, Key: 'absent', Body: '', IfMatch: '*' })),
    'NoSuchKey',
  )
})

api(
  "a multipart object has the SDK's own checksum of the whole, and ranges cross its parts",
  async () => {
    const bodies = [randomBytes(5 * MIB + 1), randomBytes(777)]
    const whole = Buffer.concat(bodies)
    for (const ChecksumAlgorithm of ['CRC32', 'CRC32C', 'CRC64NVME'] as const) {
      const field = `Checksum${ChecksumAlgorithm}` as const
      const single = await s3.putObject({
        Bucket,
        Key: 'single',
        Body: Readable.from(bodies),
        ContentLength: whole.length,
        ChecksumAlgorithm,
      })
      const upload = await uploaded('parts', bodies, {
        ChecksumAlgorithm,
        ChecksumType: 'FULL_OBJECT',
      })
      assert.is(
        await outcomeOf(s3.completeMultipartUpload({ ...upload, [field]: 'AAAAAA==' })),
        'BadDigest',
      )
      assert.ok(single[field])
      for (const _ of ['once', 'repeated'])
        assert.is((await s3.completeMultipartUpload(upload))[field], single[field])
    }
    assert.ok(
      whole
        .subarray(4 * MIB - 1, 5 * MIB + 10)
        .equals(await bytesOf('parts', { Range: `bytes=${4 * MIB - 1}-${5 * MIB + 9}` })),
    )
    assert.ok(bodies[1]?.equals(await bytesOf('parts', { PartNumber: 2 })))
    const upload = await uploaded('copied', [])
    const { CopyPartResult } = await s3.uploadPartCopy({
      ...upload,
      PartNumber: 7,
      CopySource: `${Bucket}/parts`,
      CopySourceRange: `bytes=${5 * MIB}-${5 * MIB + 2}`,
    })
    await s3.completeMultipartUpload({
      ...upload,
      MultipartUpload: { Parts: [{ PartNumber: 7, ETag: CopyPartResult?.ETag }] },
    })
    assert.equal(await bytesOf('copied'), whole.subarray(5 * MIB, 5 * MIB + 3))
    assert.is(
      await outcomeOf(s3.completeMultipartUpload(await uploaded('small', bodies.toReversed()))),
      'EntityTooSmall',
    )
  },
)

api(
  'a wrong or short body, or an unknown feature, gets its error and leaves the old object',
  async () => {
    const path = `/${Bucket}/kept`
    await send({ method: 'PUT', path, body: 'old' })
    const chunked = { 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' }
    for (const data of ['new', 'n'.repeat(100_000)]) {
      const framed = `${data.length.toString(16)}\r\n${data}\r\n`
      const sized = { ...chunked, 'x-amz-decoded-content-length': data.length }
      const trailing = { ...sized, 'x-amz-trailer': 'x-amz-checksum-crc32' }
      const cases: [string, Record<string, string | number>, string?][] = [
        ['BadDigest', { 'content-md5': hash('md5', 'other', 'base64') }],
        ['InvalidDigest', { 'content-md5': 'short' }],
        ...Object.values(ChecksumAlgorithm).map((name): [string, Record<string, string>] => [
          'BadDigest',
          { [`x-amz-checksum-${name}`]: 'AAAAAA==' },
        ]),
        ['InvalidRequest', { 'x-amz-checksum-adler': 'AAAAAA==' }],
        ['XAmzContentSHA256Mismatch', { 'x-amz-content-sha256': hash('sha256', 'other') }],
        ['IncompleteBody', sized, framed],
        [
          'IncompleteBody',
          { ...chunked, 'x-amz-decoded-content-length': data.length + 1 },
          `${framed}0\r\n\r\n`,
        ],
        [
          'IncompleteBody',
          { ...chunked, 'x-amz-decoded-content-length': data.length - 1 },
          `${framed}0\r\n\r\n`,
        ],
        ['InvalidRequest', trailing, `${framed}0\r\n\r\n`],
        ['BadDigest', trailing, `${framed}0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n`],
        [
          'SignatureDoesNotMatch',
          { ...sized, 'x-amz-content-sha256': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD' },
          `${framed}0\r\n\r\n`,
        ],
        ['EntityTooLarge', { ...chunked, 'x-amz-decoded-content-length': 6e9 }],
        ['MetadataTooLarge', { 'x-amz-meta-a': 'a'.repeat(9000) }],
        ['RequestTimeTooSkewed', { 'X-Amz-Date': '20200101T000000Z' }],
        ['NotImplemented', { 'x-amz-server-side-encryption': 'AES256' }],
        ['NotImplemented', { 'x-amz-object-lock-mode': 'COMPLIANCE' }],
        ['NotImplemented', { 'x-amz-acl': 'public-read-write' }],
        ['NotImplemented', { 'x-amz-write-offset-bytes': 3 }],
      ]
      for (const [code, headers, body = data] of cases)
        assert.is(
          (await send({ method: 'PUT', path, headers, body })).code,
          code,
          JSON.stringify(headers),
        )
    }
    for (const query of [
      'legal-hold',
      'retention',
      'renameObject',
      'versionId=7',
      'partNumber=1',
    ]) {
      for (const method of ['PUT', 'DELETE'])
        assert.is((await send({ method, path: `${path}?${query}` })).code, 'NotImplemented', query)
    }
    assert.is((await send({ method: 'PUT', path: `/${Bucket}?versioning` })).code, 'NotImplemented')
    assert.is(
      (await send({ method: 'POST', path: `/${Bucket}?delete`, body: '<Delete><Object><Key>kept' }))
        .code,
      'MalformedXML',
    )
    assert.is(
      (await send({ path, headers: { long: 'a'.repeat(33_000) } })).code,
      'RequestHeaderSectionTooLarge',
    )
    assert.is(`${await bytesOf('kept')}`, 'old')
  },
)

api('CORS follows the rules of the bucket', async () => {
  await s3.putBucketCors({
    Bucket,
    CORSConfiguration: {
      CORSRules: [
        {
          AllowedOrigins: ['https://*.example'],
          AllowedMethods: ['PUT'],
          AllowedHeaders: ['content-*'],
        },
      ],
    },
  })
  const allowed = async (origin: string, method: string, header: string) => {
    const headers = {
      origin,
      'access-control-request-method': method,
      'access-control-request-headers': header,
    }
    return (
      await raw(cluster.endpoints[2], null, { method: 'OPTIONS', path: `/${Bucket}/a`, headers })
    ).headers['access-control-allow-origin']
  }
  assert.is(await allowed('https://a.example', 'PUT', 'Content-Type'), 'https://a.example')
  assert.is(await allowed('https://a.example.test', 'PUT', 'Content-Type'), undefined)
  assert.is(await allowed('https://a.example', 'GET', 'Content-Type'), undefined)
  assert.is(await allowed('https://a.example', 'PUT', 'X-Other'), undefined)
})

api('a rule expires only the objects that it names, and an unclear filter is refused', async () => {
  for (const Key of ['keep/a', 'logs/a']) await s3.putObject({ Bucket, Key, Body: '' })
  for (const filter of [
    '<Filter>logs/</Filter>',
    '<Filter><Suffix>a</Suffix></Filter>',
    '<Filter/><Prefix>logs/</Prefix>',
  ]) {
    const body = `<LifecycleConfiguration><Rule><Status>Enabled</Status>${filter}<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`
    assert.match(
      (await send({ method: 'PUT', path: `/${Bucket}?lifecycle`, body })).code ?? '',
      /MalformedXML|NotImplemented/,
    )
  }
  const Expiration = { Date: new Date('2020-01-01') }
  const Rules = [
    { ID: 'logs', Status: 'Enabled', Filter: { Prefix: 'logs/' }, Expiration } as const,
    { ID: 'all', Status: 'Disabled', Filter: { Prefix: '' }, Expiration } as const,
  ]
  await s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } })
  assert.equal((await s3.getBucketLifecycleConfiguration({ Bucket })).Rules, Rules)
  await eventually('the expiry', async () => (await keys()).length < 2)
  assert.equal(await keys(), ['keep/a'])
})

api('small objects beyond their share of the state go to the disks', async () => {
  const bodies = Array.from({ length: 48 }, () => randomBytes(16 * 1024))
  for (const [at, Body] of bodies.entries()) await s3.putObject({ Bucket, Key: `${at}`, Body })
  const inlineBytes = (await cluster.nodes[0]?.status())?.objects?.inlineBytes ?? 0
  assert.ok(inlineBytes > MIB / 2 - 16 * 1024 && inlineBytes <= MIB / 2, `${inlineBytes}`)
  for (const [at, body] of bodies.entries()) assert.ok(body.equals(await bytesOf(`${at}`)))
})

api.run()
