// long
/**
 * Probes, deadlines and maintenance. The texts of healthy probes are compared with a real etcd in
 * test/process/etcd/operators.test.ts.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeEtcdRequest } from '../../../../../protocol/etcd/requests.ts'
import {
  backupBytesIn,
  paddingAfter,
  TRAILER_BYTES,
} from '../../../../../protocol/etcd/snapshot-trailer.ts'
import { put } from '../../../../support/etcd-requests.ts'
import { http, TOKENS } from '../../../../support/gateway-lab.ts'
import { framed } from '../../../../support/grpc.ts'
import { eventually } from '../../../../support/wait.ts'
import { b, closeEtcd, openEtcd } from './lab.ts'

const test = suite("etcd's operators")
test.after.each(closeEtcd)

test('without a leader only the linearizable probes fail, and an alarm fails /health', async () => {
  const lab = await openEtcd({ requireToken: true })
  const expect = async (path: string, status: number, text: string) => {
    const answer = await http(lab, path)
    assert.is(answer.status, status, path)
    assert.match(answer.text, text)
  }
  await expect('/readyz', 200, 'ready\n')
  const leaderless = { ...lab.service.status(), leaderId: null }
  Object.assign(lab.service, { ready: false, status: () => leaderless })
  await expect('/livez', 200, 'ok\n')
  await expect('/health', 503, '{"health":"false","reason":"RAFT NO LEADER"}')
  await expect('/health?serializable=true', 200, '"true"')
  await expect('/readyz?verbose', 503, '[-]linearizable_read failed: ')
  await expect('/readyz?exclude=linearizable_read', 200, 'ok\n')
  Object.assign(leaderless, { alarms: [{ kind: 'disk-full' }, { kind: 'divergence' }] })
  await expect('/health?serializable=true', 503, 'ALARM NOSPACE')
  await expect('/health?serializable=true&exclude=NOSPACE&exclude=CORRUPT', 200, '"true"')
  await expect('/readyz/data_corruption', 503, 'CORRUPT')
  lab.service.ready = true
  await expect('/health?exclude=NOSPACE', 200, '"true"')
  const check = await lab.client.call('Check', {}, { ':path': '/grpc.health.v1.Health/Check' })
  assert.is(check.code, 0)
})

test('the reported version is a setting', async () => {
  const lab = await openEtcd({ etcdVersion: '3.6.5' })
  assert.equal((await http(lab, '/version')).json, { etcdserver: '3.6.5', etcdcluster: '3.6.0' })
  assert.is((await lab.client.ask('Maintenance/Status')).version, '3.6.5')
})

test('grpc-timeout ends a stream, and takes a waiting Lock out of the queue', async () => {
  const { client } = await openEtcd()
  const within = (time: string) => ({ 'grpc-timeout': time })
  assert.is((await client.open('Watch/Watch', within('900u')).status).code, 4)
  assert.is((await client.call('Maintenance/Status', {}, within('soon'))).code, 13)
  const lock = async (ID: number, time: string) => {
    await client.ask('Lease/LeaseGrant', { ID, TTL: 600 })
    // The client's schema lacks this request, which has the name "L" and the lease.
    const request = framed(Buffer.of(10, 1, 76, 16, ID))
    return client.call('Lock', request, { ':path': '/v3lockpb.Lock/Lock', ...within(time) })
  }
  assert.is((await lock(1, '99999999H')).code, 0)
  assert.is((await lock(2, '200m')).code, 4)
  while ((await client.ask('KV/Range', { key: b('L/2') })).kvs);
})

test('Snapshot and MoveLeader need the admin role', async () => {
  const { client } = await openEtcd()
  for (const method of ['Snapshot', 'MoveLeader'])
    assert.is((await client.call(`Maintenance/${method}`, {}, { token: TOKENS.write })).code, 7)
})

test('a snapshot is read only as the client takes it, and closed when the client goes', async () => {
  const { client, service } = await openEtcd()
  const seen = { reads: 0, isClosed: false }
  service.backup = (answer) => {
    answer({
      info: { clusterId: '', index: 1, term: 1, sizeBytes: 2 ** 30, checksum: '' },
      read: (_, length, done) => done(Buffer.alloc(length, ++seen.reads)),
      close: () => Object.assign(seen, { isClosed: true }),
    })
    return () => {}
  }
  client.open('Maintenance/Snapshot', { token: TOKENS.admin }).send({}).raw.pause()
  await eventually('a read', () => seen.reads > 0)
  client.close()
  await eventually('the backup is closed', () => seen.isClosed)
  assert.ok(seen.reads < 10)
})

test('a backup of any size is padded to whole sectors, and found again', () => {
  for (let size = 1; size < 1100; size++) {
    const file = Buffer.concat([Buffer.alloc(size), paddingAfter(size), Buffer.alloc(32)])
    assert.is(file.length % 512, 32)
    assert.is(backupBytesIn(file.length, file.subarray(-TRAILER_BYTES)), size)
  }
})

test('HashKV takes more data than one response holds, in slices and at one revision', async () => {
  const { client, service } = await openEtcd()
  const write = (key: string, value: string) =>
    service.machine.apply(encodeEtcdRequest(put(key, '', { value: b(value) })))
  const hashKv = (revision = 0) => client.ask('Maintenance/HashKV', { revision })
  for (let at = 0; at < 140; at++) write(`k${at}`, 'x'.repeat(1e6))
  let writes = 0
  service.beginLongRead = (query) => {
    write('z', `${++writes}`)
    return service.machine.beginLongRead(query)
  }
  const { hash, header } = await hashKv()
  assert.ok(writes > 2)
  assert.is((await hashKv(header.revision)).hash, hash)
  assert.is.not((await hashKv()).hash, hash)
})

test('a write that waits in the log for full disks is a timeout, and no refusal', async () => {
  const lab = await openEtcd()
  const write = () => lab.post('kv/put', { key: 'YQ==', value: 'YQ==' })
  assert.is((await write()).status, 200)
  for (const [maybeApplied, text] of [
    [false, 'database space exceeded'],
    [true, 'request timed out'],
  ] as const) {
    lab.service.failure = { code: 'disk-full', message: 'full', retriable: true, maybeApplied }
    assert.match((await write()).text, text)
  }
})

test.run()
