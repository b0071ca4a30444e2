// timeout: 400 s
// long
/**
 * No request and no crowd on the S3 port takes a node down. bench/request-cost.ts times the
 * requests.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { BUILD, DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { eventually } from '../../support/process/harness.ts'
import { addUser, asAdmin, beginRaw, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../functions/workerd/app-cluster.ts'
import { costlyRequests, MANY_CORS_HEADERS } from './costly-requests.ts'

test.after.each(removeAll)

for (const kind of ['one header', 'aws-chunked', 'XML', 'a ']) {
  test(`a heap of 256 MB outlasts the requests that begin with "${kind}"`, async () => {
    const cluster = await DiskCluster.of([{ env: { NODE_OPTIONS: '--max-old-space-size=256' } }])
    await cluster.send(MANY_CORS_HEADERS)
    for (const [name, [status, request]] of Object.entries(costlyRequests(1))) {
      if (!name.startsWith(kind)) continue
      let answer: string | undefined
      void raw(
        await endpointOf(cluster.n(1)),
        request.isAnonymous ? null : cluster.credentials,
        request,
      )
        .then((one) => `${one.status} ${one.body}`, String)
        .then((text) => {
          answer = text
        })
      assert.is(
        (await eventually(name, () => answer)).slice(0, 3),
        `${status}`,
        `${name}: ${answer?.slice(0, 300)}`,
      )
    }
  })
}

test('idle connections leave descriptors to the node, and room for S3 clients', async () => {
  const cluster = await DiskCluster.of([
    { prefix: ['sh', '-c', 'ulimit -n 1024 && exec "$@"', 'sh'] },
  ])
  const endpoint = await endpointOf(cluster.n(1))
  await cluster.put('large', 30e6)
  const download = beginRaw(endpoint, cluster.credentials, { path: '/bucket/large' })
  download.request.end()
  await download.response
  for (const sent of ['GET / HTTP/1.1\r\nHost: h\r\n\r\n', '']) {
    for (let left = 1100; left > 0; left--) {
      const socket = connect(Number(new URL(endpoint).port), '127.0.0.1').on('error', () => {})
      await once(socket.unref(), 'connect')
      socket.write(sent)
    }
    await cluster.run('status')
    assert.is(await cluster.put('file', 3e6), 200)
  }
  assert.is(Buffer.concat(await (await download.response).toArray()).length, 30e6)
})

test('paused downloads of anybody and of one user keep neither other users nor apps out', async () => {
  const [app] = (await startApps([
    { ...BUILD, args: ['--s3', `127.0.0.1:${await freePort()}`] },
  ])) as [AppNode]
  await app.raft('deploy', STATEFUL_APP)
  await app.raft('bucket', 'create', 'bucket', '--public')
  const userOf = (name: string) =>
    asAdmin(app.node, (admin) => addUser(admin, name, { write: [{ bucket: 'bucket' }] }))
  const endpoint = await endpointOf(app.node)
  const greedy = await userOf('greedy')
  const other = await userOf('other')
  const path = '/bucket/film'
  // A socket's buffers can hold 36 MiB, and a download that fits into them ends although it is
  // paused.
  const bytes = 40e6
  await raw(endpoint, other, { method: 'PUT', path, body: Buffer.alloc(bytes) })
  await app.until('object-row/first?100')
  for (const [round, who] of [null, greedy].entries()) {
    for (let count = 0; count <= 256; count++) {
      const { request, response } = beginRaw(endpoint, who, { path })
      request.end()
      const answer = await response
      answer.on('error', () => {}).socket.unref()
      assert.is(answer.statusCode, count < 256 ? 200 : 503)
    }
    assert.is(await app.ask(`object-row/${round}?400000`), 1)
    assert.is((await raw(endpoint, other, { path })).body.length, bytes)
  }
  await app.killAll()
})

test.run()
