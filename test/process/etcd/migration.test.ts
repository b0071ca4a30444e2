// timeout: 200 s
// long
/**
 * `snapshot from-etcd` reads a real etcd, and a node that is restored from its backup must answer
 * as that etcd does.
 */
import { deepStrictEqual } from 'node:assert'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/protocol.ts'
import { freePort } from '../../support/free-port.ts'
import { GrpcClient, type Message } from '../../support/grpc.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'
import { areInstalled, fileWith, startEtcd } from './programs.ts'

const judge = suite('snapshot from-etcd')
const test = areInstalled('etcd') ? judge : judge.skip
const step = story(test)
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const LONG_KEY = 'k'.repeat(KEY_BYTES_MAX + 1)
let etcd: GrpcClient
let ours: GrpcClient
let url: string
let tlsUrl: string
let clientCertificate: string

const put = (key: string, value = '', lease = '0') =>
  etcd.ask('KV/Put', { key: bytes(key), value: bytes(value), lease })

/**
 * Runs the command, and returns its JSON output with its warnings. A failure must leave no file.
 */
async function copy(flags = '', endpoint = url): Promise<Message> {
  const file = `${temporaryDirectory()}/etcd.raft`
  const { code, stdout, stderr } = await raft(
    `snapshot from-etcd ${file} --json --endpoint ${endpoint} ${flags}`.trim().split(' '),
  )
  assert.is(existsSync(file), code === 0, stdout + stderr)
  return { ...JSON.parse(stdout), stderr }
}

/**
 * Runs the command through a proxy, which holds back etcd's first answer that contains `text` until
 * `change` is done.
 */
async function copyDuring(
  text: string,
  change: () => Promise<unknown>,
  flags = '',
): Promise<Message> {
  let changed: Promise<unknown> | undefined
  const proxy = createServer((client) => {
    const server = client
      .on('error', () => {})
      .pipe(connect(Number(new URL(url).port), '127.0.0.1'))
    const forward = async (chunk: Buffer) => {
      if (chunk.includes(text)) changed ??= change()
      await changed
      client.write(chunk)
    }
    server.on('data', forward).on('error', () => {})
    client.on('close', () => server.destroy())
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return copy(flags, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`).finally(() =>
    proxy.close(),
  )
}

async function logIn(client: GrpcClient, name: string, password: string): Promise<void> {
  client.headers = {}
  client.headers = { token: (await client.ask('Auth/Authenticate', { name, password })).token }
}

/**
 * Asks both servers, and compares all but the header and the remaining TTL. etcd lists leases and
 * their keys in no fixed order.
 */
async function same(method: string, request: Message = {}): Promise<Message> {
  const [actual, expected] = await Promise.all(
    [ours, etcd].map(async (client) => {
      const { header: _header, TTL: _remaining, ...answer } = await client.ask(method, request)
      answer.keys?.sort(Buffer.compare)
      answer.leases?.sort((a: Message, b: Message) => a.ID.localeCompare(b.ID))
      return answer
    }),
  )
  deepStrictEqual(actual, expected)
  return expected
}

judge.after(() => {
  for (const client of [etcd, ours]) client?.close()
  return cleanUp()
})

step('an empty etcd is read under TLS, and a failed connection says why', async () => {
  const [ca, cert, key] = [AUTHORITY, LOCAL_CERTIFICATE.cert, LOCAL_CERTIFICATE.key].map((pem) =>
    fileWith(pem),
  )
  tlsUrl = `https://127.0.0.1:${await freePort()}`
  const tls = [
    `--cert-file=${cert}`,
    `--key-file=${key}`,
    `--trusted-ca-file=${ca}`,
    '--client-cert-auth',
  ]
  url = (await startEtcd([...tls, '--max-request-bytes=8000000', '--bcrypt-cost=4'], [tlsUrl])).url
  etcd = new GrpcClient(url)
  clientCertificate = `--cacert ${ca} --cert ${cert} --key ${key}`
  assert.is((await copy(clientCertificate, tlsUrl)).revision, 1)
  assert.match((await copy('', tlsUrl)).message, /certificate/)
  assert.is((await copy(`--cacert ${ca}`, tlsUrl)).code, 'unreachable')
  assert.match((await copy(`--cert ${cert}`, tlsUrl)).message, '--key is missing')
  assert.match((await copy(clientCertificate)).message, 'requires an https://')
  assert.match((await copy('', `${url},${url}`)).message, 'one member')
  assert.match(
    (await copyDuring('', () => new Promise(() => {}), '--timeout 200ms')).message,
    'silent for 200 ms',
  )
})

step('a change during the copy is an error, unless it is allowed', async () => {
  await etcd.ask('Auth/RoleAdd', { name: 'marker' })
  const during = async (change: () => Promise<unknown>) =>
    (await copyDuring('marker', change)).message
  assert.match(
    await during(() => etcd.ask('Lease/LeaseGrant', { ID: 9, TTL: 600 })),
    'granted a lease',
  )
  assert.match(await during(() => put('leased', '', '9')), 'revision went from 1 to 2')
  assert.match(await during(() => etcd.ask('Auth/RoleAdd', { name: 'root' })), 'roles changed')
  const change = () => Promise.all([put('late'), etcd.ask('Lease/LeaseRevoke', { ID: 9 })])
  const { keys, findings, stderr } = await copyDuring('marker', change, '--allow-writes')
  assert.equal([keys, findings], [0, [{ kind: 'ended-lease', name: 'leased' }]])
  assert.match(stderr, 'revision went from 2 to 4')
})

step('what exceeds a hard limit is named, and left out only on request', async () => {
  const role = 'r'.repeat(129)
  await put('huge', 'x'.repeat(5_000_000))
  await etcd.ask('Auth/RoleAdd', { name: role })
  for (const text of [(await copy()).message, (await copy('--skip-unsupported')).stderr]) {
    assert.match(text, /huge \(5000000 bytes\)\n.*role r{129}/)
  }
  await etcd.ask('Auth/RoleDelete', { role })
  await put('huge', 'x'.repeat(VALUE_BYTES_MAX + 1))
  assert.match((await copy('--max-state 1MiB')).message, 'must fit into the 768 KiB')
})

step('with authentication, the role root is required', async () => {
  await etcd.ask('Auth/RoleAdd', { name: 'app' })
  for (const [permType, key, end] of [
    [0, 'a\xff', ''],
    [2, 'lock/', 'lock0'],
    [1, 'z', '\0'],
  ] as const) {
    await etcd.ask('Auth/RoleGrantPermission', {
      name: 'app',
      perm: { permType, key: bytes(key), range_end: bytes(end) },
    })
  }
  const commonName = new X509Certificate(LOCAL_CERTIFICATE.cert).toLegacyObject().subject.CN
  for (const [name, role] of [
    ['root', 'root'],
    [commonName, 'root'],
    ['zoë', 'app'],
  ]) {
    await etcd.ask('Auth/UserAdd', { name, password: 'secret' })
    await etcd.ask('Auth/UserGrantRole', { user: name, role })
  }
  const password = `--password-file ${fileWith('secret\n')}`
  assert.is((await copy(`--user root ${password}`)).users, 3)
  await etcd.ask('Auth/AuthEnable')
  await logIn(etcd, 'root', 'secret')
  for (const flags of [
    '',
    `--user zoë ${password}`,
    `--user root --password-file ${fileWith('wrong')}`,
  ]) {
    assert.is((await copy(flags)).code, 'unauthorised')
  }
  // Setting a password invalidates the user's tokens, so the command has to log in again.
  const expire = () => etcd.ask('Auth/UserChangePassword', { name: commonName, password: 'secret' })
  assert.is((await copyDuring('marker', expire, `--user ${commonName} ${password}`)).users, 3)
})

step('every field of every key, lease, role and user is restored', async () => {
  const leases = ['0']
  for (const [at, ID] of ['0', '0', '-1', '1', '8000000000000001', `${2n ** 63n - 1n}`].entries()) {
    leases.push((await etcd.ask('Lease/LeaseGrant', { ID, TTL: 600 * 20 ** at })).ID)
  }
  for (const ID of [7, 8]) await etcd.ask('Lease/LeaseGrant', { ID, TTL: 600 })
  await Promise.all(
    Array.from({ length: 2000 }, (_, at) =>
      put(`key/${at % 1300}`, `\xff${at}`, leases[at % leases.length]),
    ),
  )
  for (const key of ['\0', '\0\0', '\xff\xff', LONG_KEY]) await put(key)
  await put('lock/a/7', '', '7')
  const { header } = await etcd.ask('KV/DeleteRange', { key: bytes('key/5') })

  const { file, revision, findings } = await copy(clientCertificate, tlsUrl)
  assert.is(revision, Number(header.revision))
  assert.equal(findings.slice(2), [
    { kind: 'password', name: 'zoë' },
    { kind: 'large-value', name: 'huge', bytes: VALUE_BYTES_MAX + 1 },
    { kind: 'long-key', name: LONG_KEY, bytes: LONG_KEY.length },
    { kind: 'claim', name: 'lock/a/7' },
  ])
  const data = temporaryDirectory()
  assert.is((await raft(['snapshot', 'restore', file, '--data', data])).stderr, '')
  ours = new GrpcClient(await new NodeProcess({ data }).ready())
  await logIn(ours, 'any', (await raft(['token', '--role', 'admin', '--data', data])).stdout.trim())

  assert.is((await same('KV/Range', { key: bytes('\0'), range_end: bytes('\0') })).kvs.length, 1306)
  for (const { ID } of (await same('Lease/LeaseLeases')).leases)
    await same('Lease/LeaseTimeToLive', { ID, keys: true })
  await same('Auth/RoleList')
  for (const role of ['app', 'marker']) await same('Auth/RoleGet', { role })
  for (const name of (await same('Auth/UserList')).users) await same('Auth/UserGet', { name })

  assert.ok((await ours.ask('KV/Put', { key: bytes('new') })).header.revision > revision)
  const watch = ours
    .open('Watch/Watch')
    .send({ create_request: { key: bytes('key/5'), start_revision: revision } })
  await eventually('a watch from an old revision fails as compacted', () =>
    watch.responses.some((one) => one.compact_revision),
  )
})

step(
  'with a new password, a user may end an imported lease only if it may write all of its keys',
  async () => {
    await ours.ask('Auth/UserChangePassword', { name: 'zoë', password: 'new' })
    await logIn(ours, 'zoë', 'new')
    assert.match((await ours.call('Lease/LeaseRevoke', { ID: -1 })).message, 'permission denied')
    await ours.ask('Lease/LeaseRevoke', { ID: 7 })
    assert.is((await ours.ask('KV/Range', { key: bytes('lock/a/7') })).kvs, undefined)
  },
)

judge.run()
