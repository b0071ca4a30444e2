/**
 * The loopback ports through which functions on workerd reach their bucket, their keys and their
 * peers. They open when a host first asks for them.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { createServer as createHttpServer, type IncomingMessage } from 'node:http'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { listenOnLoopback, splice, takeHead } from '../../base/streams.ts'
import { FUNCTIONS_FOLDER } from '../../directory/file-names.ts'
import { isSameText } from '../../node/gateway/requests/users/secrets.ts'
import { User } from '../../node/gateway/requests/users/user-service.ts'
import type { ClientSocket } from '../../node/gateway/ws/clients.ts'
import type { Service } from '../../node/service.ts'
import { TUNNEL_PROTOCOL } from '../../node/transport/member-streams.ts'
import type { ClusterView } from '../../objects/host.ts'
import type { DerivedTopic } from '../../options/topic.ts'
import type { HostPorts } from '../../protocol/host-answers.ts'
import { TUNNEL_HEAD_BYTES } from '../../protocol/host-ports.ts'
import type { StreamingNode } from '../../protocol/member-calls.ts'
import { BY_NAME } from '../../protocol/users.ts'

export interface LoopbackPortsParts {
  readonly node: StreamingNode
  readonly runtime: Service
  readonly topic: DerivedTopic
  readonly electionMs: number
  readonly adminToken: () => string
  readonly directory: string
  readonly view: () => ClusterView
  readonly listenForS3: (bucketSecret: string) => Promise<number>
  readonly acceptUser: (socket: ClientSocket, user: User) => void
}

type Numbers = Pick<HostPorts, 's3' | 'clients' | 'tunnels'>

const HEAD_MS_MAX = 10_000

export class LoopbackPorts {
  readonly #parts: LoopbackPortsParts
  readonly #salt = randomBytes(32)
  readonly #bucketSecret = randomBytes(32).toString('hex')
  readonly #servers: Server[] = []
  #numbers: Promise<Numbers> | null = null

  constructor(parts: LoopbackPortsParts) {
    this.#parts = parts
  }

  async open(): Promise<HostPorts> {
    const { topic, electionMs, view } = this.#parts
    this.#numbers ??= this.#listen().catch((error) => {
      this.close()
      throw error
    })
    const sharedKey = createHmac('sha256', topic.s3Key).update('raft-p2p workerd').digest('hex')
    return {
      ...(await this.#numbers),
      storesAlarmIndex: true,
      secret: this.#secret,
      sharedKey,
      electionMs,
      bucketSecret: this.#bucketSecret,
      folder: this.folder,
      distances: view()
        .members.filter(({ isDistant }) => isDistant)
        .map(({ memberId, rttMs = 0 }) => [memberId, rttMs]),
    }
  }

  get folder(): string {
    return join(this.#parts.directory, FUNCTIONS_FOLDER)
  }

  /** Stops listening. Open connections end with the gateway and the links. */
  close(): void {
    this.#numbers = null
    for (const server of this.#servers.splice(0)) server.close()
  }

  get #secret(): string {
    return createHmac('sha256', this.#salt).update(this.#parts.adminToken()).digest('hex')
  }

  async #listen(): Promise<Numbers> {
    const { node, listenForS3, acceptUser } = this.#parts
    const webSockets = new WebSocketServer({ noServer: true, clientTracking: false })
    const clients = createHttpServer((_, response) => response.writeHead(404).end())
    clients.on('upgrade', (request, socket, head) => {
      socket.on('error', () => {})
      const user = this.#userOf(request)
      if (user === null) return void socket.destroy()
      webSockets.handleUpgrade(request, socket, head, (client) => acceptUser(client, user))
    })
    const tunnels = createServer({ noDelay: true }, (socket) =>
      relay(socket, (words) => this.#toMember(words)),
    )
    node.handle(TUNNEL_PROTOCOL, (stream) => relay(stream, toLoopback))
    this.#servers.push(clients, tunnels)
    return {
      clients: await listenOnLoopback(clients),
      tunnels: await listenOnLoopback(tunnels),
      s3: await listenForS3(this.#bucketSecret),
    }
  }

  #userOf({ url = '' }: IncomingMessage): User | null {
    const [, secret = '', name = ''] = url.split('/')
    if (!isSameText(secret, this.#secret)) return null
    // Each request is checked against the user's grants, so an unknown or revoked user can do
    // nothing.
    return new User(this.#parts.runtime, name, BY_NAME)
  }

  async #toMember([secret = '', member, address = '']: string[]): Promise<Duplex | null> {
    if (!isSameText(secret, this.#secret)) return null
    const stream = await this.#parts.node.connect(Number(member), TUNNEL_PROTOCOL)
    stream.write(address.padEnd(TUNNEL_HEAD_BYTES))
    return stream
  }
}

function toLoopback([address = '']: string[]): Duplex | null {
  const [, host, port] = /^(127(?:\.\d{1,3}){3}):(\d+)$/.exec(address) ?? []
  return host === undefined ? null : connect({ host, port: Number(port), noDelay: true })
}

/**
 * Reads a connection's fixed-size header (TUNNEL_HEAD_BYTES), and passes its words to `dial`. Then
 * it joins the connection to the one that `dial` has opened.
 */
async function relay(
  near: Duplex,
  dial: (words: string[]) => Duplex | null | Promise<Duplex | null>,
): Promise<void> {
  const late = setTimeout(() => near.destroy(), HEAD_MS_MAX).unref()
  const far = await takeHead(
    near.on('error', () => {}),
    TUNNEL_HEAD_BYTES,
  )
    .then((head) => dial(`${head}`.split(' ')))
    .catch(() => null)
  clearTimeout(late)
  if (far === null) near.destroy()
  else splice(near, far)
}
