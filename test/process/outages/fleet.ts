/**
 * One or three machines in a home, each with a small disk for its data and another for files, and
 * with a site, an app and some data. The tests ask the first. `TEST_RELEASE` chooses their release.
 */
import { join } from 'node:path'
import type { Client } from '../../../client/client.ts'
import { connect } from '../../../client/node.ts'
import { BUILD, smallDisk } from '../../support/process/disk-cluster.ts'
import { eventually, TOPIC } from '../../support/process/harness.ts'
import { type NameServers, startNameServers } from '../../support/process/name-servers.ts'
import {
  createNatLab,
  LAB_PORT,
  type NatHost,
  type NatLab,
  type NatMachine,
} from '../../support/process/nat-lab.ts'
import {
  addUser,
  type Credentials,
  type RawRequest,
  raw,
} from '../../support/process/s3-cluster.ts'
import { call, sqlApp } from '../functions/databases/sql-app.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

export const SITE_PORT = 7791
const S3_PORT = 7780
const SITE = `export default { fetch() { console.log('visited'); return new Response('computed') } }`

export interface Member {
  readonly machine: NatMachine
  readonly dataDisk: string
  readonly filesDisk: string
  readonly names: NameServers
  readonly app: AppNode
}

export class Fleet {
  lab!: NatLab
  members: Member[] = []
  db!: Client
  #credentials!: Credentials

  async start(count: 1 | 3): Promise<void> {
    this.lab = await createNatLab(['keep', 'open'], 3)
    const { home } = this
    const machines = [home, ...Array.from({ length: count - 1 }, home.addNeighbour)]
    const records = Object.fromEntries(
      machines.map(({ address }, at) => [`n${at + 1}.test`, address]),
    )
    const [dhtHost = '', dhtPort] = this.lab.bootstrap.split(/[:,]/)
    const parts = await Promise.all(
      machines.map(async (machine) => ({
        machine,
        dataDisk: smallDisk(400e6),
        filesDisk: smallDisk(64e6),
        names: await startNameServers({ ...records, 'dht.test': dhtHost }, machine),
      })),
    )
    const apps = await startApps(
      parts.map(({ machine, dataDisk, filesDisk, names }, at) => ({
        ...BUILD,
        machine,
        prefix: names.prefix,
        // The path is too long for the address of a socket, and temporary files share its disk.
        data: join(dataDisk, 'a-long-name-'.repeat(8)),
        env: { TMPDIR: dataDisk },
        args: [
          ...['--name', `n${at + 1}`, '--max-state', '2MiB', '--s3', `127.0.0.1:${S3_PORT}`],
          ...['--objects-dir', filesDisk, '--bootstrap', `dht.test:${dhtPort}`],
          ...Object.keys(records).flatMap((name, other) =>
            other === at ? [] : ['--peer', `ws://${name}:${LAB_PORT}`],
          ),
        ],
      })),
    )
    this.members = parts.map((one, at) => ({ ...one, app: apps[at] as AppNode }))
    await this.#furnish()
  }

  async close(): Promise<void> {
    this.db?.close()
    await this.lab?.close()
  }

  get home(): NatHost {
    return this.lab.hosts[0] as NatHost
  }

  /** A machine on the internet. */
  get outsider(): NatHost {
    return this.lab.hosts[1] as NatHost
  }

  get first(): Member {
    return this.members[0] as Member
  }

  async s3(request: RawRequest): ReturnType<typeof raw> {
    return raw(await this.first.machine.door(S3_PORT), this.#credentials, request)
  }

  /** Cuts the power of the first machine, and waits until its ports are open again. */
  async restartFirst(): Promise<void> {
    const { app } = this.first
    await app.killAll()
    app.node.restart()
    await app.node.running.waitForEvent('s3.listening')
  }

  async #furnish(): Promise<void> {
    const { app } = this.first
    const options = { topic: TOPIC, role: 'admin', followLeader: false } as const
    this.db = await connect(await app.node.url(), options)
    await eventually('all votes', async () => {
      const { members } = await this.db.status()
      return members.filter(({ role }) => role === 'voter').length === this.members.length
    })
    this.#credentials = await addUser(this.db, 'tester', { write: [{ bucket: '*' }] })
    await this.s3({ method: 'PUT', path: '/bucket' })
    const assets = { assets: { directory: 'public' } }
    await app.raft(
      'deploy',
      projectOf('site', SITE, assets, { 'public/page.txt': 'static' }),
      '--port',
      `${SITE_PORT}`,
    )
    await app.raft('deploy', sqlApp('app'))
    await app.until(call('sql', 'CREATE TABLE IF NOT EXISTS notes (text)'), undefined, 'app')
  }
}
