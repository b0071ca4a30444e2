// timeout: 400 s
// long
/** Pebble behind a proxy that fails on demand, and that adds renewal information (RFC 9773). */
import { createServer as createPlainServer } from 'node:http'
import { createServer, request, type Server } from 'node:https'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { splice } from '../../../base/streams.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'
import { startPebble } from './pebble.ts'
import { hasOwnNetwork, visit } from './visitor.ts'

type Reply = readonly [status: number, body: object, retryAfter?: string]
type Rule = (path: string, payload: { replaces?: string }) => Reply | false | undefined

const FRONT = 'https://127.0.0.1:14001'
const ADD = ['domain', 'add', 'app.test', '--s3', '--acme', `${FRONT}/dir`]
const ISSUED = 'Issued certificate'
const HOUR_MS = 3_600_000
const withPebble = hasOwnNetwork() && areInstalled('pebble') ? test : test.skip
let front: Server
test.after.each(() => cleanUp().then(() => void front.close()))

async function start(rule: Rule, build: object = BUILD, env = {}) {
  const pebble = await startPebble(90 * 86_400)
  await pebble.point('app.test', '127.0.0.1')
  front = createServer(LOCAL_CERTIFICATE, async (asked, answer) => {
    const { url = '', method, headers } = asked
    const body = await text(asked)
    const payload = body && `${Buffer.from(JSON.parse(body).payload, 'base64url')}`
    const [status, reply, wait] = rule(url, JSON.parse(payload || '{}')) || []
    if (status)
      return void answer
        .writeHead(status, wait ? { 'retry-after': wait } : {})
        .end(JSON.stringify(reply))
    request(`https://127.0.0.1:14000${url}`, { method, headers, ca: AUTHORITY }, async (real) => {
      const { 'content-length': _, ...kept } = real.headers
      const sent = await text(real)
      answer
        .writeHead(real.statusCode ?? 502, kept)
        .end(
          url === '/dir'
            ? JSON.stringify({ ...JSON.parse(sent), renewalInfo: `${FRONT}/ari` })
            : sent,
        )
    })
      .on('error', () => answer.destroy())
      .end(body)
  }).listen(14001, '127.0.0.1')
  const [app] = await startApps([
    {
      ...build,
      env: { ...pebble.env, ...env },
      args: ['--https', '127.0.0.1:443'],
    },
  ])
  return { ...pebble, app: app as AppNode }
}

const problem = (type: string) => ({ type: `urn:ietf:params:acme:error:${type}`, detail: type })

withPebble('Retry-After is honoured, and no failed download discards the certificate', async () => {
  const orders: Reply[] = [
    [429, problem('rateLimited'), new Date(Date.now() + 5 * HOUR_MS).toUTCString()],
  ]
  const downloads: Reply[] = [
    [503, {}, '7200'],
    [404, {}],
    [200, {}],
    [503, {}, '3'],
  ]
  const times: number[] = []
  const { app, count } = await start((path) => {
    if (path === '/order-plz') return orders.shift()
    if (!path.startsWith('/certZ')) return false
    times.unshift(performance.now())
    return downloads.shift()
  })
  for (const [reason, hours] of [
    ['rateLimited', 5],
    ['503', 2],
    ['404', 0],
    ['download', 0],
  ] as const) {
    assert.match((await app.attempt(ADD)).stderr, reason)
    assert.is(
      Math.round(Number((await app.node.status()).domains?.[0]?.retryInMs) / HOUR_MS),
      hours,
    )
  }
  await app.raft(...ADD)
  assert.equal([count(ISSUED), times.length], [1, 5])
  assert.ok(Number(times[0]) - Number(times[1]) > 2900)
})

/** The node pauses as on a busy machine, so the server's handshake arrives before the request. */
const BUSY = `const { prototype } = require('node:http').ClientRequest
const { onSocket } = prototype
prototype.onSocket = function (...all) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
  onSocket.apply(this, all)
}`

for (const [runtime, exempt] of [
  ['node', 'other.test,10.0.0.0/8'],
  ['node', '127.0.0.1'],
  ['node', 'a/99, 127.0.0.0/8'],
  ['bun', 'other.test'],
  ['deno', 'other.test'],
] as const)
  withPebble(`${runtime} honours HTTPS_PROXY, with NO_PROXY=${exempt}`, async () => {
    const asked = new Set<string>()
    const proxy = createPlainServer()
      .on('connect', ({ url, headers }, socket) => {
        asked.add(`${url} ${headers['proxy-authorization']}`)
        socket.write('HTTP/1.1 200 OK\r\n\r\n')
        splice(socket, connect(14001, '127.0.0.1'))
      })
      .listen(14002, '127.0.0.1')
      .unref()
    const url = 'http://a:b@127.0.0.1:14002'
    const env = { HTTPS_PROXY: url, https_proxy: url, NO_PROXY: exempt, no_proxy: exempt }
    const busy = runtime === 'node' && { NODE_OPTIONS: `--require=${fileWith(BUSY)}` }
    const { app } = await start(() => false, { ...BUILD, runtime }, { ...env, ...busy })
    await app.raft(...ADD).finally(() => proxy.close())
    assert.equal(
      [...asked],
      exempt.includes('127.') ? [] : [`127.0.0.1:14001 Basic ${btoa('a:b')}`],
    )
  })

for (const runtime of ['node', 'bun', 'deno'] as const)
  withPebble(`${runtime} keeps its order while the proxy refuses, and says who does`, async () => {
    let refusal: string | undefined
    const proxy = createPlainServer()
      .on('connect', (_, socket) => {
        if (refusal) return void socket.end(`HTTP/1.1 ${refusal}\r\n\r\n`)
        socket.write('HTTP/1.1 200 OK\r\n\r\n')
        splice(socket, connect(14001, '127.0.0.1'))
      })
      .listen(14002, '127.0.0.1')
      .unref()
    const url = 'http://a:b@127.0.0.1:14002'
    const env = { HTTPS_PROXY: url, https_proxy: url, NO_PROXY: '', no_proxy: '' }
    const rule: Rule = (path) => {
      if (path.startsWith('/finalize')) refusal ??= '407 Proxy Authentication Required'
      return false
    }
    const { app, count } = await start(rule, { ...BUILD, runtime }, env)
    const { stderr } = await app.attempt(ADD)
    refusal = ''
    await app.raft(...ADD).finally(() => proxy.close())
    assert.is(count(ISSUED), 1)
    assert.match(stderr, 'the proxy at 127.0.0.1:14002 must open a tunnel, but has answered 407')
  })

withPebble('the renewal window replaces a certificate early, with the same account', async () => {
  const asked = [] as string[]
  const replaced = [] as unknown[]
  const inHours = (hours: number) => new Date(Date.now() + hours * HOUR_MS).toISOString()
  const { app, ca, count } = await start((path, { replaces }) => {
    if (path === '/order-plz') replaced.push(replaces)
    if (replaces) return [409, problem('alreadyReplaced')]
    if (!path.startsWith('/ari/')) return false
    const from = asked.push(path.slice(5)) === 1 ? -2 : 100
    return [200, { suggestedWindow: { start: inHours(from), end: inHours(from + 1) } }, '3600']
  })
  await app.raft(...ADD)
  const { serial } = await visit('https://app.test/', { ca })
  await app.killAll()
  const { node } = app.with({})
  const plan = await eventually(
    'the second window',
    () => node.running.events.filter(({ event }) => event === 'domain.renewal-planned')[1],
  )
  assert.ok(`${plan.renewAt}` > inHours(99) && `${plan.renewAt}` < inHours(101))
  assert.is.not((await visit('https://app.test/', { ca })).serial, serial)
  assert.match(
    Buffer.from(`${asked[0]?.split('.')[1]}`, 'base64url').toString('hex'),
    serial.toLowerCase(),
  )
  assert.equal(replaced.filter(Boolean), [asked[0]])
  assert.equal([count(ISSUED), count('accounts in memory'), asked.length], [2, 1, 2])
})

test.run()
