import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { directoryAt, writeEndpoint } from '../../../../directory/directory.ts'
import { acquireLock } from '../../../../directory/lock.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const ENDPOINT = { url: 'ws://127.0.0.1:1', nodeKey: 'd'.repeat(64), adminToken: 'secret' }

async function tokenIn(path: string) {
  const { live, endpoint } = await directoryAt(nodeDisk, path, { discovery: '', slot: null })
  assert.ok(live)
  return endpoint?.adminToken
}

test('an endpoint ends with its lock, even if the next holder has the same pid', async () => {
  const path = temporaryDirectory()
  const first = await acquireLock(nodeDisk, path)
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: process.pid, lock: first.name })
  assert.is(await tokenIn(path), 'secret')
  await first.release()
  const second = await acquireLock(nodeDisk, path)
  assert.is(await tokenIn(path), undefined)
  await second.release()
})

test('an endpoint that names no lock does not count', async () => {
  const path = temporaryDirectory()
  const lock = await acquireLock(nodeDisk, path)
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: process.pid })
  assert.is(await tokenIn(path), undefined)
  await lock.release()
})

test.run()
