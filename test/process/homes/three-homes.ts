/**
 * Three homes on thin lines, and a rented server on a fast one. The test calls each node over its
 * home's LAN, which costs nothing of the line.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { S3_PORT } from '../../../options/config.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  CLI,
  cleanUp,
  DEADLINE_MS,
  eventually,
  leaderOf,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createNatLab, type NatHost, type NatKind } from '../../support/process/nat-lab.ts'
import { addUser, asAdmin, type Credentials, raw } from '../../support/process/s3-cluster.ts'
import {
  type LineQuality,
  type SlowLines,
  slowLines,
  useCongestionControl,
} from '../nat/slow-lines.ts'
import { slowDisk } from './slow-disk.ts'

export const HOME_LINE: LineQuality = {
  rttMs: 30,
  jitterMs: 0,
  loss: 0,
  uplinkMbit: 20,
  downlinkMbit: 100,
  bufferMs: 500,
}
/** Its round trip lies between 30 and 110 ms. */
export const WANDERING = { rttMs: 70, jitterMs: 20 }
export const FAST = { uplinkMbit: 1000, downlinkMbit: 1000 }
/** The numbers of the homes' lines. */
export const HOMES = [0, 1, 2]
const FUNCTIONS_PORT = 7790
const TRANSFER_MS_MAX = 600_000

export interface Town {
  readonly hosts: readonly NatHost[]
  readonly server: NatHost
  readonly lines: SlowLines
  readonly bootstrap: string
}

const removals: (() => unknown)[] = []

/** Removes all towns, with their processes and disks. */
export async function removeTowns(): Promise<void> {
  for (const remove of removals.splice(0)) await remove()
  await cleanUp()
}

/** With `keep` the homes are behind NAT, and their links are punched. */
export async function buildTown(kind: NatKind = 'open'): Promise<Town> {
  const lab = await createNatLab([kind, kind, kind, 'open'])
  removals.push(() => lab.close())
  const lines = await slowLines(lab, HOME_LINE)
  await lines.set([HOMES.length], FAST)
  for (const host of lab.hosts) useCongestionControl(host, 'cubic')
  return {
    hosts: lab.hosts.slice(0, -1),
    server: lab.hosts.at(-1) as NatHost,
    lines,
    bootstrap: lab.bootstrap,
  }
}

/** The bucket `photos` of any S3 server on a host. A call rejects unless it succeeds at once. */
export function bucketAt(host: NatHost, credentials: Credentials) {
  return async (method: string, key: string, body: Buffer = Buffer.alloc(0)): Promise<Buffer> => {
    const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', connection: 'close' }
    const request = { method, path: `/photos/${key}`, body, headers }
    const answer = await raw(await host.door(S3_PORT), credentials, request)
    if (answer.status >= 300) throw new Error(`${method} ${key}: ${answer.status} ${answer.body}`)
    return answer.body
  }
}

export type Bucket = ReturnType<typeof bucketAt>

export class Home {
  readonly host: NatHost
  readonly node: NodeProcess
  readonly s3: Bucket

  constructor(host: NatHost, node: NodeProcess, credentials: Credentials) {
    this.host = host
    this.node = node
    this.s3 = bucketAt(host, credentials)
  }

  /** Runs a command beside the node, and returns its output. It rejects if the command fails. */
  async run(args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const { cli = CLI, data } = this.node.options
    const running = this.host.run([process.execPath, cli, ...args, '--data', `${data}`], env)
    const { code } = await running.ended(TRANSFER_MS_MAX)
    if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}\n${running.tail()}`)
    return running.stdout
  }

  /** Gets `/NAME/...` from the port of functions. It rejects unless the status is 200. */
  async app(path: string): Promise<string> {
    const answer = await fetch(`${await this.host.door(FUNCTIONS_PORT)}/fn${path}`)
    if (answer.status !== 200) throw new Error(`${path}: ${answer.status} ${await answer.text()}`)
    return answer.text()
  }

  /** Waits until no copy of a chunk is missing. */
  async settled(): Promise<void> {
    const isWhole = async (): Promise<boolean> =>
      (await this.node.status()).objects?.missingCopies === 0 || sleep(200, false)
    await eventually('all copies', isWhole, TRANSFER_MS_MAX)
  }
}

export const WITH_APPS = ['--functions', `127.0.0.1:${FUNCTIONS_PORT}`]

async function makeBucket(host: NatHost, node: NodeProcess): Promise<Credentials> {
  const credentials = await asAdmin(node, (admin) =>
    addUser(admin, 'family', { write: [{ bucket: '*' }] }),
  )
  await bucketAt(host, credentials)('PUT', '')
  return credentials
}

/** Starts n1, n2 and n3 with the bucket `photos`, and lets n1 lead. `TEST_RELEASE` applies. */
export async function moveIn(
  { hosts }: Town,
  { args = [] as readonly string[], hasSlowDisks = false } = {},
): Promise<[Home, Home, Home]> {
  const nodes: NodeProcess[] = []
  for (const [at, host] of hosts.entries()) {
    const disk = hasSlowDisks ? await slowDisk() : null
    if (disk !== null) removals.push(disk.remove)
    const own = `--expect 3 --no-lan --name n${at + 1} --zone home${at + 1} --s3 127.0.0.1:${S3_PORT}`
    const data = join(disk?.path ?? temporaryDirectory(), 'node')
    nodes.push(host.start({ ...BUILD, data, args: [...own.split(' '), ...args] }))
  }
  await agreed(nodes, 2 * DEADLINE_MS)
  const first = nodes[0] as NodeProcess
  const credentials = await makeBucket(hosts[0] as NatHost, first)
  const homes = hosts.map((host, at) => new Home(host, nodes[at] as NodeProcess, credentials))
  if ((await leaderOf(nodes)) !== first) await homes[0]?.run(['leader', 'transfer', 'n1'])
  return homes as [Home, Home, Home]
}

/** Makes a bucket in another cluster on the server. Returns its URL and the credentials. */
export async function rentBucket({ server }: Town) {
  const args = `--expect 1 --no-lan --dht off --s3 0.0.0.0:${S3_PORT}`.split(' ')
  const node = server.start({ data: temporaryDirectory(), args })
  await node.ready()
  const { accessKeyId, secretAccessKey } = await makeBucket(server, node)
  return {
    url: `http://${server.address}:${S3_PORT}/photos/backups`,
    env: { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey },
  }
}

/** Makes a target for backups on the server. The result runs `backup VERB` with it. */
export async function backupTarget(
  town: Town,
  home: Home,
): Promise<(verb: string) => Promise<string>> {
  const { url, env } = await rentBucket(town)
  const keyFile = join(temporaryDirectory(), 'key')
  const backup = (verb: string) => home.run(['backup', verb, url, '--key-file', keyFile], env)
  await backup('init')
  return backup
}
