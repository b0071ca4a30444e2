// long
/** A host ends with its node, and a function's process with its host. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { CLI, cleanUp, eventually, ROOT, Running } from '../../support/process/harness.ts'
import { isRunning } from './workerd/app-cluster.ts'

/** This host retires its process, and dies without taking the caller's connection back. */
const HOST = `
import { once } from 'node:events'
import { createServer } from 'node:net'
import { FunctionProcess } from '${ROOT}/dist/functions/host/function-process.js'
import { NO_BINDINGS as bindings } from '${ROOT}/dist/functions/store/record.js'
const code = 'export default { fetch: () => new Response(String(process.pid)) }'
const start = { code, bindings, sourceMap: null, name: '', settings: {}, secrets: {}, urls: [], token: '', tls: {}, trustedProxies: [] }
const child = new FunctionProcess({ start, unconfined: false, printed() {}, idle() {}, adopt() {} })
await child.ready
const server = createServer({ pauseOnConnect: true }, (socket) => child.take(socket))
await once(server.listen(0, '127.0.0.1'), 'listening')
console.log(await (await fetch('http://127.0.0.1:' + server.address().port)).text())
child.retire()
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
process.kill(process.pid, 'SIGKILL')`

test.after(cleanUp)

test('a process that has given a connection back to a dying host ends', async () => {
  const host = new Running({ command: [process.execPath, '--input-type=module', '-e', HOST] })
  await host.ended()
  assert.match(host.stdout, /^\d+\n$/, host.stderr)
  await eventually('the end of the process', () => !isRunning(Number(host.stdout)), 5000)
})

test('a host that is still connecting ends with its node', async () => {
  const silent = createServer((socket) => socket.on('error', () => {}).unref()).unref()
  const url = `ws://127.0.0.1:${await listenOnLoopback(silent)}`
  const words = ['serve', '--connect', url, '--token', 'none', '--timeout', '60s']
  const host = spawn(process.execPath, [CLI, ...words], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  try {
    await once(silent, 'connection')
    host.disconnect()
    await eventually('the end of the host', () => host.exitCode !== null, 5000)
  } finally {
    host.kill('SIGKILL')
  }
})

test.run()
