/** The servers of bench/interfaces.ts, and a way to call each through each interface. */

import type { S3 } from '@aws-sdk/client-s3'
import { Etcd3 } from 'etcd3'
import type { Page } from 'playwright-core'
import { type Client, connect } from '../../client/client.ts'
import { startEtcd } from '../../test/process/etcd/programs.ts'
import { openPage } from '../../test/support/browser.ts'
import { freePort } from '../../test/support/free-port.ts'
import { BUILD } from '../../test/support/process/disk-cluster.ts'
import {
  type NodeProcess,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../test/support/process/harness.ts'
import { sdkClient, startS3Cluster } from '../../test/support/process/s3-cluster.ts'
import { startSingleMinio } from '../objects/minio.ts'

export const SIZES = ['small', 'large'] as const
export type Size = (typeof SIZES)[number]
export type Call = (size: Size) => Promise<unknown>
export type Case = readonly [name: string, own: Call, peer?: Call]

/** A line is split at its spaces. */
type Command = (line: string, input?: string) => Promise<string>

export interface Servers {
  readonly url: string
  readonly etcdUrl: string
  readonly db: Client
  readonly etcd: Etcd3
  readonly s3: S3
  readonly minio: S3
  readonly raft: Command
  /** Runs `etcdctl`, `rclone` or `restic` against the peers. */
  readonly peer: Command
  /** Returns the dashboard, freshly loaded at that tab. */
  readonly dashboard: (tab: string) => Promise<Page>
}

const COMMAND_MS_MAX = 300_000

async function run(command: string[], env: NodeJS.ProcessEnv, input = ''): Promise<string> {
  const running = new Running({ command, env, stdin: true })
  running.child.stdin?.on('error', () => {}).end(input)
  if ((await running.ended(COMMAND_MS_MAX)).code === 0) return running.stdout
  throw new Error(`${command.join(' ')}: ${running.tail()}`)
}

export async function startServers(): Promise<Servers> {
  const args = ['--functions', `127.0.0.1:${await freePort()}`]
  const { nodes, endpoints, credentials } = await startS3Cluster(1, { args, ...BUILD })
  const node = nodes[0] as NodeProcess
  const url = await node.url()
  const etcd = await startEtcd(['--max-txn-ops=1000'])
  const minio = await startSingleMinio()
  const env = {
    HOME: temporaryDirectory(),
    AWS_EC2_METADATA_DISABLED: 'true',
    RCLONE_S3_PROVIDER: 'Minio',
    RCLONE_S3_ENDPOINT: minio.endpoints[0],
    RCLONE_S3_ACCESS_KEY_ID: minio.credentials.accessKeyId,
    RCLONE_S3_SECRET_ACCESS_KEY: minio.credentials.secretAccessKey,
    RESTIC_REPOSITORY: temporaryDirectory(),
    RESTIC_PASSWORD: 'dummy',
  }
  const program = BUILD.cli ? [process.execPath, BUILD.cli] : runtimeCommand('node')
  const raft: Command = (line, input) => {
    const [words = '', ...rest] = line.split(' -- ')
    const tail = rest.flatMap((one) => ['--', ...one.split(' ')])
    const data = ['--data', `${node.options.data}`]
    return run([...program, ...words.split(' '), ...data, ...tail], env, input)
  }
  const link = (await raft('dashboard --role admin')).trim()
  let page: Page | undefined
  return {
    url,
    etcdUrl: etcd.url,
    db: await connect(url),
    etcd: new Etcd3({ hosts: etcd.url }),
    s3: sdkClient(endpoints[0], credentials),
    minio: sdkClient(minio.endpoints[0], minio.credentials),
    raft,
    peer: (line, input) => run(line.split(' '), env, input),
    async dashboard(tab) {
      await page?.reload()
      page ??= (await openPage(link)).page
      await page.getByRole('link', { name: tab, exact: true }).click()
      return page
    },
  }
}
