/** The proxy's link to one node. */

import type { Duplex } from 'node:stream'
import { takeHead } from '../../base/streams.ts'
import type { Socket } from '../../client/connection/connection.ts'
import { ACCEPTED } from '../../hosting/route.ts'
import { PROXY_PROTOCOL, VOLUME_PROTOCOL } from '../../node/transport/member-streams.ts'
import type { ProxyService } from '../../protocol/proxy.ts'
import { VOLUME_SERVICE } from '../../protocol/volumes.ts'
import { NOTE_MS, SERVICE_BYTES, Tunnels } from '../../server/proxy/tunnels.ts'

export interface LinkEnd {
  readonly reason: string
  /** Set if the node has refused the credentials. */
  readonly refusal?: 'unauthorised'
}

/**
 * A *tick* is one call of `tick`, once a second. After `suspect` ticks without a received byte, a
 * link gets no new connections. After `gone` ticks it is closed.
 */
const SILENT_TICKS = { suspect: 2, gone: 8 }
const CLOSE_UNAUTHORISED = 4401

export class NodeLink {
  /** The node at the other end. Null until its first report arrives. */
  node: { readonly key: string; readonly name: string; readonly isReady: boolean } | null = null
  /** The shortest round trip so far. Longer samples include the queueing behind transfers. */
  rttMs = Number.POSITIVE_INFINITY
  /** For how many ticks the node has said that it is not ready. */
  unreadyTicks = 0
  readonly ended: Promise<LinkEnd>
  readonly tunnels: Tunnels
  readonly #socket: Socket
  #silentTicks = 0
  #receivedBytes = 0

  /** `opened` takes the streams that the node opens. */
  constructor(socket: Socket, reported: () => void, opened?: (stream: Duplex) => void) {
    this.#socket = socket
    this.tunnels = new Tunnels({
      socket,
      ...(opened && { opened }),
      noted: ({ nodeKey, name, isReady, sentMs }) => {
        if (typeof nodeKey !== 'string' || typeof name !== 'string') return
        this.node = { key: nodeKey, name, isReady: isReady === true }
        this.#silentTicks = 0
        if (typeof sentMs === 'number')
          this.rttMs = Math.min(this.rttMs, performance.now() - sentMs)
        reported()
      },
    })
    let failure = 'it does not answer'
    socket.binaryType = 'arraybuffer'
    socket.onopen = () => this.#ping()
    socket.onmessage = ({ data }) => this.tunnels.receive(new Uint8Array(data as ArrayBuffer))
    socket.onerror = ({ message }) => {
      failure = `${message}`
    }
    this.ended = new Promise((resolve) => {
      socket.onclose = ({ code, reason }) => {
        this.tunnels.cut()
        resolve({
          reason: reason || failure,
          ...(code === CLOSE_UNAUTHORISED && { refusal: 'unauthorised' }),
        })
      }
    })
  }

  get isSuspect(): boolean {
    return this.#silentTicks >= SILENT_TICKS.suspect
  }

  /** Call this once a second (NOTE_MS). */
  tick(): void {
    const receivedBytes = this.#socket.receivedBytes ?? this.#socket._socket?.bytesRead ?? 0
    this.#silentTicks = receivedBytes === this.#receivedBytes ? this.#silentTicks + 1 : 0
    this.#receivedBytes = receivedBytes
    this.unreadyTicks = this.node?.isReady === false ? this.unreadyTicks + 1 : 0
    if (this.#silentTicks >= SILENT_TICKS.gone) this.close()
    // A dial to a busy or paused node may outlast a tick, and `send` throws until the socket opens.
    else if (this.node !== null) this.#ping()
  }

  /** Returns null if the node does not take the connection, or falls silent. */
  async open(
    service: ProxyService | typeof VOLUME_SERVICE,
    { s3Port, head = '' }: { readonly s3Port?: number | undefined; readonly head?: string },
  ): Promise<Duplex | null> {
    // Tell the node the local S3 port, so that it can refuse requests to apps from pages that were
    // loaded from a bucket through this proxy.
    if (service === 'apps' && s3Port) this.tunnels.note({ s3Port })
    let watch: NodeJS.Timeout | undefined
    const silence = new Promise<null>((resolve) => {
      watch = setInterval(() => this.isSuspect && resolve(null), NOTE_MS / 4)
    })
    const protocol = service === VOLUME_SERVICE ? VOLUME_PROTOCOL : PROXY_PROTOCOL
    const opening = this.#open(protocol, service.padEnd(SERVICE_BYTES) + head).catch(() => null)
    const stream = await Promise.race([opening, silence])
    clearInterval(watch)
    if (stream === null) void opening.then((late) => late?.destroy())
    return stream
  }

  close(): void {
    this.#socket.terminate?.()
  }

  async #open(protocol: string, head: string): Promise<Duplex> {
    const stream = await this.tunnels.open(protocol)
    stream.write(head)
    await takeHead(stream, ACCEPTED.length)
    return stream
  }

  #ping(): void {
    this.tunnels.note({ sentMs: performance.now() })
  }
}
