// long
/** The packages etcd3 of npm and Python, and Traefik, against three nodes. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Etcd3, EtcdLockFailedError, EtcdPermissionDeniedError } from 'etcd3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  http,
  NodeProcess,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { areInstalled, fileWith, startEndpoints, succeed, tlsFlags } from './programs.ts'

const judge = suite('etcd3 and Traefik')
let cluster: Awaited<ReturnType<typeof startEndpoints>>
let clients: Etcd3[] = []

function clientOf(at: number, password?: string): Etcd3 {
  const auth = password === undefined ? {} : { auth: { username: 'any', password } }
  clients.push(new Etcd3({ hosts: cluster.urls[at] as string, ...auth }))
  return clients.at(-1) as Etcd3
}

judge.before(async () => {
  cluster = await startEndpoints({ args: ['--election', '3s'] })
})
judge.after.each(() => {
  for (const client of clients) client.close()
  clients = []
})
judge.after(cleanUp)

judge('etcd3: keys, past revisions and software transactions', async () => {
  const one = clientOf(0)
  const other = clientOf(1)
  const { header } = await one.put('count').value(0)
  const increment = (client: Etcd3) =>
    client
      .stm({ retries: 100 })
      .transact(async (tx) => tx.put('count').value(((await tx.get('count').number()) ?? 0) + 1))
  await Promise.all([one, other, one, other, one, other].map(increment))
  assert.is(await other.get('count').number(), 6)
  assert.is(await other.get('count').revision(header.revision).number(), 0)
})

const hasPython = spawnSync('/usr/bin/python3', ['-c', 'import etcd3']).status === 0
if (!hasPython) console.log('SKIP python3-etcd3 is not installed here')

;(hasPython ? judge : judge.skip)(
  'python-etcd3 logs in with a password, and stays within its role',
  async () => {
    // This client sends a password only over TLS.
    const data = temporaryDirectory()
    const node = new NodeProcess({
      data,
      topic: `${TOPIC} python`,
      args: ['--expect', '1', '--require-token', ...tlsFlags()],
    })
    const { port } = new URL(await (await leading([node])).url())
    const { stdout } = await raft(['token', '--role', 'admin', '--data', data])
    const admin = new Etcd3({
      hosts: `https://localhost:${port}`,
      credentials: { rootCertificate: Buffer.from(AUTHORITY) },
      auth: { username: 'any', password: stdout.trim() },
    })
    clients.push(admin)
    const role = await admin.role('python').create()
    await role.grant({ permission: 'Readwrite', range: admin.range({ prefix: 'py/' }) })
    await (await admin.user('python').create('secret')).addRole(role)
    const program = `
import etcd3, grpc, sys
db = etcd3.client('127.0.0.1', int(sys.argv[1]), ca_cert=sys.argv[2], user='python', password='secret')
events, cancel = db.watch_prefix('py/')
lease = db.lease(60)
db.put('py/a', 'one', lease=lease)
print(db.replace('py/a', 'one', 'two'), next(events).value, next(events).value, lease.refresh()[0].TTL)
cancel()
try:
    db.get('count')
except grpc.RpcError as error:
    print(error.code().name)
`
    const printed = await succeed(['/usr/bin/python3', '-c', program, port, fileWith(AUTHORITY)])
    assert.is(printed, "True b'one' b'two' 60\nPERMISSION_DENIED\n")
  },
)

judge('etcd3: a read token reads, and does not write', async () => {
  const { stdout } = await raft([
    'token',
    '--role',
    'read',
    '--topic',
    TOPIC,
    '--connect',
    cluster.urls[0] as string,
  ])
  const reader = clientOf(0, stdout.trim())
  await clientOf(0).put('guarded').value(6)
  assert.is(await reader.get('guarded').number(), 6)
  assert.instance(
    await reader
      .put('guarded')
      .value(7)
      .exec()
      .catch((error) => error),
    EtcdPermissionDeniedError,
  )
})

judge('etcd3: watches with filters and previous values', async () => {
  const one = clientOf(0)
  const other = clientOf(2)
  const seen: string[] = []
  const watcher = await one.watch().prefix('w/').only('delete').withPreviousKV().create()
  watcher
    .on('put', () => seen.push('put'))
    .on('delete', (kv, before) => seen.push(`${kv.key} ${before?.value}`))
  const lease = other.lease(60)
  await lease.put('w/a').value('leased')
  await other.put('x').value('elsewhere')
  await lease.revoke()
  await eventually('the event', () => seen.length > 0)
  assert.equal(seen, ['w/a leased'])
  await watcher.cancel()
})

judge('etcd3: locks and elections', async () => {
  const one = clientOf(0)
  const other = clientOf(1)
  const lock = await one.lock('L').acquire()
  assert.instance(
    await other
      .lock('L')
      .acquire()
      .catch((error) => error),
    EtcdLockFailedError,
  )
  await lock.release()
  assert.is(await other.lock('L').do(() => 'mine'), 'mine')

  const observer = await clientOf(2).election('E').observe()
  const first = one.election('E').campaign('first')
  await first.wait()
  // The observer takes the last put of a response for the leader's. A watch that starts late gets
  // several puts in one response, also from etcd, so the second campaign waits.
  await eventually('the first leader', () => observer.leader() === 'first')
  const second = other.election('E').campaign('second')
  // `wait` misses an election that has already happened, so it is called first.
  await Promise.all([second.wait(), first.resign()])
  await eventually('the second leader', () => observer.leader() === 'second')
  await observer.cancel()
  await second.resign()
})

const withTraefik = areInstalled('traefik') ? judge : judge.skip

withTraefik('Traefik: a changed route goes live, also after the leader was killed', async () => {
  const servers = ['a', 'b', 'c'].map((name) =>
    createServer((_, response) => response.end(name))
      .listen(0, '127.0.0.1')
      .unref(),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const leader = await leading(cluster.nodes)
  const others = cluster.nodes.filter((node) => node !== leader)
  const client = clientOf(cluster.nodes.findIndex((node) => node !== leader))
  const routeTo = (at: number) =>
    client
      .put('traefik/http/services/app/loadbalancer/servers/0/url')
      .value(`http://127.0.0.1:${(servers[at]?.address() as AddressInfo | undefined)?.port}`)
  await routeTo(0)
  await client.put('traefik/http/routers/app/rule').value('PathPrefix(`/`)')
  await client.put('traefik/http/routers/app/service').value('app')
  const address = `127.0.0.1:${await freePort()}`
  const traefik = new Running({
    command: [
      ...['traefik', '--global.checknewversion=false', '--global.sendanonymoususage=false'],
      ...[`--entrypoints.web.address=${address}`, '--providers.providersthrottleduration=100ms'],
      `--providers.etcd.endpoints=${cluster.urls.map((url) => new URL(url).host)}`,
    ],
  })
  const serves = (name: string) =>
    eventually(
      () => `${name}\n${traefik.tail()}`,
      async () => (await http(`http://${address}`, '/')).text === name,
    )
  await serves('a')
  await routeTo(1)
  await serves('b')
  await leader.kill()
  await leading(others)
  await routeTo(2)
  await serves('c')
})

judge.run()
