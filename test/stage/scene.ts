/** Real nodes for a staged failure, and what an operator does with them: the command line only. */
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { diagnose, type Finding } from '../../diagnosis/diagnosis.ts'
import { randomTopic } from '../../protocol/secure/topic.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import {
  cleanUp,
  eventually,
  type NodeOptions,
  NodeProcess,
  ROOT,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../support/process/harness.ts'

/** Alarms about refused peers stand for a minute. */
const DEADLINE_MS = 120_000
/** Each look starts a process. */
const POLL_MS = 400

export class Scene {
  readonly #root = temporaryDirectory()
  readonly #topic = randomTopic()
  readonly #nodes = new Map<string, NodeProcess>()
  readonly #undo: (() => unknown)[] = []

  /** Makes the directory if it is not there. */
  directory(name: string): string {
    const path = join(this.#root, name)
    mkdirSync(path, { recursive: true, mode: 0o700 })
    return path
  }

  node(name: string): NodeProcess {
    const node = this.#nodes.get(name)
    if (node === undefined) throw new Error(`${name} was never started`)
    return node
  }

  start(name: string, options: NodeOptions = {}): NodeProcess {
    const { args = [], env } = options
    const node = new NodeProcess({
      topic: this.#topic,
      data: this.directory(name),
      ...options,
      args: ['--dht', 'off', ...(args.includes('--name') ? [] : ['--name', name]), ...args],
      env: { RAFT_P2P_DATA_ROOT: this.#root, ...env },
    })
    this.#nodes.set(name, node)
    return node
  }

  /**
   * A healthy cluster of n1, n2 and n3, in which n1 leads. Starts those that were never started.
   */
  async found(): Promise<void> {
    for (const name of ['n1', 'n2', 'n3']) if (!this.#nodes.has(name)) this.start(name)
    await this.healthy()
    await this.until('n1', 'n1 leads', async ({ role }) => {
      if (role !== 'leader') await this.run('n1', 'leader transfer n1')
      return role === 'leader'
    })
  }

  /** Runs `raft-p2p <line>` on the machine of this node. */
  async run(name: string, line: string): Promise<Running> {
    const { prefix = [], data, env } = this.node(name).options
    const running = new Running({
      command: [...prefix, ...runtimeCommand('node'), ...line.split(' ')],
      env: { RAFT_P2P_DATA_ROOT: env?.RAFT_P2P_DATA_ROOT, RAFT_P2P_DATA: data },
    })
    await running.ended()
    return running
  }

  /** Runs the command of the finding that holds `words`, as it is shown, until it succeeds. */
  async follow(name: string, { steps }: Finding, words: string): Promise<string> {
    const commands = steps.flatMap(({ command }) => command ?? [])
    const command = commands.find((one) => one.startsWith(`raft-p2p ${words}`))
    if (command === undefined) throw new Error(`no step says "${words}": ${commands.join('; ')}`)
    const line = command.slice('raft-p2p '.length).replace('<its directory>', this.directory(name))
    // Without a terminal, --yes stands for the answer that lets `rejoin` stop the node.
    return this.#succeed(name, words === 'rejoin' ? `${line} --yes` : line)
  }

  /** Saves the dashboard of this node as a PNG, while a client tries to write. */
  async photograph(name: string, file: string): Promise<void> {
    const { prefix = [] } = this.node(name).options
    const link = (await this.#succeed(name, 'dashboard')).trim()
    const program = [process.execPath, '--import', 'tsx', 'test/stage/picture.ts']
    const browser = new Running({
      command: [...prefix, ...program, link, resolve(file)],
      cwd: ROOT,
    })
    while (browser.exit === null) {
      await Promise.all([this.run(name, 'increment writes --timeout 1s'), sleep(POLL_MS)])
    }
    if (browser.exit.code !== 0) throw new Error(`no picture: ${browser.tail()}`)
  }

  write(): Promise<string> {
    return this.#succeed('n2', 'increment writes')
  }

  /** Waits until `check` gives something for the status of this node. */
  until<T>(
    name: string,
    what: string,
    check: (status: NodeStatus) => T | undefined | false | Promise<T | false>,
  ): Promise<T> {
    let last = ''
    const look = async (): Promise<T | undefined | false> => {
      last = (await this.run(name, 'status --json')).stdout
      const found = last.includes('"uptimeMs"') && (await check(JSON.parse(last)))
      if (found === undefined || found === false) await sleep(POLL_MS)
      return found
    }
    return eventually(() => `${what} on ${name}; last status: ${last}`, look, DEADLINE_MS)
  }

  finding(name: string, kind: string): Promise<Finding> {
    const find = (status: NodeStatus) => diagnose(status).findings.find((one) => one.kind === kind)
    return this.until(name, `finding ${kind}`, find)
  }

  /** All members report, none has a fault, and a write succeeds. */
  async healthy(): Promise<void> {
    await this.until('n2', 'a healthy cluster', (status) => {
      const { members, reports = [] } = status
      // The disk of a busy machine is slow without any staging.
      const faults = diagnose(status).findings.filter(({ kind }) => kind !== 'disk-slow')
      const led = reports.filter((one) => one.leaderId !== null && one.missingLinks.length === 0)
      return faults.length === 0 && led.length === members.length
    })
    await this.write()
  }

  /** `undo` runs in `close`, when the nodes have ended. */
  atEnd(undo: () => unknown): void {
    this.#undo.push(undo)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.kill()))
    for (const undo of this.#undo.splice(0)) await undo()
    await cleanUp()
  }

  #succeed(name: string, line: string): Promise<string> {
    let last = ''
    return eventually(
      () => `raft-p2p ${line} on ${name}: ${last}`,
      async () => {
        const { exit, stdout, stderr } = await this.run(name, line)
        last = stderr
        return exit?.code === 0 && stdout
      },
    )
  }
}
