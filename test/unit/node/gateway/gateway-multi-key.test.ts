/**
 * Transactions, range deletes, leases and types of values over HTTP, as docs/reference/http.md
 * promises them.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  closeLabs,
  type HttpAnswer,
  http,
  type Lab,
  openLab,
} from '../../../support/gateway-lab.ts'

const multiKey = suite('operations on several keys over HTTP')
multiKey.after.each(closeLabs)

/**
 * The key `then` is a constant, because linters mistake an object with a literal `then` for a
 * promise.
 */
const THEN = 'then'

function post(lab: Lab, path: string, body: unknown, headers = {}): Promise<HttpAnswer> {
  return http(lab, path, { method: 'POST', headers, body: JSON.stringify(body) })
}

const put = (lab: Lab, path: string, body: string, headers = {}): Promise<HttpAnswer> =>
  http(lab, `/v1/kv/${path}`, { method: 'PUT', headers, body })

multiKey('a transaction runs one of its lists, at one revision', async () => {
  const lab = await openLab()
  await put(lab, 'stock', '1')
  const order = {
    compare: [{ key: 'stock', target: 'value', op: '=', value: '1' }],
    [THEN]: [
      { op: 'put', key: 'stock', value: '0' },
      { op: 'increment', key: 'orders' },
      { op: 'get', key: 'stock' },
      { op: 'delete', key: 'none' },
    ],
    else: [
      { op: 'get', key: 'stock' },
      { op: 'get', key: 'none' },
      { op: 'list', limit: 1 },
    ],
  }
  const first = await post(lab, '/v1/txn', order)
  assert.equal(first.json, {
    succeeded: true,
    revision: 2,
    results: [
      { revision: 2 },
      { revision: 2, value: 1 },
      { key: 'stock', value: '1', revision: 1 },
      { revision: 0, deleted: false },
    ],
  })
  const second = await post(lab, '/v1/txn', order)
  const orders = { key: 'orders', value: '1', revision: 2 }
  assert.equal(second.json, {
    succeeded: false,
    revision: 0,
    results: [{ key: 'stock', value: '0', revision: 2 }, null, { items: [orders], more: true }],
  })
})

multiKey('comparisons of every kind, and bytes as base64', async () => {
  const lab = await openLab()
  await put(lab, '%FF', '\u00ff')
  const holds = async (comparison: object): Promise<boolean> =>
    (await post(lab, '/v1/txn', { compare: [{ keyBase64: '/w==', ...comparison }] })).json.succeeded
  assert.ok(await holds({ target: 'exists' }))
  assert.not(await holds({ target: 'exists', value: false }))
  assert.ok(await holds({ target: 'revision', op: '=', value: 1 }))
  assert.ok(await holds({ target: 'version', op: '<', value: 2 }))
  assert.not(await holds({ target: 'lease', op: '>', value: 0 }))
  assert.ok(await holds({ target: 'value', op: '!=', valueBase64: '/w==' }))
  const got = await post(lab, '/v1/txn', { [THEN]: [{ op: 'get', keyBase64: '/w==' }] })
  assert.equal(got.json.results, [{ keyBase64: '/w==', value: '\u00ff', revision: 1 }])
})

multiKey('a transaction under an Idempotency-Key runs once', async () => {
  const lab = await openLab()
  const add = { [THEN]: [{ op: 'increment', key: 'n', by: 5 }] }
  const once = { 'idempotency-key': 'k' }
  const first = await post(lab, '/v1/txn', add, once)
  assert.equal((await post(lab, '/v1/txn', add, once)).json, first.json)
  assert.is((await http(lab, '/v1/kv/n')).text, '5')
})

multiKey('what is no transaction changes nothing and says why', async () => {
  const lab = await openLab({ limits: { stepsMax: 2, valueBytesMax: 1000 } })
  const step = { op: 'put', key: 'a', value: '1' }
  for (const [body, why] of [
    [[], /not one JSON object/],
    [{ comapre: [], [THEN]: [step] }, /: "comapre" is unknown here/],
    [{ [THEN]: [{ ...step, vlaue: '2' }] }, /^then\[0\]: the field "vlaue" is unknown here/],
    [{ [THEN]: [{ op: 'put', key: 'a' }] }, /^then\[0\]: "value" must be a string, but is missing/],
    [{ [THEN]: [{ ...step, op: 'set' }] }, /^then\[0\]: "op" must be one of put, /],
    [{ [THEN]: [{ ...step, key: '\ud800' }] }, /^then\[0\]: "key" must be/],
    [{ [THEN]: [{ ...step, key: '' }] }, /at least one byte/],
    [{ [THEN]: [{ op: 'get', keyBase64: 'a b' }] }, /must be base64/],
    [{ [THEN]: [{ op: 'increment', key: 'a', by: 0.5 }] }, /^then\[0\]: "by" must be/],
    [{ [THEN]: [{ op: 'list', limit: 0 }] }, /^then\[0\]: "limit" must be/],
    [{ [THEN]: [{ ...step, mediaType: '\n' }] }, /media type/],
    [{ [THEN]: [step, step] }, /writes a key twice/],
    [{ compare: [{ key: 'a', target: 'revision', value: '1' }] }, /^compare\[0\]: "value" must be/],
  ] as const) {
    const { status, json } = await post(lab, '/v1/txn', body)
    assert.equal([status, json.code, json.maybeApplied], [400, 'bad-request', false], `${why}`)
    assert.match(json.detail, why)
  }
  const many = [1, 2, 3].map((n) => ({ ...step, key: `${n}` }))
  assert.is((await post(lab, '/v1/txn', { [THEN]: many })).status, 413)
  assert.is(
    (await post(lab, '/v1/txn', { [THEN]: [{ ...step, value: 'x'.repeat(1001) }] })).status,
    413,
  )
  assert.is(
    (await post(lab, '/v1/txn', { [THEN]: [{ ...step, value: 'x'.repeat(2000) }] })).status,
    413,
  )
  assert.is(
    (await post(lab, '/v1/txn', { [THEN]: [{ op: 'increment', key: 'a', by: 1 }] })).status,
    200,
  )
  await put(lab, 'a', 'word')
  const word = await post(lab, '/v1/txn', { [THEN]: [{ op: 'increment', key: 'a' }] })
  assert.equal([word.status, word.json.code], [400, 'bad-request'])
})

multiKey('all keys with a prefix are deleted, and never all keys by mistake', async () => {
  const lab = await openLab()
  for (const key of ['a', 'b1', 'b2', 'c']) await put(lab, key, '1')
  const remove = (query: string) => http(lab, `/v1/kv${query}`, { method: 'DELETE' })
  assert.equal((await remove('?prefix=b')).json, { revision: 5, deleted: 2, more: false })
  assert.is((await remove('')).status, 400)
  assert.is((await remove('?prefix=')).status, 400)
  assert.is((await http(lab, '/v1/kv')).json.items.length, 2)
})

multiKey('a lease is granted, kept, listed and revoked, and takes its keys along', async () => {
  const lab = await openLab()
  const { lease, ttlMs } = (await post(lab, '/v1/leases/grant', { ttlMs: 5000 })).json
  assert.is(ttlMs, 5000)
  assert.is((await put(lab, `a?lease=${lease}`, '1')).status, 200)
  assert.equal((await post(lab, '/v1/leases/keepalive', { lease })).json, { lease, ttlMs })
  const { leases, more } = (await http(lab, '/v1/leases')).json
  assert.equal([leases.length, leases[0].lease, leases[0].keys, more], [1, lease, 1, false])
  assert.equal((await http(lab, `/v1/leases?after=${lease}`)).json.leases, [])
  assert.is((await post(lab, '/v1/leases/revoke', { lease })).status, 200)
  assert.is((await http(lab, '/v1/kv/a')).status, 404)
  assert.is((await post(lab, '/v1/leases/keepalive', { lease })).json.code, 'not-found')
  assert.is((await put(lab, `a?lease=${lease}`, '1')).json.code, 'not-found')
  assert.is((await put(lab, 'a?lease=x', '1')).status, 400)
  for (const ttlMs of [undefined, 1, 0.5, '5000', 2 ** 32 + 5000, 2 ** 53]) {
    assert.is((await post(lab, '/v1/leases/grant', { ttlMs })).status, 400, `${ttlMs}`)
  }
})

multiKey('the type of a value is kept, and a browser runs nothing in it', async () => {
  const lab = await openLab()
  const typeOf = async (type: string | undefined): Promise<string | undefined> => {
    await put(lab, 'a', '<script>1</script>', type === undefined ? {} : { 'content-type': type })
    const { headers } = await http(lab, '/v1/kv/a')
    assert.is(headers['content-security-policy'], "sandbox; default-src 'none'")
    assert.is(headers['x-content-type-options'], 'nosniff')
    return headers['content-type']
  }
  assert.is(await typeOf('text/html; charset=utf-8'), 'text/html; charset=utf-8')
  assert.is(await typeOf('image/svg+xml'), 'image/svg+xml')
  const bytes = 'application/octet-stream'
  assert.is(await typeOf(undefined), bytes)
  assert.is(await typeOf('application/x-www-form-urlencoded'), bytes)
  assert.is(await typeOf('multipart/x-mixed-replace; boundary=x'), bytes)
  const long = await put(lab, 'b', '1', { 'content-type': 'x'.repeat(256) })
  assert.equal([long.status, long.json.code], [400, 'bad-request'])
})

multiKey('members and leader', async () => {
  const lab = await openLab()
  assert.equal((await http(lab, '/v1/members')).json, [])
  const leader = { leaderId: 1, leaderUrl: 'ws://127.0.0.1:7700', term: 3 }
  assert.equal((await http(lab, '/v1/leader')).json, leader)
})

multiKey.run()
