// long
/**
 * Every operation of the OpenAPI document, called on real nodes: parameters, bodies, statuses and
 * headers are as the document says. Those of the store are in store.test.ts.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Call, DescribedNode, STORE_OPERATIONS } from '../../support/described-node.ts'
import {
  agreed,
  cleanUp,
  eventually,
  type NodeProcess,
  raft,
  startCluster,
  TOPIC,
} from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'

const openapi = suite('openapi')
const step = story(openapi)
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
    ...['token', '--role', 'admin', '--topic', TOPIC, '--connect', url],
  ])
  node = await DescribedNode.open(url, stdout.trim())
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

step('the cluster', async () => {
  for (const path of ['/', '/healthz', '/readyz', '/v1/openapi.json', '/v1/status']) {
    await node.call(`GET ${path}`, 200)
  }
  for (const path of [
    '/v1/apps',
    '/v1/members',
    '/v1/leader',
    '/v1/config',
    '/v1/snapshot',
    '/metrics',
  ]) {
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
  await succeeds('/v1/members/away', { id: waiting.nodeId, off: true, dryRun })
  await succeeds('/v1/members/promote', { id: waiting.nodeId, dryRun })
  await post('/v1/members/remove', 200, { body: { id: waiting.nodeId, dryRun } })
  await post('/v1/members/remove', 404, { body: { id: 'nobody' } })
  await post('/v1/members/remove', 400, { body: { name: 'n1' }, isWrong: true })
  await node.call('PUT /v1/config', 200, { body: { settings: { maxVoters: 3 } } })
  await post('/v1/users/add', 200, { body: { name: 'u', write: ['a/'] } })
  await post('/v1/users/grant', 200, { body: { name: 'u', read: [{ from: 'b', to: null }] } })
  await post('/v1/users/secret', 200, { body: { name: 'u', s3Secret: 'an old secret' } })
  await post('/v1/users/list', 200)
  await post('/v1/users/password', 200, { body: { name: 'u', password: 'a long password' } })
  await post('/v1/users/link', 404, { body: { name: 'u' } })
  for (const action of ['show', 'sign-out', 'revoke', 'token', 'remove'])
    await post(`/v1/users/${action}`, 200, { body: { name: 'u' } })
  const bucket = 'photos'
  for (const [path, body] of Object.entries({
    'buckets/create': { bucket },
    'buckets/public-prefix': { bucket, key: 'a/', isPublic: true },
    'buckets/cors': { bucket, origins: ['https://a.test'] },
    'buckets/set': { bucket, quotaBytes: 1000, zonesMin: null },
    'buckets/list': { listsGrants: true },
    'buckets/public': { bucket, isPublic: true },
    'buckets/remove': { bucket, dryRun },
    'files/resume-collection': {},
    'layout/set': { members: ['1'], settings: { zone: 'home', capacity: 'disk' } },
    'layout/disks': {},
    'layout/accept-disk': { member: '1' },
    'points/take': {},
    'points/list': {},
    'points/remove': { blob: 'a'.repeat(24) },
    'points/acknowledge': {},
    'snapshot/purge': { dryRun },
    'snapshot/purge-pending': {},
  }))
    await post(`/v1/${path}`, 200, { body })
  await post('/v1/leader/transfer', 200)
  await post('/v1/watch/ticket', 200, { body: { validMs: 5000 } })
  await post('/v1/files/link', 404, { body: { bucket: 'absent', key: 'a' } })
  await node.call('GET /v1/files', 404, { query: { bucket: 'absent', key: 'a' } })
  await post('/v1/token', 200, { body: { role: 'read' } })
  await post('/v1/invite', 200, { body: {} })
  await post('/v1/invite', 400, { body: { once: true, validMs: 60_000 } })
  // The new leader refuses changes until it has committed an entry.
  await succeeds('/v1/leave', {})
  // With the secret, the token of this test ends too.
  node.url = (await founders[1]?.url()) ?? ''
  await succeeds('/v1/token/rotate', { graceMs: 60_000 })
})

step('no operation was left out', () => {
  assert.equal([...node.called.keys(), ...STORE_OPERATIONS].sort(), node.names.sort())
})

openapi.run()
