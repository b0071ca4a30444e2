// timeout: 200 s
// long
/** What `access=open` allows, what it does not, and what can be revoked alone. */
import { request } from 'node:http'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../client/client.ts'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { startProxy } from '../../support/process/proxy.ts'
import { raw } from '../../support/process/s3-cluster.ts'
import { writeFiles } from '../../support/project-files.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const APP = `export default { async fetch(request, { kv }) {
  const tried = (key) => kv.put(key, '1').then(() => 'done', (error) => error.code)
  return Response.json([await tried('apps/shop/a'), await tried('other')])
} }`
let n1: AppNode
let url: string
let tokenless: Client | undefined
let proxy: Awaited<ReturnType<typeof startProxy>>

const said = async (line: string) => (await n1.raft(...line.split(' '))).trim()
const bearing = (token: string) => ({ authorization: `Bearer ${token}` })
const statusOf = (address: string, headers: Record<string, string> = {}) =>
  new Promise((resolve, reject) =>
    request(address, { headers, agent: false }, (answer) => resolve(answer.resume().statusCode))
      .on('error', reject)
      .end(),
  )
const accessCheck = async () =>
  JSON.parse((await n1.attempt(['doctor', '--json'])).stdout).checks.find(
    ({ name }: { name: string }) => name === 'access',
  )

test.before(async () => {
  ;[n1] = (await startApps([{ listen: `127.0.0.1:${await freePort()}` }])) as [AppNode]
  url = await n1.node.url()
  const token = await said('user add laptop --roaming --write-bucket photos --call shop')
  await said('bucket create photos')
  await n1.raft('deploy', 'shop', join(writeFiles(temporaryDirectory(), { 'a.js': APP }), 'a.js'))
  const site = projectOf(
    'site',
    'export default { fetch: () => new Response() }',
    { assets: { directory: 'www' } },
    { 'www/fn/site/a.txt': 'a' },
  )
  await n1.raft('deploy', site, '--engine', 'built-in')
  proxy = await startProxy(['--connect', url, '--token', token])
})
test.after(() => {
  tokenless?.close()
  return cleanUp()
})

test('a page from a bucket cannot call apps, but another local page can', async () => {
  const from = (headers: Record<string, string>) =>
    statusOf(`${proxy.apps}/fn/shop/`, { 'sec-fetch-site': 'same-site', ...headers })
  for (const origin of [
    proxy.s3,
    proxy.s3.replace('127.0.0.1', 'a.localhost'),
    'http://[::1]:7780',
  ])
    assert.equal([await from({ origin }), await from({ referer: `${origin}/a` })], [403, 403])
  assert.is(await from({ origin: 'http://localhost:5173' }), 200)
})

test('public ACLs, a link to a file and a link to the dashboard can each be ended', async () => {
  const { accessKey, secretKey } = JSON.parse(
    await said(`bucket access photos --json --endpoint ${proxy.s3}`),
  )
  const keys = { accessKeyId: accessKey, secretAccessKey: secretKey }
  const paths = ['/photos/a/1', '/photos/b']
  for (const path of paths)
    await raw(proxy.s3, keys, {
      method: 'PUT',
      path,
      body: 'a',
      headers: { 'x-amz-acl': 'public-read' },
    })
  const readable = () => Promise.all(paths.map((path) => statusOf(proxy.s3 + path)))
  await said('bucket private photos/a/')
  assert.equal(await readable(), [403, 200])
  assert.match(await said('bucket private photos --acls'), 'public-read: 1.')
  assert.equal(await readable(), [403, 403])

  const headers = bearing(
    `${(await said('dashboard --user guest --role read')).split('#token=')[1]}`,
  )
  const linkOf = async (validMs: number) => {
    const body = JSON.stringify({ bucket: 'photos', key: 'b', validMs })
    const { text } = await http(url, '/v1/files/link', { method: 'POST', headers, body })
    return url + JSON.parse(text).path
  }
  const links = [await linkOf(600_000), await linkOf(700_000)]
  assert.match(
    (await n1.attempt(['files', 'unshare', `${links[0]}`.replace('key=b', 'key=c')])).stderr,
    'mistyped',
  )
  await said(`files unshare ${links[0]}`)
  assert.equal(await Promise.all(links.map((one) => statusOf(one))), [401, 200])
  await said('user remove guest')
  assert.is(await statusOf(`${url}/v1/kv/other`, headers), 401)
})

test('doctor names open access, and its advice ends it, also after a restart', async () => {
  tokenless = new Client([url.replace('http', 'ws')], { followLeader: false })
  const writer = bearing(await said('token'))
  const state = async () => [
    await statusOf(`${url}/v1/kv/other`),
    await n1.until('', () => true, 'shop'),
    await statusOf(`${proxy.apps}/fn/site/a.txt`),
    (await http(url, '/v1/kv/functions/x/y', { method: 'PUT', headers: writer, body: '1' })).status,
  ]
  await tokenless.put('other', '1')
  assert.equal(await state(), [200, ['done', 'unauthorised'], 403, 401])
  const { detail, steps } = await accessCheck()
  assert.match(detail, /access is open: .* without a token/)

  await said(steps[0].command.replace(/^raft-p2p | --data.*/g, ''))
  assert.instance(await tokenless.get('other', { timeoutMs: 1000 }).catch((error) => error), Error)
  assert.equal(await state(), [401, ['done', 'unauthorised'], 403, 401])
  assert.is((await accessCheck()).result, 'ok')
  assert.match(await said('user grant laptop --call site'), 'call the app site')
  const site = () => statusOf(`${proxy.apps}/fn/site/a.txt`)
  await eventually('the grant', async () => (await site()) === 200)

  await n1.node.stop()
  n1.node.restart()
  assert.is(await statusOf(`${await n1.node.url()}/v1/kv/other?consistency=stale`), 401)
  assert.equal(await n1.until('', ([own]) => own === 'done', 'shop'), ['done', 'unauthorised'])
  assert.is((await n1.send('a.txt', 'site')).text, 'a')
  await said('functions remove site')
  await n1.raft('deploy', join(ROOT, 'examples/visits'))
  assert.is((await n1.send('', 'visits')).text, 'visit number 1\n')
  await said('config set access=open')
  assert.is(await statusOf(`${url}/v1/kv/other`), 200)
})

test.run()
