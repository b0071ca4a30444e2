/** HTTP, through a follower. The requests that change members are in endings.ts. */
import { request } from 'node:http'
import * as assert from 'uvu/assert'
import { eventually } from '../../support/process/harness.ts'
import { ask, askJson, bearer, cluster, hasFields, type Part, refused } from './product.ts'

const STATUS_FIELDS = `version clusterId topic nodeId memberId name runtime role term leaderId
  leaderUrl commitIndex appliedIndex firstIndex lastIndex snapshotIndex stateHash stateHashes
  quorum founding members alarms uptimeMs`

/** With headers that `fetch` does not let a caller set. */
function statusWith(headers: Record<string, string>, method = 'GET'): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(`${cluster.url}/v1/kv/a`, { method, headers, agent: false }, (answer) => {
      resolve(answer.resume().statusCode)
    })
      .on('error', reject)
      .end()
  })
}

export const HTTP: Part = {
  async 'status, members, leader, metrics and the dashboard'() {
    const page = await ask('GET /', 200, { headers: { accept: 'text/html' } })
    assert.match(page.text, /^<!doctype html>/i)
    const status = await askJson('GET /v1/status')
    hasFields(status, STATUS_FIELDS)
    hasFields(status.stateHash, 'index hash')
    hasFields(status.quorum, 'needed alive')
    assert.match(status.nodeId, /^[0-9a-f]{64}$/)
    assert.not.match(JSON.stringify(status), cluster.topic)
    const members = await askJson('GET /v1/members')
    assert.is(members.length, 3)
    hasFields(members[0], 'memberId nodeId name url role isLeader matchIndex lag link rttMs')
    assert.is((await askJson('GET /v1/leader')).leaderId, status.leaderId)
    assert.match((await ask('GET /metrics', 200)).text, '\nraft_p2p_server_has_leader 1\n')
  },

  async 'put, get and delete, with conditions and revisions without gaps'() {
    const absent = { body: 'one', headers: { 'if-none-match': '*' } }
    const first = await ask('PUT /v1/kv/a', 200, absent)
    assert.equal([JSON.parse(first.text), first.headers.get('etag')], [{ revision: 1 }, '"1"'])
    await refused('PUT /v1/kv/a', '412 compare-failed', absent)
    const matching = { body: 'two', headers: { 'if-match': '"1"' } }
    assert.equal(await askJson('PUT /v1/kv/a', matching), { revision: 2 })
    await refused('PUT /v1/kv/a', '412 compare-failed', matching)
    const got = await ask('GET /v1/kv/a', 200)
    assert.equal([got.text, got.headers.get('etag')], ['two', '"2"'])
    const stale = await ask('GET /v1/kv/a?consistency=stale', 200)
    assert.match(stale.headers.get('raft-lag-ms') ?? '', /^\d+$/)
    assert.equal(await askJson('DELETE /v1/kv/a'), { revision: 3, deleted: true })
    await refused('GET /v1/kv/a', '404 not-found')
  },

  async 'a watch begins at `from`, and each id is a revision'() {
    const { body, headers } = await fetch(`${cluster.url}/v1/watch?prefix=a&from=2`)
    assert.is(headers.get('content-type'), 'text/event-stream')
    let text = ''
    for await (const part of body ?? []) {
      text += Buffer.from(part)
      if (text.includes('"revision":3')) break
    }
    assert.match(text, /^id: 2\ndata: {"type":"put","key":"a","value":"two","revision":2}\n\n/)
    assert.match(text, 'id: 3\ndata: {"type":"delete","key":"a"')
  },

  async 'a list is ordered by bytes, has pages, and tells the revision of the store'() {
    await ask('PUT /v1/kv/l%FF', 200, { body: Uint8Array.of(255) })
    await ask('PUT /v1/kv/l%20', 200, { body: 'é' })
    await ask('PUT /v1/kv/other', 200)
    assert.equal(await askJson('GET /v1/kv?prefix=l&limit=1'), {
      items: [{ key: 'l ', value: 'é', revision: 5 }],
      revision: 6,
      more: true,
    })
    assert.equal(await askJson('GET /v1/kv?prefix=l&after=l%20'), {
      items: [{ keyBase64: 'bP8=', valueBase64: '/w==', revision: 4 }],
      revision: 6,
      more: false,
    })
  },

  async 'a transaction takes one branch, and a repeat with its Idempotency-Key runs once'() {
    const body = `{
      "compare": [
        {"key": "t", "target": "exists", "op": "=", "value": false},
        {"key": "other", "target": "value", "op": "!=", "value": "x"},
        {"key": "other", "target": "revision", "op": ">", "value": 5},
        {"key": "other", "target": "lease", "op": "<", "value": 1}],
      "then": [{"op": "put", "key": "t", "value": "1"}, {"op": "delete", "key": "other"}],
      "else": [{"op": "get", "key": "t"}]}`
    const once = { body, headers: { 'idempotency-key': 'first' } }
    const first = await askJson('POST /v1/txn', once)
    assert.equal([first.succeeded, first.revision, first.results.length], [true, 7, 2])
    assert.equal(await askJson('POST /v1/txn', once), first)
    const second = await askJson('POST /v1/txn', { body })
    assert.equal([second.succeeded, second.results[0].value], [false, '1'])
  },

  async 'limits and mistakes have their codes'() {
    await refused('GET /v1/kv?limit=many', '400 bad-request')
    await refused('GET /v1/kv', '421 wrong-cluster', { headers: { 'raft-cluster-id': 'other' } })
    await ask(`PUT /v1/kv/${'k'.repeat(1024)}`, 200)
    await refused(`PUT /v1/kv/${'k'.repeat(4097)}`, '413 too-large')
    assert.is(await statusWith({ 'content-length': `${1.5 * 2 ** 20 + 1}` }, 'PUT'), 413)
    const steps = (count: number) => ({
      body: JSON.stringify({ else: Array(count).fill({ op: 'get', key: 'a' }) }),
    })
    await ask('POST /v1/txn', 200, steps(128))
    await refused('POST /v1/txn', '413 too-large', steps(129))
  },

  async 'a full state refuses writes with an alarm, and takes deletes; history ends'() {
    const body = 'x'.repeat(720_000)
    await ask('PUT /v1/kv/large', 200, { body })
    await refused('PUT /v1/kv/larger', '507 quota', { body })
    await ask('GET /v1/kv/t', 200)
    const { alarms } = await askJson('GET /v1/status')
    hasFields(
      alarms.find(({ kind }: { kind: string }) => kind === 'quota'),
      'kind detail since',
    )
    await ask('DELETE /v1/kv/large', 200)
    await ask('GET /v1/kv/large', 404)
    await refused('GET /v1/watch?from=1', '410 compacted')
  },

  async 'roles, origins and proxies'() {
    const [read, admin] = await Promise.all([bearer('read'), bearer('admin')])
    const origin = 'https://example.org'
    await refused('GET /v1/status', '403 forbidden-origin', { headers: { origin } })
    assert.is(await statusWith({ host: 'example.org' }), 403)
    assert.is(await statusWith({ 'sec-fetch-site': 'cross-site' }), 403)
    const proxied = { headers: { 'x-forwarded-for': '192.0.2.1' } }
    for (const path of ['/v1/status', '/metrics'])
      await refused(`GET ${path}`, '401 unauthorised', proxied)
    for (const path of ['/', '/healthz', '/readyz']) await ask(`GET ${path}`, 200, proxied)
    const { headers } = await ask('GET /v1/status', 200, { headers: { origin, ...read } })
    assert.is(headers.get('access-control-allow-origin'), origin)
    await refused('PUT /v1/kv/a', '401 unauthorised', { headers: read })
    await refused('GET /v1/snapshot', '401 unauthorised')
    await ask('GET /v1/snapshot', 200, { headers: admin })
    await ask('PUT /v1/config', 200, { headers: admin, body: '{"settings": {"maxVoters": 3}}' })
    await eventually(
      'the setting',
      async () => (await askJson('GET /v1/config')).settings.maxVoters === 3,
    )
  },
}
