/**
 * What two of our bypasses of libraries gain (docs/internals/decisions.md). After
 * `npm run build`: `npx tsx bench/bypasses.ts [PART...]`. It needs wrk, and takes about three
 * minutes. Nothing leaves this machine.
 *
 *   gets    our HTTP client for GETs to workerd, against that of node:http
 *   http2   a node's gets over gRPC, against a node:http2 server that does no work
 */
import { execFileSync } from 'node:child_process'
import { cpSync, globSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { projectOf, startApps } from '../test/process/functions/workerd/app-cluster.ts'
import {
  CLI,
  cleanUp,
  eventually,
  NodeProcess,
  ROOT,
  Running,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { EtcdConnection } from './etcd-client.ts'
import { withRange } from './figures.ts'

const ROUNDS = 35
const ROUND_MS = 1000
const WARM_UP_ROUNDS = 4
const VALUE = Buffer.alloc(256, 1)
const APP = "export default { fetch: () => new Response('hello, world') }"
const BARE_HTTP2 = `const server = require('node:http2').createServer()
server.on('stream', (stream) => stream.resume().on('end', () => {
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(Buffer.alloc(5))
}))
server.listen(0, '127.0.0.1', () => console.log(server.address().port))`

/** Returns the operations a second of one round. */
type Side = () => number | Promise<number>

/** Returns the executable of a copy of this build, in whose bundles `from` is replaced. */
function buildWith(from: RegExp, to: string): string {
  const root = temporaryDirectory()
  for (const name of ['dist', 'package.json'])
    cpSync(join(ROOT, name), join(root, name), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'))
  for (const path of globSync(join(root, 'dist/node/cli{,-host}.cjs'))) {
    const text = readFileSync(path, 'utf8').replaceAll('\\\n', '')
    if (!from.test(text)) throw new Error(`${path} has nothing that matches ${from}`)
    writeFileSync(path, text.replace(from, to))
  }
  return join(root, 'dist/node/cli.js')
}

async function rateOf(callers: number, call: (at: number) => Promise<unknown>): Promise<number> {
  let count = 0
  let isOver = false
  const loops = Array.from({ length: callers }, async () => {
    while (!isOver) await call(count++)
  })
  await sleep(ROUND_MS)
  isOver = true
  await Promise.all(loops)
  return count
}

async function appSide(cli: string): Promise<Side> {
  const [app] = await startApps([{ cli }])
  await app?.raft('deploy', projectOf('app', APP), '--engine', 'workerd')
  const args = ['-t1', '-c32', `-d${ROUND_MS / 1000}`, `${app?.url}/fn/app/`]
  return () => {
    const said = `${execFileSync('wrk', args)}`
    if (said.includes('Non-2xx')) throw new Error(said)
    return Number(/Requests\/sec:\s*([\d.]+)/.exec(said)?.[1])
  }
}

async function grpcSide(port: number): Promise<Side> {
  const all = await Promise.all(Array.from({ length: 32 }, () => EtcdConnection.open(port)))
  const one = (at: number): EtcdConnection => all[at % all.length] as EtcdConnection
  await one(0).put('key', VALUE)
  return () => rateOf(256, (at) => one(at).get('key', false))
}

const PARTS: Record<string, () => Promise<readonly [ours: Side, other: Side]>> = {
  gets: async () => [
    await appSide(CLI),
    await appSide(buildWith(/IS_NODE\d*\s*\?\s*pooledGetsOf\(parts\)\s*:\s*null/, 'null')),
  ],
  async http2() {
    const url = await new NodeProcess({ args: ['--expect', '1'] }).ready()
    const bare = new Running({ command: [process.execPath, '-e', BARE_HTTP2] })
    const port = await eventually('node:http2', () => Number(bare.stdout) || false)
    return [await grpcSide(Number(new URL(url).port)), await grpcSide(port)]
  },
}

process.env.RAFT_P2P_DHT = 'private'
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS)) {
  const start = PARTS[name]
  if (start === undefined) throw new Error(`a part is one of ${Object.keys(PARTS)}, not ${name}`)
  try {
    const [ours, other] = await start()
    const ratios: number[] = []
    for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
      const ratio = (await ours()) / (await other())
      if (round >= 0) ratios.push(ratio)
    }
    console.log(`${name}: ${withRange(ratios)} times the throughput without it`)
  } finally {
    await cleanUp()
  }
}
// The load's connections are still open.
process.exit()
