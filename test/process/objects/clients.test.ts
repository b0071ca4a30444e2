// timeout: 600 s
// long
/**
 * Programs that we did not write each make a round trip through three nodes, and check it
 * themselves. The leader is killed in the middle of the upload, so their own retries must carry
 * them over. `.ci/s3-programs` installs them.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { S3 } from '@aws-sdk/client-s3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  type Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { sdkClient, startS3Cluster } from '../../support/process/s3-cluster.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type FailoverRelay, openFailoverRelay } from './failover-relay.ts'
import {
  ATTEMPTS,
  outputOf,
  PROGRAM_MS_MAX,
  rcloneAt,
  startProgram,
  strayRequests,
} from './s3-programs.ts'

const clients = suite('S3 clients')
const MIB = 1024 * 1024

let cluster: Awaited<ReturnType<typeof startS3Cluster>> | undefined
let buckets = 0

interface Trip {
  readonly relay: FailoverRelay
  readonly bucket: string
  /** It is the programs' working directory and home. */
  readonly folder: string
  readonly sdk: S3
  start(command: readonly string[]): Running
  /** Returns the program's output, and throws if it fails. */
  succeed(command: readonly string[]): Promise<string>
}

async function clusterFor(scheme: 'http' | 'https') {
  if (cluster?.endpoints[0]?.startsWith(`${scheme}:`)) return cluster
  await cleanUp()
  const { cert, key } = LOCAL_CERTIFICATE
  const args = scheme === 'https' ? ['--tls-cert', fileWith(cert), '--tls-key', fileWith(key)] : []
  cluster = await startS3Cluster(3, { args })
  return cluster
}

function addTrip(
  name: string,
  { needs, scheme = 'http' }: { needs: readonly string[]; scheme?: 'http' | 'https' },
  travel: (trip: Trip) => Promise<void>,
): void {
  const test = areInstalled(...needs) ? clients : clients.skip
  test(name, async () => {
    const { nodes, credentials } = await clusterFor(scheme)
    for (const node of nodes) if (node.running.exit !== null) node.restart()
    await leading(nodes)
    const relay = await openFailoverRelay(nodes)
    const folder = temporaryDirectory()
    const sdk = sdkClient(relay.endpoint, credentials, { maxAttempts: ATTEMPTS })
    const start = (command: readonly string[]) =>
      startProgram(command, relay.endpoint, credentials, folder)
    const succeed = (command: readonly string[]) => outputOf(start(command))
    try {
      await travel({ relay, bucket: `trip-${++buckets}`, folder, sdk, start, succeed })
      assert.ok(relay.hasKilled(), 'the leader was not killed')
      await eventually('the end of the leader', () => nodes.some(({ running }) => running.exit))
      assert.equal(strayRequests.splice(0), [])
    } finally {
      sdk.destroy()
      relay.close()
    }
  })
}

/**
 * Fills `in/` with files that are empty, inline, of one chunk and of several parts, under names
 * that need encoding.
 */
function writeFiles(folder: string): void {
  const sizes = { empty: 0, '007': 900, 'a b+c&d=é%20.txt': 70_000, large: 17 * MIB + 1 }
  mkdirSync(join(folder, 'in'))
  for (const [name, size] of Object.entries(sizes))
    writeFileSync(join(folder, 'in', name), randomBytes(size))
}

function assertSameFiles(folder: string): void {
  const names = readdirSync(join(folder, 'in'))
  assert.equal(readdirSync(join(folder, 'out')), names)
  for (const name of names) {
    const read = (side: string) => readFileSync(join(folder, side, name))
    assert.ok(read('out').equals(read('in')), `${name} has changed`)
  }
}

clients.after(cleanUp)

addTrip('the AWS SDK uploads parts, and verifies their checksum', { needs: [] }, async (trip) => {
  const { sdk, relay } = trip
  const bodies = [5 * MIB, 5 * MIB + 1, 3].map((size) => randomBytes(size))
  const object = { Bucket: trip.bucket, Key: 'parts', ChecksumAlgorithm: 'CRC32' } as const
  await sdk.createBucket({ Bucket: trip.bucket })
  const { UploadId } = await sdk.createMultipartUpload({ ...object, ChecksumType: 'FULL_OBJECT' })
  await relay.killLeaderAfter(7 * MIB)
  const Parts = await Promise.all(
    bodies.map(async (Body, at) => {
      const part = { ...object, UploadId, PartNumber: at + 1, Body }
      const { ETag, ChecksumCRC32 } = await sdk.uploadPart(part)
      return { PartNumber: at + 1, ETag, ChecksumCRC32 }
    }),
  )
  await sdk.completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts } })
  const { Body, ChecksumCRC32 } = await sdk.getObject({ ...object, ChecksumMode: 'ENABLED' })
  // The SDK verifies only a checksum of the whole object, which has no number of parts.
  assert.match(`${ChecksumCRC32}`, /^[\w+/]{6}==$/)
  assert.ok(Buffer.concat(bodies).equals((await Body?.transformToByteArray()) as Uint8Array))
})

async function travelWithAws({ relay, bucket, folder, sdk, succeed }: Trip): Promise<void> {
  const aws = (...words: string[]) => succeed(['aws', 's3', ...words])
  writeFiles(folder)
  await aws('mb', `s3://${bucket}`)
  await relay.killLeaderAfter(9 * MIB)
  await aws('sync', 'in', `s3://${bucket}/first`)
  await aws('mv', '--recursive', `s3://${bucket}/first`, `s3://${bucket}/second`)
  await aws('sync', '--checksum-mode', 'ENABLED', `s3://${bucket}/second`, 'out')
  assertSameFiles(folder)
  assert.match(`${(await sdk.headObject({ Bucket: bucket, Key: 'second/large' })).ETag}`, /-3"$/)
  await aws('rb', '--force', `s3://${bucket}`)
}

addTrip('the aws cli syncs, moves and fetches a folder', { needs: ['aws'] }, travelWithAws)

addTrip(
  'rclone copies a folder, and `rclone check` agrees',
  { needs: ['rclone'] },
  async (trip) => {
    const { relay, bucket, folder, sdk, succeed } = trip
    const rclone = (...words: string[]) => succeed([...rcloneAt(relay.endpoint), ...words])
    writeFiles(folder)
    await rclone('mkdir', `store:${bucket}`)
    await relay.killLeaderAfter(9 * MIB)
    await rclone('copy', 'in', `store:${bucket}`)
    await rclone('check', 'in', `store:${bucket}`)
    await rclone('copy', `store:${bucket}`, 'out')
    assertSameFiles(folder)
    assert.match(`${(await sdk.headObject({ Bucket: bucket, Key: 'large' })).ETag}`, /-4"$/)
    await rclone('purge', `store:${bucket}`)
  },
)

addTrip('restic backs up, checks all data and restores', { needs: ['restic'] }, async (trip) => {
  const { relay, bucket, folder, succeed } = trip
  const flags = ['--repo', `s3:${relay.endpoint}/${bucket}`, '--password-file', fileWith('secret')]
  const restic = (...words: string[]) => succeed(['restic', '--no-cache', ...flags, ...words])
  writeFiles(folder)
  await restic('init')
  await relay.killLeaderAfter(9 * MIB)
  await restic('backup', 'in')
  assert.match(await restic('check', '--read-data'), 'no errors were found')
  await restic('restore', 'latest:in', '--target', 'out')
  assertSameFiles(folder)
})

const SQLITE = `import sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=120)
for statement in sys.argv[2:]: print(database.execute(statement).fetchall())`

addTrip(
  'litestream replicates a database, and restores it intact',
  { needs: ['litestream', 'python3'] },
  async ({ relay, bucket, folder, sdk, start, succeed }) => {
    const sql = (...words: string[]) => succeed(['python3', '-c', SQLITE, ...words])
    const replica = {
      type: 's3',
      bucket,
      path: 'db',
      region: 'us-east-1',
      endpoint: relay.endpoint,
    }
    const database = join(folder, 'live.db')
    const config = ['-config', fileWith(JSON.stringify({ dbs: [{ path: database, replica }] }))]
    await sdk.createBucket({ Bucket: bucket })
    await sql(database, 'pragma journal_mode = wal', 'create table rows (data blob)')
    const replicating = start(['litestream', 'replicate', ...config])
    await eventually(
      () => `the first snapshot\n${replicating.tail()}`,
      async () => (await sdk.listObjectsV2({ Bucket: bucket })).KeyCount !== 0,
    )
    await relay.killLeaderAfter(3 * MIB)
    const insert = (size: number) => `insert into rows values (randomblob(${size}))`
    await sql(database, insert(100), insert(7 * MIB), insert(50_000))
    await eventually(() => `the upload\n${replicating.tail()}`, relay.hasKilled)
    await sql(database, insert(200))
    const summary = [
      'pragma integrity_check',
      'select length(data), hex(substr(data, -16)) from rows',
    ]
    const wanted = await sql(database, ...summary)
    assert.match(wanted, /^\[\('ok',\)\]\n.*\(200, /)
    await eventually(
      () => `a replica with all rows\n${replicating.tail()}`,
      async () => {
        const copy = join(temporaryDirectory(), 'copy.db')
        await succeed(['litestream', 'restore', ...config, '-o', copy, database])
        return (await sql(copy, ...summary)) === wanted
      },
      PROGRAM_MS_MAX,
    )
    assert.is((await replicating.stop()).code, 0, replicating.tail())
  },
)

addTrip("OpenTofu's state lock outlives the leader", { needs: ['tofu'] }, async (trip) => {
  const { relay, bucket, folder, sdk, start, succeed } = trip
  const s3 = {
    ...{ bucket, key: 'state', use_lockfile: true, max_retries: ATTEMPTS },
    ...{ endpoints: { s3: relay.endpoint }, use_path_style: true },
    ...{ skip_credentials_validation: true, skip_requesting_account_id: true },
    skip_metadata_api_check: true,
  }
  // The resource is built in, so no provider is downloaded. Its command holds the lock until the
  // test releases it.
  const command = 'touch started; while [ -e started ] && [ ! -e released ]; do sleep 0.1; done'
  const held = { input: 'kept', provisioner: { 'local-exec': { command } } }
  const main = {
    terraform: { backend: { s3 } },
    resource: { terraform_data: { held } },
    output: { result: { value: `\${terraform_data.held.output}` } },
  }
  writeFileSync(join(folder, 'main.tf.json'), JSON.stringify(main))
  await sdk.createBucket({ Bucket: bucket })
  await succeed(['tofu', 'init'])
  const first = start(['tofu', 'apply', '-auto-approve'])
  await eventually(
    () => `the lock\n${first.tail()}`,
    () => existsSync(join(folder, 'started')),
  )
  await relay.killLeaderAfter(0)
  const second = start(['tofu', 'plan', '-no-color'])
  assert.is((await second.ended(PROGRAM_MS_MAX)).code, 1, second.tail())
  assert.match(second.stderr, /Error acquiring the state lock[\s\S]*412[\s\S]*OperationTypeApply/)
  writeFileSync(join(folder, 'released'), '')
  await outputOf(first)
  // This run gets the lock, and exits with 0 only if the stored state leaves nothing to do.
  await succeed(['tofu', 'plan', '-detailed-exitcode'])
  assert.is(await succeed(['tofu', 'output', '-raw', 'result']), 'kept')
})

addTrip('the aws cli does the same over TLS', { needs: ['aws'], scheme: 'https' }, travelWithAws)

clients.run()
