/**
 * Nodes that run functions on workerd, on this machine or in a lab, driven by the command line as a
 * user would.
 */

import { once } from 'node:events'
import { readFileSync, readlinkSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { hostsOf } from '../../../../functions/host/presence.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { freePort } from '../../../support/free-port.ts'
import {
  type Answer,
  eventually,
  http,
  type NodeOptions,
  NodeProcess,
  ROOT,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import type { NatMachine } from '../../../support/process/nat-lab.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { childrenOf } from '../function-node.ts'

export const STATEFUL_APP = join(ROOT, 'test/fixtures/stateful-app')

export class AppNode {
  readonly node: NodeProcess
  /** The URL of the shared port. It stays the same after a restart. */
  readonly url: string

  constructor(node: NodeProcess, url: string) {
    this.node = node
    this.url = url
  }

  /** Runs a command beside the node. With TEST_RELEASE it is of the node's release. */
  async attempt(args: readonly string[], input: string | Uint8Array = '') {
    const { prefix = [], data, env = {}, cli } = this.node.options
    const isOld = cli !== undefined && process.env.TEST_RELEASE
    const command = [
      ...prefix,
      ...(isOld ? [process.execPath, cli] : runtimeCommand('node')),
      ...args,
      '--data',
      `${data}`,
    ]
    const running = new Running({ command, env, stdin: true })
    running.child.stdin?.on('error', () => {}).end(input)
    return { ...(await running.ended(120_000)), stdout: running.stdout, stderr: running.stderr }
  }

  /** Runs a command that must succeed, and returns its output. */
  async raft(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(args)
    assert.is(code, 0, `${args.join(' ')}: ${stderr}\n${this.log.slice(-3000)}`)
    return stdout
  }

  async deployStateful(): Promise<void> {
    await this.raft('deploy', STATEFUL_APP)
    await this.raft('d1', 'migrate', STATEFUL_APP)
  }

  async setSecret(key: string, value: string, name = 'stateful'): Promise<void> {
    const { code, stderr } = await this.attempt(['functions', 'secret', name, key], value)
    assert.is(code, 0, stderr)
  }

  /** Kills the node, its host and its instances, as a power cut does. */
  async killAll(): Promise<void> {
    signalAll(this.pids, 'SIGKILL')
    await this.node.kill()
  }

  /** Starts the stopped node with these changes. */
  with(changes: NodeOptions): AppNode {
    return new AppNode(new NodeProcess({ ...this.node.options, ...changes }), this.url)
  }

  send(path: string, name = 'stateful', init: RequestInit = {}): Promise<Answer> {
    return http(this.url, `/fn/${name}/${path}`, init)
  }

  /** Asks at the function's host name, because assets are at the root of an address. */
  async asset(
    name: string,
    path: string,
  ): Promise<{ status: number; type?: string; body: Buffer }> {
    const asked = get(`${this.url}/${path}`, { headers: { host: `${name}.localhost` } })
    const [answer] = await once(asked, 'response')
    return {
      status: answer.statusCode,
      type: answer.headers['content-type'],
      body: await buffer(answer),
    }
  }

  /** Returns the JSON of an answer that must succeed. */
  async ask(path: string, name?: string) {
    const { status, text } = await this.send(path, name)
    assert.is(status, 200, `${path}: ${status} ${text}\n${this.log.slice(-3000)}`)
    return JSON.parse(text)
  }

  /** Repeats a request until it succeeds with an answer that is wanted. */
  async until(path: string, isWanted = (_: ReturnType<typeof JSON.parse>) => true, name?: string) {
    let last = ''
    const check = async () => {
      const { status, text } = await this.send(path, name)
      last = text
      return (status === 200 && isWanted(JSON.parse(text))) || sleep(50, false)
    }
    await eventually(() => `${path}: ${last}\n${this.log.slice(-3000)}`, check, 90_000)
    return JSON.parse(last)
  }

  get log(): string {
    return this.node.running.events
      .flatMap(({ event, text }) => (event === 'functions' ? `${text}` : []))
      .join('\n')
  }

  /** These need Linux. */
  get hostPid(): number {
    return childrenOf(this.node.pid)[0] as number
  }

  get instancePids(): number[] {
    return childrenOf(this.node.pid).flatMap(childrenOf)
  }

  /** The working folder of the newest instance. */
  get folder(): string {
    return readlinkSync(`/proc/${this.instancePids.at(-1)}/cwd`)
  }

  get pids(): number[] {
    return [this.node.pid, ...childrenOf(this.node.pid), ...this.instancePids]
  }
}

/** Starts a node for each element, and waits for their hosts. */
export async function startApps(
  all: readonly (NodeOptions & { readonly machine?: NatMachine })[],
): Promise<AppNode[]> {
  const root = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const apps: AppNode[] = []
  for (const { machine, args = [], ...given } of all) {
    const port = machine === undefined ? await freePort() : 7790
    const own = ['--expect', `${all.length}`, '--no-lan', '--functions', `127.0.0.1:${port}`]
    const options = { data: temporaryDirectory(), ...given, args: [...own, ...args] }
    const node =
      machine?.start(options) ?? new NodeProcess({ ...options, env: { ...root, ...given.env } })
    apps.push(new AppNode(node, (await machine?.door(port)) ?? `http://127.0.0.1:${port}`))
  }
  for (const { node } of apps) await node.running.waitForEvent('functions', undefined, 90_000)
  await asAdmin((apps[0] as AppNode).node, (admin) => {
    const count = () =>
      accessOf(admin)
        .then(hostsOf)
        .then(
          ({ length }) => length,
          () => 0,
        )
    return eventually('all hosts', async () => (await count()) === all.length, 90_000)
  })
  return apps
}

export function projectOf(
  name: string,
  code: string,
  config: object = {},
  files: ProjectFiles = {},
): string {
  const wrangler = { name, main: 'index.js', compatibility_date: '2026-12-01', ...config }
  return writeFiles(temporaryDirectory(), { 'wrangler.json': wrangler, 'index.js': code, ...files })
}

/** Returns the node whose instance runs this object. */
export async function ownerOf(apps: readonly AppNode[], object: string): Promise<AppNode> {
  return eventually('the owner of an object', async () => {
    const ids = await Promise.all(apps.map((app) => app.until('instance')))
    return apps[ids.indexOf(await apps[0]?.until(`object-owner/${object}`))]
  })
}

export function isRunning(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

export function signalAll(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch {
      // It has ended with its parent.
    }
  }
}
