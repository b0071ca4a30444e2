/** Keys that expire, over HTTP. Log time stands still in this service. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../../client/node.ts'
import { closeLabs, http, openLab, TOKENS } from '../../../support/gateway-lab.ts'

const YEAR_MS = 365 * 24 * 60 * 60 * 1000
const PUT = { method: 'PUT', body: 'v' }

function post(body: unknown): { method: string; body: string } {
  return { method: 'POST', body: JSON.stringify(body) }
}

function putStep(attributes: object): { method: string; body: string } {
  return post(Object.fromEntries([['then', [{ op: 'put', key: 'b', value: '', ...attributes }]]]))
}

const test = suite('keys that expire, over HTTP')
test.after.each(closeLabs)

test('a put and a step take ttlMs, and /v1/ttl says what is left', async () => {
  const lab = await openLab()
  const left = async (key: string) => (await http(lab, `/v1/ttl?key=${key}`)).json.remainingMs
  await http(lab, `/v1/kv/a?ttlMs=${YEAR_MS}`, PUT)
  await http(lab, '/v1/txn', putStep({ ttlMs: 60_000 }))
  await http(lab, '/v1/kv/b', { method: 'POST', body: 'more' })
  await http(lab, '/v1/kv/c', PUT)
  assert.equal(await Promise.all([...'abc'].map(left)), [YEAR_MS - 99, 59_901, null])
  assert.is((await http(lab, '/v1/ttl?key=d')).status, 404)
})

test('a wrong time is refused, and so is one where it would have no effect', async () => {
  const lab = await openLab()
  const queries = ['0', '-1', '1.5', '1s', '', `${101 * YEAR_MS}`, '9'.repeat(30), '5&lease=1']
  const steps = [0, '5', null, 101 * YEAR_MS].map((ttlMs) => ({ ttlMs }))
  const answers = await Promise.all([
    ...queries.map((query) => http(lab, `/v1/kv/a?ttlMs=${query}`, PUT)),
    ...[...steps, { ttlMs: 5, lease: 1 }].map((step) => http(lab, '/v1/txn', putStep(step))),
    http(lab, '/v1/kv/a?ttlMs=5', { method: 'PATCH', body: '1' }),
    http(lab, '/v1/ttl'),
  ])
  assert.equal(new Set(answers.map(({ status }) => status)), new Set([400]))
  assert.equal((await http(lab, '/v1/kv')).json.items, [])
})

test('a shared lease takes another key, and can be neither kept alive nor revoked', async () => {
  const lab = await openLab()
  const db = await connect(`ws://127.0.0.1:${lab.port}`)
  await db.put('a', '', { ttlMs: 5000 })
  const lease = (await db.getItem('a'))?.lease as number
  const refusals = [await db.revokeLease(lease).catch((error) => error)]
  db.close()
  assert.is((await http(lab, `/v1/kv/b?lease=${lease}`, PUT)).status, 200)
  for (const operation of ['keepalive', 'revoke']) {
    refusals.push((await http(lab, `/v1/leases/${operation}`, post({ lease }))).json)
  }
  for (const { code, message, detail = message } of refusals) {
    assert.equal([code, /share the lease/.test(detail)], ['bad-request', true])
  }
  assert.is((await http(lab, '/v1/kv')).json.items.length, 2)
})

test('cas and putMany of the library take ttlMs too', async () => {
  const db = await connect(`ws://127.0.0.1:${(await openLab()).port}`)
  await db.cas('a', null, '', { ttlMs: 1401 })
  const items = [
    { key: 'b', value: '' },
    { key: 'c', value: '', ttlMs: 3401 },
  ]
  await db.putMany(items, { ttlMs: 2401 })
  const wrong = await db
    .putMany([
      { key: 'd', value: '' },
      { key: 'e', value: '', ttlMs: 0 },
    ])
    .catch((error) => error)
  const left = await Promise.all([...'abcd'].map((key) => db.ttl(key)))
  db.close()
  assert.instance(wrong, TypeError)
  assert.equal(left, [1401, 2401, 3401, null])
})

test('the role read may ask for the time, and not set one', async () => {
  const lab = await openLab({ requireToken: true })
  const headers = { authorization: `Bearer ${TOKENS.read}` }
  assert.is((await http(lab, '/v1/kv/a?ttlMs=5', { ...PUT, headers })).json.code, 'unauthorised')
  assert.is((await http(lab, '/v1/ttl?key=a', { headers })).json.code, 'not-found')
})

test.run()
