// timeout: 120 s
// packed
/** A real reverse proxy on the node's own machine opens nothing: whoever comes through it needs a token. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, NodeProcess, put, raft, temporaryDirectory } from '../harness.ts'
import {
  type Call,
  type Nginx,
  nginxInstalled,
  startNginx,
  through,
  upgradeThrough,
} from './nginx.ts'

const isRoot = process.geteuid?.() === 0
const isInstalled = nginxInstalled()

const CALLS: readonly (readonly [string, string, Call?])[] = [
  ['a key', '/v1/kv/pizzatoppings'],
  ['a write', '/v1/kv/pizzatoppings', { method: 'PUT', body: 'pineapple' }],
  ['a delete', '/v1/kv/pizzatoppings', { method: 'DELETE' }],
  ['the list', '/v1/kv?prefix='],
  ['the status', '/v1/status'],
  ['the settings', '/v1/config'],
  ['a backup', '/v1/snapshot'],
  ['leaving', '/v1/leave', { method: 'POST' }],
  ['a removal', '/v1/members/remove', { method: 'POST', body: '{"id":1}' }],
  ['a path that is not there', '/v1/nothing'],
  ['a caller that names the node', '/v1/kv?prefix=', { headers: { host: '127.0.0.1' } }],
]

let url = ''
let token = ''
const proxies: Nginx[] = []

const proxy = suite('behind nginx')

proxy.before(async () => {
  if (!isInstalled) return
  const node = new NodeProcess({ data: temporaryDirectory(), args: ['--expect', '1'] })
  url = await node.ready()
  assert.is((await put(url, 'pizzatoppings', 'pepperoni')).status, 200)
  const args = ['token', '--role', 'write', '--data', String(node.options.data)]
  token = (await raft(args)).stdout.trim()
})

proxy.after(async () => {
  for (const one of proxies) await one.stop()
  await cleanUp()
})

/** As most people write it, with a pool of connections (the name of an upstream becomes the Host), and for WebSockets. */
async function start(main: string): Promise<Nginx> {
  const nginx = await startNginx({
    main,
    http: `upstream localhost { server ${new URL(url).host}; keepalive 4; }`,
    servers: {
      default: `proxy_pass ${url};`,
      pool: 'proxy_pass http://localhost; proxy_http_version 1.1; proxy_set_header Connection "";',
      webSocket:
        `proxy_pass ${url}; proxy_http_version 1.1; ` +
        'proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";',
    },
  })
  proxies.push(nginx)
  return nginx
}

async function assertClosed(nginx: Nginx, server: string): Promise<void> {
  const socket = nginx.socketOf(server)
  assert.is(await through(socket, '/healthz'), 200, `${server} reaches the node`)
  for (const [what, path, call] of CALLS) {
    assert.is(await through(socket, path, call), 401, `${what} through ${server}`)
  }
  const headers = { authorization: `Bearer ${token}` }
  assert.is(await through(socket, '/v1/kv/pizzatoppings', { headers }), 200, 'with a token')
  // The proxy may use the connection again that has just carried a token.
  assert.is(await through(socket, '/v1/kv/pizzatoppings'), 401, `${server}, after a token`)
}

if (!isInstalled) {
  console.log('SKIP nginx is not installed here')
  proxy.skip('callers without a token')
} else {
  proxy('nobody gets in without a token, however it passes requests on', async () => {
    // Started by root it has a default user of its own for its workers; else they run as the same user as the node.
    const nginx = await start('')
    await assertClosed(nginx, 'default')
    if (!isRoot) return
    await assertClosed(nginx, 'pool')
    await assertClosed(nginx, 'webSocket')
    assert.is(await upgradeThrough(nginx.socketOf('webSocket'), null), 401)
    assert.is(await upgradeThrough(nginx.socketOf('webSocket'), token), 101)
  })

  proxy(
    'with its default settings not even when it runs as the same user as the node',
    async () => {
      await assertClosed(await start(isRoot ? 'user root;' : ''), 'default')
    },
  )
}

proxy.run()
