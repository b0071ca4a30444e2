/**
 * The module `cloudflare:sockets`, through which database drivers such as pg connect when they find
 * themselves in a Worker.
 */
import { once } from 'node:events'
import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { bodyBytes } from './body.ts'

interface Address {
  readonly hostname: string
  readonly port: number
}

interface SocketOptions {
  readonly secureTransport?: 'off' | 'on' | 'starttls'
  readonly allowHalfOpen?: boolean
}

export function connect(given: Address | string, options: SocketOptions = {}): TcpSocket {
  const text = typeof given === 'string' ? given : `${given.hostname}:${given.port}`
  const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(text) ?? []
  if (host === undefined)
    throw new TypeError(
      `connect() of a socket takes an address such as example.com:443, but "${text}" is not HOST:PORT`,
    )
  const to = { host, port: Number(port), allowHalfOpen: options.allowHalfOpen ?? false }
  const isSecure = options.secureTransport === 'on'
  const socket = isSecure ? connectTls({ ...to, ...serverName(host) }) : connectTcp(to)
  return new TcpSocket(socket.setNoDelay(), host)
}

class TcpSocket {
  readonly readable: ReadableStream<Uint8Array>
  readonly writable: WritableStream<BufferSource>
  readonly opened: Promise<{ readonly remoteAddress: string }>
  readonly closed: Promise<void>
  readonly #socket: Socket
  readonly #host: string

  constructor(socket: Socket, host: string) {
    this.#socket = socket
    this.#host = host
    this.opened = once(socket, 'encrypted' in socket ? 'secureConnect' : 'connect').then(() => ({
      remoteAddress: `${socket.remoteAddress}:${socket.remotePort}`,
    }))
    this.closed = once(socket, 'close').then(() => {})
    // Ignore these rejections, because `readable` and `writable` report the same error.
    for (const promise of [this.opened, this.closed]) promise.catch(() => {})
    const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]()
    const source: UnderlyingDefaultSource<Uint8Array> = {
      async pull(output) {
        const next = await chunks.next().catch((error) => {
          // The function has closed the socket itself, which is a normal end.
          if (error.code === 'ERR_STREAM_PREMATURE_CLOSE')
            return { done: true, value: null } as const
          throw error
        })
        if (next.done) output.close()
        else output.enqueue(new Uint8Array(next.value))
      },
      cancel: () => void socket.destroy(),
    }
    // Read only on demand, so that the stream takes no bytes of the TLS handshake after `startTls`.
    this.readable = new ReadableStream(source, { highWaterMark: 0 })
    this.writable = new WritableStream({
      write: (chunk) =>
        new Promise((resolve, reject) => {
          socket.write(bodyBytes(chunk), (error) => (error ? reject(error) : resolve()))
        }),
      close: () => void socket.end(),
      abort: () => void socket.destroy(),
    })
  }

  async close(): Promise<void> {
    this.#socket.destroySoon()
    await this.closed
  }

  startTls({ expectedServerHostname: host = this.#host } = {}): TcpSocket {
    return new TcpSocket(connectTls({ socket: this.#socket, host, ...serverName(host) }), host)
  }
}

function serverName(host: string): { readonly servername?: string } {
  return isIP(host) === 0 ? { servername: host } : {}
}
