/** The store as a second front end would use it: no server, no socket, no HTTP. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATEWAY_LIMITS, type GatewayLimits } from '../../../../node/gateway/limits.ts'
import type { Call } from '../../../../node/gateway/requests/call.ts'
import { Refusal } from '../../../../node/gateway/requests/refusal.ts'
import { type Read, Store } from '../../../../node/gateway/requests/store.ts'
import {
  type Changes,
  decodeKvGot,
  type ErrorBody,
  type KvList,
  type KvOperation,
  type LeaseList,
  rangeOf,
  type Transaction,
} from '../../../../protocol/protocol.ts'
import { LocalService } from '../../../support/local-service.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (given: Uint8Array | undefined): string => new TextDecoder().decode(given)
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const ALL = { prefix: bytes(''), after: null, limit: null, consistency: 'linearizable' } as const

function open(limits: Partial<GatewayLimits> = {}) {
  const service = new LocalService()
  const store = new Store(service, { ...GATEWAY_LIMITS, ...limits })
  const call = (idempotencyKey?: string): Call => store.begin({ cutOff: () => {}, idempotencyKey })
  return { service, store, call }
}

function put(key: string, value: string): KvOperation & { type: 'put' } {
  return { type: 'put', key: bytes(key), value: bytes(value), condition: { type: 'none' } }
}

function transaction(...steps: Transaction['do']): Transaction {
  return { type: 'transaction', if: [], do: steps, else: [] }
}

async function refusalOf(request: () => unknown): Promise<Refusal> {
  try {
    await request()
  } catch (error) {
    if (error instanceof Refusal) return error
    throw error
  }
  throw new Error('it was not refused')
}

async function pageOf<Page>(
  read: (print: (page: Read<Page>) => number[]) => Promise<void>,
): Promise<Read<Page>> {
  const pages: Read<Page>[] = []
  await read((page) => [pages.push(page)])
  assert.is(pages.length, 1)
  return pages[0] as Read<Page>
}

const typed = suite('the store')

typed('a read has the item, the revision, and the lag when it is stale', async () => {
  const { store, call } = open()
  await store.writeKey(call(), put('a', 'one'))
  assert.is((await store.writeKey(call(), put('b', 'two'))).revision, 2)
  const { value, ...state } = await store.get(call(), bytes('a'), 'linearizable')
  assert.equal([text(value?.value), value?.revision], ['one', 1])
  assert.equal(state, { revision: 2, lagMs: null })
  assert.equal(await store.get(call(), bytes('c'), 'stale'), {
    value: null,
    revision: 2,
    lagMs: 12.4,
  })
})

typed('a condition that fails is a refusal with the present revision', async () => {
  const { store, call } = open()
  await store.writeKey(call(), put('a', 'one'))
  const again = { ...put('a', 'two'), condition: { type: 'absent' } } as const
  const { body, details } = await refusalOf(() => store.writeKey(call(), again))
  assert.equal([body.code, details], ['compare-failed', { revision: 1 }])
})

typed('a page has the default size, and at most the largest', async () => {
  const { store, call } = open({ listItemsDefault: 1, listItemsMax: 2 })
  for (const key of ['a', 'b', 'c']) await store.writeKey(call(), put(key, ''))
  const keys = async (limit: number | null): Promise<string[]> => {
    const page = await pageOf<KvList>((print) => store.list(call(), { ...ALL, limit }, print))
    return page.value.items.map(({ key }) => text(key))
  }
  assert.equal([await keys(null), await keys(1e12)], [['a'], ['a', 'b']])
  assert.is((await store.deleteRange(call(), rangeOf(bytes('')))).deleted, 3)
  assert.equal(await keys(null), [])
})

typed('a transaction answers for each step', async () => {
  const { store, call } = open()
  await store.writeKey(call(), put('a', 'one'))
  const checked = store.checkTransaction(
    transaction(put('b', ''), { type: 'get', key: bytes('a') }),
  )
  const { succeeded, revision, results } = await store.transact(call(), checked, (result) => result)
  assert.equal([succeeded, revision], [true, 2])
  assert.is(text(decodeKvGot(results[1] as Uint8Array)?.value), 'one')
})

typed('a lease holds its keys until it is revoked', async () => {
  const { store, call } = open()
  const { lease } = await store.grantLease(call(), 5000)
  await store.writeKey(call(), { ...put('a', ''), lease })
  assert.is((await store.keepLease(call(), lease)).ttlMs, 5000)
  const page = await pageOf<LeaseList>((print) =>
    store.listLeases(call(), { ...ALL, after: 0 }, print),
  )
  assert.equal(
    page.value.leases.map((one) => [one.lease, one.keys]),
    [[lease, 1]],
  )
  await store.revokeLease(call(), lease)
  assert.is((await store.get(call(), bytes('a'), 'linearizable')).value, null)
  assert.is((await refusalOf(() => store.keepLease(call(), lease))).body.code, 'not-found')
})

typed('a watch goes on behind what it has given', async () => {
  const { store, call } = open()
  await store.writeKey(call(), put('a', ''))
  const print = ({ events }: Changes) => bytes(events.map(({ item }) => text(item.key)).join())
  const request = { target: bytes(''), isKey: false, from: 1, skip: 0, hasPrevious: false }
  const watch = await store.watch(call(), request, print)
  assert.is(text(watch.first), 'a')
  const next = new Promise<Uint8Array | ErrorBody>(watch.next)
  await store.writeKey(call(), put('b', ''))
  assert.equal(await next, bytes('b'))
})

typed('what breaks a limit never reaches the service', async () => {
  const { service, store, call } = open({ keyBytesMax: 3, valueBytesMax: 3, stepsMax: 1 })
  const long = bytes('long')
  const watched = { target: long, isKey: true, from: 1, skip: 0, hasPrevious: false }
  const refused: [code: string, request: () => unknown][] = [
    ['bad-request', () => store.writeKey(call(), put('', ''))],
    ['too-large', () => store.writeKey(call(), put('long', ''))],
    ['too-large', () => store.writeKey(call(), put('a', 'long'))],
    ['bad-request', () => store.writeKey(call('with space'), put('a', ''))],
    ['too-large', () => store.get(call(), long, 'stale')],
    ['too-large', () => store.list(call(), { ...ALL, after: long }, () => [])],
    ['bad-request', () => store.list(call(), { ...ALL, limit: 0 }, () => [])],
    ['too-large', () => store.deleteRange(call(), { from: bytes('a'), to: long })],
    ['too-large', () => store.checkTransaction(transaction(put('a', ''), put('b', '')))],
    ['too-large', () => store.checkTransaction(transaction(put('a', 'long')))],
    ['bad-request', () => store.grantLease(call(), 2 ** 32 + 5000)],
    ['too-large', () => store.watch(call(), watched, () => long)],
  ]
  for (const [code, request] of refused) {
    assert.is((await refusalOf(request)).body.code, code, String(request))
  }
  assert.equal(service.seen, [])
})

typed('a write under an idempotency key runs once, and the key takes no other', async () => {
  const { service, store, call } = open()
  const first = await store.writeKey(call('k'), put('a', 'one'))
  assert.equal(await store.writeKey(call('k'), put('a', 'one')), first)
  const { body, details } = await refusalOf(() => store.writeKey(call('k'), put('a', 'two')))
  assert.equal([body.code, details], ['bad-request', { isKeyReused: true }])
  assert.is(service.revision(), 1)
})

typed('a call that ends gives up its write, which may have run', async () => {
  const { service, store, call } = open()
  await store.writeKey(call(), put('a', ''))
  service.holding = true
  const gone = call()
  const refusal = refusalOf(() => store.writeKey(gone, put('b', '')))
  gone.end()
  const { code, maybeApplied } = (await refusal).body
  assert.equal([code, maybeApplied, service.cancelled], ['closing', true, 1])
})

typed('a read waits while its client has not taken the earlier answers', async () => {
  const { service, store, call } = open()
  const slow = call()
  slow.reader.sent(GATEWAY_LIMITS.readerBytesMax)
  const read = store.get(slow, bytes('a'), 'stale')
  await nextTurn()
  await nextTurn()
  assert.equal([service.seen.length, service.reads], [1, 0])
  slow.reader.taken(GATEWAY_LIMITS.readerBytesMax)
  assert.is((await read).value, null)
})

typed.run()
