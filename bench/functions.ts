/**
 * Deployed functions in turns with workerd and bare node:http: hello world and a KV read, then what
 * twenty idle functions cost and how soon one starts. `npx tsx bench/functions.ts [seconds of a
 * turn] [rounds]` after `npm run build`. Nothing leaves this machine.
 */
import { once } from 'node:events'
import { get } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { chunkKeys, idOfBlob } from '../functions/store/blobs.ts'
import { NO_BINDINGS } from '../functions/store/record.ts'
import { packSource } from '../functions/store/source.ts'
import { FunctionNode } from '../test/process/functions/function-node.ts'
import { AppNode, projectOf } from '../test/process/functions/workerd/app-cluster.ts'
import { freePort } from '../test/support/free-port.ts'
import { cleanUp, eventually, Running } from '../test/support/process/harness.ts'
import { startWorkerd } from '../test/support/workerd.ts'
import { median, withRange } from './figures.ts'
import { cpuMs, memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const [seconds = 1.5, rounds = 3] = process.argv.slice(2).map(Number)
const CONNECTIONS = 32
/** Until then the compiler takes much of the time. */
const WARM_UP_REQUESTS = 40_000
const IDLE_FUNCTIONS = 20
const BODY = 'hello, world'

const APP = `export default {
  fetch(request, env) {
    if (request.url.endsWith('/hello')) return new Response('${BODY}')
    if (request.url.endsWith('/put')) return env.KV.put('key', '${BODY}').then(() => new Response('${BODY}'))
    return env.KV.get('key').then((value) => new Response(value))
  },
}`
/** workerd has no store of its own: a binding calls another worker. */
const STORE = `export default { fetch: () => new Response('${BODY}') }`
const BARE = `const server = require('node:http').createServer((_, response) => response.end('${BODY}'))
server.listen(0, '127.0.0.1', () => console.log(server.address().port))`

interface Contender {
  readonly name: string
  readonly port: number
  readonly path: string
  readonly pids: () => readonly number[]
}

/** Each connection sends its next request when it has the answer. */
async function turn(
  { port, path, pids }: Contender,
  unmeasured: number,
): Promise<{ perSecond: number; cpuUs: number }> {
  const request = Buffer.from(`GET ${path} HTTP/1.1\r\nHost: app.localhost\r\n\r\n`)
  let answers = 0
  const sockets = Array.from({ length: CONNECTIONS }, () => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    let received = ''
    socket.write(request)
    return socket.on('data', (chunk) => {
      received += chunk.toString('latin1')
      if (!received.startsWith('HTTP/1.1 200')) throw new Error(received)
      if (!received.endsWith(BODY) && !received.endsWith(`${BODY}\r\n0\r\n\r\n`)) return
      received = ''
      answers++
      socket.write(request)
    })
  })
  await eventually('the first answers', () => answers > unmeasured, 300_000)
  const used = (): number => pids().reduce((sum, pid) => sum + cpuMs(pid), 0)
  const before = { answers, cpuMs: used(), atMs: performance.now() }
  await sleep(seconds * 1000)
  const count = answers - before.answers
  const perSecond = (count * 1000) / (performance.now() - before.atMs)
  const cpuUs = ((used() - before.cpuMs) * 1000) / count
  for (const socket of sockets) socket.destroy()
  return { perSecond, cpuUs }
}

/** Ratios are to the first contender, within each round. A round before these warms up. */
async function compare(title: string, contenders: readonly Contender[]): Promise<void> {
  const all: Awaited<ReturnType<typeof turn>>[][] = []
  for (let round = 0; round <= rounds; round++) {
    const turns = []
    for (const contender of contenders)
      turns.push(await turn(contender, round === 0 ? WARM_UP_REQUESTS : CONNECTIONS))
    if (round > 0) all.push(turns)
  }
  console.log(`${title}: requests/s, ratio to workerd, CPU time of a request`)
  for (const [at, { name }] of contenders.entries()) {
    const rate = median(all.map((turns) => turns[at]?.perSecond ?? 0))
    const ratio = withRange(
      all.map((turns) => (turns[at]?.perSecond ?? 0) / (turns[0]?.perSecond ?? 0)),
    )
    const cpuUs = median(all.map((turns) => turns[at]?.cpuUs ?? 0))
    console.log(
      `  ${name.padEnd(12)} ${rate.toFixed(0).padStart(6)}  ${ratio}  ${cpuUs.toFixed(0)} µs`,
    )
  }
}

async function answerMs(url: string): Promise<number> {
  const fromMs = performance.now()
  const body = await text((await once(get(url, { agent: false }), 'response'))[0])
  if (body !== BODY) throw new Error(`${url}: ${body}`)
  return performance.now() - fromMs
}

async function throughput(): Promise<void> {
  const host = await new FunctionNode({ args: ['--functions-idle', '0'] }).ready()
  const port = await freePort()
  const packed = packSource({ code: APP, sourceMap: null })
  const bundle = idOfBlob(packed)
  await host.access.client.put(chunkKeys('app', bundle)[0] as string, packed)
  await host.deploy('app', '', { port, bundle, bindings: { ...NO_BINDINGS, kv: { KV: 'bench' } } })
  const enginePort = await freePort()
  const project = projectOf('engine', APP, { kv_namespaces: [{ binding: 'KV', id: 'bench' }] })
  await new AppNode(host.node, host.url).raft(
    'deploy',
    project,
    '--engine',
    'workerd',
    '--port',
    `${enginePort}`,
  )
  await answerMs(`http://127.0.0.1:${port}/put`)
  const bare = new Running({ command: [process.execPath, '-e', BARE] })
  const barePort = await eventually('node:http', () => Number(bare.stdout) || false)
  const workerd = await startWorkerd({
    app: { code: APP, kv: { KV: 'store' } },
    store: { code: STORE },
  })
  const pids = (): number[] => [host.node.pid, host.hostPid, ...host.functionPids]
  const contenders = (path: string): Contender[] => [
    { name: 'workerd', port: workerd.ports.app as number, path, pids: () => [workerd.pid] },
    { name: 'on workerd', port: enginePort, path, pids },
    { name: 'own port', port, path, pids },
    { name: 'shared port', port: Number(new URL(host.url).port), path, pids },
  ]
  try {
    const plain = { name: 'node:http', port: barePort, path: '/', pids: () => [bare.pid] }
    await compare('hello world', [...contenders('/hello'), plain])
    await compare('KV read', contenders('/get'))
  } finally {
    await Promise.all([workerd.stop(), host.stop(), bare.kill()])
  }
}

async function idleCost(): Promise<void> {
  const host = await new FunctionNode({ args: ['--functions-idle', '1s'] }).ready()
  const allStopped = () => eventually('the idle stop', () => host.functionPids.length === 0)
  const emptyMb = memoryMb(host.node.pid)
  const urls: string[] = []
  for (let at = 0; at < IDLE_FUNCTIONS; at++) {
    const port = await freePort()
    await host.deploy(`f${at}`, APP, { port })
    urls.push(at % 2 === 0 ? `http://127.0.0.1:${port}/hello` : `${host.url}/fn/f${at}/hello`)
  }
  await allStopped()
  const startsMs: number[] = []
  for (const url of urls) startsMs.push(await answerMs(url))
  await allStopped()
  const hostMb = memoryMb(host.hostPid)
  const grownMb = memoryMb(host.node.pid) - emptyMb
  console.log(
    `${IDLE_FUNCTIONS} idle functions: the host has ${hostMb.toFixed(0)} MB, the node ${grownMb.toFixed(0)} MB more`,
  )
  console.log(
    `cold start: median ${median(startsMs).toFixed(0)} ms, at most ${Math.max(...startsMs).toFixed(0)} ms`,
  )
  await host.stop()
}

try {
  await throughput()
  await idleCost()
} finally {
  await cleanUp()
}
