// timeout: 120 s
// long
/** Every operation of the OpenAPI document, called on real nodes: parameters, bodies, statuses and headers are as the document says. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Call, DescribedNode } from '../../support/described-node.ts'
import { agreed, cleanUp, eventually, type NodeProcess, raft, startCluster } from '../harness.ts'

const openapi = suite('openapi')
openapi.after(cleanUp)

let nodes: NodeProcess[] = []
let founders: NodeProcess[] = []
let node: DescribedNode

openapi.before(async () => {
  nodes = startCluster(4, { args: ['--expect', '3', '--admit', 'approve'] })
  founders = await eventually('three founders', async () => {
    const all = await Promise.all(nodes.map((one) => one.status()))
    const bound = nodes.filter((_, at) => all[at]?.leaderId !== null)
    return bound.length === 3 && bound
  })
  await agreed(founders)
  const url = (await founders[0]?.url()) ?? ''
  const { stdout } = await raft([
    ...['token', '--role', 'admin', '--topic', 'demo', '--connect', url],
  ])
  node = await DescribedNode.open(url, stdout.trim())
})

const key = { path: { key: 'a/b' } }

openapi('keys', async () => {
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
  await node.call(PUT, 413, { path: { key: 'k'.repeat(2000) }, body: '' })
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

openapi('transactions and leases', async () => {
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

/** Repeats it until the leader has heard enough of the member. */
async function succeeds(path: string, body: object): Promise<void> {
  let last = ''
  await eventually(
    () => `POST ${path}: ${last}`,
    () =>
      node.call(`POST ${path}`, 200, { body }).then(
        () => true,
        (error) => {
          last = error.message
          return false
        },
      ),
  )
}

openapi('the cluster', async () => {
  for (const path of ['/', '/healthz', '/readyz', '/v1/openapi.json', '/v1/status']) {
    await node.call(`GET ${path}`, 200)
  }
  for (const path of ['/v1/members', '/v1/leader', '/v1/config', '/v1/snapshot', '/metrics']) {
    await node.call(`GET ${path}`, 200)
  }
  const post = (path: string, status: number, call: Call = {}) =>
    node.call(`POST ${path}`, status, call)
  const waiting = await eventually('the fourth node waits', async () => {
    const all = await Promise.all(nodes.map((one) => one.status()))
    return all.find(({ memberId }) => memberId === null)
  })
  await succeeds('/v1/members/add', { id: waiting.nodeId })
  const dryRun = true
  await succeeds('/v1/members/replace', { id: 1, with: waiting.nodeId, dryRun })
  await succeeds('/v1/members/promote', { id: waiting.nodeId, dryRun })
  await post('/v1/members/remove', 200, { body: { id: waiting.nodeId, dryRun } })
  await post('/v1/members/remove', 404, { body: { id: 'nobody' } })
  await post('/v1/members/remove', 400, { body: { name: 'n1' }, isWrong: true })
  await node.call('PUT /v1/config', 200, { body: { settings: { maxVoters: 3 } } })
  await post('/v1/leader/transfer', 200)
  await post('/v1/token', 200, { body: { role: 'read' } })
  // The new leader refuses changes until it has committed an entry.
  await succeeds('/v1/invite', { once: true, validMs: 60_000 })
  await succeeds('/v1/leave', {})
  // With the secret, the token of this test ends too.
  node.url = (await founders[1]?.url()) ?? ''
  await succeeds('/v1/token/rotate', { graceMs: 60_000 })
})

openapi('no operation was left out', () => {
  assert.equal([...node.called.keys()].sort(), node.names.sort())
})

openapi.run()
