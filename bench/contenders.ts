/**
 * Starts what the benchmark compares, as processes on this machine: raft-p2p on each runtime, etcd,
 * the baseline, and a bare HTTP server.
 */
import { type ChildProcess, execFileSync, fork, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { buildSync } from 'esbuild'
import { freePort } from '../test/support/free-port.ts'
import {
  agreed,
  eventually,
  http,
  ROOT,
  Running,
  runtimeCommand,
  startCluster,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { type Case, isHttp, VALUE_BYTES } from './cases.ts'
import type { LoadCase, LoadOutcome, LoadReport, LoadRequest } from './load.ts'
import { measureWithWrk } from './wrk.ts'

type RaftName = 'raft-p2p' | 'base' | 'grpc' | 'bun' | 'deno'
export type ContenderName = RaftName | 'etcd' | 'baseline' | 'bare'

export interface Member {
  /** Serves HTTP and gRPC. */
  readonly url: string
  readonly running: Running
}

export interface Contender {
  readonly name: ContenderName
  readonly version: string
  /** Where clients connect. */
  readonly urls: readonly string[]
  /** Process ids, the first leader's first. */
  readonly servers: readonly number[]
  /** The nodes of a raft-p2p or etcd cluster. */
  readonly members?: readonly Member[]
  /** Why leaders resigned so far. A healthy cluster gives no reason, however large the load is. */
  resignations(): readonly string[]
  /** Writes once each key of the case from `firstKey` on. */
  fill(load: LoadCase, firstKey: number): Promise<void>
  /** `edge`: the time that counts begins or ends; with the process that makes the load. */
  measure(load: LoadCase, edge: (client: number) => void): Promise<LoadOutcome>
  /**
   * Ends the load generator, which keeps this process alive. `cleanUp` of the harness ends the
   * servers.
   */
  close(): void
}

export interface StartOptions {
  readonly nodes: number
  /** A folder for profiles of the processes of raft-p2p (profiler.mjs), or null. */
  readonly profiles: string | null
  /** Another checkout of this project, which is built, or null. */
  readonly base: string | null
  /** The built checkout that runs as `raft-p2p` or `grpc`; by default this one. */
  readonly root?: string | undefined
  /** The gRPC load goes to all members in turn, not only to the leader. */
  readonly spread?: boolean
  /** More environment variables for the nodes of raft-p2p. */
  readonly nodeEnv?: NodeJS.ProcessEnv
  /** The program; by default `etcd` on the PATH. */
  readonly etcd?: string | undefined
}

/** An idle cluster's first restore point would take CPU time from the one that is measured. */
const LATE_POINT = { TEST_FIRST_POINT_MS: '3600000' }
/** Room for all versions of the keys that a long run writes. */
const ETCD_QUOTA_BYTES = 8 * 1024 ** 3

/**
 * A program of bench/ as one file of JavaScript. So it runs without the compiler that runs this
 * one, which would slow it down.
 */
function compiled(program: string): string {
  const outfile = join(temporaryDirectory(), 'program.mjs')
  const entryPoints = [join(ROOT, 'bench', program)]
  buildSync({ entryPoints, outfile, bundle: true, format: 'esm', platform: 'node' })
  return outfile
}

/** The process of load.ts. */
class LoadGenerator {
  readonly #process: ChildProcess

  constructor(args: readonly string[], profiled: NodeJS.ProcessEnv = {}) {
    const env = { ...process.env, ...profiled }
    this.#process = fork(compiled('load.ts'), args, { execArgv: [], env })
  }

  close(): void {
    this.#process.kill()
  }

  ask(request: LoadRequest, edge: (client: number) => void = () => {}): Promise<LoadOutcome> {
    const child = this.#process
    return new Promise((resolve, reject) => {
      const ended = () => reject(new Error('the load generator ended'))
      const listen = (message: unknown): void => {
        const report = message as LoadReport
        if (report.type === 'edge') return edge(child.pid ?? 0)
        child.off('message', listen).off('exit', ended)
        if (report.type === 'result') resolve(report.result)
        else reject(new Error(report.message))
      }
      child.on('message', listen).once('exit', ended)
      child.send(request)
    })
  }
}

function loadedBy(
  generator: LoadGenerator,
  about: Omit<Contender, 'fill' | 'measure' | 'close'>,
): Contender {
  return {
    ...about,
    fill: async (load, firstKey) => void (await generator.ask({ type: 'fill', load, firstKey })),
    measure: (load, edge) => generator.ask({ type: 'load', load }, edge),
    close: () => generator.close(),
  }
}

async function startRaft(
  name: RaftName,
  root: string,
  { nodes, profiles, spread, nodeEnv }: StartOptions,
): Promise<Contender> {
  const args = ['--expect', String(nodes), '--max-voters', String(nodes), '--no-lan']
  const profiler = `--import=${pathToFileURL(join(ROOT, 'bench/profiler.mjs')).href}`
  const env =
    profiles !== null && isProfiled(name) ? { NODE_OPTIONS: profiler, PROFILE_DIR: profiles } : {}
  const runtime = name === 'bun' || name === 'deno' ? name : null
  const program = runtime === null ? { cli: join(root, 'dist/node/cli.js') } : { runtime }
  const cluster = startCluster(nodes, {
    args,
    env: { ...LATE_POINT, ...env, ...nodeEnv },
    ...program,
  })
  const leader = (await agreed(cluster)).findIndex(({ role }) => role === 'leader')
  const urls = await Promise.all(cluster.map((node) => node.url()))
  const library = pathToFileURL(join(root, 'dist/client/node.js')).href
  const addresses = urls.map((url) => url.replace(/^http/, 'ws')).join(',')
  const pids = cluster.map((node) => node.pid)
  const ports = urls.map((url) => new URL(url).port)
  const load =
    name === 'grpc'
      ? ['etcd', String(spread ? ports : ports[leader])]
      : ['raft-p2p', addresses, library]
  const contender = loadedBy(new LoadGenerator(load, env), {
    name,
    version: runtime === null ? commitOf(root) : versionOf(runtime),
    urls: addresses.split(','),
    servers: [...pids.splice(leader, 1), ...pids],
    members: cluster.map(({ running }, at) => ({ url: urls[at] ?? '', running })),
    resignations: () =>
      cluster
        .flatMap(({ running }) => running.events)
        .filter(({ event }) => event === 'leader.resigned')
        .map(({ reason }) => String(reason)),
  })
  return {
    ...contender,
    measure: (load, edge) =>
      isHttp(load) ? measureWithWrk(urls[leader] ?? '', load, edge) : contender.measure(load, edge),
  }
}

export function isProfiled(name: ContenderName): boolean {
  return name === 'raft-p2p' || name === 'grpc'
}

function commitOf(root: string): string {
  const { status, stdout } = spawnSync('git', ['rev-parse', '--short', 'HEAD'], { cwd: root })
  return status === 0 ? stdout.toString().trim() : 'unknown'
}

function versionOf(runtime: 'bun' | 'deno'): string {
  const [program = ''] = runtimeCommand(runtime)
  return /\d+\.\d+\.\d+/.exec(execFileSync(program, ['--version']).toString())?.[0] ?? 'unknown'
}

async function startEtcd({
  nodes,
  etcd = 'etcd',
  spread,
}: StartOptions): Promise<Contender | string> {
  let version: string
  try {
    version = /Version: (\S+)/.exec(execFileSync(etcd, ['--version']).toString())?.[1] ?? '?'
  } catch {
    return `no etcd: \`${etcd} --version\` fails`
  }
  const members = await Promise.all(
    Array.from({ length: nodes }, async (_, at) => {
      const client = await freePort()
      const peer = await freePort()
      return {
        name: `n${at + 1}`,
        port: client,
        url: `http://127.0.0.1:${client}`,
        peer: `http://127.0.0.1:${peer}`,
      }
    }),
  )
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',')
  const running = members.map(({ name, url, peer }) => {
    const flags = {
      name,
      'data-dir': temporaryDirectory(),
      'log-level': 'error',
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': cluster,
      'quota-backend-bytes': ETCD_QUOTA_BYTES,
    }
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
    return new Running({ command: [etcd, ...args] })
  })
  const leader = await eventually('an etcd member that leads', async () => {
    for (const { url, port } of members) {
      const { status, text } = await http(url, '/v3/maintenance/status', {
        method: 'POST',
        body: '{}',
      })
      if (status !== 200) continue
      const { header, leader } = JSON.parse(text) as {
        header: { member_id: string }
        leader?: string
      }
      if (header.member_id === leader) return port
    }
    return undefined
  })
  return loadedBy(
    new LoadGenerator(['etcd', String(spread ? members.map(({ port }) => port) : leader)]),
    {
      name: 'etcd',
      version,
      urls: [`http://127.0.0.1:${leader}`],
      servers: running.map(({ pid }) => pid),
      members: running.map((one, at) => ({ url: members[at]?.url ?? '', running: one })),
      resignations: () => [],
    },
  )
}

/** Of a program that prints its port. */
async function startServer(
  args: readonly string[],
): Promise<{ readonly port: string; readonly pid: number }> {
  const running = new Running({ command: [process.execPath, ...args] })
  const port = await eventually(
    () => `the port of a server\n${running.tail()}`,
    () => /^(\d+)\n/.exec(running.stdout)?.[1],
  )
  return { port, pid: running.pid }
}

async function startBaseline({ nodes }: StartOptions): Promise<Contender | string> {
  if (nodes !== 3) return 'no baseline: it has three nodes only'
  const program = compiled('baseline/node.ts')
  const startNode = (followerPorts: readonly string[]) =>
    startServer([program, join(temporaryDirectory(), 'log'), ...followerPorts])
  const followers = [await startNode([]), await startNode([])]
  const leader = await startNode(followers.map(({ port }) => port))
  return loadedBy(new LoadGenerator(['baseline', leader.port]), {
    name: 'baseline',
    version: process.version,
    urls: [`tcp://127.0.0.1:${leader.port}`],
    servers: [leader, ...followers].map(({ pid }) => pid),
    resignations: () => [],
  })
}

async function startBare(): Promise<Contender> {
  const { port, pid } = await startServer([compiled('bare-http.ts')])
  const url = `http://127.0.0.1:${port}`
  return {
    name: 'bare',
    version: process.version,
    urls: [url],
    servers: [pid],
    resignations: () => [],
    fill: async () => {},
    measure: (load, edge) => measureWithWrk(url, load, edge),
    close: () => {},
  }
}

/** Whether the contender has such a case. */
export function serves(name: ContenderName, one: Case): boolean {
  const isSmall = one.valueBytes <= VALUE_BYTES
  if (name === 'bare') return isHttp(one) && (isSmall || one.operation === 'http-put')
  // It copies large frames again with each chunk, so with large values it would be no lower bound.
  if (name === 'baseline') return ['put', 'get'].includes(one.operation) && isSmall
  return !isHttp(one) || (name !== 'etcd' && name !== 'grpc')
}

/** Returns the contender, or in one sentence why it can not take part. */
export function start(name: ContenderName, options: StartOptions): Promise<Contender | string> {
  if (name === 'raft-p2p' || name === 'grpc') return startRaft(name, options.root ?? ROOT, options)
  if (name === 'bun' || name === 'deno') return startRaft(name, ROOT, options)
  if (name === 'base') return startRaft(name, options.base ?? ROOT, options)
  if (name === 'etcd') return startEtcd(options)
  if (name === 'baseline') return startBaseline(options)
  if (name === 'bare') return startBare()
  throw new Error(`not a contender: ${name}`)
}
