// packed
// long
// alone
/**
 * Real reverse proxies on the node's own machine: which of them let callers in without a token, and
 * the examples of the docs.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import aws4 from 'aws4'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  DEFAULT_ACCESS,
  eventually,
  http,
  NodeProcess,
  put,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { addUser, asAdmin, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import {
  type Call,
  eventsThrough,
  exampleOf,
  type Nginx,
  nginxInstalled,
  nginxVersion,
  startNginx,
  through,
  upgradeThrough,
} from './nginx.ts'

const isRoot = process.geteuid?.() === 0
const isInstalled = nginxInstalled()
const AS_NODE_USER = isRoot ? 'user root;' : ''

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

let node: NodeProcess
let url = ''
let token = ''
const proxies: Nginx[] = []

const proxy = suite('behind a proxy')

proxy.before(async () => {
  node = new NodeProcess({
    data: temporaryDirectory(),
    args: ['--expect', '1', '--s3', '127.0.0.1:0'],
  })
  url = await node.ready()
  assert.is((await put(url, 'pizzatoppings', 'pepperoni')).status, 200)
  const args = ['token', '--role', 'write', '--data', String(node.options.data)]
  token = (await raft(args)).stdout.trim()
})

proxy.after(async () => {
  for (const one of proxies) await one.stop()
  await cleanUp()
})

/**
 * As most people write it, with a pool of connections (the name of an upstream becomes the Host),
 * and for WebSockets.
 */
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

async function assertClosed(nginx: Pick<Nginx, 'socketOf'>, server: string): Promise<void> {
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

async function assertServes(socket: string): Promise<void> {
  assert.equal(
    [await upgradeThrough(socket, null), await upgradeThrough(socket, token)],
    [401, 101],
  )
  const body = `{"else": [{"op": "put", "key": "a", "value": "${'x'.repeat(1536 * 1024)}"}]}`
  const headers = { authorization: `Bearer ${token}` }
  assert.is(await through(socket, '/v1/txn', { method: 'POST', headers, body }), 200)
  await assertStreams(socket)
}

async function assertStreams(socket: string): Promise<void> {
  const { ticket } = JSON.parse((await http(url, '/v1/watch/ticket', { method: 'POST' })).text)
  const path = `/v1/watch?key=pizzatoppings&from=1&ticket=${ticket}`
  assert.match((await eventsThrough(socket, path, 'pepperoni')).text, 'pepperoni')
}

/** The proxy reaches no node. */
async function assertKeepsEventSources(socket: string): Promise<void> {
  assert.is(await through(socket, '/healthz'), 502)
  const { status, headers } = await eventsThrough(socket, '/v1/watch', 'nothing')
  assert.equal(
    [status, headers['content-type'], headers['access-control-allow-origin']],
    [200, 'text/event-stream', 'https://app.example'],
  )
}

if (!isInstalled) {
  console.log('SKIP nginx is not installed here')
  proxy.skip('callers without a token')
} else {
  if (isRoot) {
    proxy('as another user it lets nobody in, however it passes requests on', async () => {
      const nginx = await start('user daemon;')
      for (const server of ['default', 'pool', 'webSocket']) await assertClosed(nginx, server)
      assert.is(await upgradeThrough(nginx.socketOf('webSocket'), null), 401)
      assert.is(await upgradeThrough(nginx.socketOf('webSocket'), token), 101)
    })
  }

  proxy(
    "with open access and as the node's user, it lets callers in once it speaks HTTP/1.1",
    async () => {
      const nginx = await start(AS_NODE_USER)
      const isOpenByDefault =
        (nginxVersion() ?? '').localeCompare('1.29.7', 'en', { numeric: true }) >= 0
      assert.is(await through(nginx.socketOf('default'), '/v1/status'), isOpenByDefault ? 200 : 401)
      assert.is(await through(nginx.socketOf('pool'), '/v1/status'), 200)
      await assertStreams(nginx.socketOf('default'))
    },
  )

  proxy('by default it does not', async () => {
    const args = ['--expect', '1']
    const strict = new NodeProcess({
      topic: `${TOPIC}-strict`,
      data: temporaryDirectory(),
      args,
      env: DEFAULT_ACCESS,
    })
    const servers = { strict: `proxy_pass ${await strict.ready()}; proxy_http_version 1.1;` }
    const nginx = await startNginx({ main: AS_NODE_USER, servers })
    proxies.push(nginx)
    assert.is(await through(nginx.socketOf('strict'), '/v1/status'), 401)
  })

  proxy(
    "the example of the docs is safe as the node's user, and passes everything on",
    async () => {
      const up = exampleOf('nginx', new URL(url).host)
      const down = exampleOf('nginx', `unix:${temporaryDirectory()}/absent.sock`)
      const nginx = await startNginx({ main: AS_NODE_USER, servers: { up, down } })
      proxies.push(nginx)
      await assertClosed(nginx, 'up')
      await assertServes(nginx.socketOf('up'))
      await assertKeepsEventSources(nginx.socketOf('down'))
    },
  )

  proxy('the example for S3 passes on a signed upload of 4 MB, and no unsigned one', async () => {
    const endpoint = await endpointOf(node)
    const keys = await asAdmin(node, (admin) =>
      addUser(admin, 'uploader', { write: [{ bucket: 'films' }] }),
    )
    assert.is((await raw(endpoint, keys, { method: 'PUT', path: '/films' })).status, 200)
    const servers = { s3: exampleOf('S3', new URL(endpoint).host) }
    const nginx = await startNginx({ main: AS_NODE_USER, servers })
    proxies.push(nginx)

    // The signature covers the port, the double slash and the header with an underscore.
    const host = 's3.example.org:8443'
    const path = '/films/a//b%20c'
    const body = '0123456789'.repeat(400_000)
    const upload = { method: 'PUT', body, headers: { 'x-amz-meta-shot_in': 'Oslo' } }
    const signed = aws4.sign({ ...upload, host, path, service: 's3', region: 'us-east-1' }, keys)
    const headers = signed.headers as Record<string, string>
    assert.is(await through(nginx.socketOf('s3'), path, { ...upload, headers }), 200)
    assert.is(await through(nginx.socketOf('s3'), path, { method: 'PUT', body: 'unsigned' }), 403)

    const stored = await raw(endpoint, keys, { path })
    assert.is(stored.headers['x-amz-meta-shot_in'], 'Oslo')
    assert.ok(stored.body.toString() === body, 'the stored object equals the upload')
  })
}

if (spawnSync('caddy', ['version']).status !== 0) {
  console.log('SKIP caddy is not installed here')
  proxy.skip('the example for Caddy')
} else {
  proxy('so is the example for Caddy', async () => {
    const home = temporaryDirectory()
    const socketOf = (server: string): string => join(home, `${server}.sock`)
    // Without a host name, Caddy asks nobody for a certificate.
    const site = (server: string, port: number, to: string): string =>
      exampleOf('Caddy', to).replace(/^.*\{/, `:${port} {\nbind unix/${socketOf(server)}`)
    const sites = [
      site('up', 81, new URL(url).host),
      site('down', 82, `unix/${socketOf('absent')}`),
    ]
    writeFileSync(join(home, 'Caddyfile'), `{\nadmin off\nauto_https off\n}\n${sites.join('')}`)
    const env = { HOME: home, XDG_CONFIG_HOME: home, XDG_DATA_HOME: home }
    const caddy = new Running({ command: ['caddy', 'run'], cwd: home, env })
    await eventually(
      () => `Caddy listens\n${caddy.tail()}`,
      () => ['up', 'down'].every((server) => existsSync(socketOf(server))),
    )
    await assertClosed({ socketOf }, 'up')
    await assertServes(socketOf('up'))
    await assertKeepsEventSources(socketOf('down'))
  })
}

proxy.run()
