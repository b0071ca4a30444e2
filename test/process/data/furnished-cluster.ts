/**
 * Three nodes with every kind of data, for procedures.test.ts. A new feature that keeps data adds a
 * row to KINDS. All goes through the command line, S3 and the app's port, as a user's work does.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  agreed,
  eventually,
  get,
  http,
  type NodeOptions,
  putUntilAcknowledged,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type Credentials, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { AppNode, STATEFUL_APP, startApps } from '../functions/workerd/app-cluster.ts'

interface Kind {
  write(cluster: FurnishedCluster, name: string): Promise<unknown>
  /** Returns what `write` has stored, which is the name. */
  read(cluster: FurnishedCluster, app: AppNode, name: string): Promise<unknown>
}

/** The files have chunks. */
const FILE_REPEATS = 10_000
/** Each look at the cluster takes six requests, so the pause saves CPU time. */
const SETTLE_PAUSE_MS = 400

const inApp = (kind: string): Kind => ({
  write: ({ first }, name) => first.until(`${kind}-write/${name}?${name}`),
  read: async (_, app, name) => [await app.until(`${kind}-read/${name}`)].flat()[0],
})

const KINDS: Record<string, Kind> = {
  'a Durable Object': inApp('object'),
  D1: inApp('d1'),
  R2: inApp('r2'),
  'a key': {
    write: async ({ first }, name) =>
      putUntilAcknowledged(await first.node.url(), `keys/${name}`, name),
    read: async (_, app, name) => get(await app.node.url(), `keys/${name}`),
  },
  "a user's token": {
    write: async () => {},
    read: async ({ token }, app, name) => {
      const headers = { authorization: `Bearer ${token}` }
      return (await http(await app.node.url(), `/v1/kv/keys/${name}`, { headers })).text
    },
  },
  'a file': {
    write: (cluster, name) => cluster.s3(cluster.first, name, `${name} `.repeat(FILE_REPEATS)),
    read: async (cluster, app, name) =>
      (await cluster.s3(app, name)) === `${name} `.repeat(FILE_REPEATS) && name,
  },
}

export class FurnishedCluster {
  apps: AppNode[] = []
  /** The credentials of the user `alice`. */
  token = ''
  keys!: Credentials
  readonly #names: string[] = []

  get first(): AppNode {
    return this.apps[0] as AppNode
  }

  async start(options: NodeOptions = {}): Promise<this> {
    const each = { ...options, args: ['--s3', '127.0.0.1:0'] }
    this.apps = await startApps([each, each, each])
    const { first } = this
    await first.raft('bucket', 'create', 'files')
    this.token = (await first.raft('user', 'add', 'alice', '--read', 'keys/')).trim()
    this.keys = await this.keysOf('alice', 'files')
    await first.setSecret('SECRET', 'sesame')
    // The hosts of the last release know no private apps.
    await first.raft('deploy', STATEFUL_APP, '--public')
    await first.raft('d1', 'migrate', STATEFUL_APP)
    await first.raft('deploy', STATEFUL_APP)
    for (const kind of ['object', 'd1']) await first.until(`${kind}-grow/round-0`)
    await this.#writeRound()
    return this
  }

  async keysOf(user: string, bucket: string): Promise<Credentials> {
    const keys = JSON.parse(
      await this.first.raft('bucket', 'access', bucket, '--user', user, '--json'),
    )
    return { accessKeyId: keys.accessKey, secretAccessKey: keys.secretKey }
  }

  /**
   * Reads all data, and then writes more. Each node reads the latest round of every kind, and the
   * nodes share the earlier rounds among them.
   */
  async check(): Promise<void> {
    await this.settled()
    for (const [at, app] of this.apps.entries()) {
      const names = this.#names.filter(
        (_, round, { length }) =>
          round === length - 1 || (round + length) % this.apps.length === at,
      )
      assert.is(await app.until('setting/SECRET'), 'sesame')
      for (const [what, kind] of Object.entries(KINDS)) {
        for (const name of names) assert.is(await kind.read(this, app, name), name, what)
      }
    }
    await this.#writeRound()
  }

  /** Waits until three members vote, and each chunk has all its copies. */
  async settled(): Promise<void> {
    let seen = ''
    const isSettled = async () => {
      const [{ members = [], objects } = {}] = await agreed(this.apps.map(({ node }) => node))
      const voters = members.filter(({ role, link }) => role === 'voter' && link !== 'down')
      seen = JSON.stringify([members, objects])
      return (voters.length === 3 && objects?.missingCopies === 0) || sleep(SETTLE_PAUSE_MS, false)
    }
    await eventually(() => seen, isSettled)
  }

  async invitation(): Promise<string> {
    return (await this.first.raft('invite')).trim()
  }

  /** Starts a new machine. */
  async add(): Promise<AppNode> {
    const address = `127.0.0.1:${await freePort()}`
    const args = ['--no-lan', '--s3', '127.0.0.1:0', '--functions', address]
    const { node } = this.first.with({
      data: temporaryDirectory(),
      args,
      topic: await this.invitation(),
    })
    const app = new AppNode(node, `http://${address}`)
    this.apps.push(app)
    await node.ready()
    return app
  }

  /** Writes or reads a file. */
  async s3(app: AppNode, name: string, body?: string): Promise<string> {
    const request = { path: `/files/${name}`, ...(body && { method: 'PUT', body }) }
    const answer = await eventually('S3', async () => {
      const given = await raw(await endpointOf(app.node), this.keys, request)
      return given.status !== 503 && given
    })
    assert.is(answer.status, 200, answer.code)
    return `${answer.body}`
  }

  async #writeRound(): Promise<void> {
    const name = `round-${this.#names.length}`
    for (const kind of Object.values(KINDS)) await kind.write(this, name)
    this.#names.push(name)
  }
}
