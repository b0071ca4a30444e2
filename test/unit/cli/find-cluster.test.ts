/** Which nodes of this machine a command asks, and in which order. */

import { execFileSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { derive, findCluster, flagsToReach } from '../../../client/locate/find-cluster.ts'
import { saveContexts, withContext } from '../../../client/locate/saved-contexts.ts'
import { takeDirectory, writeEndpoint } from '../../../directory/directory.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { openIdentity } from '../../../node/storage/identity.ts'
import { newKeyPair } from '../../../options/key-pair.ts'
import { randomTopic } from '../../../options/topic.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const finding = suite('finding the cluster on this machine')

finding('members are asked before one that waits for admission, whatever its slot', async () => {
  const dataRoot = temporaryDirectory()
  const env = { RAFT_P2P_DATA_ROOT: dataRoot }
  const topic = randomTopic()
  const discoveryKey = Buffer.from((await derive(topic, env)).discoveryKey).toString('hex')
  const taken = []
  for (const memberId of [null, 2, null, 1]) {
    const directory = await takeDirectory(nodeDisk, { dataRoot, discoveryKey })
    taken.push(directory)
    const { path, slot } = directory
    const identity = openIdentity(nodeDisk, path, { makeKeyPair: newKeyPair })
    identity.update({ memberId })
    const { publicKey: nodeKey } = identity.record
    writeEndpoint(nodeDisk, path, {
      url: `ws://127.0.0.1:${7000 + (slot ?? 0)}`,
      nodeKey,
      pid: process.pid,
      lock: directory.lock.name,
    })
  }
  const { urls } = await findCluster({ flags: { topic }, io: { env } })
  assert.equal(
    urls.map((url) => new URL(url).port),
    ['7002', '7004', '7001', '7003'],
  )
  for (const { lock } of taken) await lock.release()
})

finding('a shell reads the directory in a printed command as it is', async () => {
  const io = { env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() } }
  for (const path of ['/srv/my data', '/srv/$(echo other)', "/srv/it's"]) {
    const line = await flagsToReach(path, io)
    const words = execFileSync('sh', ['-c', `printf '[%s]' ${line}`], { encoding: 'utf8' })
    assert.ok(words.endsWith(`[--data][${path}]`), words)
  }
})

finding('a context takes neither token nor authority from the environment', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory(), RAFT_P2P_TOKEN: 'of another cluster' }
  const connect = 'wss://127.0.0.1:1'
  saveContexts(env, { current: 'shop', contexts: [{ name: 'shop', flags: { connect } }] })
  const find = (flags: Record<string, string>, more = {}) =>
    findCluster(withContext({ flags, io: { env: { ...env, ...more } } }))
  assert.is((await find({})).token, null)
  assert.is((await find({ context: 'shop' })).token, null)
  assert.is((await find({}, { RAFT_P2P_TLS_CA: '/absent.pem' })).tls?.ca, undefined)
  assert.is((await find({ token: 'given' })).token, 'given')
  assert.is((await find({ connect })).token, env.RAFT_P2P_TOKEN)
})

finding.run()
