/**
 * The HTTP clients of the integrity test: Node's own, and a raw one for pipelining that accounts
 * for every byte of a connection.
 */
import { once } from 'node:events'
import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { Agent as TlsAgent, request as tlsRequest } from 'node:https'
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import * as assert from 'uvu/assert'
import { AUTHORITY } from '../../support/network/certificate.ts'

export interface Request {
  readonly method: string
  readonly path: string
  readonly headers?: OutgoingHttpHeaders
  /** The items of a list are sent as chunks. */
  readonly body?: Buffer | string | readonly Buffer[]
  /** The answer must have this status, or 200. */
  readonly status?: number
}

export class HttpClient {
  readonly #url: URL
  readonly #isTls: boolean
  readonly #headers: OutgoingHttpHeaders
  readonly #agent: Agent
  readonly #servername: string

  /** Without a token, each request brings its own authorization. */
  constructor(url: string, token?: string, servername = '') {
    this.#servername = servername
    this.#url = new URL(url)
    this.#isTls = this.#url.protocol === 'https:'
    this.#headers = { Host: this.host, ...(token && { Authorization: `Bearer ${token}` }) }
    // Without a timeout, the agent would reuse an idle connection just as the server closes it.
    const options = { keepAlive: true, timeout: 20_000, maxSockets: 4, ca: AUTHORITY, servername }
    this.#agent = this.#isTls ? new TlsAgent(options) : new Agent(options)
  }

  get host(): string {
    return this.#servername || this.#url.host
  }

  /** Sends a request on a connection that is kept alive. */
  async open({ method, path, headers, body, status = 200 }: Request): Promise<IncomingMessage> {
    const outgoing = (this.#isTls ? tlsRequest : request)(new URL(path, this.#url), {
      method,
      agent: this.#agent,
      headers: { ...this.#headers, ...headers },
    })
    if (Array.isArray(body)) for (const chunk of body) outgoing.write(chunk)
    outgoing.end(Array.isArray(body) ? undefined : body)
    const [response] = await once(outgoing, 'response')
    // Bytes beyond the announced length are an error of the request.
    outgoing.on('error', (error) => response.destroy(error))
    if (response.statusCode === status) return response
    throw new Error(`${method} ${path}: ${response.statusCode} ${await buffer(response)}`)
  }

  async send(one: Request): Promise<Buffer> {
    return buffer(await this.open(one))
  }

  async json(method: string, path: string, body?: object) {
    return JSON.parse(`${await this.send({ method, path, body: JSON.stringify(body) })}`)
  }

  /**
   * Writes all requests to a new connection without waiting for an answer. The last one has
   * `Connection: close`. Returns the bodies.
   */
  async pipeline(requests: readonly (Request & { body?: Buffer })[]): Promise<Buffer[]> {
    const address = { host: '127.0.0.1', port: Number(this.#url.port) }
    const socket = this.#isTls
      ? connectTls({ ...address, ca: AUTHORITY, servername: this.#servername })
      : connect(address)
    await once(socket.setNoDelay(), this.#isTls ? 'secureConnect' : 'connect')
    for (const [at, { method, path, headers, body = Buffer.alloc(0) }] of requests.entries()) {
      const head = [
        `${method} ${path} HTTP/1.1`,
        ...Object.entries({ ...this.#headers, ...headers }).map((pair) => pair.join(': ')),
        `Content-Length: ${body.length}`,
        ...(at === requests.length - 1 ? ['Connection: close'] : []),
      ]
      socket.write(Buffer.concat([Buffer.from(`${head.join('\r\n')}\r\n\r\n`), body]))
    }
    let rest = await buffer(socket)
    const bodies = requests.map(({ method, path, status = 200 }) => {
      const start = rest.indexOf('\r\n\r\n') + 4
      const head = rest.toString('latin1', 0, start)
      assert.ok(
        head.startsWith(`HTTP/1.1 ${status} `),
        `${method} ${path}: ${rest.subarray(0, 600)}`,
      )
      const end = start + Number(/^content-length: (\d+)/im.exec(head)?.[1])
      const body = rest.subarray(start, end)
      rest = rest.subarray(end)
      return body
    })
    assert.is(rest.length, 0, `${rest.length} bytes follow the Content-Length of the last response`)
    return bodies
  }

  close(): void {
    this.#agent.destroy()
  }
}
