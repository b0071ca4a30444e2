/**
 * The five machines of the soak, each with a network namespace and a disk. Nodes talk over the
 * lab's bridge. This process has a cable of its own to each machine, so clients still reach both
 * sides of a partition. It must run in its own network namespace.
 */
import { execFileSync } from 'node:child_process'
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect } from '../../../client/node.ts'
import { eventually, NodeProcess, temporaryDirectory } from '../../support/process/harness.ts'
import { createLab, type Lab } from '../../support/process/netns.ts'
import { Disk } from './soak-disk.ts'

const MACHINES = 5
const CLIENT_ADDRESS = '10.79.0.1'
const FLAGS = [
  ...['--expect', `${MACHINES}`, '--dht', 'off', '--no-lan', '--no-local'],
  ...['--replace-after', '10s', '--scrub-interval', '15s', '--snapshot-entries', '500'],
]
/** The longest wait for the cluster to recover from a fault. */
export const RECOVERY_MS = 120_000

export interface Machine {
  readonly name: string
  /** Its number in the lab, which its replacement takes over. */
  readonly host: number
  readonly disk: Disk
  readonly node: NodeProcess
}

/**
 * Connects with the node's own token, because deriving the keys from the topic costs 0.4 s each
 * time.
 */
export async function administer<T>(
  { node }: Machine,
  work: (admin: Client) => Promise<T>,
): Promise<T> {
  const url = await node.url()
  const { adminToken } = JSON.parse(
    readFileSync(join(node.options.data as string, 'endpoint.json'), 'utf8'),
  )
  const admin = await connect(url, { token: adminToken, followLeader: false })
  return work(admin).finally(() => admin.close())
}

export class SoakCluster {
  readonly machines: Machine[]
  readonly endpoints: readonly string[]
  readonly #lab: Lab
  readonly #diskBytes: number
  readonly #logFile: string
  #count = 0

  /** All nodes log to `logFile`. */
  static async start(diskBytes: number, logFile: string): Promise<SoakCluster> {
    return new SoakCluster(await createLab(MACHINES), diskBytes, logFile)
  }

  private constructor(lab: Lab, diskBytes: number, logFile: string) {
    this.#lab = lab
    this.#diskBytes = diskBytes
    this.#logFile = logFile
    this.endpoints = lab.hosts.map(({ address }) => `http://${address}:7780`)
    for (const [host, { address }] of lab.hosts.entries()) {
      const input = [
        `link add c${host} type veth peer name clients netns ${this.#namespaceOf(host)}`,
        `addr add ${CLIENT_ADDRESS}/32 dev c${host}`,
        `link set c${host} up`,
        `route add ${address}/32 dev c${host}`,
      ].join('\n')
      execFileSync('ip', ['-batch', '-'], { input })
      lab.exec(host, ['ip', 'link', 'set', 'clients', 'up'])
      lab.exec(host, ['ip', 'route', 'add', `${CLIENT_ADDRESS}/32`, 'dev', 'clients'])
    }
    this.machines = lab.hosts.map((_, host) => this.#newMachine(host))
  }

  restart(machine: Machine): void {
    machine.node.restart()
    this.#keepLog(machine)
  }

  /** Destroys the machine and its disk. */
  async destroy({ node, disk }: Machine): Promise<void> {
    await node.kill()
    disk.destroy()
  }

  /** Starts a new machine with an empty disk, at the address of a destroyed one. */
  replace({ host }: Machine): Machine {
    this.machines[host] = this.#newMachine(host)
    return this.machines[host]
  }

  /** Drops all packets between the two groups, and returns the function that ends that. */
  separate(left: readonly Machine[], right: readonly Machine[]): () => void {
    const addresses = right.map(({ host }) => this.#lab.hosts[host]?.address).join()
    const rules = `table ip cut {
      chain in { type filter hook input priority 0; ip saddr { ${addresses} } drop; }
      chain out { type filter hook postrouting priority 0; ip daddr { ${addresses} } drop; }
    }`
    for (const { host } of left) this.#lab.exec(host, ['nft', rules])
    return () => {
      for (const { host } of left) this.#lab.exec(host, ['nft', 'delete table ip cut'])
    }
  }

  /**
   * Waits until the five machines are the voters, all are linked, and no copy is missing. Returns
   * the leader.
   */
  healthy(): Promise<Machine> {
    let seen = ''
    const names = `${this.machines.map(({ name }) => name).sort()}`
    const isHealthy = async (machine: Machine): Promise<string | false> => {
      const { members, objects } = await administer(machine, (admin) => admin.status())
      seen = `${machine.name}: ${JSON.stringify({ members, objects })}`
      const voters = members.filter(({ role }) => role === 'voter')
      return (
        `${voters.map((one) => one.name).sort()}` === names &&
        voters.every(({ link }) => link !== 'down') &&
        !objects?.missingCopies &&
        !objects?.disks.some(({ isFull }) => isFull) &&
        (members.find(({ isLeader }) => isLeader)?.name ?? false)
      )
    }
    const findLeader = async (): Promise<Machine | undefined | false> => {
      const leaders = new Set<string>()
      for (const machine of this.machines) {
        const { running } = machine.node
        if (running.exit !== null) throw new Error(`${machine.name} has ended\n${running.tail()}`)
        const leader = await isHealthy(machine).catch((error): false => {
          seen = `${machine.name}: ${error}`
          return false
        })
        if (leader === false) return new Promise((resolve) => setTimeout(resolve, 500, false))
        leaders.add(leader)
      }
      return leaders.size === 1 && this.machines.find(({ name }) => leaders.has(name))
    }
    return eventually(() => `a healthy cluster; ${seen}`, findLeader, RECOVERY_MS)
  }

  #newMachine(host: number): Machine {
    const name = `n${++this.#count}`
    const disk = new Disk(this.#diskBytes)
    const addresses = this.#lab.hosts.map(({ address }) => address)
    const peers = addresses.filter((_, other) => other !== host).map((one) => `ws://${one}:7700`)
    const node = new NodeProcess({
      // `ip netns exec` would copy the mounts, and so keep the other machines' disks mounted
      // through their power cuts.
      prefix: ['nsenter', `--net=/run/netns/${this.#namespaceOf(host)}`],
      data: join(disk.path, 'data'),
      listen: `${addresses[host]}:7700`,
      env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
      args: [...FLAGS, '--name', name, '--peer', `${peers}`, '--s3', `${addresses[host]}:7780`],
    })
    const machine = { name, host, disk, node }
    this.#keepLog(machine)
    return machine
  }

  #keepLog({ name, node }: Machine): void {
    node.running.child.stderr?.on('data', (text: string) =>
      appendFileSync(this.#logFile, text.replace(/^(?=.)/gm, `${name} `)),
    )
  }

  #namespaceOf(host: number): string {
    return this.#lab.hosts[host]?.prefix.at(-1) as string
  }
}
