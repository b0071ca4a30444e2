// long
// timeout: 300 s
/**
 * Answers that are made in slices and encoded while the client reads: their bytes, their limits,
 * and the clients beside them.
 */
import { once } from 'node:events'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LongList } from '../../../../../base/pure/long-list.ts'
import { encodeMessage, jsonOf } from '../../../../../node/gateway/etcd/codec.ts'
import { jsonParts, protobufParts } from '../../../../../node/gateway/etcd/long-codec.ts'
import { messageType } from '../../../../../node/gateway/etcd/schema.ts'
import type { GatewayLimits } from '../../../../../node/gateway/limits.ts'
import type { Parts } from '../../../../../node/gateway/requests/long-reads.ts'
import { Dice } from '../../../../../node/testing/dice.ts'
import { encodeEtcdRequest } from '../../../../../protocol/etcd/requests.ts'
import { put } from '../../../../support/etcd-requests.ts'
import type { GrpcClient, GrpcStream, Message } from '../../../../support/grpc.ts'
import { rounds } from '../../../../support/short-run.ts'
import { eventually } from '../../../../support/wait.ts'
import { b, b64, closeEtcd, openEtcd } from './lab.ts'

const MESSAGES = rounds('random messages', { short: 30, long: 200 })
const ALL = { key: b('k'), range_end: b('l') }
const KEYS = Array.from({ length: 3000 }, (_, at) => `k${at}`).sort()
const keysOf = (kvs: Message[]): string[] => kvs.map(({ key }) => String(key))

async function filled(limits: Partial<GatewayLimits> = {}) {
  const lab = await openEtcd({ limits })
  const { service } = lab
  await lab.client.ask('Lease/LeaseGrant', { ID: 7, TTL: 60 })
  const fill = (letter: string): void => {
    for (const key of KEYS)
      service.machine.apply(encodeEtcdRequest(put(key, letter.repeat(1000), { lease: 7n })))
  }
  fill('a')
  const frozen = new Set<object>()
  service.beginLongRead = (query) => {
    const read = service.machine.beginLongRead(query)
    frozen.add(read)
    return { ...read, release: () => frozen.delete(read) && read.release() }
  }
  return { ...lab, fill, frozen }
}

/** Begins a Range whose client does not read. */
function unread(client: GrpcClient, request: object = ALL): GrpcStream {
  const stream = client.open('KV/Range')
  stream.raw.pause().end(stream.encode(request))
  return stream
}

const test = suite('long etcd answers')
test.after.each(closeEtcd)

test('the parts are the bytes that the library gives for the whole message', () => {
  const type = messageType('TxnResponse')
  const joined = (parts: Parts) => Buffer.concat([...parts].filter((part) => part !== undefined))
  const random = (dice: Dice, isLong: boolean, depth = 0): object => {
    const some = <T>(make: () => T): T[] => Array.from({ length: dice.below(4) }, make)
    const list = () => {
      const chunks = some(() =>
        some(() => ({
          key: b('k'),
          version: dice.below(2),
          value: Buffer.alloc(dice.pick([0, 100, 17_000])),
        })),
      )
      return isLong ? new LongList(() => chunks) : chunks.flat()
    }
    const header = { revision: dice.below(2) }
    const steps = [
      () => ({
        responseRange: { header, kvs: list(), more: dice.below(2) === 0, count: dice.below(2) },
      }),
      () => ({ responseDeleteRange: { header, deleted: 1, prevKvs: list() } }),
      () =>
        depth > 2
          ? { responsePut: { header, prevKv: null } }
          : { responseTxn: random(dice, isLong, depth + 1) },
    ]
    return {
      header,
      succeeded: dice.below(2) === 0,
      responses: some<object>(() => dice.pick(steps)()),
    }
  }
  for (let seed = 1; seed <= MESSAGES; seed++) {
    const long = random(new Dice(seed), true)
    const whole = random(new Dice(seed), false)
    assert.ok(joined(protobufParts(type, long)).equals(encodeMessage(type, whole)), `seed ${seed}`)
    assert.is(String(joined(jsonParts(type, long, ['', '']))), JSON.stringify(jsonOf(type, whole)))
  }
})

test('an unread range keeps its revision, and holds up no get of the same connection', async () => {
  const { client, fill, frozen } = await filled({ longReadsMax: 2 })
  const streams = [unread(client), unread(client), unread(client)]
  await eventually('two running reads', () => frozen.size === 2)
  fill('b')
  assert.is((await client.ask('KV/Range', { key: b('k1') })).kvs[0].value[0], 98)
  for (const [at, stream] of streams.entries()) {
    stream.raw.resume()
    const { kvs } = await stream.next()
    assert.equal(keysOf(kvs), KEYS)
    assert.ok(
      kvs.every(({ value }: Message) => String(value) === (at < 2 ? 'a' : 'b').repeat(1000)),
    )
  }
  assert.is(frozen.size, 0)
})

test('a read ends when its client leaves, stops reading, or holds too much memory', async () => {
  const { client, fill, frozen } = await filled({ longReadBytesMax: 4_000_000 })
  const large = unread(client)
  const small = unread(client, { ...ALL, range_end: b('k2') })
  await Promise.all([large, small].map(({ raw }) => once(raw, 'response')))
  fill('b')
  await eventually('one aborted read', () => frozen.size === 1)
  assert.equal([(await large.status).code, large.responses], [-1, []])
  small.raw.close(8)
  await eventually('no read', () => frozen.size === 0)
  const impatient = await filled({ longReadIdleMsMax: 50 })
  assert.is((await unread(impatient.client).status).code, -1)
})

test('small answers have a reserve while unread large ones fill the budget', async () => {
  const { client, connect } = await filled({ unreadBytesMax: 500_000, stuckMsMax: 600_000 })
  await client.ask('KV/Put', { key: b('large'), value: Buffer.alloc(1_000_000) })
  const hog = unread(connect(), { key: b('large') })
  await once(hog.raw, 'response')
  const waiting = connect()
    .open('KV/Range')
    .send({ key: b('large') })
  for (const key of KEYS.slice(0, 20))
    assert.is((await client.ask('KV/Range', { key: b(key) })).count, '1')
  assert.is(waiting.responses.length, 0)
  hog.raw.resume()
  assert.is((await waiting.next()).kvs[0].value.length, 1_000_000)
})

test('the unread answers of writes count towards the memory limit, also while they wait', async () => {
  const { client, connect } = await openEtcd({
    limits: { longReadBytesMax: 6_000_000, longReadsMax: 1 },
  })
  const put = { key: b('large'), value: Buffer.alloc(1_000_000) }
  await client.ask('KV/Put', put)
  const hog = connect()
  const success = [{ request_put: { key: b('a') } }, { request_range: { key: put.key } }]
  const streams = Array.from({ length: 12 }, () =>
    hog.open('KV/Txn').send({ success }).raw.pause().end(),
  )
  let begun = 0
  for (const stream of streams) stream.once('response', () => begun++)
  await eventually('the surplus is given up', () => begun >= 6)
})

test('long lists of leases, of their keys, of deleted values and of events arrive whole', async () => {
  const { client, service, port } = await filled()
  assert.equal(
    (await client.ask('Lease/LeaseTimeToLive', { ID: 7, keys: true })).keys.map(String),
    KEYS,
  )
  for (let id = 8n; id < 1007n; id++)
    service.machine.apply(encodeEtcdRequest({ type: 'grant', id, ttl: 60 }))
  const { leases } = await client.ask('Lease/LeaseLeases')
  assert.equal([leases.length, leases.at(-1).ID], [1000, '1006'])
  const { prev_kvs, header } = await client.ask('KV/DeleteRange', { ...ALL, prev_kv: true })
  assert.equal(keysOf(prev_kvs), KEYS)
  await client.ask('KV/Put', { key: b('k-after') })
  const since = { start_revision: header.revision, prev_kv: true }
  for (const filters of [[], [1]]) {
    const stream = client
      .open('Watch/Watch')
      .send({ create_request: { ...ALL, ...since, filters } })
    const next = async () => keysOf((await stream.next()).events.map(({ kv }: Message) => kv))
    await stream.next()
    if (filters.length === 0) assert.equal(await next(), KEYS)
    assert.equal(await next(), ['k-after'])
  }
  const body = JSON.stringify({ create_request: { key: b64('k'), range_end: b64('l'), ...since } })
  const response = await fetch(`http://127.0.0.1:${port}/v3/watch`, { method: 'POST', body })
  let text = ''
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk)
    if (text.split('\n').length > 3) break
  }
  assert.equal(
    text.split('\n', 3).map((line) => JSON.parse(line).result.events?.length),
    [undefined, 3000, 1],
  )
})

test('revisions around the size of one read arrive whole, and in order', async () => {
  const { client } = await filled()
  const watch = (more = {}) =>
    client.open('Watch/Watch').send({ create_request: { ...ALL, ...more } })
  const live = watch()
  const start_revision = Number((await live.next()).header.revision) + 1
  const ends = [511, 1023, 1536, 1537, 2561]
  for (const end of ends)
    await client.ask('KV/DeleteRange', { ...ALL, range_end: b(KEYS[end] ?? '') })
  const replay = watch({ start_revision })
  await replay.next()
  for (const stream of [live, replay]) {
    const keys: string[] = []
    while (keys.length < 2561) {
      keys.push(...keysOf((await stream.next()).events.map(({ kv }: Message) => kv)))
      assert.ok(ends.includes(keys.length), `a response ends after ${keys.length} events`)
    }
    assert.equal(keys, KEYS.slice(0, 2561))
  }
})

test.run()
