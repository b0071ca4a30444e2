// long
/** The etcd API opens nothing that the other routes keep closed. */
import { once } from 'node:events'
import { connect as connectTls } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { http, TOKENS } from '../../../../support/gateway-lab.ts'
import type { GrpcClient } from '../../../../support/grpc.ts'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  EXPIRED_CERTIFICATE,
  LOCAL_CERTIFICATE,
} from '../../../../support/network/certificate.ts'
import { b, b64, closeEtcd, openEtcd } from './lab.ts'

const access = suite('access to the etcd API')
access.after.each(closeEtcd)

const KEY = { key: b('a') }
const READS =
  'kv/range kv/txn lease/timetolive lease/leases election/leader cluster/member/list maintenance/status maintenance/alarm'
const WRITES =
  'kv/put kv/deleterange kv/compaction lease/grant lease/revoke kv/lease/revoke lease/keepalive lock/lock lock/unlock ' +
  'election/campaign election/proclaim election/resign'
const [NO_USER, DENIED, INVALID] = [
  'user name is empty',
  'permission denied',
  'invalid auth token',
].map((text) => `etcdserver: ${text}`)

const codeOf = async (client: GrpcClient, headers = {}): Promise<number> =>
  (await client.call('KV/Put', KEY, headers)).code

access('each method needs its role', async () => {
  const lab = await openEtcd({ isSameUser: async () => false })
  for (const path of `${READS} ${WRITES} watch election/observe auth/user/list unknown`.split(
    ' ',
  )) {
    assert.is((await lab.post(path)).json.message, NO_USER, path)
    assert.is((await lab.post(path, {}, { authorization: 'wrong' })).json.message, INVALID, path)
  }
  assert.is(lab.service.seen.length, 0)
  for (const path of `${READS} ${WRITES}`.split(' ')) {
    const { json } = await lab.post(path, {}, { authorization: TOKENS.read })
    assert.is(json.message === DENIED, WRITES.split(' ').includes(path), path)
  }
  const nested = { failure: [{ request_txn: { failure: [{ request_put: KEY }] } }] }
  assert.is((await lab.client.call('KV/Txn', nested, { token: TOKENS.read })).message, DENIED)
  assert.is((await lab.client.call('KV/Txn', nested, { token: TOKENS.write })).code, 0)
})

access('a token is the password, and each call of a connection is judged by its own', async () => {
  const { client } = await openEtcd({ requireToken: true })
  assert.match(
    (await client.call('Auth/Authenticate', { name: 'root', password: 'x' })).message,
    'authentication failed',
  )
  const { token } = await client.ask('Auth/Authenticate', { name: 'any', password: TOKENS.write })
  const shown = [
    { token },
    {},
    { authorization: `Bearer ${token}` },
    { token: 'x' },
    { token: TOKENS.read },
    { token },
  ]
  assert.equal(
    await Promise.all(shown.map((headers) => codeOf(client, headers))),
    [0, 3, 0, 16, 7, 0],
  )
})

access('renewed tokens end the streams of the old ones', async () => {
  const { client, gateway } = await openEtcd({ requireToken: true, epoch: 1 })
  client.headers = { token: TOKENS.write }
  const stream = client.open('Watch/Watch').send({ create_request: KEY })
  await stream.next()
  gateway.renewTokens({ epoch: 2, tokens: { read: 'r', write: 'w', admin: 'a' } })
  assert.is((await stream.status).message, INVALID)
  assert.equal([await codeOf(client), await codeOf(client, { token: 'w' })], [16, 0])
})

access("the node's own user needs no token; web pages and proxies do", async () => {
  const lab = await openEtcd()
  assert.is(await codeOf(lab.client), 0)
  assert.is(await codeOf(lab.client, { 'x-forwarded-for': '192.0.2.1' }), 3)
  assert.is(await codeOf(lab.client, { ':authority': 'other.example' }), 7)
  for (const headers of [
    { origin: 'https://other.example' },
    { 'sec-fetch-site': 'cross-site' },
    { host: 'other.example' },
  ]) {
    const answer = await lab.post(
      'kv/put',
      { key: b64('b') },
      { 'content-type': 'text/plain', ...headers },
    )
    assert.equal([answer.status, answer.headers['access-control-allow-origin']], [403, undefined])
  }
  assert.is(lab.service.revision(), 2)
})

access('before it authenticates, Patroni learns only the address that it has used', async () => {
  const lab = await openEtcd({ requireToken: true })
  assert.is((await http(lab, '/version')).json.etcdcluster, '3.5.0')
  const { json } = await lab.post(
    'cluster/member/list',
    {},
    { 'user-agent': 'Patroni/3.0.2', host: 'db:7700' },
  )
  assert.equal(json, { members: [{ clientURLs: ['http://db:7700'] }] })
})

access('--etcd-open-members opens the list of members, and nothing else', async () => {
  for (const etcdOpenMembers of [false, true]) {
    const lab = await openEtcd({ requireToken: true, etcdOpenMembers })
    const status = lab.service.status()
    const members = [{ memberId: 1, name: 'n1', url: 'ws://n1:7700' }] as never
    lab.service.status = () => ({ ...status, members })
    const { json } = await lab.post('cluster/member/list', {})
    const { response } = await lab.client.call('Cluster/MemberList', {})
    for (const answer of [json, response])
      assert.equal(
        answer?.members?.[0].clientURLs,
        etcdOpenMembers ? ['http://n1:7700'] : undefined,
      )
    for (const path of ['kv/range', 'maintenance/status', 'cluster/member/remove'])
      assert.match((await lab.post(path, {})).json.error, 'user name is empty')
    await closeEtcd()
  }
})

access('the node warns once that such a Patroni knows only one node', async () => {
  const lab = await openEtcd({ requireToken: true })
  const ask = (headers = {}) =>
    lab.post('cluster/member/list', {}, { 'user-agent': 'Patroni/3.0.2', ...headers })
  assert.is((await ask({ authorization: TOKENS.read })).status, 200)
  assert.equal(lab.logged, [])
  await ask()
  await ask()
  assert.equal(
    lab.logged.map(({ level, event }) => [level, event]),
    [['warn', 'etcd.members-withheld']],
  )
  assert.match(String(lab.logged[0]?.fields.advice), 'use_proxies: true')
})

access(
  'only a valid certificate of the named authority counts, also after a renewal of the own one',
  async () => {
    const tls = { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY }
    const lab = await openEtcd({ requireToken: true, tls }, { ca: AUTHORITY })
    const shown = [
      LOCAL_CERTIFICATE,
      {},
      EXPIRED_CERTIFICATE,
      { cert: CERTIFICATE, key: CERTIFICATE_KEY },
    ]
    const codes = () => Promise.all(shown.map((pair) => codeOf(lab.connect(pair))))
    // A certificate that counts gets code 7, because it names no user.
    assert.equal(await codes(), [7, 3, 3, 3])
    assert.is(await codeOf(lab.connect(LOCAL_CERTIFICATE), { origin: 'https://other.example' }), 3)
    lab.gateway.renewCertificate({ ...tls, clientCa: CERTIFICATE })
    assert.equal(await codes(), [3, 3, 3, 7])
    const without = await openEtcd(
      { requireToken: true, tls: LOCAL_CERTIFICATE },
      { ca: AUTHORITY },
    )
    assert.is(await codeOf(without.connect(LOCAL_CERTIFICATE)), 3)
  },
)

access(
  'a resumed TLS session without a certificate has none, and a browser still gets HTTP/1.1',
  async () => {
    const lab = await openEtcd(
      { requireToken: true, tls: { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY } },
      { ca: AUTHORITY },
    )
    const first = connectTls({
      host: '127.0.0.1',
      port: lab.port,
      ca: AUTHORITY,
      ALPNProtocols: ['h2', 'http/1.1'],
    })
    const [session] = await once(first.resume(), 'session')
    assert.is(first.alpnProtocol, 'http/1.1')
    const resumed = connectTls({
      host: '127.0.0.1',
      port: lab.port,
      ca: AUTHORITY,
      ALPNProtocols: ['h2'],
      session,
    })
    await once(resumed, 'secureConnect')
    assert.ok(resumed.isSessionReused())
    assert.is(await codeOf(lab.connect({ createConnection: () => resumed })), 3)
    first.destroy()
  },
)

access.run()
