// timeout: 400 s
// long
/** `raft-p2p proxy` and roaming tokens: what they open, to whom, and until when. */
import { request } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect as connectWith } from '../../../client/client.ts'
import type { Socket } from '../../../client/connection/connection.ts'
import { topicWebSocket } from '../../../client/connection/topic-web-socket.ts'
import { connect } from '../../../client/node.ts'
import { CLIENT_PATH } from '../../../protocol/protocol.ts'
import { type RoamingToken, roamingTokenOf } from '../../../protocol/secure/roaming-token.ts'
import { freePort } from '../../support/free-port.ts'
import { GrpcClient } from '../../support/grpc.ts'
import { cleanUp, eventually, http, raft, TOPIC } from '../../support/process/harness.ts'
import { nodeInUse, startProxy } from '../../support/process/proxy.ts'
import { raw } from '../../support/process/s3-cluster.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const APP = `export default { async fetch(request, { kv }) {
  if (request.method !== 'POST') return new Response(request.url + ' ' + request.headers.get('cf-connecting-ip'))
  await kv.append('apps/app/posts', '+')
  await new Promise((resolve) => setTimeout(resolve, 200_000))
} }`
let n1: AppNode
let url: string
let token: string
let proxy: Awaited<ReturnType<typeof startProxy>>

const roamer = async (name: string): Promise<string> =>
  (
    await n1.raft(
      'user',
      'add',
      name,
      '--roaming',
      '--write',
      'own/',
      '--write-bucket',
      'photos',
      '--call',
      '*',
    )
  ).trim()
const as = (given: string): string[] => ['--connect', url, '--token', given]
const bearing = (given: string) => ({ headers: { authorization: `Bearer ${given}` } })
/** `fetch` would replace the headers of a browser. */
const statusOf = (address: string, headers: Record<string, string>, method = 'GET') =>
  new Promise((resolve, reject) =>
    request(address, { method, headers, agent: false }, (answer) =>
      resolve(answer.resume().statusCode),
    )
      .on('error', reject)
      .end(),
  )

test.before(async () => {
  const listen = `127.0.0.1:${await freePort()}`
  ;[n1] = (await startApps([{ listen, args: ['--network-user', '127.0.0.0/8=lan'] }])) as [AppNode]
  url = await n1.node.url()
  token = await roamer('laptop')
  await n1.raft('user', 'add', 'lan', '--write', 'own/')
  await n1.raft('bucket', 'create', 'photos')
  await n1.raft('deploy', projectOf('app', APP))
  proxy = await startProxy(as(token))
})
test.after(cleanUp)

test('a caller has only its own rights, also at a proxy with the topic', async () => {
  for (const { api, s3 } of [proxy, await startProxy(['--connect', url, '--topic', TOPIC])]) {
    const put = async (key: string, init = {}) =>
      (await http(api, `/v1/kv/${key}`, { method: 'PUT', body: 'a', ...init })).status
    assert.equal(
      [await put('own/a'), await put('other', bearing(token)), await put('own/a', bearing(token))],
      [401, 401, 200],
    )
    assert.match(await connect(api).then(String, String), 'token')
    const grpc = new GrpcClient(api)
    const key = Buffer.from('own/a')
    assert.instance(await grpc.ask('KV/Range', { key }).catch((error) => error), Error)
    grpc.headers = { token }
    assert.is(
      `${(await grpc.ask('KV/Range', { key }).finally(() => grpc.close())).kvs[0].value}`,
      'a',
    )
    assert.is((await raw(s3, null, { path: '/photos' })).code, 'AccessDenied')
  }
})

test('a roaming user gets its own S3 keys and link, and no others', async () => {
  const { stdout, stderr } = await raft(['bucket', 'access', 'photos', '--json', ...as(token)])
  const { endpoint, accessKey, secretKey } = JSON.parse(stdout)
  assert.is(endpoint, 'http://127.0.0.1:17780', stdout + stderr)
  const keys = { accessKeyId: accessKey, secretAccessKey: secretKey }
  await raw(proxy.s3, keys, { method: 'PUT', path: '/photos/a', body: 'picture' })
  assert.is(`${(await raw(proxy.s3, keys, { path: '/photos/a' })).body}`, 'picture')
  assert.is((await raw(proxy.s3, keys, { method: 'PUT', path: '/other' })).code, 'AccessDenied')
  assert.match(
    (await raft(['bucket', 'access', 'photos', '--user', 'lan', ...as(token)])).stderr,
    'admin',
  )
  assert.match((await raft(['dashboard', ...as(token)])).stdout, `/#token=${token}\n`)
})

test('a malformed note does not end the node', async () => {
  const user = roamingTokenOf(token) as RoamingToken
  const Link = topicWebSocket({ capability: user.capability, role: 'read', user, isProxy: true })
  const link = new Link(url + CLIENT_PATH, []) as Socket
  const heard = [] as string[]
  link.onopen = () => {
    for (const text of ['\x02{"sentMs":{"toString":0}}', '\x02[', '', '\x02{"sentMs":7}'])
      link.send(Buffer.from(text))
  }
  link.onmessage = ({ data }) => heard.push(`${Buffer.from(data as ArrayBuffer)}`)
  await eventually('the answer', () => heard.join().includes('"sentMs":7')).finally(() =>
    link.close(),
  )
})

test('an app is found by its name, and sees no local caller', async () => {
  assert.is((await http(proxy.apps, '/fn/app/a')).text, `${proxy.apps}/fn/app/a 192.0.0.8`)
  assert.is(await statusOf(proxy.apps, { host: 'app.localhost' }), 200)
  assert.is(await statusOf(proxy.apps, { host: 'none.localhost' }), 404)
})

test('a foreign page reaches nothing, not even what is public', async () => {
  await n1.raft('bucket', 'public', 'photos')
  const crossSite = { 'sec-fetch-site': 'cross-site' }
  for (const address of [`${proxy.api}/healthz`, `${proxy.s3}/photos/a`, `${proxy.apps}/fn/app/`]) {
    for (const [headers, status] of [
      [{}, 200],
      [{ ...crossSite, 'sec-fetch-dest': 'document' }, 200],
      [{ ...crossSite, 'sec-fetch-dest': 'image' }, 403],
      [{ host: 'localhost.rebound.example' }, 403],
      [{ origin: 'https://foreign.example' }, 403],
      [{ origin: 'null' }, 403],
    ] as const)
      assert.is(await statusOf(address, headers), status, `${address} ${JSON.stringify(headers)}`)
  }
})

test('the proof of a roaming token gives no rights without the token', async () => {
  const { name, capability } = roamingTokenOf(token) as RoamingToken
  const plain = (await n1.raft('user', 'add', 'plain')).trim()
  for (const given of [undefined, '', plain]) {
    const WebSocket = topicWebSocket({
      capability,
      role: 'admin',
      named: [url],
      user: { name, token: given as string },
    })
    assert.instance(
      await connectWith(url, { WebSocket, timeoutMs: 2000 }).catch((error) => error),
      Error,
    )
  }
  const db = await connect(url, { token })
  assert.match(
    await db
      .put('other', '')
      .catch(({ code }) => code)
      .finally(() => db.close()),
    'unauthorised',
  )
  assert.match((await raft(['proxy', ...as(plain)])).stderr, 'needs a roaming token')
})

for (const [action, runtime] of [
  ['remove', 'node'],
  ['revoke', 'bun'],
  ['token', 'deno'],
] as const) {
  test(`user ${action} locks out its proxy on ${runtime}, with the connections of others`, async () => {
    const flags = as(await roamer(action))
    const { running, api } = await startProxy(flags, { runtime })
    const watch = await fetch(`${api}/v1/watch?prefix=own/`, bearing(token))
    assert.is(watch.status, 200)
    await n1.raft('user', action, action)
    await watch.text().catch(() => {})
    await eventually(
      () => running.tail(),
      () => /refused: .*(no user|revoked)/.test(running.stderr),
    )
    assert.is((await http(api, '/healthz')).status, 503)
    await running.kill()
    const { stderr } = await raft(['proxy', ...flags], { runtime })
    assert.match(stderr, 'belongs to no user', stderr)
  })
}

test('a request that is under way at a kill fails, and is not repeated', async () => {
  const posts = async () => (await n1.attempt(['get', 'apps/app/posts'])).stdout.trim()
  const post = statusOf(`${proxy.apps}/fn/app/`, {}, 'POST').catch(({ code }) => code)
  await eventually('its effect', posts)
  await n1.killAll()
  assert.is(await post, 'ECONNRESET')
  n1 = n1.with({})
  await eventually(
    'the app',
    async () => (await statusOf(`${proxy.apps}/fn/app/`, {})) === 200 || pause(200, false),
  )
  await nodeInUse(proxy.running)
  assert.is(await posts(), '+')
})

test('a port that is taken or malformed is named, and a signal ends the proxy', async () => {
  for (const [port, text] of [
    [new URL(proxy.api).port, 'another port with --api-port'],
    ['x', '0 to 65535'],
  ] as const)
    assert.match((await raft(['proxy', ...as(token), `--api-port=${port}`])).stderr, text)
  assert.is((await proxy.running.stop()).code, 0)
})

test.run()
