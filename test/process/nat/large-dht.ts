/**
 * A NAT lab with a stand-in for the public DHT (large-dht.cjs). A preloaded script puts the
 * stand-in into HyperDHT's list of bootstrap nodes, and only then sets RAFT_P2P_DHT to public. So
 * no process learns an address of the real one, and the lab has no route out either.
 */
import { execFileSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import {
  type NodeProcess,
  ROOT,
  Running,
  type RuntimeName,
  runtimeCommand,
  TOPIC,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatKind,
  type NatLab,
} from '../../support/process/nat-lab.ts'
import { TESTED_BUILD } from './traffic.ts'

/** A retired range that belongs to no host. HyperDHT and the product take it for public. */
const NETWORK = '192.88.99'
/** The DHT's nodes share these many addresses, because the kernel's ARP table is small. */
const ADDRESSES = 20

export interface DhtState {
  readonly size: number
  /** One node in this many is dead. */
  readonly deadEach: number
  /** How many of the three bootstrap nodes are dead. */
  readonly deadBootstrap: number
  /** The share of the packets that is lost, in each direction. */
  readonly loss: number
  /** The round trips to the nearest and the farthest node. */
  readonly rttMs: readonly [number, number]
}

const USUAL: DhtState = { size: 1000, deadEach: 10, deadBootstrap: 0, loss: 0, rttMs: [20, 400] }

type Command = 'handshake' | 'punch' | 'findPeer' | 'lookup' | 'announce' | 'unannounce'

/** What has passed between one outside address and the DHT so far. */
export interface Traffic {
  /** Of both directions, with the IP and UDP headers. */
  readonly bytes: number
  readonly packets: number
  /** The requests that living nodes have received. */
  readonly requests: Readonly<Record<Command, number>>
  /** The same, when its first handshake arrived. */
  readonly firstHandshake?: Traffic['requests']
  /** Whether it has offered itself as a storage node. */
  readonly isStoring: boolean
}

export interface LargeDht {
  readonly lab: NatLab
  /** The bootstrap nodes, as `host:port`. */
  readonly bootstrap: readonly string[]
  /**
   * Starts a node in this DHT. In public mode `script` runs before it, and may call `load`. Only
   * private mode works on Bun and Deno.
   */
  start(host: NatHost, expect: number, script?: string, runtime?: RuntimeName): NodeProcess
  /** Runs a command with the topic in this DHT. */
  command(host: NatHost, words: readonly string[]): Running
  traffic(host: NatHost): Promise<Traffic>
  /** Sets the host's counts back to zero, and its delay to the usual one. */
  forget(host: NatHost): Promise<unknown>
  /** How many DHT nodes hold a record with the host's outside address. */
  holders(host: NatHost): Promise<number>
  /** Sets the round trip between this host and every DHT node. */
  delay(host: NatHost, rttMs: number): Promise<unknown>
  /** One holder of the host's record tells everybody from now on that it sees them at `address`. */
  misreport(host: NatHost, address: string): Promise<unknown>
}

/** `lab.close` and `cleanUp` end it. With `private`, processes are given it by `--bootstrap`. */
export async function createLargeDht(
  kinds: readonly NatKind[],
  state: Partial<DhtState> = {},
  mode: 'public' | 'private' = 'public',
): Promise<LargeDht> {
  const lab = await createNatLab(kinds, 1, NETWORK)
  const hosts = Array.from({ length: ADDRESSES }, (_, at) => `${NETWORK}.${10 + at}`)
  const [file = '', ...ip] = [...lab.internetPrefix, 'ip']
  const input = [...hosts.map((host) => `addr add ${host}/24 dev br0`), 'route'].join('\n')
  const routes = execFileSync(file, [...ip, '-batch', '-'], { input, encoding: 'utf8' }).trim()
  if (routes.includes('\n') || !routes.startsWith(`${NETWORK}.0/24 `))
    throw new Error(`the lab must have no route but that of its bridge, but has\n${routes}`)
  const settings = JSON.stringify({ ...USUAL, ...state, hosts })
  const command = [process.execPath, 'test/process/nat/large-dht.cjs', settings]
  const dht = new Running({ command: [...lab.internetPrefix, ...command], cwd: ROOT, stdin: true })
  const lines = createInterface(dht.child.stdout as Readable)[Symbol.asyncIterator]()
  const answer = async () => {
    const { done, value } = await lines.next()
    if (done) throw new Error(`the large DHT has ended\n${dht.tail()}`)
    return JSON.parse(value)
  }
  const ask = (name: string, host: NatHost, ...more: unknown[]) => {
    dht.write(`${JSON.stringify([name, host.outside(), ...more])}\n`)
    return answer()
  }
  const named: string[] = await answer()
  const cli = TESTED_BUILD.cli ? [process.execPath, TESTED_BUILD.cli] : runtimeCommand('node')
  const bootstrap = named.map((text) => text.replace(/.*@/, ''))
  const flags = mode === 'public' ? ['--dht', mode] : ['--bootstrap', bootstrap.join()]
  const envWith = (script?: string) => (mode === 'public' ? publicEnv(named, script) : {})
  return {
    lab,
    bootstrap,
    start(host, expect, script, runtime = 'node') {
      // The script that replaces the public bootstrap nodes is preloaded by an option of Node.
      if (mode === 'public' && runtime !== 'node')
        throw new Error(`public mode requires Node, but the runtime is ${runtime}`)
      const args = [...flags, '--no-lan', '--allow-phrase', '--expect', `${expect}`]
      return host.start({ ...TESTED_BUILD, runtime, args, env: envWith(script) })
    },
    command: (host, words) =>
      host.run(
        [...cli, ...words, '--topic', TOPIC, ...(mode === 'public' ? [] : flags)],
        envWith(),
      ),
    traffic: (host) => ask('traffic', host),
    forget: (host) => ask('forget', host),
    holders: (host) => ask('holders', host),
    delay: (host, rttMs) => ask('delay', host, rttMs),
    misreport: (host, address) => ask('misreport', host, address),
  }
}

function publicEnv(bootstrap: readonly string[], more = ''): NodeJS.ProcessEnv {
  const script = `import { createRequire } from 'node:module'
    const load = createRequire(process.argv[1])
    load('hyperdht').BOOTSTRAP.splice(0, Infinity, ...${JSON.stringify(bootstrap)})
    process.env.RAFT_P2P_DHT = 'public'
    ${more}`
  return { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(script)}` }
}
