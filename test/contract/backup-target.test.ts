/**
 * The contract of targets, for folders and a mock of S3. process/backup/minio.test.ts adds MinIO.
 */
import { mkdirSync, renameSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { FolderTarget } from '../../backup/folder-target.ts'
import { S3Target } from '../../backup/s3-target.ts'
import { MockS3 } from '../support/mock-s3.ts'
import { temporaryDirectory } from '../support/storage/storage.ts'
import { targetContract } from './backup-target.ts'

const file = await open(temporaryDirectory())
const handles = Object.getPrototypeOf(file)
const { sync } = handles
await file.close()

async function folder() {
  const root = join(temporaryDirectory(), 'my disk')
  const withdraw = () => {
    renameSync(root, `${root}.away`)
    mkdirSync(root)
  }
  return { target: new FolderTarget(root), withdraw }
}

async function bucket(traits: Partial<MockS3> = {}) {
  const mock = Object.assign(await MockS3.start(), traits)
  const keys = { accessKeyId: 'dummy', secretAccessKey: 'dummy', region: 'here' }
  return {
    target: new S3Target(`${mock.url}/my%20home+1/`, keys),
    isVersioned: mock.isVersioned,
    withdraw: () => Object.assign(mock, { fault: () => '403 AccessDenied' }),
  }
}

targetContract('a folder', folder).run()
targetContract('a bucket', bucket).run()
targetContract('a bucket with Object Lock', () =>
  bucket({ requiresMd5: true, isVersioned: true }),
).run()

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
