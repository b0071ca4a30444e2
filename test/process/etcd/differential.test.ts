// timeout: 900 s
// long
/**
 * The same seeded requests go to a real etcd 3.5 and to a follower of three nodes. Answers, errors
 * and watch events must be equal, apart from ids. ETCD_REQUESTS sets their number, and TEST_SEED
 * the seed.
 */
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../node/testing/dice.ts'
import type { KvRequest, Span } from '../../../protocol/etcd/messages.ts'
import type { EtcdRequest } from '../../../protocol/etcd/requests.ts'
import { deleteRange, EtcdRequests, put, range, span, txn } from '../../support/etcd-requests.ts'
import type { Message } from '../../support/grpc.ts'
import { cleanUp, raft } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { SEED } from '../../support/seed.ts'
import { story } from '../../support/story.ts'
import { CHOSEN_BY_SERVER, Judged } from './judged.ts'
import { areInstalled, startEndpoints, startEtcd } from './programs.ts'

const REQUESTS = Number(process.env.ETCD_REQUESTS ?? 1500)
const WATCHES_MAX = 6

/** Up to 12 items, etcd's sort keeps ties in the order of their keys. */
const KEYS = ['\0', 'a', 'a\0', 'a/1', 'a/2', 'a0', 'a\xff', 'b', 'b/1', 'c', '\xff', '\xff\xff']
const MATERIAL = {
  keys: [...Array(20).fill(KEYS).flat(), ''],
  ends: ['\0', '\0', 'a0', 'b', 'd', '\xff\xff\xff'],
  leases: [0n, CHOSEN_BY_SERVER, 1n, 1000n, -1n, 2n ** 63n - 1n, -(2n ** 63n)],
  ttls: [3600, 86_401, 5_000_000, 9e9, 9e9 + 1],
}

let etcd: Judged
let ours: Judged
let etcdLog: () => string
let urls: { readonly ours: string; readonly etcd: string }
let adminToken: string
let revision = 1
let compacted = 0
/** Revisions that changed one key twice. */
const doubled = new Set<number>()
const seen = new Map<string, number>()

function note(what: string, count = 1): void {
  seen.set(what, (seen.get(what) ?? 0) + count)
}

function assertSame(actual: unknown, expected: unknown, request: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return
  const asked = JSON.stringify(request, (_, one) =>
    one instanceof Uint8Array
      ? Buffer.from(one).toString('latin1')
      : typeof one === 'bigint'
        ? `${one}`
        : one,
  )
  assert.equal(actual, expected, `seed ${SEED}, revision ${revision}: ${asked.slice(0, 4000)}`)
}

async function same(request: EtcdRequest): Promise<void> {
  const [actual, expected] = await Promise.all([ours.ask(request), etcd.ask(request)])
  if (request.type === 'timeToLive' && expected.response?.TTL > 0) {
    // The two were asked at different moments.
    const isNear = Math.abs(actual.response?.TTL - expected.response.TTL) < 60
    if (isNear) actual.response.TTL = expected.response.TTL
  }
  assert.is.not(expected.code, -1, `etcd has gone:\n${expected.code === -1 && etcdLog()}`)
  assertSame(actual, expected, request)
  note(expected.code === 0 ? request.type : expected.message)
  revision = Number(expected.response?.header.revision ?? revision)
  if (request.type === 'compact' && expected.code === 0) compacted = request.revision
}

async function sameEvents(): Promise<void> {
  const [actual, expected] = await Promise.all([ours.heard(revision), etcd.heard(revision)])
  const changes = new Set<string>()
  for (const { kv } of expected[0] ?? []) {
    const change = `${kv.mod_revision} ${kv.key}`
    if (changes.has(change)) doubled.add(Number(kv.mod_revision))
    changes.add(change)
  }
  for (const [id, told] of Object.entries(actual)) {
    for (const [at, event] of told.entries()) {
      // A transaction has put the key and deleted it again. etcd tells the value before the
      // transaction.
      if (event.prev_kv === undefined || event.prev_kv.mod_revision !== event.kv.mod_revision)
        continue
      delete event.prev_kv
      delete expected[id]?.[at]?.prev_kv
    }
    note('events', told.length)
    if (told.at(-1)?.compact_revision !== undefined) note('compacted watches')
  }
  assertSame(actual, expected, 'watches')
}

async function changeWatches(dice: Dice, requests: EtcdRequests): Promise<void> {
  await sameEvents()
  const { key, rangeEnd } = requests.span()
  const start = dice.below(2) === 0 ? 0 : requests.revision()
  const create_request = {
    ...{ key, range_end: rangeEnd, prev_kv: dice.below(2) === 0 },
    // etcd no longer has the values before the compacted revision.
    start_revision: start > 0 && start === compacted ? start + 1 : start,
    filters: [0, 1].filter(() => dice.below(5) === 0),
  }
  const changes: Message[] = [{ create_request }]
  const [, oldest] = etcd.watchIds
  if (etcd.watchIds.size >= WATCHES_MAX) changes.push({ cancel_request: { watch_id: oldest } })
  for (const change of changes) {
    const [actual, expected] = await Promise.all([ours.watch(change), etcd.watch(change)])
    assertSame(actual, expected, change)
    await sameEvents()
  }
}

function stepsOf(request: EtcdRequest): EtcdRequest[] {
  return request.type === 'txn'
    ? [...request.success, ...request.failure].flatMap(stepsOf)
    : [request]
}

/** etcd panics when a put keeps the value of a key that its transaction has deleted. */
function mayCrashEtcd(request: EtcdRequest): boolean {
  const steps = stepsOf(request)
  return (
    steps.some((one) => one.type === 'put' && (one.ignoreValue || one.ignoreLease)) &&
    steps.some((one) => one.type === 'deleteRange' && one.rangeEnd.join() === '0')
  )
}

/**
 * etcd 3.5.16 checks no grant inside a nested transaction, and none for the previous value of a put
 * in a transaction.
 */
function isCheckedLooselyByEtcd(request: KvRequest): boolean {
  return (
    request.type === 'txn' &&
    [...request.success, ...request.failure].some(
      (step) => step.type === 'txn' || (step.type === 'put' && step.prevKv),
    )
  )
}

/**
 * A range that ends before it begins has no keys. The two servers differ in whether they deny it or
 * answer with nothing.
 */
function hasEmptyRange(request: KvRequest | Span): boolean {
  if ('compare' in request)
    return [...request.compare, ...request.success, ...request.failure].some(hasEmptyRange)
  return (
    'rangeEnd' in request &&
    request.rangeEnd.some(Boolean) &&
    Buffer.compare(request.rangeEnd, request.key) <= 0
  )
}

const test = suite('the same requests to etcd 3.5')
const step = story(test)

test.before(async () => {
  const [real, { nodes }] = await Promise.all([
    startEtcd(['--unsafe-no-fsync', '--bcrypt-cost=4']),
    startEndpoints({ args: ['--election', '3s'] }),
  ])
  const leader = await leading(nodes)
  etcdLog = () => real.running.tail()
  urls = { etcd: real.url, ours: await (nodes.find((node) => node !== leader) ?? leader).url() }
  etcd = new Judged(urls.etcd)
  ours = new Judged(urls.ours)
  adminToken = (
    await raft(['token', '--role', 'admin'], { env: leader.options.env ?? {} })
  ).stdout.trim()
})

test.after(async () => {
  for (const server of [etcd, ours]) server?.close()
  await cleanUp()
})

step('an empty store', async () => {
  await same(range(span('\0', '\0')))
  await same(range(span('a'), { revision: 1 }))
  await same(range(span('a'), { revision: 2 }))
  await same(deleteRange(span('a')))
  await same({ type: 'compact', revision: 0 })
  // It stays, since etcd answers no progress request on a stream without watches.
  const all = { create_request: { key: Buffer.of(0), range_end: Buffer.of(0), prev_kv: true } }
  assertSame(await ours.watch(all), await etcd.watch(all), all)
})

step(`${REQUESTS} random requests`, async () => {
  const dice = new Dice(SEED)
  const requests = new EtcdRequests(dice, { ...MATERIAL, revision: () => revision })
  for (let count = 0; count < REQUESTS;) {
    if (dice.below(REQUESTS > 10_000 ? 150 : 50) === 0) await changeWatches(dice, requests)
    const request = requests.next()
    if (mayCrashEtcd(request)) continue
    // etcd reads an event's previous value only when it sends the event.
    if (request.type === 'compact') await sameEvents()
    // etcd 3.5.16 can lose a key by compacting at a revision that deleted it and put it again.
    if (request.type === 'compact' && doubled.has(request.revision)) continue
    if (request.type === 'grant' && request.id === CHOSEN_BY_SERVER) continue
    if (request.type === 'grant' && request.id === 0n) {
      await same({ type: 'revoke', id: CHOSEN_BY_SERVER })
    }
    await same(request)
    count++
  }
  await sameEvents()
  console.log(Object.fromEntries([...seen].sort()))
  const kinds = ['range', 'put', 'deleteRange', 'txn', 'grant', 'revoke', 'compact', 'events']
  for (const kind of kinds) assert.ok(seen.has(kind), kind)
})

step('limits and extreme numbers', async () => {
  const gets = (count: number): KvRequest[] => Array(count).fill(range(span('a')))
  const nested = (depth: number): KvRequest => txn(depth === 1 ? [] : [nested(depth - 1)])
  const huge = 2 ** 62
  for (const request of [
    ...[128, 129].map((count) => txn(gets(count))),
    ...[64, 65].map((count) => txn([...gets(63), txn(gets(count))])),
    nested(20),
    range(span('a', '\0'), { limit: huge, minModRevision: -huge, maxModRevision: huge }),
    range(span('a', '\0'), { revision: huge }),
    range(span('a', '\0'), { revision: -huge }),
    { type: 'compact', revision: huge } as const,
    { type: 'compact', revision: -1 } as const,
    { type: 'grant', id: 2n, ttl: 0 } as const,
    { type: 'grant', id: 3n, ttl: -5 } as const,
  ]) {
    await same(request)
  }
})

step('large answers and large ranges', async () => {
  const all = span('big/', 'big0')
  for (let at = 0; at < 6; at++) await same(put(`big/${at}`, `${at}`.repeat(300_000)))
  const absent = { ...span('big/0'), result: 0, target: 2, value: new Uint8Array(0), number: 0n }
  await same(txn([put('big/0', '')], [absent], [range(all)]))
  await same(txn([put('big/0', 'x', { prevKv: true }), range(all)]))
  for (let at = 0; at < 12_800; at += 128) {
    await same(txn(Array.from({ length: 128 }, (_, step) => put(`big/k${at + step}`, 'v'))))
  }
  await same(range(all))
  await same(deleteRange(all, true))
  await same(range(all, { revision: revision - 1, limit: 3, sortOrder: 2 }))
  await sameEvents()
})

step('users with random grants', async () => {
  const dice = new Dice(SEED)
  const requests = new EtcdRequests(dice, {
    ...MATERIAL,
    keys: KEYS,
    leases: [0n],
    revision: () => revision,
  })
  const users = ['ann', 'bob']
  const roles = ['r1', 'r2', 'r3']
  const callers = new Map([['root', [new Judged(urls.ours, { token: adminToken }), etcd]]])
  const both = async (name: string, asked: unknown, ask: (server: Judged) => Promise<Message>) => {
    const [actual, expected] = await Promise.all((callers.get(name) as Judged[]).map(ask))
    assertSame(actual, expected, [name, asked])
    return expected
  }
  const auth = (method: string, request: Message, name = 'root') =>
    both(name, [method, request], (server) => server.auth(method, request))
  const logIn = async (name: string, server: Judged, url: string) =>
    new Judged(url, {
      token: (await server.auth('Authenticate', { name, password: name })).response.token,
    })
  await same(deleteRange(span('\0', '\0')))
  // Past reads must not find the many keys of the test before, because etcd would sort their ties
  // in another order.
  await sameEvents()
  await same({ type: 'compact', revision })
  for (const name of ['root', ...roles]) await auth('RoleAdd', { name })
  for (const name of ['root', ...users]) await auth('UserAdd', { name, password: name })
  await auth('UserGrantRole', { user: 'root', role: 'root' })
  await auth('AuthEnable', {})
  for (const name of ['root', ...users])
    callers.set(name, [await logIn(name, ours, urls.ours), await logIn(name, etcd, urls.etcd)])

  const granted: { role: string; key: Uint8Array; range_end: Uint8Array }[] = []
  const administer = async (user: string, role: string) => {
    const { key, rangeEnd: range_end } = requests.span(dice.pick([1, 1, 9]))
    const roll = dice.below(20)
    if (roll < 3) return auth('UserGrantRole', { user, role })
    if (roll < 4) return auth('UserRevokeRole', { name: user, role })
    if (roll < 5) return auth('UserGet', { name: user }, dice.pick(users))
    if (roll < 6) return auth(dice.pick(['UserList', 'RoleList']), {}, dice.pick(['root', user]))
    if (roll < 7) return auth('RoleDelete', { role }).then(() => auth('RoleAdd', { name: role }))
    if (roll < 10 && granted.length > 0)
      return auth('RoleRevokePermission', dice.pick(granted.slice(-8)))
    // etcd may keep both of two grants of one range, if another begins at the same key.
    await auth('RoleRevokePermission', { role, key, range_end })
    granted.push({ role, key, range_end })
    return auth('RoleGrantPermission', {
      name: role,
      perm: { permType: dice.pick([0, 1, 2, 2]), key, range_end },
    })
  }
  seen.clear()
  for (let count = 0; count < REQUESTS; count++) {
    const user = dice.pick(users)
    if (dice.below(5) === 0) await administer(user, dice.pick(roles))
    const request = requests.kv()
    if (mayCrashEtcd(request) || isCheckedLooselyByEtcd(request) || hasEmptyRange(request)) continue
    const { code, response } = await both(user, request, (server) => server.ask(request))
    revision = Number(response?.header.revision ?? revision)
    note(`${request.type} ${code}`)
    if (request.type !== 'range' || dice.below(3) > 0) continue
    // Of a watch without an end, etcd checks only the first key.
    if (request.rangeEnd.join() === '0') continue
    const watch = {
      create_request: { key: request.key, range_end: request.rangeEnd, filters: [0, 1] },
    }
    const reason = await both(
      user,
      watch,
      async (server) => (await server.watch(watch)).cancel_reason,
    )
    note(`watch ${reason === undefined ? 0 : 7}`)
  }
  console.log(Object.fromEntries([...seen].sort()))
  for (const kind of ['range', 'put', 'deleteRange', 'txn', 'watch'])
    assert.ok(seen.has(`${kind} 0`) && seen.has(`${kind} 7`), kind)
})

if (areInstalled('etcd')) test.run()
