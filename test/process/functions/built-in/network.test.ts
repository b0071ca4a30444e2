// timeout: 300 s
// long
/**
 * An app on the built-in engine reaches its LAN, and of its own machine only what is allowed. Every
 * address here is a server of this file, in a network namespace of its own.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import { NO_BINDINGS } from '../../../../functions/store/record.ts'
import { cleanUp, temporaryDirectory } from '../../../support/process/harness.ts'
import { hasOwnNetwork } from '../../unattended/visitor.ts'
import { FunctionNode } from '../function-node.ts'

const OWN = '10.99.0.1'
/** It is routed to this machine, but no interface has it, so it stands for another machine. */
const NEIGHBOUR = '10.98.0.5'
const SERVICE = 4001
const ALLOWED = 4002
const DATABASE = 4003
const SOCKET = join(temporaryDirectory(), 'service.sock')
const APP = `import { connect } from 'cloudflare:sockets'
import { once } from 'node:events'
import http from 'node:http'
import http2 from 'node:http2'
import net from 'node:net'
const split = (to) => ({ host: to.replace(/:\\d+$|[[\\]]/g, ''), port: Number(to.split(':').at(-1)) })
const opened = (socket) => new Promise((resolve, reject) => Object.assign(socket, { onopen: resolve, onerror: reject })).finally(() => socket.close())
const WAYS = {
  fetch: async (to) => (await fetch('http://' + to)).text(),
  redirect: async (to) => (await fetch('http://${NEIGHBOUR}:${SERVICE}/?' + to)).text(),
  upgrade: (to) => fetch('http://' + to, { headers: { upgrade: 'websocket' } }),
  webSocket: (to) => opened(new WebSocket('ws://' + to)),
  connect: (to) => connect(to).opened,
  net: (to) => once(net.connect(split(to)), 'connect'),
  positional: (to) => once(new net.Socket().connect(split(to).port, split(to).host), 'connect'),
  oneFamily: (to) => once(net.connect({ ...split(to), autoSelectFamily: false, family: 4 }), 'connect'),
  http: (to) => once(http.get('http://' + to), 'response'),
  // Node also emits "connect" on a session whose socket has failed.
  http2: async (to) => { const [session] = await once(http2.connect('http://' + to).on('error', () => {}), 'connect'); if (session.destroyed) throw new Error('failed') },
  deno: (to) => Deno.connect({ hostname: split(to).host, port: split(to).port }),
  noHost: (port) => once(net.connect(Number(port)), 'connect'),
  unix: (path) => once(net.connect(path), 'connect'),
  unixHttp: (socketPath) => once(http.get({ socketPath }), 'response'),
  underLock: (to, { kv }) => kv.lock('apps/dial/lock', () => WAYS.fetch(to)),
  key: (_, { kv }) => kv.put('apps/dial/key', '1'),
}
export default { async fetch(request, env) {
  const [way, to] = await request.json()
  try { await WAYS[way](to, env); return new Response('reached') }
  catch (error) { return new Response('refused: ' + (error.cause ?? error).message) }
} }`
const WAYS = 'fetch redirect upgrade webSocket connect net positional oneFamily http http2'

const isolated = hasOwnNetwork() ? test : test.skip
const servers: Server[] = []
/** The connections that have reached a server on the app's machine, other than an allowed one. */
let intrusions = 0

test.before(async () => {
  if (isolated !== test) return
  execFileSync('ip', ['address', 'add', `${OWN}/32`, 'dev', 'lo'])
  execFileSync('ip', ['route', 'add', 'local', '10.98.0.0/24', 'dev', 'lo'])
  for (const at of [SERVICE, ALLOWED, DATABASE, SOCKET]) {
    const server = createServer(({ url = '' }, answer) => {
      const [, to] = url.split('?')
      answer.writeHead(to ? 302 : 200, to ? { location: `http://${to}/` } : {}).end()
    })
    new WebSocketServer({ server }).on('connection', (socket) => socket.on('error', () => {}))
    server.on('connection', (socket) => {
      const isOwn = !socket.localAddress?.endsWith(NEIGHBOUR)
      if (isOwn && (at === SERVICE || at === SOCKET)) intrusions++
      socket.unref()
    })
    servers.push(server)
    await once(server.listen(at), 'listening')
  }
})
test.after(async () => {
  for (const server of servers) server.close().closeAllConnections()
  await cleanUp()
})

for (const runtime of ['node', 'deno'] as const) {
  isolated(`on ${runtime}, its own machine is out of reach on every way`, async () => {
    const env = { RAFT_P2P_NO_LAN: '1', RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    const host = await new FunctionNode({ runtime, env, args: ['--access', 'open'] }).ready()
    const tried = async (way: string, to: string): Promise<string> => {
      const body = JSON.stringify([way, to])
      return (await fetch(`${host.url}/fn/dial/`, { method: 'POST', body })).text()
    }
    try {
      const { failed } = await host.deploy('dial', APP, {
        allowed: [`127.0.0.1:${ALLOWED}`],
        bindings: { ...NO_BINDINGS, unavailable: { DB: 'Hyperdrive' } },
        secrets: { DB: `postgres://a:b@${OWN}:${DATABASE}/c` },
      })
      assert.is(failed, null)
      const node = new URL(await host.node.url()).host
      const own = ['127.0.0.1', '127.0.0.9', 'localhost', '0.0.0.0', OWN, '2130706433', '[::1]']
      const refused = [...own, '[::]', '[::ffff:7f00:1]'].map((one) => `${one}:${SERVICE}`)
      const reached = [
        `${NEIGHBOUR}:${SERVICE}`,
        `127.0.0.1:${ALLOWED}`,
        `localhost:${ALLOWED}`,
        `${OWN}:${DATABASE}`,
      ]
      for (const way of [...WAYS.split(' '), ...(runtime === 'deno' ? ['deno'] : [])]) {
        for (const to of [...refused, node, `${OWN}:${ALLOWED}`])
          assert.match(await tried(way, to), /^refused/, `${way} ${to}`)
        for (const to of reached) assert.is(await tried(way, to), 'reached', `${way} ${to}`)
      }
      assert.match(await tried('noHost', `${SERVICE}`), /^refused/)
      for (const way of ['unix', 'unixHttp']) assert.match(await tried(way, SOCKET), /^refused/)
      assert.is(await tried('key', ''), 'reached')
      assert.match(await tried('underLock', node), /^refused/)
      assert.is(intrusions, 0)
      assert.match(
        host.node.running.stdout + host.node.running.stderr,
        `raft-p2p functions allow dial 127.0.0.1:${SERVICE}`,
      )
    } finally {
      await host.stop()
    }
  })
}

test.run()
