/** The daily jobs as commands of raft-p2p, and of rclone with MinIO and restic. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { randomTopic } from '../../protocol/secure/topic.ts'
import { fileWith } from '../../test/process/etcd/programs.ts'
import {
  CLI,
  http,
  NodeProcess,
  Running,
  temporaryDirectory,
} from '../../test/support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../test/support/release.ts'
import { startSingleMinio } from '../objects/minio.ts'

export type Job =
  | 'put'
  | 'put, unchanged'
  | 'get'
  | 'get, unchanged'
  | 'put of a one-file folder'
  | 'put of new files'
  | 'delete of one file'
  | 'backup'
  | 'backup, nothing new'
  | 'restore'
  | 'point'
  | 'undo of one file'

export interface Folders {
  readonly library: string
  readonly added: string
  readonly one: string
  /** The path of a file in the library. */
  readonly deleted: string
}

export interface Side {
  readonly name: string
  /** The server's process. */
  readonly pid: number
  /** Returns how many requests the server has answered. */
  readonly requests: () => Promise<number>
  readonly jobs: Partial<Record<Job, () => Promise<unknown>>>
}

const COMMAND_MS_MAX = 3 * 3_600_000
const POLL_MS = 200

export function startSide(name: string, folders: Folders): Promise<Side> {
  if (name === 'this') return startOurs(name, CLI, folders)
  if (name === 'peers') return startPeers(folders)
  if (name === LAST_RELEASE && haveRelease(name)) return startOurs(name, releaseCli(name), folders)
  throw new Error(`--against takes peers, or ${LAST_RELEASE} in a full clone, but has "${name}"`)
}

async function run(command: readonly string[], env: NodeJS.ProcessEnv): Promise<void> {
  const running = new Running({ command, env })
  if ((await running.ended(COMMAND_MS_MAX)).code !== 0) throw new Error(running.tail())
}

/** Sums the samples of a Prometheus page whose names match. */
function sumIn(page: string, names: RegExp): number {
  const lines = page.split('\n').filter((line) => names.test(line))
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

async function startOurs(name: string, cli: string, folders: Folders): Promise<Side> {
  const home = temporaryDirectory()
  const data = join(home, 'data')
  const topic = randomTopic()
  const node = new NodeProcess({
    cli,
    data,
    topic,
    args: ['--expect', '1', '--restore-points', 'off'],
  })
  await node.ready()
  const env = { HOME: home, XDG_CACHE_HOME: join(home, 'cache'), RAFT_P2P_TOPIC: topic }
  const raft = (words: string, directory = data): Promise<void> =>
    run([process.execPath, cli, ...words.split(' '), '--data', directory], env)
  const target = `${home}/backups --key-file ${fileWith(randomBytes(16).toString('hex'))}`
  const endedRuns = (): number =>
    node.running.events.filter(({ event }) => event === 'backup.made').length
  // A schedule begins with a run, also if it only replaces another one.
  const backUp = async (): Promise<void> => {
    const before = endedRuns()
    await raft(`backup schedule ${target}`)
    while (endedRuns() === before) {
      const { backup } = await node.status()
      if (backup?.failure) throw new Error(backup.failure)
      await sleep(POLL_MS)
    }
  }
  const put = (): Promise<void> => raft(`files put ${folders.library} photos`)
  const get = (): Promise<void> => raft(`files get photos ${home}/copy`)
  await raft('bucket create photos')
  return {
    name,
    pid: node.pid,
    requests: async () =>
      sumIn((await http(await node.url(), '/metrics')).text, /^\w+_server_(writes|reads)_total/),
    jobs: {
      put,
      'put, unchanged': put,
      get,
      'get, unchanged': get,
      'put of a one-file folder': () => raft(`files put ${folders.one} photos`),
      'put of new files': () => raft(`files put ${folders.added} photos`),
      'delete of one file': () => raft(`files rm photos/${folders.deleted}`),
      backup: backUp,
      'backup, nothing new': backUp,
      restore: () => raft(`backup restore ${target} --drill`, join(home, 'restored')),
      point: () => raft('points take'),
      'undo of one file': () => raft(`undo files photos/${folders.deleted} --yes`),
    },
  }
}

/** restic reads the library from the disk, and so has no server. */
async function startPeers(folders: Folders): Promise<Side> {
  const home = temporaryDirectory()
  const { pid, credentials, endpoints } = await startSingleMinio()
  const endpoint = `${endpoints[0]}`
  const env = {
    HOME: home,
    AWS_EC2_METADATA_DISABLED: 'true',
    RCLONE_S3_PROVIDER: 'Minio',
    RCLONE_S3_ENDPOINT: endpoint,
    RCLONE_S3_ACCESS_KEY_ID: credentials.accessKeyId,
    RCLONE_S3_SECRET_ACCESS_KEY: credentials.secretAccessKey,
    RESTIC_REPOSITORY: join(home, 'backups'),
    RESTIC_PASSWORD: 'dummy',
  }
  const command = (line: string) => (): Promise<void> => run(line.split(' '), env)
  await command('rclone mkdir :s3:photos')()
  await command('restic init')()
  const put = command(`rclone copy ${folders.library} :s3:photos`)
  const get = command(`rclone copy :s3:photos ${home}/copy`)
  const backUp = command(`restic backup ${folders.library}`)
  return {
    name: 'peers',
    pid,
    requests: async () =>
      sumIn(
        (await http(endpoint, '/minio/metrics/v3/api/requests')).text,
        /^minio_api_requests_total/,
      ),
    jobs: {
      put,
      'put, unchanged': put,
      get,
      'get, unchanged': get,
      'put of a one-file folder': command(`rclone copy ${folders.one} :s3:photos`),
      backup: backUp,
      'backup, nothing new': backUp,
      restore: command(`restic restore latest --target ${home}/restored`),
    },
  }
}
