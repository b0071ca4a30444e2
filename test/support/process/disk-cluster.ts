/**
 * A cluster with one bucket, whose members n1, n2... may have small disks of their own. With
 * `TEST_RELEASE=0.7.0` they run that release.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { NodeStatus, ObjectsStatus } from '../../../protocol/status.ts'
import { haveRelease, type Release, releaseCli } from '../release.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  type NodeOptions,
  type NodeProcess,
  raft,
  temporaryDirectory,
} from './harness.ts'
import { leading } from './leading.ts'
import { mountDisk } from './mount-disk.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  endpointOf,
  type RawRequest,
  raw,
  startS3Node,
} from './s3-cluster.ts'

const release = process.env.TEST_RELEASE as Release | undefined
export const BUILD = release && haveRelease(release) ? { cli: releaseCli(release) } : {}
const unmounts: (() => void)[] = []

/** Mounts a tmpfs until `removeAll`, and returns its path. */
export function smallDisk(bytes: number, path = join(temporaryDirectory(), 'disk')): string {
  const unmount = mountDisk(path, bytes)
  if (unmount !== null) unmounts.push(unmount)
  return path
}

export function canMount(): boolean {
  const unmount = mountDisk(temporaryDirectory(), 1e6)
  unmount?.()
  return unmount !== null
}

export function removeAll(): Promise<void> {
  for (const unmount of unmounts.splice(0).reverse()) unmount()
  return cleanUp()
}

export class DiskCluster {
  nodes: NodeProcess[] = []
  credentials: Credentials | null = null
  /** The size of each stored object. Its content is its key, repeated. */
  readonly stored = new Map<string, number>()
  readonly #env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }

  static async of(all: readonly NodeOptions[]): Promise<DiskCluster> {
    const cluster = new DiskCluster()
    for (const one of all)
      await cluster.add({ ...one, args: ['--expect', `${all.length}`, ...(one.args ?? [])] })
    cluster.credentials = await asAdmin(await leading(cluster.nodes), (admin) =>
      addUser(admin, 'tester', { write: [{ bucket: '*' }] }),
    )
    await cluster.send({ method: 'PUT', path: '/bucket' })
    return cluster
  }

  async add(options: NodeOptions = {}): Promise<void> {
    const args = ['--name', `n${this.nodes.length + 1}`, ...(options.args ?? [])]
    this.nodes.push(
      await startS3Node({ ...BUILD, ...options, args, env: { ...this.#env, ...options.env } }),
    )
  }

  n(number: number): NodeProcess {
    return this.nodes[number - 1] as NodeProcess
  }

  /** Repeats the request while it gets 503, as during an election on a busy machine. */
  send(request: RawRequest, node = this.n(1)): ReturnType<typeof raw> {
    let last = ''
    return eventually(
      () => `an answer other than 503 for ${request.path}: ${last}`,
      async () => {
        const answer = await raw(await endpointOf(node), this.credentials, request)
        if (answer.status === 503) last = `${answer.body}`
        return answer.status !== 503 && answer
      },
    )
  }

  /** Returns the status of the answer. */
  async put(key: string, bytes: number, headers = {}): Promise<number> {
    const { status } = await this.send({
      method: 'PUT',
      path: `/bucket/${key}`,
      body: Buffer.alloc(bytes, key),
      headers,
    })
    if (status === 200) this.stored.set(key, bytes)
    return status
  }

  async putMany(count: number, bytes = 20_000): Promise<void> {
    for (let left = count; left > 0; left--)
      assert.is(await this.put(`file-${this.stored.size}`, bytes), 200)
  }

  /** Uploads until the answer is 507. */
  async fill(bytes: number, headers = {}): Promise<void> {
    let status = 200
    for (let at = 0; status === 200 && at < 5000; at++)
      status = await this.put(`fill-${bytes}-${at}`, bytes, headers)
    assert.is(status, 507)
  }

  async readAll(node = this.n(1)): Promise<void> {
    for (const [key, bytes] of this.stored) {
      const { status, body } = await this.send({ path: `/bucket/${key}` }, node)
      assert.ok(body.equals(Buffer.alloc(bytes, key)), `${key}: ${status}`)
    }
  }

  async deleteAll(): Promise<void> {
    for (const key of this.stored.keys())
      assert.is((await this.send({ method: 'DELETE', path: `/bucket/${key}` })).status, 204)
    this.stored.clear()
  }

  /** Runs a command beside a node, and returns all that it has printed. */
  async run(line: string, { code = 0, node = this.n(1) } = {}): Promise<string> {
    const result = await raft([...line.split(' '), '--data', `${node.options.data}`])
    assert.is(result.code, code, `${line}: ${result.stdout}${result.stderr}`)
    return result.stdout + result.stderr
  }

  /** Waits until the screen of `status`, as one line, matches. */
  async shows(pattern: RegExp): Promise<void> {
    let screen = ''
    await eventually(
      () => `${pattern} in\n${screen}`,
      async () => {
        screen = (await raft(['status', '--data', `${this.n(1).options.data}`])).stdout
        return pattern.test(screen.replace(/\s+/g, ' ')) || sleep(500, false)
      },
      2 * DEADLINE_MS,
    )
  }

  until(holds: (objects: ObjectsStatus, status: NodeStatus) => unknown): Promise<ObjectsStatus> {
    let status: NodeStatus
    return eventually(
      () => `${holds}; last: ${JSON.stringify([status.objects, status.zones])}`,
      async () => {
        status = await this.n(1).status()
        return status.objects && holds(status.objects, status) ? status.objects : sleep(100, null)
      },
      2 * DEADLINE_MS,
    )
  }

  /** Waits until each chunk has its wanted copies, and no more. */
  settled(): Promise<ObjectsStatus> {
    return this.until(
      ({ disks, missingCopies, copiesWanted, bytes, inlineBytes }) =>
        missingCopies === 0 &&
        disks.reduce((sum, one) => sum + one.bytes, 0) === copiesWanted * (bytes - inlineBytes),
    )
  }
}
