/**
 * A gRPC client for tests of the etcd API. Its schema is that of the package `etcd3`, so it shares
 * no field number with the product. That schema respells the names of enums: give them as numbers.
 */
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type SecureClientSessionOptions,
} from 'node:http2'
import { createRequire } from 'node:module'
import protobuf, { type Type } from 'protobufjs'
import { eventually } from './wait.ts'

const SCHEMA = createRequire(import.meta.url).resolve('etcd3/proto/rpc.proto')
const root = new protobuf.Root().loadSync(SCHEMA, { keepCase: true }).resolveAll()

/**
 * Fields have the names of the schema. In a response 64-bit integers are strings, bytes are
 * Buffers, and defaults are left out.
 */
// biome-ignore lint/suspicious/noExplicitAny: tests look into it.
export type Message = any

export interface GrpcStatus {
  /** -1: the stream ended without a status. */
  readonly code: number
  readonly message: string
}

export function framed(message: Uint8Array, length = message.length): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(length, 1)
  return Buffer.concat([prefix, message])
}

export class GrpcClient {
  readonly session: ClientHttp2Session
  /** Sent with every call. */
  headers: OutgoingHttpHeaders = {}

  constructor(url: string, options: SecureClientSessionOptions = {}) {
    this.session = connect(url, { maxSessionMemory: 1000, ...options }).on('error', () => {})
  }

  /** `method` is such as `Watch/Watch`. */
  open(method: string, headers: OutgoingHttpHeaders = {}): GrpcStream {
    const stream = this.session.request({
      ...{ ':method': 'POST', ':path': `/etcdserverpb.${method}` },
      ...{ 'content-type': 'application/grpc', te: 'trailers', ...this.headers, ...headers },
    })
    const found = root.lookup(`etcdserverpb.${method.replace('/', '.')}`) as protobuf.Method | null
    return new GrpcStream(stream, found?.resolvedRequestType, found?.resolvedResponseType)
  }

  /** Never rejects. A request that is bytes is sent as it is, without a prefix. */
  async call(
    method: string,
    request: Message = {},
    headers: OutgoingHttpHeaders = {},
  ): Promise<GrpcStatus & { readonly response: Message }> {
    const stream = this.open(method, headers)
    stream.raw.end(request instanceof Uint8Array ? request : stream.encode(request))
    return { ...(await stream.status), response: stream.responses[0] }
  }

  /** The response; throws for any status but OK. */
  async ask(method: string, request: Message = {}): Promise<Message> {
    const { code, message, response } = await this.call(method, request)
    if (code !== 0) throw new Error(`${method}: ${code} ${message}`)
    return response
  }

  close(): void {
    this.session.destroy()
  }
}

export class GrpcStream {
  readonly raw: ClientHttp2Stream
  readonly responses: Message[] = []
  readonly status: Promise<GrpcStatus>
  readonly #requestType: Type | null | undefined
  #taken = 0

  constructor(raw: ClientHttp2Stream, requestType?: Type | null, responseType?: Type | null) {
    this.raw = raw
    this.#requestType = requestType
    let rest: Buffer = Buffer.alloc(0)
    const chunks: Buffer[] = []
    let missing = 0
    raw.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      missing -= chunk.length
      if (missing > 0) return
      rest = Buffer.concat([rest, ...chunks.splice(0)])
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const end = 5 + rest.readUInt32BE(1)
        const message = responseType?.decode(rest.subarray(5, end))
        this.responses.push(message && responseType?.toObject(message, { longs: String }))
        rest = rest.subarray(end)
      }
      missing = rest.length >= 5 ? 5 + rest.readUInt32BE(1) - rest.length : 0
    })
    let status: GrpcStatus = { code: -1, message: '' }
    const hear = ({
      'grpc-status': code,
      'grpc-message': text = '',
    }: IncomingHttpHeaders): void => {
      if (code !== undefined)
        status = { code: Number(code), message: decodeURIComponent(String(text)) }
    }
    raw
      .on('response', hear)
      .on('trailers', hear)
      .on('error', () => {})
    this.status = new Promise((resolve) => {
      raw.on('end', () => resolve(status)).on('close', () => resolve(status))
    })
  }

  encode(request: Message): Buffer {
    const type = this.#requestType
    return framed(type ? type.encode(type.fromObject(request)).finish() : new Uint8Array(0))
  }

  send(request: Message): this {
    this.raw.write(this.encode(request))
    return this
  }

  /** The first response that no earlier `next` has returned. */
  next(): Promise<Message> {
    const place = this.#taken++
    return eventually(`response ${place} of a stream`, () => this.responses[place])
  }
}
