/** Machines that each have a node and a `raft-p2p run` of the same volume. */

import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { accessSync, constants, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { buildSync } from 'esbuild'
import * as assert from 'uvu/assert'
import { diagnose } from '../../../diagnosis/diagnosis.ts'
import type { Step } from '../../../protocol/kv/transaction.ts'
import { volumeGrantsOf } from '../../../protocol/volumes.ts'
import { freePort } from '../../support/free-port.ts'
import {
  agreed,
  eventually,
  NODE,
  NodeProcess,
  ROOT,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import type { NatMachine } from '../../support/process/nat-lab.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'

/** Where no volume can be mounted, this prints the reason to skip. */
export function mayMount(): boolean {
  try {
    accessSync('/dev/fuse', constants.W_OK)
    const asUser = process.getuid?.() === 0 ? [] : ['--map-root-user']
    if (
      spawnSync('unshare', [...asUser, '--mount', '--pid', '--fork', '--mount-proc', 'true'])
        .status === 0
    )
      return true
  } catch {
    // The reason follows.
  }
  console.log('SKIP volumes need /dev/fuse and mount namespaces')
  return false
}

export class Machine {
  node: NodeProcess
  readonly folder = join(temporaryDirectory(), 'data')
  readonly port: number
  /** All machines listen on one port, so each needs an address of its own. */
  host = '127.0.0.1'
  readonly target: number
  program = join(ROOT, 'test/process/volumes/program.ts')
  run!: Running
  /** Set for a machine in another network namespace. `port` there is `door` here. */
  home?: { readonly machine: NatMachine; readonly door: number }

  constructor(node: NodeProcess, [port, target]: readonly [number, number]) {
    this.node = node
    this.port = port
    this.target = target
  }

  bundle(outfile: string): void {
    const entryPoints = [this.program]
    buildSync({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm' })
  }

  /** `flags` replace the node's data directory as the way to the cluster. */
  start(flags = ['--data', `${this.node.options.data}`], prefix: string[] = []): Running {
    const outfile = join(this.folder, '../program.mjs')
    this.bundle(outfile)
    const own = ['--volume', this.folder, '--port', `${this.host}:${this.port}:${this.target}`]
    const program = [process.execPath, outfile, this.folder, `${this.target}`]
    const { cli } = this.node.options
    const command = [
      ...prefix,
      ...(cli === undefined ? runtimeCommand('node') : [...NODE, cli]),
      'run',
      'notes',
      ...own,
      ...flags,
      '--',
      ...program,
    ]
    this.run = this.home?.machine.run(command) ?? new Running({ command })
    return this.run
  }

  /** Starts `run` with further flags, and waits until it is the primary or a replica. */
  async join(flags: string[] = [], prefix: string[] = []): Promise<void> {
    this.start(['--data', `${this.node.options.data}`, ...flags], prefix)
    await this.says('this machine is')
  }

  get role(): string | undefined {
    if (this.run.exit !== null) return undefined
    return [...this.run.stderr.matchAll(/this machine is (the primary|a replica|no longer)/g)].at(
      -1,
    )?.[1]
  }

  says(text: string): Promise<unknown> {
    return eventually(
      () => `"${text}" in ${this.run.tail()}`,
      () => this.run.stderr.includes(text),
      40_000,
    )
  }

  /** Runs a Python script in the volume, and returns what it prints. */
  python(script: string, after = ''): Promise<string> {
    const file = join(temporaryDirectory(), 'script.py')
    writeFileSync(file, script)
    return this.sh(`python3 ${file} ${after}`)
  }

  async ask(path: string, timeoutMs = 40_000) {
    const signal = AbortSignal.timeout(timeoutMs)
    const options = {
      host: this.host,
      port: this.home?.door ?? this.port,
      path,
      agent: false,
      signal,
    }
    const body = await new Promise<string>((resolve, reject) =>
      get(options, (answer) => text(answer).then(resolve, reject)).on('error', reject),
    )
    return JSON.parse(body)
  }

  sh(line: string, timeoutMs?: number): Promise<string> {
    return this.ask(`/sh?line=${encodeURIComponent(line)}`, timeoutMs)
  }
}

/** Starts the nodes. With one node, all machines use it. */
export async function machinesOf(
  count: number,
  nodes = count,
  args: string[] = [],
  runtime: RuntimeName = 'node',
  cli?: string,
): Promise<Machine[]> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const all: NodeProcess[] = []
  while (all.length < nodes) {
    const listen = `127.0.0.1:${await freePort()}`
    const own = ['--no-lan', '--expect', `${nodes}`, '--restore-points', 'off', ...args]
    const options = { data: temporaryDirectory(), listen, env, args: own, runtime }
    all.push(new NodeProcess(cli === undefined ? options : { ...options, cli }))
  }
  // `agreed` speaks only plain HTTP.
  if (args.includes('--tls-cert'))
    await Promise.all(all.map(({ running }) => running.waitForEvent('leader.changed')))
  else await agreed(all)
  const port = await freePort()
  const machines: Machine[] = []
  for (let at = 0; at < count; at++) {
    const machine = new Machine(all[at % nodes] as NodeProcess, [port, await freePort()])
    machines.push(Object.assign(machine, { host: `127.0.0.${at + 1}` }))
  }
  return machines
}

export async function machineAt(machine: NatMachine, node: NodeProcess): Promise<Machine> {
  const door = Number(new URL(await machine.door(8080)).port)
  return Object.assign(new Machine(node, [8080, 3000]), { home: { machine, door } })
}

/** Waits until one of the running machines is the primary, and all others are replicas. */
export function primaryOf(machines: readonly Machine[]): Promise<Machine> {
  const running = () => machines.filter(({ run }) => run.exit === null)
  return eventually(
    () => `a primary\n${machines.map(({ run }) => run.tail()).join('\n')}`,
    () => {
      const [primary, ...others] = running().filter(({ role }) => role !== 'a replica')
      return primary?.role === 'the primary' && others.length === 0 && primary
    },
    60_000,
  )
}

/**
 * Writes through a replica's port, and ends the primary, by default with SIGKILL. Every other
 * machine must then serve that write. Returns the former primary.
 */
export async function failOver(
  machines: readonly Machine[],
  end = (primary: Machine): unknown => primary.run.kill(),
): Promise<Machine> {
  const primary = await primaryOf(machines)
  const others = machines.filter((one) => one !== primary && one.run.exit === null)
  const value = randomUUID()
  assert.is(await others[0]?.sh(`echo ${value} | tee answered`), `${value}\n`)
  await end(primary)
  await primaryOf(others)
  for (const one of others) assert.is(await one.sh('cat answered'), `${value}\n`)
  return primary
}

export const at = ({ node }: Machine, line: string) =>
  raft([...line.split(' '), '--data', `${node.options.data}`])

export async function ok(machine: Machine, line: string): Promise<string> {
  const { code, stdout, stderr } = await at(machine, line)
  assert.is(code, 0, `${line}: ${stdout}${stderr}`)
  return stdout
}

/** Adds a user with just the grants that `run` needs, and returns its token. */
export async function tokenForRun(machine: Machine): Promise<string> {
  const added = await ok(machine, `user add notes --json ${volumeGrantsOf('notes')}`)
  return JSON.parse(added).token
}

export async function refused(
  machine: Machine,
  line: string,
  text: string | RegExp,
): Promise<void> {
  const { code, stderr } = await at(machine, line)
  assert.is.not(code, 0, line)
  assert.match(stderr, text)
}

export function hasFindings({ node }: Machine, wanted: string): Promise<unknown> {
  let kinds = ''
  return eventually(
    () => `the findings "${wanted}"; seen: "${kinds}"`,
    async () => {
      const all = diagnose(await node.status()).findings.map(({ kind }) => kind)
      kinds = all.filter((kind) => kind.startsWith('volume')).join()
      return kinds === wanted
    },
    60_000,
  )
}

/** Changes a volume's keys past the node's guard, as a node of 0.7.0 would allow. */
export function behindPrimary({ node }: Machine, steps: readonly Step[]): Promise<unknown> {
  const always = ['volumes/notes/primary', 'createRevision', '<', 2 ** 50] as const
  return asAdmin(node, (admin) => admin.txn({ if: [always], do: steps }))
}

/** Starts machines that share one node. The first becomes the primary. */
export async function started(count: 1, flags?: string[]): Promise<[Machine]>
export async function started(count: 2, flags?: string[]): Promise<[Machine, Machine]>
export async function started(count: number, flags: string[] = []): Promise<Machine[]> {
  const machines = await machinesOf(count, 1)
  for (const one of machines) await one.join(flags)
  return machines
}
