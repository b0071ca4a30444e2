/** The two sides of the benchmark, each in a town of its own: raft-p2p, and etcd with Garage. */
import { setTimeout as sleep } from 'node:timers/promises'
import { S3_PORT } from '../../options/config.ts'
import {
  type Bucket,
  bucketAt,
  buildTown,
  type Home,
  type Town,
} from '../../test/process/homes/three-homes.ts'
import { eventually, http, temporaryDirectory } from '../../test/support/process/harness.ts'
import type { NatHost } from '../../test/support/process/nat-lab.ts'
import { startGarage } from '../objects/garage.ts'

const ETCD_PORT = 2379

/** What a program calls in one home, over HTTP. */
export interface Calls {
  put(): Promise<unknown>
  get(): Promise<unknown>
  readonly s3: Bucket
}

export interface Side {
  readonly town: Town
  /** The calls in the first home, which leads. */
  readonly leader: Calls
  readonly follower: Calls
}

async function succeed(url: string, path: string, init: RequestInit = {}): Promise<string> {
  const { status, text } = await http(url, path, init)
  if (status !== 200) throw new Error(`${path}: ${status} ${text}`)
  return text
}

export function ownSide(town: Town, [first, second]: readonly [Home, Home, Home]): Side {
  const callsAt = ({ node, s3 }: Home): Calls => ({
    put: async () => succeed(await node.url(), '/v1/kv/k', { method: 'PUT', body: 'v' }),
    get: async () => succeed(await node.url(), '/v1/kv/k'),
    s3,
  })
  return { town, leader: callsAt(first), follower: callsAt(second) }
}

async function askEtcd(host: NatHost, path: string, body: object = {}) {
  const init = { method: 'POST', body: JSON.stringify(body) }
  return JSON.parse(await succeed(await host.door(ETCD_PORT), `/v3/${path}`, init))
}

async function startEtcd(hosts: readonly NatHost[]): Promise<void> {
  const peerOf = ({ address }: NatHost): string => `http://${address}:2380`
  const url = `http://127.0.0.1:${ETCD_PORT}`
  for (const host of hosts) {
    const flags = {
      name: host.address,
      'data-dir': temporaryDirectory(),
      'log-level': 'error',
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': peerOf(host),
      'initial-advertise-peer-urls': peerOf(host),
      'initial-cluster': hosts.map((one) => `${one.address}=${peerOf(one)}`).join(),
    }
    host.run(['etcd', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)])
  }
  const firstLeads = async (): Promise<boolean> => {
    const { header, leader } = await askEtcd(hosts[0] as NatHost, 'maintenance/status')
    const transfer = (host: NatHost) =>
      askEtcd(host, 'maintenance/transfer-leadership', { targetID: header.member_id })
    return leader === header.member_id || Promise.any(hosts.map(transfer)).then(() => false)
  }
  await eventually('etcd to lead in the first home', () =>
    firstLeads().catch(() => sleep(200, false)),
  )
}

export async function peerSide(): Promise<Side> {
  const town = await buildTown()
  await startEtcd(town.hosts)
  const s3 = `127.0.0.1:${S3_PORT}`
  const { credentials } = await startGarage(
    town.hosts.map(({ prefix, address }) => ({ prefix, rpc: `${address}:3901`, s3 })),
  )
  const [leader, follower] = town.hosts.map((host) => ({
    put: () => askEtcd(host, 'kv/put', { key: btoa('k'), value: btoa('v') }),
    get: () => askEtcd(host, 'kv/range', { key: btoa('k') }),
    s3: bucketAt(host, credentials),
  })) as [Calls, Calls]
  await leader.s3('PUT', '')
  return { town, leader, follower }
}
