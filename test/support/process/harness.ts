/**
 * Starts real nodes of the built product (dist/) as separate processes, reads their log events,
 * signals them by their own process id and talks to them over HTTP. Every wait has a deadline.
 * Nothing here may reach outside this machine: the runner's private DHT is demanded before the
 * first process starts.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { openStretchCache } from '../../../directory/topic-cache.ts'
import type { NodeStatus } from '../../../node/service.ts'
import { patience } from '../patience.ts'
import { DEADLINE_MS, eventually } from '../wait.ts'

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
/** The folder in which the runner has installed the package, for a `// packed` file. */
export const INSTALLED = process.env.TEST_INSTALLED
const PACKAGE = INSTALLED === undefined ? ROOT : join(INSTALLED, 'node_modules/raft-p2p')
export const CLI = join(PACKAGE, 'dist/node/raft-p2p.cjs')
export const LIBRARY = join(PACKAGE, 'dist/client/node.js')

// Where no `raft-p2p` is on the PATH, each hint begins with the program's path instead.
process.env.PATH += `:${join(ROOT, 'test/support/process/bin')}`

export { DEADLINE_MS, eventually }

/**
 * These flags are for tests that start nodes many times and are not about the defaults. Shorter
 * timeouts would start elections without a cause on a busy machine.
 */
export const QUICK_ELECTIONS = [
  ...['--heartbeat', `${50 * patience()}ms`],
  ...['--election', `${300 * patience()}ms`],
]

/** Of nodes that are given none. No other file that runs now has it (runner/lane-topic.ts). */
export const TOPIC = process.env.TEST_TOPIC ?? 'demo'
/**
 * Handed to the nodes: to find it costs each of them 0.4 s of processor time
 * (docs/internals/topic.md).
 */
const TOPIC_STRETCHED =
  process.env.TEST_TOPIC_STRETCHED ??
  '5886a92449158f2afc6ba41f0d6392b547926cea2be21103e52df985762ac2cd'

/**
 * Lets a test call its nodes over HTTP without a token. `NodeProcess` uses it unless it is given
 * DEFAULT_ACCESS.
 */
export const OPEN_ACCESS = { RAFT_P2P_ACCESS: 'open' }
export const DEFAULT_ACCESS = { RAFT_P2P_ACCESS: undefined }

export type RuntimeName = 'node' | 'bun' | 'deno'

export interface LogEvent {
  readonly event: string
  readonly [field: string]: unknown
}

export interface Exit {
  readonly code: number | null
  readonly signal: string | null
}

/**
 * Most nodes of a test end so soon that optimising their code takes more time than it saves. With
 * these flags V8 does so only after many times the usual work.
 */
const LATE_OPTIMISATION = [
  '--invocation-count-for-maglev=1000',
  '--invocation-count-for-turbofan=30000',
  '--minimum-invocations-after-ic-update=500',
]

/**
 * The command line of Node for the product's processes. Under the test runner it makes their start
 * cheaper. Benchmarks get it without any flags.
 */
export const NODE: readonly string[] = [
  process.execPath,
  ...(process.env.TEST_RUN === undefined
    ? []
    : [...LATE_OPTIMISATION, `--require=${join(ROOT, 'test/runner/scrypt-cache.cjs')}`]),
]

/**
 * The command line that runs the executable; the process id is the runtime's own, never a
 * wrapper's.
 */
export function runtimeCommand(runtime: RuntimeName): string[] {
  if (runtime === 'node') return [...NODE, CLI]
  const binary = join(ROOT, 'node_modules/.bin', runtime)
  return runtime === 'bun' ? [binary, CLI] : [binary, 'run', '-A', CLI]
}

export function assertPrivate(env: NodeJS.ProcessEnv): void {
  if (env.RAFT_P2P_DHT === 'private' || env.RAFT_P2P_DHT === 'off') return
  throw new Error('RAFT_P2P_DHT is not private: run tests with test/run.ts, never outside it')
}

// --- processes -----------------------------------------------------------------------------------

export interface StartOptions {
  readonly command: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  readonly cwd?: string
  /** Keeps stdin open for `write`; else it is empty. */
  readonly stdin?: boolean
}

const living = new Set<Running>()
/**
 * The function hosts of killed nodes. Each gives its functions 2 s to finish, and then ends by
 * itself.
 */
const orphanedHosts: string[] = []

/** Returns '' for a process that has ended, and where there is no /proc. */
function procFile(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, 'utf8')
  } catch {
    return ''
  }
}

const isHost = (pid: string): boolean => /\bserve\b/.test(procFile(`${pid}/cmdline`))

/** A started process, its output, and its log events when it prints any. */
export class Running {
  readonly child: ChildProcess
  readonly exited: Promise<Exit>
  readonly events: LogEvent[] = []
  exit: Exit | null = null
  stdout = ''
  stderr = ''
  private partialLine = ''
  /** Emits `change` when the process has logged something or has ended. */
  private readonly changes = new EventEmitter().setMaxListeners(0)

  constructor(options: StartOptions) {
    const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', ...options.env }
    assertPrivate(env)
    const [file = '', ...args] = options.command
    this.child = spawn(file, args, {
      cwd: options.cwd ?? tmpdir(),
      env,
      stdio: [options.stdin === true ? 'pipe' : 'ignore', 'pipe', 'pipe'],
    })
    living.add(this)
    this.child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text
    })
    this.child.stderr?.setEncoding('utf8').on('data', (text: string) => this.readLog(text))
    this.exited = new Promise((resolve) => {
      const done = (exit: Exit): void => {
        this.exit ??= exit
        living.delete(this)
        resolve(this.exit)
        this.changes.emit('change')
      }
      this.child.once('error', (error) => {
        this.stderr += `${error.message}\n`
        done({ code: null, signal: null })
      })
      // `close` and not `exit`: by then all output has been read.
      this.child.once('close', (code, signal) => done({ code, signal }))
    })
  }

  get pid(): number {
    if (this.child.pid === undefined) throw new Error(`did not start: ${this.stderr}`)
    return this.child.pid
  }

  write(text: string): void {
    this.child.stdin?.write(text)
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL' && this.exit === null) {
      const children =
        procFile(`${this.child.pid}/task/${this.child.pid}/children`).match(/\d+/g) ?? []
      orphanedHosts.push(...children.filter(isHost))
    }
    // It may have ended a moment ago; that is no error.
    if (this.exit === null) this.child.kill(signal)
  }

  /** SIGKILL, and waits until the process is gone. */
  async kill(): Promise<void> {
    this.signal('SIGKILL')
    await this.exited
  }

  /** Ends it politely and returns how it ended; kills it when it does not end in time. */
  async stop(deadlineMs = DEADLINE_MS): Promise<Exit> {
    this.signal('SIGTERM')
    return this.ended(deadlineMs)
  }

  async ended(deadlineMs = DEADLINE_MS): Promise<Exit> {
    const what = () => `the end of process ${this.pid}\n${this.tail()}`
    return eventually(what, () => this.exit, deadlineMs, this.changes)
  }

  async waitForEvent(
    event: string,
    predicate: (event: LogEvent) => boolean = () => true,
    deadlineMs = DEADLINE_MS,
  ): Promise<LogEvent> {
    return eventually(
      () => `event ${event} of process ${this.pid}\n${this.tail()}`,
      () => {
        const found = this.events.find((one) => one.event === event && predicate(one))
        if (found === undefined && this.exit !== null) {
          throw new Error(
            `ended (${JSON.stringify(this.exit)}) before event ${event}\n${this.tail()}`,
          )
        }
        return found
      },
      deadlineMs,
      this.changes,
    )
  }

  tail(): string {
    return `stdout: ${this.stdout.slice(-2000)}\nstderr: ${this.stderr.slice(-4000)}`
  }

  private readLog(text: string): void {
    this.stderr += text
    const lines = (this.partialLine + text).split('\n')
    this.partialLine = lines.pop() ?? ''
    for (const line of lines) {
      if (!line.startsWith('{')) continue
      try {
        const value: unknown = JSON.parse(line)
        if (isLogEvent(value)) this.events.push(value)
      } catch {
        // Not every line is ours: a runtime may print warnings. They stay in `stderr`.
      }
    }
    this.changes.emit('change')
  }
}

function isLogEvent(value: unknown): value is LogEvent {
  return typeof value === 'object' && value !== null && 'event' in value
}

export interface CommandOptions {
  readonly runtime?: RuntimeName
  readonly input?: string
  readonly env?: NodeJS.ProcessEnv
  readonly cwd?: string
  readonly deadlineMs?: number
}

/** Runs one command of the product to its end. */
export async function raft(
  args: readonly string[],
  options: CommandOptions = {},
): Promise<Exit & { readonly stdout: string; readonly stderr: string }> {
  const running = new Running({
    command: [...runtimeCommand(options.runtime ?? 'node'), ...args],
    stdin: true,
    ...(options.env === undefined ? {} : { env: options.env }),
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  })
  running.child.stdin?.on('error', () => {})
  running.child.stdin?.end(options.input ?? '')
  const exit = await running.ended(options.deadlineMs)
  return { ...exit, stdout: running.stdout, stderr: running.stderr }
}

// --- nodes ---------------------------------------------------------------------------------------

export interface NodeOptions {
  readonly topic?: string
  readonly runtime?: RuntimeName
  /** The dist/node/cli.js of another build, which Node runs. */
  readonly cli?: string
  /** Another executable of Node for `cli`. */
  readonly node?: string
  /** More flags of `join`. */
  readonly args?: readonly string[]
  /** The directory of exactly this node; without it the node takes a slot under the data root. */
  readonly data?: string
  readonly listen?: string
  readonly env?: NodeJS.ProcessEnv
  readonly cwd?: string
  /** Put before the command, such as `ip netns exec NAME`. */
  readonly prefix?: readonly string[]
}

/** A running `join`. It can be killed and started again with the same command and data. */
export class NodeProcess {
  readonly options: NodeOptions
  running: Running

  constructor(options: NodeOptions) {
    this.options = options
    this.running = this.launch()
  }

  get pid(): number {
    return this.running.pid
  }

  /** Where its HTTP answers; waits for `node.listening`. */
  async url(): Promise<string> {
    const event = await this.running.waitForEvent('node.listening')
    return httpUrl(String(event.url))
  }

  async ready(deadlineMs = DEADLINE_MS): Promise<string> {
    const url = await this.url()
    let last = 'no answer'
    await eventually(
      () => `ready at ${url}; last answer: ${last}\n${this.running.tail()}`,
      async () => {
        if (this.running.exit !== null) throw new Error(`node ended\n${this.running.tail()}`)
        const answer = await http(url, '/readyz')
        last = `${answer.status} ${answer.text}`
        return answer.status === 200
      },
      deadlineMs,
    )
    return url
  }

  async status(): Promise<NodeStatus> {
    return statusOf(await this.url())
  }

  async kill(): Promise<void> {
    await this.running.kill()
  }

  async stop(): Promise<Exit> {
    return this.running.stop()
  }

  /** The same command again. The process before must have ended. */
  restart(): void {
    if (this.running.exit === null) throw new Error('restart of a node that still runs')
    this.running = this.launch()
  }

  private launch(): Running {
    const { options } = this
    const root = options.env?.RAFT_P2P_DATA_ROOT ?? process.env.RAFT_P2P_DATA_ROOT
    if (options.topic === undefined && root !== undefined) {
      openStretchCache(nodeDisk, root).set(TOPIC, Buffer.from(TOPIC_STRETCHED, 'hex'))
    }
    const data = options.data === undefined ? [] : ['--data', options.data]
    const command = [
      ...(options.prefix ?? []),
      ...(options.cli === undefined
        ? runtimeCommand(options.runtime ?? 'node')
        : [...NODE.with(0, options.node ?? process.execPath), options.cli]),
      'join',
      options.topic ?? TOPIC,
      '--log',
      'json',
      '--listen',
      options.listen ?? '127.0.0.1:0',
      ...data,
      ...(options.args ?? []),
    ]
    return new Running({
      command,
      env: { ...OPEN_ACCESS, ...options.env },
      ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
    })
  }
}

/** Starts `count` nodes on one machine that find each other through a data root of their own. */
export function startCluster(count: number, options: NodeOptions = {}): NodeProcess[] {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory(), ...options.env }
  return Array.from({ length: count }, () => new NodeProcess({ ...options, env }))
}

/** Waits until all are ready and agree on clusterId and a leader that is one of them. */
export async function agreed(
  nodes: readonly NodeProcess[],
  deadlineMs = DEADLINE_MS,
): Promise<NodeStatus[]> {
  let seen = ''
  return eventually(
    () =>
      `one leader known to all, all ready; seen: ${seen}\n` +
      nodes.map((node) => node.running.tail()).join('\n'),
    async () => {
      const urls = await Promise.all(nodes.map((node) => node.url()))
      for (const url of urls) {
        const { status, text } = await http(url, '/readyz')
        seen = `${status} ${text} at ${url}`
        if (status !== 200) return false
      }
      const all = await Promise.all(urls.map(statusOf))
      seen = all
        .map(({ nodeId, role, term, leaderId }) =>
          [nodeId.slice(0, 8), role, term, leaderId].join(' '),
        )
        .join(', ')
      const first = all[0]
      if (first === undefined || first.leaderId === null) return false
      const same = all.every(
        (status) => status.clusterId === first.clusterId && status.leaderId === first.leaderId,
      )
      return same && all.some((status) => status.role === 'leader') ? all : false
    },
    deadlineMs,
  )
}

/** The node that leads now. */
export async function leaderOf(nodes: readonly NodeProcess[]): Promise<NodeProcess> {
  const all = await agreed(nodes)
  const leader = nodes[all.findIndex((status) => status.role === 'leader')]
  if (leader === undefined) throw new Error('no node leads')
  return leader
}

// --- HTTP ----------------------------------------------------------------------------------------

export interface Answer {
  /** 0 when nothing answered. */
  readonly status: number
  readonly text: string
  readonly headers: Headers
  /** Why nothing answered. */
  readonly cause?: unknown
}

function httpUrl(url: string): string {
  return url.replace(/^ws/, 'http').replace(/\/$/, '')
}

export async function http(url: string, path: string, init: RequestInit = {}): Promise<Answer> {
  try {
    const answer = await fetch(`${url}${path}`, {
      signal: AbortSignal.timeout(10_000 * patience()),
      ...init,
    })
    return { status: answer.status, text: await answer.text(), headers: answer.headers }
  } catch (error) {
    return { status: 0, text: String(error), headers: new Headers(), cause: error }
  }
}

/** Repeats briefly after a connection error, because the node may have closed a kept-alive one. */
export function statusOf(url: string): Promise<NodeStatus> {
  const ask = async (): Promise<NodeStatus> => {
    const { status, text, cause } = await http(url, '/v1/status')
    if (status !== 200) throw new Error(`status of ${url}: ${status} ${text}`, { cause })
    return JSON.parse(text) as NodeStatus
  }
  return eventually(`the status of ${url}`, ask, 50)
}

export async function put(url: string, key: string, value: string): Promise<Answer> {
  return http(url, `/v1/kv/${encodeURIComponent(key)}`, { method: 'PUT', body: value })
}

/**
 * Repeats until it is acknowledged: any other answer means only that the fate of the write is
 * unknown.
 */
export async function putUntilAcknowledged(
  url: string,
  key: string,
  value: string,
): Promise<Answer> {
  let last = ''
  return eventually(
    () => `PUT ${key} at ${url} acknowledged; last answer: ${last}`,
    async () => {
      const answer = await put(url, key, value)
      last = `${answer.status} ${answer.text}`
      return answer.status === 200 && answer
    },
  )
}

/**
 * A linearizable read: the value, or null when the key is absent. Repeats while there is no leader.
 * Throws on anything else.
 */
export async function get(url: string, key: string): Promise<string | null> {
  const { status, text } = await answered(url, `/v1/kv/${encodeURIComponent(key)}`)
  if (status === 200) return text
  if (status === 404) return null
  throw new Error(`GET ${key} at ${url}: ${status} ${text}`)
}

/**
 * On a busy machine a leader may lose its office at any time; until there is another one, reads are
 * refused.
 */
async function answered(url: string, path: string): Promise<Answer> {
  let last = ''
  return eventually(
    () => `an answer to GET ${path} at ${url}; last answer: ${last}`,
    async () => {
      const answer = await http(url, path)
      last = `${answer.status} ${answer.text}`
      return answer.status !== 503 && answer.status !== 504 && answer
    },
  )
}

/** All keys with a prefix, page by page. */
export async function list(url: string, prefix: string): Promise<Map<string, string>> {
  const found = new Map<string, string>()
  let after: string | null = null
  for (;;) {
    const page: string = after === null ? '' : `&after=${encodeURIComponent(after)}`
    const path = `/v1/kv?prefix=${encodeURIComponent(prefix)}&limit=500${page}`
    const answer = await answered(url, path)
    if (answer.status !== 200) throw new Error(`list at ${url}: ${answer.status} ${answer.text}`)
    const { items, more } = JSON.parse(answer.text) as {
      items: { key: string; value: string }[]
      more: boolean
    }
    for (const item of items) found.set(item.key, item.value)
    const last = items.at(-1)
    if (!more || last === undefined) return found
    after = last.key
  }
}

// --- temporary places and the end ----------------------------------------------------------------

const directories: string[] = []

/** Short, because a lock is a unix socket in it and their paths are limited to about 100 bytes. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'rp2p-'))
  directories.push(directory)
  return directory
}

/** Ends what still runs and removes the directories; every suite calls it in `after`. */
export async function cleanUp(): Promise<void> {
  const left = [...living]
  for (const running of left) running.signal('SIGKILL')
  await Promise.all(left.map((running) => running.exited))
  const hosts = orphanedHosts.splice(0)
  const states = () => hosts.map((pid) => procFile(`${pid}/stat`) + procFile(`${pid}/stack`))
  await eventually(
    () => `the hosts of killed nodes to end: ${states()}`,
    () => !hosts.some(isHost),
    5000,
  )
  for (const directory of directories.splice(0)) {
    rmSync(directory, { recursive: true, force: true })
  }
}

process.on('exit', () => {
  for (const running of living) {
    try {
      running.signal('SIGKILL')
    } catch {
      // It ended by itself in the meantime.
    }
  }
})
