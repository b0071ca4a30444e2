/**
 * The three nodes of a demo: real processes of this executable, on loopback, with their data in one
 * temporary folder. A running node exits and removes the folder when its pipe from this process
 * closes (lifeline.ts), so it cleans up even after a kill -9 of the demo.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { inTemporaryFolder } from '../../base/files/temporary-folder.ts'
import { demoPathPrefix } from '../../client/locate/demo-folders.ts'
import { dataRoot } from '../../directory/directory.ts'
import { S3_PORT } from '../../options/config.ts'
import { randomTopic } from '../../options/topic.ts'
import { CommandError } from '../command.ts'
import type { ShellCluster } from '../output/types.ts'
import { ownCommand } from '../own-command.ts'
import { LIFELINE_ENV, PAUSED_FILE } from './lifeline.ts'

const NODES = 3
/** The first node's port, if it is free. The examples of the README name it. */
const FIRST_PORT = 7700
const PROBE_MS_MAX = 5000
const START_MS_MAX = 20_000
const STOP_MS_MAX = 6000
/** How many lines of a node's log are kept, to be shown if it fails. */
const LOG_LINES_KEPT = 20

export type DemoState = 'running' | 'paused' | 'killed'

interface DemoNode {
  readonly name: string
  readonly arguments: string[]
  /**
   * The port for `--listen`. With 0, the node takes the port of its last start, or any free one.
   */
  port: number
  /** The port for `--s3`. With 0, the node takes any free one. */
  s3Port: number
  child: ChildProcess
  state: DemoState
  /** Null until it listens. */
  url: string | null
  s3Url: string | null
  readonly log: string[]
  /** Resolves when `child` exits. */
  exited: Promise<void>
}

export class DemoCluster {
  readonly folder: string
  readonly #env: NodeJS.ProcessEnv
  readonly #nodes: DemoNode[] = []
  #closing: Promise<void> | null = null

  private constructor(folder: string, env: NodeJS.ProcessEnv) {
    this.folder = folder
    this.#env = env
  }

  /** Resolves when all nodes listen; the caller waits for a leader. */
  static async start(): Promise<DemoCluster> {
    const folder = inTemporaryFolder(() => mkdtempSync(demoPathPrefix(dataRoot())))
    const cluster = new DemoCluster(folder, demoEnvironment(folder))
    try {
      await cluster.#start()
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  get nodes() {
    return this.#nodes.map(({ name, state, url, s3Url, child }) => ({
      name,
      state,
      url,
      s3Url,
      pid: child.pid,
    }))
  }

  /** The data directory of the first node. */
  get directory(): string {
    return join(this.folder, 'n1')
  }

  /** The flags and environment with which a command finds the demo's running nodes. */
  get reach(): ShellCluster {
    return { flags: ['--context=local'], env: { ...this.#env, [LIFELINE_ENV]: undefined } }
  }

  get urls(): string[] {
    return this.#nodes.flatMap(({ url }) => (url === null ? [] : [url]))
  }

  /** Kills the node with SIGKILL and waits for its exit. */
  async kill(name: string): Promise<void> {
    const node = this.#find(name)
    if (node.state === 'killed')
      throw new CommandError('state', `only a live node can be killed, but ${name} is not running`)
    node.state = 'killed'
    node.child.kill('SIGKILL')
    await node.exited
  }

  /** Freezes the node with SIGSTOP, which looks like a hung machine to the others. */
  pause(name: string): void {
    const node = this.#find(name)
    if (node.state !== 'running')
      throw new CommandError(
        'state',
        `only a running node can be paused, but ${name} is ${node.state}`,
      )
    node.child.kill('SIGSTOP')
    node.state = 'paused'
    this.#notePaused()
  }

  resume(name: string): void {
    const node = this.#find(name)
    if (node.state !== 'paused')
      throw new CommandError('state', `${name} is not paused, so there is nothing to resume`)
    node.child.kill('SIGCONT')
    node.state = 'running'
    this.#notePaused()
  }

  /**
   * Restarts the node with the same arguments and data, killing it first if necessary. Resolves
   * when it listens.
   */
  async restart(name: string): Promise<void> {
    const node = this.#find(name)
    if (node.state !== 'killed') await this.kill(name)
    this.#launch(node)
    await this.#listening(node)
  }

  /** Ends every process and removes the folder. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Kills all nodes without waiting for them. The folder stays. */
  abandon(): void {
    for (const { child } of this.#nodes) child.kill('SIGKILL')
  }

  async #start(): Promise<void> {
    const topicFile = join(this.folder, 'topic')
    writeWhole(topicFile, `${randomTopic()}\n`)
    const dhtPorts = await freeUdpPorts(NODES)
    const bootstrap = dhtPorts.map((port) => `127.0.0.1:${port}`).join(',')
    for (const [i, dhtPort] of dhtPorts.entries()) {
      const name = `n${i + 1}`
      const node: DemoNode = {
        name,
        arguments: [
          ...['join', '--topic-file', topicFile, '--name', name],
          ...['--data', join(this.folder, name), '--no-lan'],
          ...['--dht', 'private', '--bootstrap', bootstrap, '--dht-port', String(dhtPort)],
          ...['--log', 'json'],
          // Bun cannot sandbox an app, so the demo runs none there.
          ...('Bun' in globalThis ? [] : ['--functions']),
        ],
        port: (await isAnswering(FIRST_PORT + i)) ? 0 : FIRST_PORT + i,
        s3Port: (await isAnswering(S3_PORT + i)) ? 0 : S3_PORT + i,
        child: undefined as unknown as ChildProcess,
        state: 'killed',
        url: null,
        s3Url: null,
        log: [],
        exited: Promise.resolve(),
      }
      this.#nodes.push(node)
      this.#launch(node)
    }
    await Promise.all(this.#nodes.map((node) => this.#listening(node)))
  }

  /**
   * Starts the node in its own process session, so that Ctrl-C reaches only the demo, which then
   * stops the nodes gracefully. The node detects the demo's exit by the pipe on its stdin.
   */
  #launch(node: DemoNode): void {
    const addresses = ['--listen', `127.0.0.1:${node.port}`, '--s3', `127.0.0.1:${node.s3Port}`]
    const child = spawn(...ownCommand(...node.arguments, ...addresses), {
      env: this.#env,
      detached: true,
      stdio: ['pipe', 'ignore', 'pipe'],
    })
    node.child = child
    node.state = 'running'
    node.url = null
    child.stdin?.on('error', () => {})
    node.exited = new Promise((resolve) => {
      const ended = (): void => {
        if (node.child === child) node.state = 'killed'
        resolve()
      }
      child.once('error', (error) => {
        node.log.push(error.message)
        ended()
      })
      child.once('exit', ended)
    })
    createInterface({ input: child.stderr as Readable }).on('line', (line) => {
      node.log.push(line)
      if (node.log.length > LOG_LINES_KEPT) node.log.shift()
      node.s3Url = urlOfEvent(line, 's3.listening') ?? node.s3Url
      node.url = urlOfEvent(line, 'node.listening') ?? node.url
    })
  }

  async #listening(node: DemoNode): Promise<void> {
    const endMs = performance.now() + START_MS_MAX
    while (node.url === null) {
      // The node has exited, perhaps because another program took one of its ports. Try once more
      // on any free ones.
      if (node.state === 'killed' && node.port + node.s3Port > 0 && this.#closing === null) {
        node.port = 0
        node.s3Port = 0
        this.#launch(node)
        return this.#listening(node)
      }
      if (node.state === 'killed' || performance.now() > endMs) {
        const why = node.state === 'killed' ? 'ended' : `did not listen within ${START_MS_MAX} ms`
        throw new CommandError('demo', `node ${node.name} ${why}:\n${node.log.join('\n')}`)
      }
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }

  /**
   * Writes the pids of the paused nodes to a file, so that the other nodes can resume them if this
   * process is killed.
   */
  #notePaused(): void {
    const pids = this.#nodes.filter((one) => one.state === 'paused').map((one) => one.child.pid)
    writeWhole(join(this.folder, PAUSED_FILE), pids.join('\n'))
  }

  #find(name: string): DemoNode {
    const node = this.#nodes.find((one) => one.name === name)
    if (node === undefined) {
      const names = this.#nodes.map((one) => one.name).join(', ')
      throw new CommandError('usage', `there is no node ${name}: choose one of ${names}`)
    }
    return node
  }

  async #close(): Promise<void> {
    for (const node of this.#nodes) {
      // A paused process handles SIGTERM only after SIGCONT.
      if (node.state === 'paused') node.child.kill('SIGCONT')
      if (node.state !== 'killed') node.child.kill('SIGTERM')
    }
    const late = setTimeout(() => this.abandon(), STOP_MS_MAX)
    await Promise.all(this.#nodes.map((node) => node.exited))
    clearTimeout(late)
    for (const { child } of this.#nodes) child.stdin?.destroy()
    await rm(this.folder, { recursive: true, force: true, maxRetries: 3 })
  }
}

/**
 * Drops the user's RAFT_P2P_* variables from the nodes' environment, so that the demo is the same
 * everywhere, and on loopback only.
 */
function demoEnvironment(folder: string): NodeJS.ProcessEnv {
  const others = Object.entries(process.env).filter(([name]) => !name.startsWith('RAFT_P2P_'))
  return { ...Object.fromEntries(others), RAFT_P2P_DATA_ROOT: folder, [LIFELINE_ENV]: folder }
}

function urlOfEvent(line: string, wanted: string): string | null {
  if (!line.includes(`"${wanted}"`)) return null
  try {
    const { event, url } = JSON.parse(line) as { event?: unknown; url?: unknown }
    return event === wanted && typeof url === 'string' ? url : null
  } catch {
    return null
  }
}

/**
 * Tests whether a port is in use by connecting to it. Binding would not tell: macOS allows binding
 * 127.0.0.1:port while a node listens on 0.0.0.0:port.
 */
async function isAnswering(port: number): Promise<boolean> {
  const socket = connect({ host: '127.0.0.1', port, signal: AbortSignal.timeout(PROBE_MS_MAX) })
  try {
    await once(socket, 'connect')
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED'
  } finally {
    socket.destroy()
  }
}

/**
 * Finds `count` free UDP ports. It binds them all at the same time, so that they differ, and then
 * releases them.
 */
async function freeUdpPorts(count: number): Promise<number[]> {
  const sockets = Array.from({ length: count }, () => createSocket('udp4').bind(0, '127.0.0.1'))
  await Promise.all(sockets.map((socket) => once(socket, 'listening')))
  const ports = sockets.map((socket) => socket.address().port)
  await Promise.all(sockets.map((socket) => once(socket.close(), 'close')))
  return ports
}
