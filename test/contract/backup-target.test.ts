/**
 * The contract of targets, for folders and a mock of S3. process/backup/minio.test.ts adds MinIO.
 */

import { mkdirSync, renameSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { isWanted } from '../../backup/schedule.ts'
import { addressOf, type Environment, type KindName, targetAt } from '../../backup/targets/kinds.ts'
import { MockS3 } from '../support/mock-s3.ts'
import { temporaryDirectory } from '../support/storage/storage.ts'
import { type TargetLab, targetContract } from './backup-target.ts'

const file = await open(temporaryDirectory())
const handles = Object.getPrototypeOf(file)
const { sync } = handles
await file.close()

/**
 * Opens a target as a node does: from what an operator has written, by way of a stored schedule.
 */
function scheduled(given: string, env: Environment = {}) {
  const wanted = { ...addressOf(given, env), key: null, cron: '', keep: '' }
  const stored: unknown = JSON.parse(JSON.stringify(wanted))
  assert.ok(isWanted(stored))
  return targetAt(addressOf(undefined, {}, isWanted.pick(stored)))
}

async function folder() {
  const root = join(temporaryDirectory(), 'my disk')
  const withdraw = () => {
    renameSync(root, `${root}.away`)
    mkdirSync(root)
  }
  return { target: await scheduled(root), withdraw }
}

async function bucket(traits: Partial<MockS3> = {}) {
  const mock = Object.assign(await MockS3.start(), traits)
  const keys = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy', AWS_REGION: 'here' }
  return {
    target: await scheduled(`${mock.url}/my%20home+1/Bob's (é*!) 100%/`, keys),
    isVersioned: mock.isVersioned,
    withdraw: () => Object.assign(mock, { fault: () => '403 AccessDenied' }),
  }
}

const LABS: Record<KindName, () => Promise<TargetLab>> = { folder, s3: bucket }
for (const [name, lab] of Object.entries(LABS)) targetContract(name, lab).run()

targetContract('a bucket with Object Lock', () =>
  bucket({ requiresMd5: true, isVersioned: true }),
).run()

targetContract('a bucket in the host name', () => bucket({ isHosted: true })).run()

const FAULTS = ['400 RequestTimeout', '503 SlowDown', 'reset', '500 InternalError', '408 ', '429 ']
let requests = 0
targetContract('a bucket behind a bad line', () =>
  bucket({ fault: () => ++requests % 7 === 0 && FAULTS[requests % FAULTS.length] }),
).run()

const share = targetContract('a share whose fsync gives EINVAL', folder)
share.before(() => {
  handles.sync = () => Promise.reject(Object.assign(new Error('EINVAL'), { code: 'EINVAL' }))
})
share.after(() => {
  handles.sync = sync
})
share.run()
