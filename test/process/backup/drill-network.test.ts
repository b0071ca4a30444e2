/** On each runtime, the built-in engine of a drill reaches the cluster's address and no other. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CLI,
  cleanUp,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

/** Each way is tried once. The arguments are the ports of the node and of the outside service. */
const PROBE = `
import http from 'node:http'
import net from 'node:net'
import tls from 'node:tls'
import { workerFetch } from '../../../functions/built-in/fetch.ts'
import { guardNetwork } from '../../../functions/built-in/network-guards.ts'
import { connect } from '../../../functions/built-in/sockets.ts'
const [node, port] = process.argv.slice(-2).map(Number)
const [host, url] = ['127.0.0.1', 'http://127.0.0.1:' + port]
guardNetwork(['ws://127.0.0.1:' + node])
const ended = (socket, event) => new Promise((resolve, reject) => socket.on(event, resolve).on('error', reject))
const ways = {
  node: () => ended(net.connect({ host, port: node }), 'connect'),
  fetch: () => workerFetch(url),
  upgrade: () => workerFetch(url, { headers: { upgrade: 'websocket' } }),
  webSocket: () => new Promise((onopen, onerror) => Object.assign(new WebSocket('ws' + url.slice(4)), { onopen, onerror })),
  net: () => ended(net.createConnection(port, host), 'connect'),
  tls: () => ended(tls.connect({ host, port }), 'secureConnect'),
  http: () => ended(http.get(url), 'response'),
  sockets: () => connect(host + ':' + port).opened,
}
const reached = []
for (const [name, way] of Object.entries(ways)) await Promise.resolve().then(way).then(() => reached.push(name), () => {})
console.log(reached.join())
process.exit(0)`

async function listening(heard: () => void): Promise<string> {
  const server = createServer((_, answer) => answer.end()).on('connection', heard)
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return `${(server.address() as AddressInfo).port}`
}

const outfile = join(temporaryDirectory(), 'probe.mjs')
test.before(async () => {
  const resolveDir = fileURLToPath(new URL('.', import.meta.url))
  const js = `import { createRequire } from 'node:module'; const require = createRequire(${JSON.stringify(outfile)});`
  await build({
    stdin: { contents: PROBE, resolveDir },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    banner: { js },
  })
})
test.after(cleanUp)

for (const runtime of ['node', 'deno', 'bun'] as const)
  test(runtime, async () => {
    let connections = 0
    const ports = [await listening(() => {}), await listening(() => connections++)]
    const command = [
      ...runtimeCommand(runtime).map((word) => (word === CLI ? outfile : word)),
      ...ports,
    ]
    const running = new Running({ command, env: { DENO_NO_UPDATE_CHECK: '1' } })
    await running.ended()
    assert.equal([running.stdout.trim(), connections], ['node', 0], running.stderr)
  })

test.run()
