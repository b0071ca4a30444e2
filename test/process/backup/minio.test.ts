// timeout: 400 s
// long
/** MinIO as the target: the contract, and the guide's defence against ransomware. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { S3Target } from '../../../backup/targets/s3.ts'
import { targetContract } from '../../contract/backup-target.ts'
import { removeAll } from '../../support/process/disk-cluster.ts'
import { ROOT, temporaryDirectory } from '../../support/process/harness.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { outputOf, rcloneAt, startMinio, startProgram } from '../objects/s3-programs.ts'
import { SETTINGS, Site } from './site.ts'

async function withLockedBucket() {
  const { endpoint, credentials } = await startMinio('plain')
  const run = (words: string[]) => outputOf(startProgram(words, endpoint, credentials))
  const host = endpoint.replace(
    '//',
    `//${credentials.accessKeyId}:${credentials.secretAccessKey}@`,
  )
  const mc = (line: string) =>
    run([`MC_HOST_store=${host}`, 'MC_UPDATE=off', 'minio-client', ...line.split(' ')])
  await mc('mb --with-lock store/vault')
  await mc('retention set --default compliance 30d store/vault')
  return { endpoint, credentials, mc, run }
}

const isInstalled = areInstalled('minio', 'minio-client', 'rclone')
for (const bucket of isInstalled ? ['plain', 'vault'] : []) {
  let minio: Awaited<ReturnType<typeof withLockedBucket>> | undefined
  let count = 0
  const contract = targetContract(`MinIO's bucket ${bucket}`, async () => {
    minio ??= await withLockedBucket()
    const keys = { ...minio.credentials, region: 'us-east-1' }
    return {
      target: new S3Target(`${minio.endpoint}/${bucket}/my%20home+${count++}/Bob's (é*!)`, keys),
      isVersioned: bucket === 'vault',
      withdraw: () => Object.assign(keys, { secretAccessKey: 'revoked' }),
    }
  })
  contract.after(removeAll)
  contract.run()
}

test.after(removeAll)
;(isInstalled ? test : test.skip)(
  'backups in a locked bucket outlast whoever has the keys of the cluster',
  async () => {
    const { endpoint, credentials, mc, run } = await withLockedBucket()
    const site = await Site.of('folder')
    const guide = readFileSync(join(ROOT, 'docs/operating/backups.md'), 'utf8')
    await mc(
      `admin policy create store append ${fileWith(`${/```json\n([^`]+)/.exec(guide)?.[1]}`)}`,
    )
    await mc('admin user add store cluster dummy-secret')
    await mc('admin policy attach store append --user cluster')
    const limited = { accessKeyId: 'cluster', secretAccessKey: 'dummy-secret' }
    Object.assign(site, { location: `${endpoint}/vault/home`, keys: limited })
    await site.cluster.putMany(2)
    await site.schedule(`backup schedule T ${SETTINGS}`)
    await site.schedule('backup schedule T --cron @yearly --keep 1s:1s')
    assert.is((await site.status()).failure, undefined)
    await site.cluster.shows(/Old backups in \S+ could not be removed: .*403/)
    await site.schedule('backup schedule --prune off')
    assert.is((await site.status()).pruneFailure, undefined)

    site.keys = credentials
    assert.match(
      await site.run('backup prune T'),
      /Removed 2 backups, and freed 0 B[\s\S]*old versions/,
    )
    const time = await sleep(1000).then(() => sleep(1000, new Date().toISOString()))
    const target = new S3Target(site.location, { ...limited, region: 'us-east-1' })
    for (const path of (await target.list('')).keys())
      await target.write(path, [Buffer.from('pay')])
    await site.run('backup verify T', 1)
    site.location = temporaryDirectory()
    await run([
      ...rcloneAt(endpoint),
      'copy',
      '--s3-version-at',
      time,
      'store:vault/home',
      site.location,
    ])
    assert.match(await site.run('backup verify T'), 'OK 1 backup and 2 chunks')
  },
)

test.run()
