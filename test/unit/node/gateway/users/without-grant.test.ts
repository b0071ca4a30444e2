/**
 * Tries every route, method and operation as a user who has no grant for the keys. Each table is
 * compared with the product's own list, so a new entry fails here until it has a row.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../../client/node.ts'
import { ROWS } from '../../../../../node/gateway/etcd/methods.ts'
import { refuse } from '../../../../../node/gateway/requests/refusal.ts'
import type { OpenFiles } from '../../../../../node/gateway/ws/client-connection.ts'
import { ADMIN_TABLE, PUBLIC_NAMES, routeOf } from '../../../../../protocol/admin/table.ts'
import { encodeEtcdRequest } from '../../../../../protocol/etcd/requests.ts'
import { OPERATIONS, QUERIES, STEP_TYPES } from '../../../../../protocol/kv/operation-table.ts'
import { encodeKvQuery, REQUESTS } from '../../../../../protocol/protocol.ts'
import { BY_NAME_OR_WRITER, encodeUserChange, envelopeOf } from '../../../../../protocol/users.ts'
import { put, range, span } from '../../../../support/etcd-requests.ts'
import { http, TestClient } from '../../../../support/gateway-lab.ts'
import { b, b64 } from '../etcd/lab.ts'
import { closeUsers, openUsers, outcomeOf } from './lab.ts'

/** The name of a key, a lock and an election, and their value. Lease 1 holds the key. */
const S = 'secret'
const LEAK = new RegExp(`${S}|${b64(S)}|12345`)
const lease = 1
const KEY = { key: b64(S) }
const NAME = { name: b64(S), lease: 1 }
const LEADER = { leader: { ...NAME, key: b64(`${S}/1`), rev: 1 } }
/** The request is answered, and tells nothing of the keys. */
const OPEN = 'open'
const ADMIN_OPERATIONS = PUBLIC_NAMES.filter((name) => ADMIN_TABLE[name].role === 'admin')
const bucket = 'photos'

/** By route: OPEN, or the query and body of a request that must be denied. */
// biome-ignore format: a table
const ROUTES: Record<string, typeof OPEN | [query?: string, body?: unknown]> = {
  'GET /': OPEN, 'GET /healthz': OPEN, 'GET /readyz': OPEN, 'GET /v1/openapi.json': OPEN,
  'GET /v1/status': OPEN, 'GET /v1/members': OPEN, 'GET /v1/leader': OPEN, 'GET /v1/config': OPEN,
  'GET /v1/leases': OPEN, 'GET /v1/locks': OPEN, 'GET /v1/elections': OPEN, 'POST /v1/watch/ticket': OPEN,
  'GET /v1/apps': OPEN, 'GET /v1/files': ['bucket=photos&key=a'], 'POST /v1/files/link': ['', { bucket: 'photos', key: 'a' }],
  'GET /metrics': [], 'GET /v1/snapshot': [],
  'GET /v1/kv/{key}': [], 'DELETE /v1/kv/{key}': [], 'PUT /v1/kv/{key}': ['', 1], 'POST /v1/kv/{key}': ['', 1], 'PATCH /v1/kv/{key}': ['', 1],
  'GET /v1/kv': [], 'DELETE /v1/kv': ['prefix=s'], 'GET /v1/ttl': [`key=${S}`], 'GET /v1/watch': ['prefix=s'],
  'POST /v1/txn': ['', { compare: [{ key: S, target: 'exists', value: true }] }],
  'POST /v1/leases/grant': ['', { ttlMs: 5000 }], 'POST /v1/leases/keepalive': ['', { lease }], 'POST /v1/leases/revoke': ['', { lease }],
  'POST /v1/locks/acquire': ['', { name: S }], 'POST /v1/locks/release': ['', { lease }],
  'POST /v1/elections/campaign': ['', { name: S, value: 'v' }], 'POST /v1/elections/resign': ['', { lease }],
  'POST /v1/once/begin': ['', { name: S }], 'POST /v1/once/finish': [`name=${S}&lease=1&token=1`],
  'POST /v1/buckets/list': [], 'POST /v1/buckets/create': ['', { bucket }], 'POST /v1/buckets/remove': ['', { bucket }],
  'POST /v1/buckets/public': ['', { bucket, isPublic: true }], 'POST /v1/buckets/cors': ['', { bucket, origins: [] }],
  'POST /v1/buckets/public-prefix': ['', { bucket, key: 'a', isPublic: true }],
  ...Object.fromEntries(ADMIN_OPERATIONS.map((name) => [routeOf(name).join(' '), []])),
}

/** By method of etcd: OPEN, or a request that must be denied. */
// biome-ignore format: a table
const METHODS: Record<string, typeof OPEN | object> = {
  Range: KEY, Put: KEY, DeleteRange: KEY, Txn: { compare: [KEY] }, Compact: { revision: 1 }, Watch: { create_request: KEY },
  LeaseGrant: { TTL: 5 }, LeaseRevoke: { ID: 1 }, LeaseKeepAlive: { ID: 1 }, LeaseTimeToLive: { ID: 1, keys: true }, LeaseLeases: OPEN,
  Lock: NAME, Unlock: KEY, Campaign: NAME, Proclaim: LEADER, Resign: LEADER, Leader: NAME, Observe: NAME,
  MemberList: OPEN, Status: OPEN, Alarm: OPEN, Authenticate: OPEN, AuthStatus: OPEN, AuthEnable: {}, AuthDisable: {},
  UserAdd: {}, UserGet: { name: 'other' }, UserList: {}, UserDelete: {}, UserChangePassword: { name: 'u', password: 'p' },
  UserGrantRole: { user: 'u', role: 'root' }, UserRevokeRole: {},
  RoleAdd: {}, RoleGet: { role: 'root' }, RoleList: {}, RoleDelete: {}, RoleGrantPermission: {}, RoleRevokePermission: {},
  MemberAdd: OPEN, MemberRemove: OPEN, MemberUpdate: OPEN, MemberPromote: OPEN, Downgrade: OPEN,
  Snapshot: {}, MoveLeader: {}, Defragment: OPEN, Hash: {}, HashKV: {},
}

const CLAIM = { queue: b(`lock/${S}/`), places: 1 }
const CALLS: Record<string, (db: Client) => PromiseLike<unknown>> = {
  put: (db) => db.put(S, ''),
  delete: (db) => db.delete(S),
  append: (db) => db.append(S, 'x'),
  increment: (db) => db.increment(S),
  deleteRange: (db) => db.deleteRange({ prefix: 's' }),
  transaction: (db) => db.cas(S, S, ''),
  grantLease: (db) => db.grantLease(5000),
  keepLease: (db) => db.keepLease(lease),
  revokeLease: (db) => db.revokeLease(lease),
  claim: (db) => db.lock(S, async () => {}),
  get: (db) => db.get(S, { consistency: 'stale' }),
  list: (db) => db.list('s')[Symbol.asyncIterator]().next(),
  range: (db) => db.get(S, { atRevision: 1 }),
  ttl: (db) => db.ttl(S),
  leases: async (db) => assert.equal((await db.leases()).leases, []),
  queues: async (db) => assert.equal(await db.queues(), []),
}

/**
 * This lab stores no objects. It shows that a route passes its user on, and
 * test/process/web/files.test.ts that the real store then refuses it.
 */
const openFiles: OpenFiles = (_, user) => ({
  request: () =>
    Promise.reject(
      refuse(user?.objectRights?.read.length === 0 ? 'unauthorised' : 'not-found', 'no'),
    ),
  close() {},
})

const sorted = (names: Iterable<string>) => [...new Set(names)].sort()

for (const { write, isProxied = false } of [
  { write: [] },
  { write: ['own/'] },
  { write: [], isProxied: true },
]) {
  const test = suite(`a user with the grants [${write}]${isProxied ? ', behind a proxy' : ''}`)
  /** A user that may write anywhere may have leases. */
  const isHers = (name: string) =>
    write.length > 0 && /leases.grant|LeaseGrant|grantLease/.test(name)
  let lab: Awaited<ReturnType<typeof openUsers>>
  let user: typeof lab.admin
  let hash: string

  test.before(async () => {
    lab = await openUsers({ isProxied, requireToken: !isProxied, openFiles })
    const { db, send } = lab.admin
    await db.put(S, S, await db.grantLease(60_000))
    await send('POST /v1/locks/acquire', { name: S })
    await send('POST /v1/elections/campaign', { name: S, value: S })
    user = await lab.add('u', { write })
    lab.service.onAdmin = () => ({ settings: {} })
    hash = lab.service.machine.hash()
  })
  test.after(closeUsers)

  test('HTTP routes', async () => {
    const paths: Record<string, object> = (await user.send('GET /v1/openapi.json')).json.paths
    const all = Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    )
    assert.equal(
      sorted(all.map((route) => route.replace('HEAD', 'GET'))),
      sorted(Object.keys(ROUTES)),
    )
    for (const route of all.filter((one) => !isHers(one) && !/ \/$|openapi/.test(one))) {
      const row = ROUTES[route.replace('HEAD', 'GET')] ?? []
      const [query = '', body] = row === OPEN ? [] : row
      const { status, text, headers } = await user.send(
        `${route.replace('{key}', S)}?${query}`,
        body,
      )
      assert.is(status, row === OPEN ? 200 : 401, `${route}: ${text}`)
      // An error may repeat the name that the request gave.
      if (!query.includes(S)) assert.not.match(text, LEAK, route)
      assert.is(headers.etag, undefined)
      const [method = '', path = ''] = route.replace('{key}', S).split(' ')
      if (!/healthz|readyz/.test(path))
        assert.is((await http(lab, path, { method })).status, 401, `${route} without a token`)
    }
  })

  test('methods of etcd', async () => {
    const nameOf = (path: string) => path.split('/')[1] as string
    // The services of gRPC itself, health and reflection, never reach the store.
    const rows = ROWS.filter(([path]) => !/^grpc\.(health|reflection)\./.test(path))
    assert.equal(sorted(rows.map(([path]) => nameOf(path))), sorted(Object.keys(METHODS)))
    for (const [path, jsonPaths] of rows.filter(([one]) => !isHers(one))) {
      const row = METHODS[nameOf(path)]
      const response = await fetch(`http://127.0.0.1:${lab.port}/v3/${jsonPaths.split(' ')[0]}`, {
        ...{
          method: 'POST',
          headers: { authorization: user.token },
          body: JSON.stringify(row === OPEN ? {} : row),
        },
      })
      const reader = (response.body as ReadableStream<Uint8Array>).getReader()
      const text = Buffer.from((await reader.read()).value ?? []).toString()
      await reader.cancel()
      assert.is(text.includes('etcdserver: permission denied'), row !== OPEN, `${path}: ${text}`)
      assert.not.match(text, LEAK, path)
    }
    assert.is((await user.grpc.ask('Lease/LeaseLeases')).leases, undefined)
  })

  test('operations and queries of the library', async () => {
    assert.equal(sorted(Object.keys(CALLS)), sorted(Object.keys({ ...OPERATIONS, ...QUERIES })))
    for (const [name, call] of Object.entries(CALLS).filter(([one]) => !isHers(one))) {
      assert.is(
        await outcomeOf(call(user.db)),
        ['leases', 'queues'].includes(name) ? 'done' : 'unauthorised',
        name,
      )
    }
    for (const op of STEP_TYPES) {
      const step = {
        op,
        ...(/list|Range/.test(op) ? { prefix: S } : { key: S }),
        ...(/put|append/.test(op) && { value: '' }),
      }
      for (const branch of ['then', 'else'])
        assert.is((await user.send('POST /v1/txn', { [branch]: [step] })).status, 401, op)
    }
  })

  test('requests of the wire protocol', async () => {
    const cursor = {
      target: b(S),
      isKey: true,
      hasPrevious: false,
      isBrief: false,
      from: 1,
      skip: 0,
    }
    const names = [...ADMIN_OPERATIONS, 'snapshot.open', 'metrics', 'stop']
    const requests = [
      { type: 'watch', cursor },
      { type: 'stream', creditBytes: 1000, cursor },
      { type: 'turn', claim: { ...CLAIM, lease: 2, token: 2 } },
      ...names.map((name) => ({ type: 'admin', name: b(name), json: b('{}') }) as const),
    ] as const
    assert.equal(
      sorted([...requests.map(({ type }) => type), 'command', 'query', 'status', 'unwatch']),
      sorted(Object.keys(REQUESTS)),
    )
    const raw = await new TestClient(lab, {
      headers: { authorization: `Bearer ${user.token}` },
    }).open()
    for (const id of raw.send(...requests))
      assert.is((await raw.errorOf(id)).code, 'unauthorised', `request ${id}`)
    raw.socket.terminate()
    assert.not.match(JSON.stringify(await user.db.status()), LEAK)
  })

  test('encodings that only a gateway may make', async () => {
    const forged = (content: Uint8Array) =>
      Buffer.concat([envelopeOf({ key: 'nobody', generation: BY_NAME_OR_WRITER }), content])
    const promotion = encodeUserChange({ action: 'grant', of: 'user', name: 'u', roles: ['root'] })
    for (const { db } of [user, await lab.callerWith('token-write')]) {
      for (const operation of [promotion, forged(promotion), forged(encodeEtcdRequest(put(S, '')))])
        assert.is(await outcomeOf(db.command(operation)), 'bad-request')
    }
    for (const query of [
      forged(encodeKvQuery({ type: 'get', key: b(S) })),
      encodeEtcdRequest(range(span(S))),
    ])
      assert.is(await outcomeOf(user.db.query(query)), 'bad-request')
  })

  test('none of this has changed the state', () => {
    assert.is(lab.service.machine.hash(), hash)
    assert.equal(sorted(lab.service.admins.map(({ name }) => name)), ['config.get'])
  })

  test.run()
}
