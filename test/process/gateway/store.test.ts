/**
 * The store of a real node: each route does what the OpenAPI document says, and each multi-key
 * operation does the same through the library, its route and its command.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { OPERATIONS } from '../../../protocol/kv/operation-table.ts'
import { DescribedNode, STORE_OPERATIONS } from '../../support/described-node.ts'
import { agreed, cleanUp, NodeProcess, raft, TOPIC } from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'

const store = suite('store')
/** The tests of routes need no order, but the last one checks which routes they have called. */
const step = story(store)

let node: DescribedNode
let client: Client

store.before(async () => {
  const only = new NodeProcess({ args: ['--expect', '1'] })
  await agreed([only])
  const url = await only.url()
  const token = await raft(['token', '--topic', TOPIC, '--connect', url])
  node = await DescribedNode.open(url, token.stdout.trim())
  client = await connect(url)
})

store.after(async () => {
  client?.close()
  await cleanUp()
})

const key = { path: { key: 'a/b' } }

step('the routes of keys', async () => {
  const PUT = 'PUT /v1/kv/{key}'
  const GET = 'GET /v1/kv/{key}'
  const headers = { 'content-type': 'text/plain' }
  const { revision } = (await node.call(PUT, 200, { ...key, body: 'one', headers })) as {
    revision: number
  }
  assert.is(await node.call(GET, 200, key), 'one')
  const match = { 'If-Match': `"${revision}"` }
  await node.call(GET, 304, { ...key, headers: { 'If-None-Match': `"${revision}"` } })
  await node.call(GET, 200, { ...key, query: { consistency: 'stale' } })
  await node.call(GET, 404, { path: { key: 'absent' } })
  await node.call(PUT, 200, { ...key, body: 'two', headers: match })
  await node.call(PUT, 412, { ...key, body: 'three', headers: match })
  await node.call(PUT, 413, { path: { key: 'k'.repeat(5000) }, body: '' })
  await node.call(PUT, 404, { ...key, body: '', query: { lease: '99' } })
  const once = { 'Idempotency-Key': 'order-7' }
  await node.call(PUT, 200, { ...key, body: 'once', headers: once })
  await node.call(PUT, 422, { ...key, body: 'twice', headers: once })
  await node.call('POST /v1/kv/{key}', 200, { ...key, body: ' more' })
  await node.call('PATCH /v1/kv/{key}', 200, { path: { key: 'count' }, body: '5' })
  await node.call('PATCH /v1/kv/{key}', 400, { path: { key: 'count' }, body: 'x', isWrong: true })
  await node.call('GET /v1/kv', 200, { query: { prefix: 'a', limit: '10', after: 'a' } })
  await node.call('GET /v1/kv', 400, { query: { limit: 'many' }, isWrong: true })
  await node.call('GET /v1/kv', 421, { headers: { 'Raft-Cluster-Id': 'another' } })
  const events = await node.call('GET /v1/watch', 200, {
    query: { from: `${revision}`, key: 'a/b' },
  })
  assert.match(String(events), /^(id: \d+\n)?data: \{"type":"put","key":"a\/b","value":"one"/)
  await node.call('DELETE /v1/kv/{key}', 200, key)
  await node.call('DELETE /v1/kv', 200, { query: { prefix: 'a' } })
})

store('ranges and past reads, through the library, the routes and the commands', async () => {
  for (const name of ['r/a', 'r/b', 'r/c']) await client.put(name, 'old')
  const { revision } = await client.put('r/d', 'old')
  await client.put('r/b', 'new')
  await client.delete('r/c')
  const latest = (await client.put('r/bb', 'new')).revision
  const pairs = (items: readonly { key: string; value: string }[]) =>
    items.map(({ key, value }) => `${key}=${value}`)

  assert.is(await client.get('r/c', { atRevision: revision }), 'old')
  assert.is(await client.get('r/d', { atRevision: revision - 1 }), null)
  const page = await client.list('r/', { from: 'r/b', to: 'r/d' })
  assert.equal([pairs(page.items), page.revision], [['r/b=new', 'r/bb=new'], latest])
  const past = await client.list('r/', { atRevision: revision, after: 'r/a', limit: 2 })
  assert.equal(
    [pairs(past.items), past.more, past.revision],
    [['r/b=old', 'r/c=old'], true, revision],
  )
  const future = await client.get('r/a', { atRevision: latest + 1 }).catch((error) => error)
  assert.is(future.code, 'bad-request')
  assert.instance(await client.list('', { atRevision: 0 }).catch((error) => error), TypeError)

  const query = { revision: `${revision}` }
  assert.is(await node.call('GET /v1/kv/{key}', 200, { path: { key: 'r/c' }, query }), 'old')
  const listed = Object(
    await node.call('GET /v1/kv', 200, { query: { ...query, from: 'r/b', to: 'r/d' } }),
  )
  assert.equal([pairs(listed.items), listed.revision], [['r/b=old', 'r/c=old'], revision])

  const at = ['--revision', `${revision}`]
  assert.is((await command(['get', 'r/b', ...at])).value, 'old')
  const printed = await command(['list', '--from', 'r/c', '--to', 'r0', ...at])
  assert.equal(pairs(printed.items), ['r/c=old', 'r/d=old'])

  const compaction = { method: 'POST', body: JSON.stringify({ revision: latest }) }
  assert.is(
    (await fetch(`${node.url.replace(/^ws/, 'http')}/v3/kv/compaction`, compaction)).status,
    200,
  )
  const gone = await client.list('r/', { atRevision: revision }).catch((error) => error)
  assert.is(gone.code, 'compacted')
  await node.call('GET /v1/kv', 410, { query })
  await node.call('GET /v1/kv/{key}', 410, { path: { key: 'r/c' }, query })
})

step('the routes of transactions and leases', async () => {
  const txn = (status: number, body: Record<string, unknown>, isWrong = false) =>
    node.call('POST /v1/txn', status, { body, isWrong })
  const branch = (name: 'then' | 'else', steps: readonly object[]) => ({ [name]: steps })
  const steps = [
    { op: 'put', key: 't/1', value: '1', mediaType: 'text/plain' },
    { op: 'append', key: 't/2', valueBase64: 'AP8=' },
    { op: 'increment', key: 't/3', by: -1 },
    { op: 'delete', key: 't/4' },
    { op: 'deleteRange', prefix: 'u/' },
    { op: 'get', key: 't/1' },
    { op: 'list', prefix: 't/', limit: 2 },
  ]
  const compare = [
    { key: 't/1', target: 'exists', value: false },
    { key: 't/1', target: 'version', op: '<', value: 1 },
  ]
  await txn(200, { compare, ...branch('then', steps) })
  await txn(200, { compare, ...branch('else', steps.slice(-2)) })
  await txn(400, { than: [] }, true)
  await txn(400, branch('then', [{ op: 'put', kee: 'a' }]), true)
  const { lease } = (await node.call('POST /v1/leases/grant', 200, {
    body: { ttlMs: 60_000 },
  })) as {
    lease: number
  }
  await node.call('POST /v1/leases/grant', 400, { body: { ttlMs: 1 }, isWrong: true })
  await node.call('PUT /v1/kv/{key}', 200, { ...key, body: '', query: { lease: `${lease}` } })
  await node.call('POST /v1/leases/keepalive', 200, { body: { lease } })
  await node.call('GET /v1/leases', 200, { query: { limit: '5' } })
  await node.call('POST /v1/leases/revoke', 200, { body: { lease } })
  await node.call('POST /v1/leases/revoke', 404, { body: { lease } })
})

step('the routes of locks and elections', async () => {
  const post = async (path: string, status: number, body: object, isWrong = false) =>
    Object(await node.call(`POST /v1/${path}`, status, { body, isWrong }))
  const first = await post('locks/acquire', 200, { name: 'a/b', ttlMs: 60_000, caller: 'me' })
  await post('locks/acquire', 504, { name: 'a/b', waitMs: 0 })
  for (const wrong of [
    { name: '' },
    { name: 'a', ttlMs: 1 },
    { name: 'a', wait: 1 },
    { name: 'a', places: '2' },
  ]) {
    await post('locks/acquire', 400, wrong, true)
  }
  await post('locks/acquire', 413, { name: 'n'.repeat(5000) })
  await node.call('DELETE /v1/kv/{key}', 400, { path: { key: first.key } })
  const listed = Object(await node.call('GET /v1/locks', 200, { query: { name: 'a/b' } }))
  const holders = [{ token: first.token, lease: first.lease, value: 'me' }]
  assert.equal(listed.queues, [{ kind: 'lock', name: 'a/b', holders, waiters: [], count: 1 }])
  const next = client.lock('a/b', ({ token }) => token)
  await post('locks/release', 200, { lease: first.lease })
  assert.ok((await next) > first.token)
  await post('locks/release', 404, { lease: first.lease })
  const { lease } = await post('elections/campaign', 200, { name: 'boss', value: 'n1' })
  const { queues } = Object(await node.call('GET /v1/elections', 200))
  assert.is(queues[0].holders[0].value, 'n1')
  await post('elections/resign', 200, { lease })
})

step('the routes of once share their jobs with the library', async () => {
  const begin = async (status: number, body: object) =>
    Object(await node.call('POST /v1/once/begin', status, { body }))
  const finish = (
    status: number,
    name: string,
    run: { lease: number; token: number },
    body: string,
    type = 'application/json',
  ) => {
    const query = { name, lease: `${run.lease}`, token: `${run.token}` }
    return node.call('POST /v1/once/finish', status, {
      query,
      body,
      headers: { 'content-type': type },
    })
  }
  const run = await begin(200, { name: 'mail/7' })
  assert.is(run.run, true)
  const waiting = client.once('mail/7', () => 'again')
  await finish(400, 'mail/7', run, 'no JSON')
  await finish(200, 'mail/7', run, '{"id":9007199254740993}')
  await finish(200, 'mail/7', run, '{"id":9007199254740993}')
  await finish(409, 'mail/7', run, '"another"')
  assert.equal(Object.keys(await waiting), ['id'])
  const again = await fetch(new URL('/v1/once/begin', node.url), {
    method: 'POST',
    body: '{"name":"mail/7"}',
  })
  assert.is(await again.text(), '{"run":false,"result":{"id":9007199254740993}}\n')
  await finish(200, 'bytes', await begin(200, { name: 'bytes' }), 'hi', 'application/octet-stream')
  assert.equal(await begin(200, { name: 'bytes' }), { run: false, resultBase64: 'aGk=' })
  await client.once('nothing', () => {})
  assert.equal(await begin(200, { name: 'nothing' }), { run: false })
  await client.revokeLease((await begin(200, { name: 'failed' })).lease)
  assert.is((await begin(409, { name: 'failed' })).code, 'unfinished')
  assert.is((await begin(200, { name: 'failed', retry: true, keepMs: 'forever' })).run, true)
})

/** Returns what it prints with `--json`. */
async function command(args: readonly string[], input = '') {
  const { code, stdout, stderr } = await raft([...args, '--json', '--connect', node.url], { input })
  assert.is(code, 0, stderr)
  return JSON.parse(stdout)
}

interface Example {
  /** Each begins with x/1 = one, and x/2 = two under `lease`, which lives for 60 s. */
  readonly library: (lease: number) => Promise<unknown>
  readonly route: (lease: number) => Promise<unknown>
  readonly command: (lease: number) => Promise<unknown>
  /** Fields that each answer has. */
  readonly answer?: object
  /** The keys afterwards. */
  readonly keys: Readonly<Record<string, string>>
  /** The lifetimes of the leases afterwards. Default: the one of the beginning. */
  readonly leases?: readonly number[]
}

const UNCHANGED = { 'x/1': 'one', 'x/2': 'two' }
const COPY = `{
  "compare": [{ "key": "x/1", "target": "value", "value": "one" }],
  "then": [{ "op": "put", "key": "x/3", "value": "one" }]
}`

const EXAMPLES: Readonly<Record<string, Example>> = {
  deleteRange: {
    library: () => client.deleteRange({ prefix: 'x/' }),
    route: () => node.call('DELETE /v1/kv', 200, { query: { prefix: 'x/' } }),
    command: () => command(['del', '--prefix', 'x/']),
    answer: { deleted: 2 },
    keys: {},
  },
  transaction: {
    library: () => client.txn({ if: [['x/1', 'value', '=', 'one']], do: [['put', 'x/3', 'one']] }),
    route: () => node.call('POST /v1/txn', 200, { body: JSON.parse(COPY) }),
    command: () => command(['txn'], COPY),
    answer: { succeeded: true },
    keys: { ...UNCHANGED, 'x/3': 'one' },
  },
  grantLease: {
    library: () => client.grantLease(90_000),
    route: () => node.call('POST /v1/leases/grant', 200, { body: { ttlMs: 90_000 } }),
    command: () => command(['lease', 'grant', '90s']),
    keys: UNCHANGED,
    leases: [60_000, 90_000],
  },
  ttl: {
    library: async () => ({
      remainingMs: (await client.ttl('x/1')) === Number.POSITIVE_INFINITY ? null : 0,
    }),
    route: () => node.call('GET /v1/ttl', 200, { query: { key: 'x/1' } }),
    command: () => command(['ttl', 'x/1']),
    answer: { remainingMs: null },
    keys: UNCHANGED,
  },
  keepLease: {
    library: (lease) => client.keepLease(lease),
    route: (lease) => node.call('POST /v1/leases/keepalive', 200, { body: { lease } }),
    command: (lease) => command(['lease', 'keepalive', `${lease}`]),
    answer: { ttlMs: 60_000 },
    keys: UNCHANGED,
  },
  revokeLease: {
    library: (lease) => client.revokeLease(lease),
    route: (lease) => node.call('POST /v1/leases/revoke', 200, { body: { lease } }),
    command: (lease) => command(['lease', 'revoke', `${lease}`]),
    keys: { 'x/1': 'one' },
    leases: [],
  },
  claim: {
    library: () => client.lock('x', ({ token }) => ({ token })),
    route: async () => {
      const held = await node.call('POST /v1/locks/acquire', 200, { body: { name: 'x' } })
      return node.call('POST /v1/locks/release', 200, { body: { lease: Object(held).lease } })
    },
    command: () => raft(['lock', 'x', '--connect', node.url, '--', 'true']),
    keys: UNCHANGED,
  },
}

async function begin(): Promise<number> {
  for (const { lease } of (await client.leases()).leases) await client.revokeLease(lease)
  await client.deleteRange({ prefix: 'x/' })
  const { lease } = await client.grantLease(60_000)
  await client.put('x/1', 'one')
  await client.put('x/2', 'two', { lease })
  return lease
}

for (const [type, example] of Object.entries(EXAMPLES)) {
  for (const way of ['library', 'route', 'command'] as const) {
    const test = way === 'route' ? step : store
    test(`${type} through the ${way}`, async () => {
      const answer = Object(await example[way](await begin()))
      assert.equal({ ...answer, ...example.answer }, { ...answer })
      const { items } = await client.list('x/')
      assert.equal(Object.fromEntries(items.map(({ key, value }) => [key, value])), example.keys)
      assert.equal(
        (await client.leases()).leases.map(({ ttlMs }) => ttlMs),
        example.leases ?? [60_000],
      )
    })
  }
}

step('each multi-key operation has an example, and each route was called', () => {
  const missing = Object.entries(OPERATIONS)
    .filter(([type, { scope }]) => scope === 'wide' && !(type in EXAMPLES))
    .map(([type]) => type)
  assert.equal(missing, [], `test/process/gateway/store.test.ts needs an example of ${missing}`)
  assert.equal([...node.called.keys()].sort(), [...STORE_OPERATIONS].sort())
})

store.run()
