// timeout: 400 s
// long
/** One app with every kind of state, on a cluster of Node, Bun and Deno with TLS. */
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { LOCAL_CERTIFICATE } from '../../../support/network/certificate.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { endpointOf, sdkClient } from '../../../support/process/s3-cluster.ts'
import { fileWith } from '../../etcd/programs.ts'
import { useAllState } from './all-state.ts'
import {
  type AppNode,
  isRunning,
  ownerOf,
  STATEFUL_APP,
  signalAll,
  startApps,
} from './app-cluster.ts'

const test = suite('stateful functions')
let apps: AppNode[]
let first: AppNode

test.before(async () => {
  const { cert, key } = LOCAL_CERTIFICATE
  const tls = ['--tls-cert', fileWith(cert), '--tls-key', fileWith(key)]
  apps = await startApps([
    { args: [...tls, '--s3', '127.0.0.1:0'] },
    { runtime: 'bun', args: tls },
    { runtime: 'deno', args: tls },
  ])
  first = apps[0] as AppNode
  await first.deployStateful()
})
test.after(cleanUp)

test('what is written through one node is read through the others', () => useAllState(apps))

test("an object's WebSockets reach each other across nodes", async () => {
  const sockets = apps.map(({ url }) => new WebSocket(`${url}/fn/stateful/socket/room`))
  await Promise.all(sockets.map((socket) => once(socket, 'open')))
  for (const sender of sockets) {
    const bytes = Buffer.concat(
      Array.from({ length: 10 }, () => crypto.getRandomValues(new Uint8Array(60_000))),
    )
    const heard = Promise.all(sockets.map((socket) => once(socket, 'message')))
    sender.send(bytes)
    for (const [message] of await heard) assert.ok(bytes.equals(message))
  }
  for (const socket of sockets) socket.terminate()
})

test("R2 objects of each size pass each runtime's bucket proxy whole", async () => {
  for (const app of apps) {
    for (const size of [0, 70_000, 9_500_000])
      assert.is(await app.until(`r2-round-trip/a%20b?${size}`), true)
  }
})

test('an R2 bucket is read and written over S3', async () => {
  const Bucket = 'fn-stateful'
  const prefix = 'v1/services/r2/files/'
  const keys = JSON.parse(await first.raft('bucket', 'access', `${Bucket}/${prefix}`, '--json'))
  const s3 = sdkClient(await endpointOf(first.node), {
    accessKeyId: keys.accessKey,
    secretAccessKey: keys.secretKey,
  })
  await first.ask('r2-write/out?from-r2')
  assert.is(
    await (await s3.getObject({ Bucket, Key: `${prefix}out` })).Body?.transformToString(),
    'from-r2',
  )
  await s3.putObject({ Bucket, Key: `${prefix}in`, Body: 'from-s3', Metadata: { by: 'sdk' } })
  assert.equal(await apps[1]?.ask('r2-read/in'), ['from-s3', { by: 'sdk' }])
  s3.destroy()
})

test('a deploy, a setting and a rollback under load count each acknowledged increment once', async () => {
  let isOver = false
  const loads = ['object', 'd1'].map(async (kind) => {
    const counts: number[] = []
    let failures = 0
    const load = async (app: AppNode) => {
      while (!isOver) {
        const { status, text } = await app.send(`${kind}-increment/deploys`)
        if (status === 200) counts.push(Number(text))
        else failures++
      }
    }
    await Promise.all(apps.map(load))
    return { kind, counts, failures }
  })
  try {
    await first.raft('deploy', STATEFUL_APP)
    await first.raft('functions', 'set', 'stateful', 'COLOUR', 'grün')
    await first.raft('deploy', 'stateful', '--rollback')
    for (const app of apps) assert.is(await app.until('setting/COLOUR'), 'grün')
  } finally {
    isOver = true
  }
  // The waits of a deploy are bounded, so a busy machine may fail a request. bench/workerd.ts
  // counts those.
  for (const { kind, counts, failures } of await Promise.all(loads)) {
    const total = await first.until(`${kind}-read/deploys`)
    assert.is(new Set(counts).size, counts.length)
    assert.ok(counts.length > 0 && total >= counts.length && total <= counts.length + failures)
  }
})

test('the app continues after the tokens are rotated', async () => {
  await first.raft('token', 'rotate')
  for (const app of apps)
    await eventually('a new connection', () => /connecting again/.test(app.log))
  for (const app of apps) await app.until('object-write/rotated?yes')
  for (const app of apps) await app.until('arrived')
  await eventually(
    'd1',
    async () => (await first.attempt(['d1', 'execute', 'DB', 'SELECT 1'])).code === 0,
  )
})

if (process.platform === 'linux') {
  test('a killed host takes its instance and its folder along, and its alarm still rings', async () => {
    const owner = await ownerOf(apps, 'clock')
    await eventually('the old versions to end', () => owner.instancePids.length === 1)
    const [pid = 0] = owner.instancePids
    const folder = owner.folder
    await owner.ask('object-alarm/clock?1500')
    signalAll([owner.hostPid], 'SIGKILL')
    await eventually('the instance to end', () => !isRunning(pid) && !existsSync(folder))
    assert.is(await owner.until('object-read/clock', Boolean), 1)
  })
}

test('removing the function keeps its data', async () => {
  await first.until('object-write/kept?object')
  await first.until('d1-write/kept?row')
  await first.raft('functions', 'remove', 'stateful')
  await eventually('the removal', async () => (await first.send('instance')).status === 404)
  await first.raft('deploy', STATEFUL_APP)
  assert.equal(
    [await first.until('object-read/kept'), await first.until('d1-read/kept')],
    ['object', 'row'],
  )
})

test.run()
