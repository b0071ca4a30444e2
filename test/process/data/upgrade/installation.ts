/**
 * Three nodes of the last release, and the commands and the library of that release. The operator
 * upgrades only the nodes, so scripts and programs go on to use these.
 */
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/node.ts'
import { freePort } from '../../../support/free-port.ts'
import {
  agreed,
  eventually,
  type NodeProcess,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { type Credentials, endpointOf, raw } from '../../../support/process/s3-cluster.ts'
import { LAST_RELEASE } from '../../../support/release.ts'
import { AppNode } from '../../functions/workerd/app-cluster.ts'
import { clientOf, commandOf, nodeOf, outputOf, type Version } from '../versions.ts'

/** A string is split at its spaces. */
type Line = string | readonly string[]

interface CommandOptions {
  /** The default is the release. */
  readonly version?: Version
  /** The node beside which the command runs. The default is the first. */
  readonly at?: number
  readonly input?: string
}

export class Installation {
  readonly apps: AppNode[] = []
  /** A client of the release's library, which stays open throughout the upgrade. */
  db!: Client
  /** The token of `db`. */
  token = ''
  /** The S3 keys of a user who may write to all buckets. */
  keys: Credentials | null = null
  #admin: Promise<Client> | undefined
  readonly #closers: (() => unknown)[] = []

  async start(flagsOf: (at: number) => Promise<string[]>, env: NodeJS.ProcessEnv): Promise<void> {
    const shared = { RAFT_P2P_DATA_ROOT: temporaryDirectory(), ...env }
    for (const at of [0, 1, 2]) {
      const functions = `127.0.0.1:${await freePort()}`
      const node = nodeOf(LAST_RELEASE, {
        env: shared,
        data: temporaryDirectory(),
        listen: `127.0.0.1:${await freePort()}`,
        args: ['--no-lan', '--functions', functions, ...(await flagsOf(at))],
      })
      this.apps.push(new AppNode(node, `http://${functions}`))
    }
    await agreed(this.nodes)
    // A token of a later generation must outlast the upgrade too.
    await this.run('token rotate --revoke')
    this.token = await this.run('token')
    this.db = await this.connect(LAST_RELEASE)
  }

  get nodes(): NodeProcess[] {
    return this.apps.map(({ node }) => node)
  }

  app(at = 0): AppNode {
    return this.apps[at % this.apps.length] as AppNode
  }

  async connect(version: Version, token = this.token): Promise<Client> {
    const db = await clientOf(version, this.nodes, { token })
    this.atEnd(() => db.close())
    return db
  }

  /** Returns a client of the release's library with the role `admin`. It stays open too. */
  admin(): Promise<Client> {
    this.#admin ??= this.run('token --role admin').then((token) =>
      this.connect(LAST_RELEASE, token),
    )
    return this.#admin
  }

  /** Returns the output of a command that must succeed. */
  run(line: Line, options: CommandOptions = {}): Promise<string> {
    return outputOf(...this.#command(line, options))
  }

  /** Works like `run`, on a machine that has only this token and a node's address. */
  async runAs(token: string, line: string): Promise<string> {
    const as = ['--connect', await this.app().node.url(), '--token', token]
    return outputOf(LAST_RELEASE, [...line.split(' '), ...as])
  }

  /** Returns the exit code and the output of a command that must fail. */
  async refused(line: Line, options: CommandOptions = {}) {
    const { code, stdout } = await commandOf(...this.#command(line, options))
    assert.is.not(code, 0, `${line}`)
    return { code, stdout }
  }

  /** Repeats an S3 request while the node answers 503, as it does during an election. */
  s3(at: number, method: string, path: string, body?: Buffer) {
    return eventually(`${method} ${path}`, async () => {
      const request = { method, path, ...(body && { body }) }
      const answer = await raw(await endpointOf(this.app(at).node), this.keys, request)
      return answer.status !== 503 && answer
    })
  }

  atEnd(close: () => unknown): void {
    this.#closers.push(close)
  }

  close(): void {
    for (const close of this.#closers.splice(0)) close()
  }

  #command(line: Line, { version = LAST_RELEASE, at = 0, input = '' }: CommandOptions) {
    const words = typeof line === 'string' ? line.split(' ') : line
    return [version, words, input, { RAFT_P2P_DATA: this.app(at).node.options.data }] as const
  }
}
