/**
 * What a named user can do with its grants, how it authenticates, and what ends when it loses
 * either.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type NetworkUser, parseNetworkUser } from '../../../../../options/network-users.ts'
import { http, TOKENS, Wire } from '../../../../support/gateway-lab.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../../../support/network/certificate.ts'
import { eventually } from '../../../../support/wait.ts'
import { b, b64 } from '../etcd/lab.ts'
import { closeUsers, openUsers, outcomeOf } from './lab.ts'

const test = suite('grants')
test.after.each(closeUsers)

const DONE = 'done'
const DENIED = 'unauthorised'
const outcomes = (...calls: PromiseLike<unknown>[]) => Promise.all(calls.map(outcomeOf))

test('a grant ends exactly at its bounds, and grants that touch add up', async () => {
  const lab = await openUsers()
  const { db } = await lab.add('Jürgen 100%', {
    write: ['ü/', { from: 'b', to: 'bm' }],
    read: [{ from: 'bm', to: 'c' }],
  })
  const keys = ['ü', 'ü/', 'ü/x', 'ü0', 'azzz', 'b', 'blzz', 'bm', 'bzz', 'c']
  const allowed = async (call: (key: string) => Promise<unknown>) =>
    (await outcomes(...keys.map(call))).flatMap((one, at) => (one === DONE ? keys[at] : []))
  assert.equal(await allowed((key) => db.put(key, 'v')), ['ü/', 'ü/x', 'b', 'blzz'])
  assert.equal(await allowed((key) => db.get(key)), ['ü/', 'ü/x', 'b', 'blzz', 'bm', 'bzz'])
  assert.equal(
    await outcomes(
      db.list('b')[Symbol.asyncIterator]().next(),
      db.list('')[Symbol.asyncIterator]().next(),
      db.deleteRange({ prefix: 'b' }),
      db.deleteRange({ prefix: 'bl' }),
    ),
    [DONE, DENIED, DENIED, DONE],
  )
})

test('a prefix covers the locks, elections, jobs and schedules of such names', async () => {
  const lab = await openUsers()
  const { db, send } = await lab.add('u', { write: ['bill ü/'] })
  for (const [name, expected] of [
    ['bill ü/x', DONE],
    ['bill ü', DENIED],
  ] as const) {
    const stop = new AbortController()
    const calls = [
      db.lock(name, async () => {}),
      db.semaphore(`${name}s`, 2, async () => {}),
      db.elect(name, 'me'),
      db.elected(name).next(),
      db.once(name, async () => 1),
      db
        .schedule(name, '* * * * * *', async () => stop.abort(), { signal: stop.signal })
        .catch((error) => stop.signal.aborted || Promise.reject(error)),
    ]
    assert.equal(await outcomes(...calls), Array(6).fill(expected), name)
  }
  await lab.admin.db.elect('other', 'me')
  assert.equal(
    (await db.queues()).filter(({ kind }) => kind === 'election').map(({ name }) => name),
    ['bill ü/x'],
  )
  assert.equal((await send('POST /v1/once/begin', { name: 'bill ü/x' })).json, {
    run: false,
    result: 1,
  })
})

test('the longest name fits into a ticket and a login', async () => {
  const lab = await openUsers()
  const name = '€.'.repeat(64)
  await lab.add(name, { read: ['a'] })
  await lab.admin.grpc.ask('Auth/UserChangePassword', { name, password: 'p' })
  const { send } = await lab.callerWith(
    (await lab.client.ask('Auth/Authenticate', { name, password: 'p' })).token,
  )
  const { ticket } = (await send('POST /v1/watch/ticket')).json
  const { status, body } = await fetch(
    `http://127.0.0.1:${lab.port}/v1/watch?prefix=a&ticket=${ticket}`,
  )
  await body?.cancel()
  assert.is(status, 200)
})

test('a holder that is revoked learns why it loses its lock', async () => {
  const lab = await openUsers()
  const { signal } = await (await lab.add('u', { write: ['a'] })).db.elect('a', 'me', {
    ttlMs: 3000,
  })
  await lab.manage('revoke', { name: 'u' })
  assert.match(
    await eventually('the loss', () => signal.reason?.message),
    /cannot be renewed.*revoked/,
  )
})

test('a lease belongs to its user, even among users of the same keys or the same name', async () => {
  const lab = await openUsers()
  const one = await lab.add('one', { write: ['a'] })
  const two = await lab.add('two', { write: ['a'] })
  const { lease } = await one.db.grantLease(60_000)
  const uses = ({ db }: typeof one) => [db.put('a', '', { lease }), db.keepLease(lease)]
  assert.equal(await outcomes(...uses(one), ...uses(two), two.db.revokeLease(lease)), [
    DONE,
    DONE,
    DENIED,
    DENIED,
    DENIED,
  ])
  assert.equal(
    [(await one.db.leases()).leases.length, (await two.db.leases()).leases.length],
    [1, 0],
  )
  await lab.manage('remove', { name: 'one' })
  const heir = await lab.add('one', { write: ['a'] })
  assert.equal(
    [await outcomeOf(heir.db.revokeLease(lease)), await outcomeOf(lab.admin.db.revokeLease(lease))],
    [DENIED, DONE],
  )
})

test("an idempotency key does not repeat another user's answer", async () => {
  const lab = await openUsers()
  const one = await lab.add('one', { write: ['a'] })
  const two = await lab.add('two')
  const count = async ({ send }: typeof one) =>
    (await send('PATCH /v1/kv/a', 1, { 'idempotency-key': 'k' })).json
  assert.equal(
    [(await count(one)).value, (await count(one)).value, (await count(two)).code],
    [1, 1, DENIED],
  )
  await lab.manage('remove', { name: 'one' })
  assert.is((await count(await lab.add('one'))).code, DENIED)
})

for (const [action, args] of [
  ['revoke', {}],
  ['revoke', { write: ['a'] }],
  ['token', {}],
  ['remove', {}],
] as const) {
  test(`${action} ${JSON.stringify(args)} ends the watches and waits of that user only`, async () => {
    const lab = await openUsers()
    const user = await lab.add('u', { write: ['a', 'z'] })
    const other = await lab.add('other', { write: ['a'] })
    const lock = ({ token }: typeof user) =>
      lab.post('lock/lock', { name: b64('a') }, { authorization: token })
    await Promise.all([lock(other), other.send('POST /v1/locks/acquire', { name: 'a' })])
    const { ticket } = (await user.send('POST /v1/watch/ticket')).json
    assert.is((await http(lab, `/v1/watch?prefix=b&ticket=${ticket}`)).status, 401)
    assert.is(
      (await http(lab, `/v1/watch?prefix=b&ticket=${ticket.split('.', 2).join('.')}`)).status,
      401,
    )
    const events = new Wire(lab.port)
    events.send(`GET /v1/watch?prefix=ab&ticket=${ticket} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
    const stream = user.grpc.open('Watch/Watch').send({ create_request: { key: b('ab') } })
    await Promise.all([events.shows(/200 OK/), stream.next()])
    const revision = lab.service.revision()
    const library = outcomes(
      user.db.watch('ab').next(),
      user.db.lock('a', async () => {}),
    )
    const waits = Promise.all([lock(user), user.send('POST /v1/locks/acquire', { name: 'a' })])
    const kept = other.db.watch('ab', { from: revision }).next()
    await eventually('three claims', () => lab.service.revision() === revision + 3)

    await lab.manage(action, { name: 'u', ...args })
    assert.equal(await library, [DENIED, DENIED])
    assert.equal(
      (await waits).map(({ status }) => status),
      ['write' in args ? 403 : 401, 401],
    )
    await events.shows(/event: error\ndata: .*unauthorised/)
    if ('write' in args) assert.match((await stream.next()).cancel_reason, 'permission denied')
    else assert.match((await stream.status).message, 'invalid auth token')
    assert.is((await other.grpc.ask('KV/Range', { key: b('a/'), range_end: b('a0') })).count, '1')
    assert.is((await http(lab, `/v1/watch?prefix=a&ticket=${ticket}`)).status, 401)
    const put = await other.db.put('ab', '')
    assert.is((await kept).value.revision, put.revision)
    events.socket.destroy()
  })
}

test('a revoked secret ends the waits of role tokens and all logins, but no token of a user', async () => {
  const lab = await openUsers({ epoch: 1 })
  const user = await lab.add('u', { write: ['a'] })
  const writer = await lab.callerWith(TOKENS.write)
  const locks = ({ token, send }: typeof user) =>
    Promise.all([
      lab.post('lock/lock', { name: b64('a') }, { authorization: token }),
      send('POST /v1/locks/acquire', { name: 'a' }),
    ])
  await locks(user)
  const revision = lab.service.revision()
  const waits = locks(writer)
  await eventually('two claims', () => lab.service.revision() === revision + 2)
  await lab.admin.grpc.ask('Auth/UserAdd', { name: 'p', password: 'p' })
  const { token } = await lab.client.ask('Auth/Authenticate', { name: 'p', password: 'p' })
  const stream = lab.client.open('Watch/Watch', { token }).send({ create_request: { key: b('a') } })
  await stream.next()
  lab.gateway.renewTokens({ epoch: 2, tokens: { read: 'r', write: 'w', admin: 'a' } })
  assert.match((await stream.status).message, 'invalid auth token')
  assert.equal(
    (await waits).map(({ status }) => status),
    [401, 401],
  )
  assert.is(await outcomeOf(user.db.put('a', '')), DONE)
})

test('a certificate has the grants of its common name, and does not regain all keys when that user is removed', async () => {
  const lab = await openUsers(
    { tls: { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY } },
    { ca: AUTHORITY },
  )
  const client = lab.connect(LOCAL_CERTIFICATE)
  const codes = () =>
    Promise.all(['a', 'b'].map(async (key) => (await client.call('KV/Put', { key: b(key) })).code))
  assert.equal(await codes(), [7, 7])
  await lab.manage('add', { name: 'localhost', write: ['a'] })
  assert.equal(await codes(), [0, 7])
  for (const [action, expected] of [
    ['revoke', 7],
    ['token', 0],
    ['remove', 7],
  ] as const) {
    await lab.manage(action, { name: 'localhost' })
    assert.equal(await codes(), [expected, 7], action)
  }
})

test('a node that lags behind the first users does not write for a certificate unchecked', async () => {
  const lab = await openUsers(
    { tls: { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY } },
    { ca: AUTHORITY },
  )
  await lab.manage('add', { name: 'localhost', write: ['a'] })
  const { service } = lab
  Object.assign(service, {
    holding: true,
    users: () => (service.holding ? null : service.machine.users),
  })
  const put = lab.connect(LOCAL_CERTIFICATE).call('KV/Put', { key: b('b') })
  await eventually('a request', () => service.held.length > 0)
  service.release()
  assert.is((await put).code, 7)
})

test('an administrator that is revoked during its request gets no token', async () => {
  const lab = await openUsers()
  const { token, send, db } = await lab.add('boss')
  await lab.admin.grpc.ask('Auth/UserGrantRole', { user: 'boss', role: 'root' })
  lab.service.onAdmin = () => ({ token: 'of the admin' })
  assert.equal(
    [
      (await send('POST /v1/token')).status,
      (await send('GET /v1/snapshot')).status,
      await outcomeOf(db.put('any', '')),
    ],
    [200, 200, DONE],
  )
  const slow = new Wire(lab.port)
  slow.send(
    `POST /v1/token HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n`,
  )
  await slow.shows(/100 Continue/)
  await lab.manage('revoke', { name: 'boss' })
  slow.send('{}')
  await slow.shows(/HTTP\/1.1 401/)
  slow.socket.destroy()
})

test('a lock cannot be kept without its grant', async () => {
  const lab = await openUsers()
  const { db, send } = await lab.add('u', { write: ['a', 'b'] })
  const { lease } = (await send('POST /v1/locks/acquire', { name: 'a' })).json
  await db.keepLease(lease)
  await lab.manage('revoke', { name: 'u', write: ['a'] })
  assert.equal(await outcomes(db.keepLease(lease), db.revokeLease(lease), db.keepLease(lease)), [
    DENIED,
    DONE,
    'not-found',
  ])
})

test('a listed network has its user, but not for web pages, proxies or a wrong token', async () => {
  const networkUsers = ['10.0.0.0/8=wide', '127.0.0.0/8=u'].map(
    (rule) => parseNetworkUser(rule) as NetworkUser,
  )
  const lab = await openUsers({ networkUsers })
  const statusOf = async (key: string, headers = {}) =>
    (await http(lab, `/v1/kv/${key}`, { headers })).status
  await lab.add('wide', { write: [''] })
  assert.is(await statusOf('a'), 401)
  await lab.add('u', { write: ['a'] })
  await lab.client.ask('KV/Put', { key: b('a') })
  assert.equal([await statusOf('a'), await statusOf('b')], [200, 401])
  for (const headers of [
    { origin: 'http://other.example' },
    { host: 'other.example' },
    { via: 'proxy' },
    { authorization: 'Bearer x' },
  ]) {
    assert.is(await statusOf('a', headers), 401, JSON.stringify(headers))
  }
  const { ticket } = (await http(lab, '/v1/watch/ticket', { method: 'POST' })).json
  for (const action of ['revoke', 'token']) await lab.manage(action, { name: 'u' })
  assert.equal(
    [await statusOf('a'), (await http(lab, `/v1/watch?key=a&ticket=${ticket}`)).status],
    [200, 401],
  )
  for (const rule of ['10.0.0.0/33=u', '10.0.0/8=u', '10.0.0.0/8', '10.0.0.0/8=', 'host=u'])
    assert.is(parseNetworkUser(rule), null, rule)
})

test('the log names who made a change, and neither it nor a snapshot has a secret', async () => {
  const lab = await openUsers()
  const password = 'correct horse'
  await lab.admin.grpc.ask('Auth/UserAdd', { name: 'boss', password })
  await lab.admin.grpc.ask('Auth/UserGrantRole', { user: 'boss', role: 'root' })
  const boss = await lab.callerWith(
    (await lab.client.ask('Auth/Authenticate', { name: 'boss', password })).token,
  )
  const { token } = (await boss.send('POST /v1/users/add', { name: 'u', write: ['a'] })).json
  const user = await lab.callerWith(token)
  await user.db.grantLease(60_000)
  assert.is((await lab.client.call('KV/Put', { key: b('a') }, { token: [token, 'x'] })).code, 0)
  const changes = lab.logged
    .filter(({ event }) => event === 'access.changed')
    .map(({ fields }) => `${fields.by}: ${fields.action} ${fields.user}`)
  assert.equal(changes, ['admin role: add boss', 'admin role: grant boss', 'user boss: add u'])

  const { machine } = lab.service
  const pieces = Array.from(machine.pieces(), (piece) => piece.slice())
  for (const secret of [password, token.slice(5), boss.token])
    assert.not.match(Buffer.concat(pieces) + JSON.stringify(lab.logged), secret)
  const restorer = machine.restorer()
  for (const piece of pieces) restorer.write(piece)
  const copy = restorer.finish()
  copy.useLevel(3)
  assert.equal(
    [copy.hash(), copy.users?.list('user')],
    [machine.hash(), machine.users?.list('user')],
  )

  await lab.admin.grpc.ask('Auth/UserRevokeRole', { name: 'boss', role: 'root' })
  assert.is.not(copy.hash(), machine.hash())
  assert.is((await boss.grpc.call('Auth/UserList')).code, 7)
  await lab.admin.grpc.ask('Auth/UserChangePassword', { name: 'boss', password: 'new' })
  assert.is((await boss.send('GET /v1/status')).status, 401)
})

test('a bad change is refused with its reason, and changes nothing', async () => {
  const lab = await openUsers()
  await lab.add('u', { write: ['a'] })
  const hash = lab.service.machine.hash()
  for (const [action, args, reason] of [
    ['add', { name: 'u' }, 'exists already'],
    ['add', { name: 'a\nb' }, 'control characters'],
    ['add', { name: 'v', writes: ['a'] }, 'writes'],
    ['grant', { name: 'v', read: ['a'] }, 'no user'],
    ['grant', { name: 'u', read: 'a' }, 'a list'],
    ['grant', { name: 'u', read: [{ from: 'b', to: 'a' }] }, 'is after'],
    ['grant', { name: 'u', read: ['x'.repeat(5000)] }, 'at most'],
    ['revoke', { name: 'u', write: [] }, 'at least one'],
    ['revoke', { name: 'u', write: ['a', 'ab'] }, 'as it was given'],
  ] as const) {
    assert.match((await lab.admin.send(`POST /v1/users/${action}`, args)).text, reason)
  }
  assert.is(lab.service.machine.hash(), hash)
  lab.service.machine.useLevel(2)
  assert.is(await outcomeOf(lab.manage('add', { name: 'v' })), 'unsupported')
})

test.run()
