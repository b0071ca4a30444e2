/** What EtcdStore adds to the state machine: routing between log and query, and watches. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATEWAY_LIMITS } from '../../../../node/gateway/limits.ts'
import type {
  EtcdWatch,
  EtcdWatchAnswer,
} from '../../../../node/gateway/requests/etcd/etcd-watch.ts'
import { checkCommand, checkQuery } from '../../../../node/gateway/requests/request-checks.ts'
import { Store } from '../../../../node/gateway/requests/store.ts'
import type { Span, WatchCreateRequest } from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { encodeCommand } from '../../../../protocol/protocol.ts'
import {
  askEtcd,
  deleteRange,
  latin1,
  put,
  range,
  span,
  txn,
} from '../../../support/etcd-requests.ts'
import { wordOf } from '../../../support/kv-model.ts'
import { LocalService } from '../../../support/local-service.ts'

async function open() {
  const service = new LocalService()
  service.machine.useLevel(2)
  const store = new Store(service, GATEWAY_LIMITS)
  const ask = (request: EtcdRequest) => askEtcd(store, request)
  await ask(put('first', ''))
  const waysOf = async (request: EtcdRequest): Promise<string[]> => {
    service.seen.length = 0
    await ask(request)
    return service.seen.map((one) => (one.type === 'query' ? one.consistency : one.type))
  }
  const watch = (of: Span, more: Partial<WatchCreateRequest> = {}): Promise<EtcdWatch> => {
    const request = {
      ...of,
      startRevision: 0,
      prevKv: false,
      noPut: false,
      noDelete: false,
      ...more,
    }
    return store.etcd.watch(store.begin({ cutOff: () => {} }), request)
  }
  return { service, ask, waysOf, watch }
}

/** The first answer that is not empty. */
async function news(watch: EtcdWatch): Promise<EtcdWatchAnswer> {
  for (;;) {
    const given = await new Promise<EtcdWatchAnswer>((resolve) => watch.next(resolve))
    if (!('events' in given) || given.events.length > 0) return given
  }
}

function keysOf(given: EtcdWatchAnswer): string[] {
  if ('manyEvents' in given) return given.manyEvents.map(({ kv }) => wordOf(kv.key)).toArray()
  return 'events' in given ? given.events.map(({ kv }) => wordOf(kv.key)) : []
}

const test = suite('the store for etcd clients')

test('reads skip the log, and a failed swap of a large value reads it by a query', async () => {
  const { ask, waysOf } = await open()
  assert.equal(await waysOf(txn([txn([range(span('a'))])])), ['linearizable'])
  assert.equal(await waysOf(range(span('a'), { serializable: true })), ['stale'])
  const absent = { ...span('a'), result: 0, target: 0, value: latin1(''), number: 0n }
  const swap = txn([put('a', 'small')], [absent], [range(span('a'))])
  assert.equal([await waysOf(swap), await waysOf(swap)], [['command'], ['command']])
  await ask(put('a', 'x'.repeat(300_000)))
  assert.equal(await waysOf(swap), ['command', 'linearizable'])
})

test('a serializable read waits for a write that this node has answered and not applied', async () => {
  const { service, waysOf } = await open()
  service.revision = () => 1
  assert.equal(await waysOf(range(span('a'), { serializable: true })), ['linearizable'])
})

test('a WebSocket client cannot send these requests, which would pass no check', () => {
  const operation = encodeEtcdRequest(range(span('a')))
  const numbers = { session: 1, sessionKey: new Uint8Array(16), sequence: 1, firstOutstanding: 1 }
  const command = encodeCommand({ kind: 'operation', ...numbers, operation })
  assert.is(Object(checkCommand(command, GATEWAY_LIMITS)).code, 'bad-request')
  assert.is(checkQuery(operation, GATEWAY_LIMITS)?.code, 'bad-request')
})

test('a watch gets a revision whole, though it takes several reads', async () => {
  const { ask, watch } = await open()
  for (const key of ['a1', 'a2', 'a3', 'a4']) await ask(put(key, 'x'.repeat(200_000)))
  const watching = await watch(span('a1', 'a4'), { prevKv: true })
  await ask(deleteRange(span('a', 'b')))
  assert.equal(keysOf(await news(watching)), ['a1', 'a2', 'a3'])
})

test('a waiting watch has the progress of the node, but not while it is being woken', async () => {
  const { ask, watch } = await open()
  const first = await watch(span('a'))
  const second = await watch(span('b'))
  const seen = new Promise((resolve) => first.next(() => resolve(second.progress)))
  const woken = new Promise((resolve) => second.next(resolve))
  await ask(put('other', ''))
  assert.equal([first.progress, second.progress], [3, 3])
  await ask(txn([put('a', ''), put('b', '')]))
  await woken
  assert.equal([await seen, second.progress], [3, 4])
})

test('compaction refuses a new watch and spares a running one; a full history ends that too', async () => {
  const { service, ask, watch } = await open()
  const running = await watch(span('a'))
  const slow = await watch(span('a'))
  for (const value of ['1', '2']) await ask(put('a', value))
  await ask({ type: 'compact', revision: 4 })
  assert.equal(await news(await watch(span('a'), { startRevision: 3 })), { compactRevision: 4 })
  assert.equal(keysOf(await news(running)), ['a', 'a'])
  service.machine.configure({ historyBytes: 0 })
  for (const key of ['x', 'y']) await ask(put(key, 'x'.repeat(60_000)))
  assert.equal(await news(slow), { compactRevision: 6 })
})

test.run()
