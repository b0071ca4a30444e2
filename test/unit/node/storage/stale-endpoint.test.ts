/**
 * A killed node's endpoint file holds its tokens. It must not count as live when the next process
 * has the lock, and has not removed it yet.
 */
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { directoryAt, writeEndpoint } from '../../../../directory/directory.ts'
import { acquireLock } from '../../../../directory/lock.ts'
import { listenAt } from '../../../../directory/lock-socket.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const ENDPOINT = { url: 'ws://127.0.0.1:1', nodeKey: 'd'.repeat(64), adminToken: 'secret' }
const ENDED_PID = spawnSync('true').pid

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

test("an endpoint of 0.2.0 names no lock, and counts only with the holder's pid", async () => {
  const path = temporaryDirectory()
  const lock = await acquireLock(nodeDisk, path)
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: process.pid })
  assert.is(await tokenIn(path), 'secret')
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: process.ppid })
  assert.is(await tokenIn(path), undefined)
  await lock.release()
})

test('under a lock of 0.1.0, an older endpoint of an ended process does not count', async () => {
  const path = temporaryDirectory()
  fs.mkdirSync(`${path}/lock`)
  const socket = await listenAt(`${path}/lock/0123abcd.sock`)
  const backdate = () => fs.utimesSync(`${path}/endpoint.json`, 1, 1)
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: ENDED_PID })
  assert.is(await tokenIn(path), 'secret', 'the pid may be that of another container')
  backdate()
  assert.is(await tokenIn(path), undefined)
  writeEndpoint(nodeDisk, path, { ...ENDPOINT, pid: process.pid })
  backdate()
  assert.is(await tokenIn(path), 'secret', 'the clock may have been set back')
  await socket.close()
})

test.run()
