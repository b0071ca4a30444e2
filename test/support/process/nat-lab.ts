/**
 * Homes behind routers on one machine, made of network namespaces and nftables. The "internet" is a
 * bridge, 10.78.0.0/24, with a private DHT on it and no route out. Every home is 192.168.1.0/24, so
 * all first machines have the same private address. Needs root, iproute2 and nftables; ask
 * `natLabAllowed` first.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import {
  eventually,
  type NodeOptions,
  NodeProcess,
  ROOT,
  Running,
  temporaryDirectory,
} from './harness.ts'
import { namespacesAllowed } from './netns.ts'

/**
 * `keep`: the router keeps source ports. `random`: a random port for each destination. `open`: no
 * router, like a rented server.
 */
export type NatKind = 'keep' | 'random' | 'open'

/** Where nodes listen unless they are told otherwise. */
export const LAB_PORT = 7700

export interface NatMachine {
  /** Of its own interface, `eth0`. */
  readonly address: string
  /** Put before a command, to run it on this machine. */
  readonly prefix: readonly string[]
  /**
   * A home folder and a data root of its own: nothing may be found through files that two machines
   * share.
   */
  readonly env: NodeJS.ProcessEnv
  /**
   * Runs `join` with the topic and `--bootstrap`, unless `--dht` rules that out. Its `url()` works
   * from the test's own namespace, even while the line is cut.
   */
  start(options?: NodeOptions): NodeProcess
  /**
   * Returns an http:// URL in the test's own namespace that leads to this port on the machine's
   * loopback.
   */
  door(port: number): Promise<string>
  /** Any program, with this machine's `env`. Its stdin stays open. */
  run(command: readonly string[], env?: NodeJS.ProcessEnv): Running
}

export interface NatHost extends NatMachine {
  readonly kind: NatKind
  /**
   * Runs a command on its line's outer end, whose interface is `wan`; on the machine itself, with
   * `eth0`, if it is open.
   */
  readonly routerPrefix: readonly string[]
  /** The address that the internet sees now. */
  outside(): string
  cut(): void
  heal(): void
  /** The router gets its other outside address and forgets its mappings. */
  move(): void
  /** The router passes this TCP port on to the machine. */
  forward(port: number): void
  /** Another machine behind the same router. */
  addNeighbour(): NatMachine
}

export interface NatLab {
  readonly hosts: readonly NatHost[]
  /** The value for `--bootstrap`. */
  readonly bootstrap: string
  /**
   * Runs a command in the internet's namespace, where the line of host N is the interface `vN`,
   * from 0.
   */
  readonly internetPrefix: readonly string[]
  /** Kills what was started in the lab, and removes it. Idempotent. */
  close(): Promise<void>
}

const DHT_PORT = 49737
const DHT_SCRIPT = `
  const HyperDHT = require('hyperdht')
  process.stdin.resume().on('end', process.exit)
  const started = []
  ;(async () => {
    for (const host of process.argv.slice(1)) {
      await HyperDHT.bootstrapper(${DHT_PORT}, host, { host, bootstrap: [...started] }).fullyBootstrapped()
      started.push(host + ':${DHT_PORT}')
    }
    console.log(started.slice(0, 3).join())
  })()`

/**
 * A socket stays in the namespace in which it was made: this accepts in the test's, and connects in
 * its own.
 */
const DOOR_SCRIPT = `
  process.on('disconnect', process.exit).on('message', (port, server) => {
    server.on('connection', (outer) => {
      const inner = require('node:net').connect({ host: '127.0.0.1', port, noDelay: true })
      outer.setNoDelay(true).on('error', () => inner.destroy()).pipe(inner)
      inner.on('error', () => outer.destroy()).pipe(outer)
    })
    process.send('open')
  })`

/** Debian keeps `nft` in a folder that is not always on the path. */
const TOOLS = { env: { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` } }

let labs = 0

/** Prints the reason to skip when it is false. */
export function natLabAllowed(): boolean {
  const reason = (): string | null => {
    if (!namespacesAllowed()) return 'network namespaces: not permitted here'
    const rules = 'add table ip t; add chain ip t c { type nat hook postrouting priority 100; }'
    const tried = spawnSync('unshare', ['-n', 'nft', `${rules}; add rule ip t c masquerade`], TOOLS)
    return tried.status === 0 ? null : 'nftables with NAT is not available here'
  }
  const found = reason()
  if (found !== null) console.log(`SKIP ${found}`)
  return found === null
}

/**
 * At most 49 hosts and 9 DHT nodes. Hole punching needs three DHT nodes to tell the kind of a
 * router. `network` is the first three bytes of the internet's addresses.
 */
export async function createNatLab(
  kinds: readonly NatKind[],
  dhtNodes = 5,
  network = '10.78.0',
): Promise<NatLab> {
  const site = new Site(network)
  try {
    const internet = site.namespace('net')
    const dhtHosts = Array.from({ length: dhtNodes }, (_, i) => `${network}.${i + 1}`)
    // A bridge otherwise takes the address of its lowest port, which changes when a line is added.
    ip(internet, 'link add br0 address 02:00:00:00:00:01 type bridge', 'link set br0 up')
    ip(internet, ...dhtHosts.map((host) => `addr add ${host}/24 dev br0`))
    const command = [...inside(internet), process.execPath, '-e', DHT_SCRIPT, ...dhtHosts]
    const dht = new Running({ command, cwd: ROOT, stdin: true })
    site.processes.push(() => dht)
    const hosts = kinds.map((kind, index) => addHost(site, internet, kind, index))
    site.bootstrap = await eventually(
      () => `the lab's DHT\n${dht.tail()}`,
      () => dht.stdout.endsWith('\n') && dht.stdout.trim(),
    )
    const { bootstrap } = site
    return { hosts, bootstrap, internetPrefix: inside(internet), close: () => site.close() }
  } catch (error) {
    await site.close()
    throw error
  }
}

/** All that one lab has made, so that it can be removed, also when a test fails. */
class Site {
  readonly processes: (() => Running | ChildProcess)[] = []
  readonly network: string
  bootstrap = ''
  readonly #name = `rp${process.pid}-nat${labs++}`
  readonly #namespaces: string[] = []
  readonly #remove = (): void => {
    for (const one of this.processes.splice(0).map((current) => current())) {
      // `signal` notes a node's function host, so that `cleanUp` waits for it.
      if (one instanceof Running) one.signal('SIGKILL')
      else one.kill('SIGKILL')
    }
    for (const name of this.#namespaces.splice(0)) spawnSync('ip', ['netns', 'del', name])
  }

  constructor(network: string) {
    this.network = network
    process.once('exit', this.#remove)
  }

  namespace(suffix: string): string {
    const name = `${this.#name}-${suffix}`
    execFileSync('ip', ['netns', 'add', name])
    this.#namespaces.push(name)
    ip(name, 'link set lo up')
    return name
  }

  async close(): Promise<void> {
    process.removeListener('exit', this.#remove)
    const children = this.processes
      .map((current) => current())
      .map((one) => (one instanceof Running ? one.child : one))
    const living = children.filter((child) => child.exitCode === null && child.signalCode === null)
    this.#remove()
    await Promise.all(living.map((child) => once(child, 'exit')))
  }
}

function addHost(site: Site, internet: string, kind: NatKind, index: number): NatHost {
  const edge = site.namespace(`r${index}`)
  const line = `v${index}`
  const device = kind === 'open' ? 'eth0' : 'wan'
  let last = 101 + index
  const outside = (): string => `${site.network}.${last}`
  plug({ namespace: internet, bridge: 'br0', port: line }, edge, device, outside())
  let machines = 0
  const addMachine = (): NatMachine => {
    const number = 2 + machines++
    const name = site.namespace(`h${index}-${number}`)
    const address = `192.168.1.${number}`
    plug({ namespace: edge, bridge: 'lan', port: `p${number}` }, name, 'eth0', address)
    ip(name, 'route add default via 192.168.1.1')
    return machineIn(site, name, address)
  }
  if (kind !== 'open') makeRouter(edge, kind)
  return {
    ...(kind === 'open' ? machineIn(site, edge, outside()) : addMachine()),
    kind,
    routerPrefix: inside(edge),
    outside,
    cut: () => ip(internet, `link set ${line} down`),
    heal: () => ip(internet, `link set ${line} up`),
    move() {
      const before = outside()
      last += last > 150 ? -50 : 50
      // Masquerading forgets the mappings of an address that is removed.
      ip(edge, `addr del ${before}/24 dev ${device}`, `addr add ${outside()}/24 dev ${device}`)
    },
    forward(port) {
      nft(edge, `add rule ip home forwarded iifname "wan" tcp dport ${port} dnat to 192.168.1.2`)
    },
    addNeighbour: addMachine,
  }
}

/** It drops whatever nobody inside asked for. */
function makeRouter(name: string, kind: 'keep' | 'random'): void {
  ip(name, 'link add lan type bridge', 'addr add 192.168.1.1/24 dev lan', 'link set lan up')
  execFileSync('ip', ['netns', 'exec', name, 'sh', '-c', 'echo 1 >/proc/sys/net/ipv4/ip_forward'])
  const ports = kind === 'random' ? 'fully-random' : ''
  nft(
    name,
    `table ip home {
      chain forwarded { type nat hook prerouting priority dstnat; }
      chain leaving { type nat hook postrouting priority srcnat; oifname "wan" masquerade ${ports}; }
      chain passing {
        type filter hook forward priority filter; policy drop
        iifname "lan" accept; ct state established,related accept; ct status dnat accept
      }
      chain arriving { type filter hook input priority filter; iifname "wan" drop; }
    }`,
  )
}

interface Socket {
  readonly namespace: string
  readonly bridge: string
  readonly port: string
}

function plug({ namespace, bridge, port }: Socket, name: string, device: string, address: string) {
  const cable = `link add ${port} type veth peer name ${device} netns ${name}`
  ip(namespace, cable, `link set ${port} master ${bridge} up`)
  ip(name, `addr add ${address}/24 dev ${device}`, `link set ${device} up`)
}

function machineIn(site: Site, name: string, address: string): NatMachine {
  const prefix = inside(name)
  const home = temporaryDirectory()
  const folders = ['HOME', 'XDG_CONFIG_HOME', 'XDG_CACHE_HOME', 'XDG_DATA_HOME', 'XDG_STATE_HOME']
  const env = {
    ...Object.fromEntries(folders.map((variable) => [variable, home])),
    RAFT_P2P_DATA_ROOT: temporaryDirectory(),
    DENO_NO_UPDATE_CHECK: '1',
  }
  const doors = new Map<number, Promise<string>>()
  const door = (port: number): Promise<string> => {
    const url = doors.get(port) ?? openDoor(site, prefix, port)
    doors.set(port, url)
    return url
  }
  class LabNode extends NodeProcess {
    override async url(): Promise<string> {
      return door(Number(new URL(await super.url()).port))
    }
  }
  return {
    address,
    prefix,
    env,
    door,
    start(options = {}) {
      const hasOtherDht = /--dht (off|public)/.test(options.args?.join(' ') ?? '')
      const args = [
        ...(hasOtherDht ? [] : ['--bootstrap', site.bootstrap]),
        ...(options.args ?? []),
      ]
      const place = { prefix, listen: `0.0.0.0:${LAB_PORT}` }
      const node = new LabNode({ ...place, ...options, args, env: { ...env, ...options.env } })
      site.processes.push(() => node.running)
      return node
    },
    run(command, more = {}) {
      const options = { command: [...prefix, ...command], env: { ...env, ...more }, stdin: true }
      const running = new Running(options)
      site.processes.push(() => running)
      return running
    },
  }
}

/** An http:// URL in the test's namespace that leads to a port on the machine's loopback. */
async function openDoor(site: Site, prefix: readonly string[], port: number): Promise<string> {
  const [file = '', ...args] = [...prefix, process.execPath, '-e', DOOR_SCRIPT]
  const child = spawn(file, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  site.processes.push(() => child)
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  child.send(port, server)
  await once(child, 'message')
  server.close()
  return url
}

function inside(namespace: string): string[] {
  return ['ip', 'netns', 'exec', namespace]
}

function ip(namespace: string, ...lines: string[]): void {
  execFileSync('ip', ['-n', namespace, '-batch', '-'], { input: lines.join('\n') })
}

function nft(namespace: string, input: string): void {
  execFileSync('ip', ['netns', 'exec', namespace, 'nft', '-f', '-'], { ...TOOLS, input })
}
