/**
 * A cluster with a target for its backups. With `TEST_RELEASE` the commands are that release's too.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { Repository } from '../../../backup/repository.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { BUILD, DiskCluster } from '../../support/process/disk-cluster.ts'
import {
  DEADLINE_MS,
  eventually,
  type NodeOptions,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { fileWith } from '../etcd/programs.ts'

const KEY = 'the key of the tests'
export const SETTINGS = '--cron @yearly --keep 1s:400s --rate 50MB'

export class Site {
  readonly key = `--key-file ${fileWith(KEY)}`
  keys = { accessKeyId: 'dummy', secretAccessKey: 'dummy-secret' }
  command = BUILD.cli ? [process.execPath, BUILD.cli] : runtimeCommand('node')
  location = join(temporaryDirectory(), 'backups')
  cluster!: DiskCluster
  s3!: MockS3

  static async of(kind: 'folder' | 's3', nodes: readonly NodeOptions[] = [{}]): Promise<Site> {
    const site = new Site()
    site.cluster = await DiskCluster.of(nodes)
    if (kind === 'folder') return site
    site.s3 = await MockS3.start()
    site.location = site.s3.url
    return site
  }

  /** The word `T` stands for the target with its key. */
  words(line: string): string[] {
    return [
      ...this.command,
      ...line.replace(/ T( |$)/, ` ${this.location} ${this.key}$1`).split(' '),
    ]
  }

  start(line: string | string[], more: NodeJS.ProcessEnv = {}): Running {
    const env = {
      AWS_ACCESS_KEY_ID: this.keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: this.keys.secretAccessKey,
      RAFT_P2P_DATA: this.cluster.n(1).options.data,
      ...more,
    }
    return new Running({
      command: Array.isArray(line) ? line : this.words(line),
      env,
      stdin: Array.isArray(line),
    })
  }

  /** Returns all that the command has printed. */
  async run(line: string | Running, code = 0): Promise<string> {
    const running = typeof line === 'string' ? this.start(line) : line
    const ended = await running.ended(2 * DEADLINE_MS)
    assert.is(ended.code, code, `${line}: ${running.stdout}${running.stderr}`)
    return running.stdout + running.stderr
  }

  /** Runs a command that sets the schedule, and waits for the end of its first run. */
  async schedule(line: string): Promise<string> {
    const ends = () =>
      this.cluster.nodes
        .flatMap(({ running }) => running.events)
        .filter(({ event }) => /^backup\.(made|failed)/.test(event)).length
    const before = ends()
    const output = await this.run(line)
    await eventually('the end of a run', () => ends() > before)
    // The next backup then falls into another period of `SETTINGS`.
    return sleep(1000, output)
  }

  async ids(): Promise<number[]> {
    const s3 = this.location.startsWith('http') ? { ...this.keys, region: 'us-east-1' } : undefined
    const repository = await Repository.open({ location: this.location, s3, key: KEY })
    return (await repository.names()).map((name) => Number.parseInt(name, 10))
  }

  async status() {
    return { ...(await this.cluster.n(1).status()).backup }
  }
}
