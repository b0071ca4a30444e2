/**
 * What the etcd front end adds to the store: streams of watches and renewals, locks, elections, and
 * the JSON gateway.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { errorBody } from '../../../../../protocol/protocol.ts'
import { http, Wire } from '../../../../support/gateway-lab.ts'
import type { Message } from '../../../../support/grpc.ts'
import { eventually } from '../../../../support/wait.ts'
import { b, b64, closeEtcd, type EtcdLab, openEtcd } from './lab.ts'

const services = suite('etcd services')
services.after.each(closeEtcd)

const put = (key: string, value = '') => ({ key: b(key), value: b(value) })
const withoutHeader = ({ header: _, ...rest }: Message): Message => rest

function postOnWire(lab: EtcdLab, path: string, message: object): Wire {
  const wire = new Wire(lab.port)
  const body = JSON.stringify(message)
  wire.send(
    `POST /v3/${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  )
  return wire
}

async function untilKeys(lab: EtcdLab, name: string, count: number): Promise<void> {
  const range = { key: b(`${name}/`), range_end: b(`${name}0`) }
  while (Number((await lab.client.ask('KV/Range', range)).count ?? 0) !== count);
}

services('a stream numbers its watches, and refuses one without ending', async () => {
  const { client } = await openEtcd({ limits: { watchesMax: 3 } })
  const stream = client.open('Watch/Watch')
  const create = async (request: object) =>
    withoutHeader(await stream.send({ create_request: request }).next())
  const refusal = { watch_id: '-1', created: true, canceled: true }
  assert.equal(await create({ key: b('a') }), { created: true })
  assert.equal(await create({ key: b('b'), watch_id: 1 }), { watch_id: '1', created: true })
  assert.match((await create({ key: b('b'), watch_id: 1 })).cancel_reason, 'duplicate watch ID')
  assert.equal(await create({ key: b('b'), range_end: b('a') }), {
    ...refusal,
    cancel_reason: 'mvcc: watcher range is empty',
  })
  assert.equal(await create({ key: b('c') }), { watch_id: '2', created: true })
  assert.match((await create({ key: b('d') })).cancel_reason, 'at most 3 watches')
  assert.equal(withoutHeader(await stream.send({ cancel_request: { watch_id: 1 } }).next()), {
    watch_id: '1',
    canceled: true,
  })
  assert.is((await create({ key: b('d') })).watch_id, '3')
  stream.raw.end()
  await client.ask('KV/Put', put('b'))
  await client.ask('KV/Put', put('d'))
  assert.is((await stream.next()).watch_id, '3')
})

services(
  'progress is reported only behind every event, and a large revision comes in fragments',
  async () => {
    const { client } = await openEtcd()
    const value = 'x'.repeat(400_000)
    const success = ['a', 'b', 'c'].map((key) => ({ request_put: put(key, value) }))
    await client.ask('KV/Txn', { success })
    const { header } = await client.ask('KV/Put', put('unwatched'))
    for (const fragment of [false, true]) {
      const create_request = { key: b('a'), range_end: b('d'), start_revision: 1, fragment }
      const { responses } = client
        .open('Watch/Watch')
        .send({ create_request })
        .send({ progress_request: {} })
      const progress = await eventually('progress', () =>
        responses.find(({ watch_id }) => watch_id === '-1'),
      )
      assert.is(progress.header.revision, header.revision)
      const parts = responses
        .slice(1, -1)
        .map((part) => `${part.events.length} ${part.fragment ?? false}`)
      assert.equal(parts, fragment ? ['2 true', '1 false'] : ['3 false'])
    }
  },
)

services('without a leader a watch waits, unless it requires one', async () => {
  const { client, service } = await openEtcd()
  service.failure = errorBody('no-leader', 'cut off')
  const statusWith = (headers: Record<string, string>) =>
    client.open('Watch/Watch', headers).send({ create_request: { key: b('a') } }).status
  assert.equal(await statusWith({ hasleader: 'true' }), {
    code: 14,
    message: 'etcdserver: no leader',
  })
  const patient = client.open('Watch/Watch').send({ create_request: { key: b('a') } })
  await eventually('two more attempts', () => service.seen.length >= 3)
  service.failure = null
  assert.is((await patient.next()).created, true)
})

services('renewals are answered in their order, with ids of 64 bits', async () => {
  const { client } = await openEtcd()
  const ids = ['9223372036854775807', '-5', '7']
  for (const ID of ids.slice(0, 2)) await client.ask('Lease/LeaseGrant', { ID, TTL: 60 })
  const stream = client.open('Lease/LeaseKeepAlive')
  const asked = Array.from({ length: 300 }, (_, at) => ids[at % 3])
  for (const ID of asked) stream.send({ ID })
  stream.raw.end()
  assert.is((await stream.status).code, 0)
  assert.equal(
    stream.responses.map(({ ID, TTL }) => [ID, TTL]),
    asked.map((ID) => [ID, ID === '7' ? undefined : '60']),
  )
})

services(
  'a lock goes to callers in turn; one that leaves, or loses its lease, gives up its place',
  async () => {
    const lab = await openEtcd()
    for (const ID of [26, 2, 3, 4]) await lab.post('lease/grant', { ID, TTL: 60 })
    const lock = (lease: number) => lab.post('lock/lock', { name: b64('L'), lease })
    const { key } = (await lock(26)).json
    assert.is(key, b64('L/1a'))
    assert.is((await lock(26)).json.key, key)
    const leaving = postOnWire(lab, 'lock/lock', { name: b64('L'), lease: 2 })
    await untilKeys(lab, 'L', 2)
    const expiring = lock(3)
    await untilKeys(lab, 'L', 3)
    let holder = ''
    const last = lock(4).then(({ json }) => (holder = json.key))
    await untilKeys(lab, 'L', 4)
    leaving.socket.destroy()
    await lab.post('lease/revoke', { ID: 3 })
    await untilKeys(lab, 'L', 2)
    assert.is(holder, '')
    await lab.post('lock/unlock', { key })
    assert.is(await last, b64('L/4'))
    assert.is((await expiring).json.message, 'mutex: session is expired')
    assert.is((await lock(99)).json.message, 'etcdserver: requested lease not found')
  },
)

services('an election: campaign, proclaim, observe and resign', async () => {
  const lab = await openEtcd()
  const name = b64('E')
  const call = async (method: string, request: object) =>
    (await lab.post(`election/${method}`, request)).json
  assert.is((await call('leader', { name })).message, 'election: no leader')
  const observer = postOnWire(lab, 'election/observe', { name })
  const { leader } = await call('campaign', { name, value: b64('one') })
  await observer.shows(new RegExp(b64('one')))
  const next = call('campaign', { name, value: b64('two') })
  await untilKeys(lab, 'E', 2)
  await call('proclaim', { leader, value: b64('new') })
  assert.is((await call('leader', { name })).kv.value, b64('new'))
  await call('resign', { leader })
  assert.is((await next).leader.name, name)
  assert.is((await call('proclaim', { leader, value: b64('old') })).message, 'election: not leader')
  await observer.shows(new RegExp(b64('two')))
  assert.equal(observer.text.match(/(?<="value":")\w+/g), ['one', 'new', 'two'].map(b64))
})

services("JSON has etcd's names, numbers and errors", async () => {
  const lab = await openEtcd()
  assert.is(
    (await lab.post('lease/grant', '{"TTL":"60", "ID":9007199254740993, "x":1}')).json.ID,
    '9007199254740993',
  )
  const compare = [{ key: b64('{'), target: 'CREATE', createRevision: 0 }]
  const success = [
    { request_put: { key: b64('{'), lease: '9007199254740993' } },
    { requestRange: { key: b64('{') } },
  ]
  const kv = {
    key: b64('{'),
    create_revision: '2',
    mod_revision: '2',
    version: '1',
    lease: '9007199254740993',
  }
  assert.equal((await lab.post('kv/txn', { compare, success })).json, {
    header: {
      cluster_id: String(0xccccccccccccccccn),
      member_id: '1',
      revision: '2',
      raft_term: '3',
    },
    succeeded: true,
    responses: [
      { response_put: { header: { revision: '2' } } },
      { response_range: { header: { revision: '2' }, kvs: [kv], count: '1' } },
    ],
  })
  const message = 'etcdserver: requested lease not found'
  const refused = await lab.post('kv/put', { key: b64('a'), lease: 5 })
  assert.equal([refused.status, refused.json], [404, { error: message, code: 5, message }])
  const renewals = await lab.post('lease/keepalive', '{"ID":5} {"ID":6}')
  assert.equal(
    renewals.text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).result.ID),
    ['5', '6'],
  )
  for (const body of [
    '{',
    '[]',
    '{"key":"!"}',
    '{"key":"YQ=="}{}',
    '{"key":"YQ==","lease":1e30}',
    '',
  ]) {
    assert.is((await lab.post('kv/put', body)).json.code, 3, body)
  }
  assert.is((await http(lab, '/v3/kv/put')).status, 501)
  assert.equal((await http(lab, '/health')).json, { health: 'true', reason: '' })
  lab.service.failure = errorBody('no-leader', 'none')
  assert.is((await lab.post('lease/keepalive', { ID: 5 })).status, 503)
})

services('a node that stops ends its streams with Unavailable', async () => {
  const lab = await openEtcd()
  const create_request = { key: b64('a') }
  const stream = lab.client.open('Watch/Watch').send({ create_request })
  const wire = postOnWire(lab, 'watch', { create_request })
  await Promise.all([stream.next(), wire.shows(/"created":true/)])
  await lab.gateway.close()
  assert.is((await stream.status).code, 14)
  await wire.shows(/"grpc_code":14/)
  assert.equal([lab.gateway.clientCount, lab.service.watches.count, lab.logged], [0, 0, []])
})

services.run()
