/**
 * A gRPC client for unary calls to one member of an etcd. etcd's JSON gateway would not do, because
 * it cannot authenticate by client certificate.
 */
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2'
import type { SecureContext } from 'node:tls'
import { encodeMessage, PREFIX_BYTES } from '../../../node/gateway/etcd/codec.ts'
import { messageType } from '../../../node/gateway/etcd/schema.ts'
import { CommandError } from '../../command.ts'

/** The request and response type of each method. None of these methods changes etcd's data. */
const METHODS = {
  'KV/Range': ['RangeRequest', 'RangeResponse'],
  'Lease/LeaseLeases': ['Empty', 'LeaseLeasesResponse'],
  'Lease/LeaseTimeToLive': ['LeaseRequest', 'LeaseResponse'],
  'Auth/Authenticate': ['AuthenticateRequest', 'AuthenticateResponse'],
  'Auth/AuthStatus': ['Empty', 'AuthStatusResponse'],
  'Auth/RoleList': ['Empty', 'AuthRolesResponse'],
  'Auth/RoleGet': ['AuthRoleRequest', 'AuthRoleGetResponse'],
  'Auth/UserList': ['Empty', 'AuthUsersResponse'],
  'Auth/UserGet': ['AuthUserRequest', 'AuthRolesResponse'],
} as const
type Method = keyof typeof METHODS

/**
 * These errors are recognised by their text, because etcd gives most of them a general status code.
 */
const NEEDS_TOKEN = /user name is empty|invalid auth token|revision of auth store is old/
const DENIED = /user name is empty|user name not found|authentication failed|permission denied/

export interface EtcdTarget {
  readonly url: string
  readonly secureContext: SecureContext
  readonly login: { readonly name: string; readonly password: string } | null
  /** A call fails when etcd has sent nothing for this long. */
  readonly timeoutMs: number
}

export class EtcdConnection {
  readonly #target: EtcdTarget
  readonly #session: ClientHttp2Session
  #metadata: { readonly token?: string } = {}

  constructor(target: EtcdTarget) {
    this.#target = target
    // An error of the session also fails its streams, and is reported there.
    this.#session = connect(target.url, { secureContext: target.secureContext }).on(
      'error',
      () => {},
    )
  }

  /** Gets a token for the user, if there is a user and etcd has authentication enabled. */
  async logIn(): Promise<void> {
    if (this.#target.login === null) return
    this.#metadata = {}
    try {
      const { token } = await this.#send<{ token: string }>('Auth/Authenticate', this.#target.login)
      this.#metadata = { token }
    } catch (error) {
      if (!/authentication is not enabled/.test(String(error))) throw error
    }
  }

  /**
   * Makes a call, and repeats it once with a new token if the old one has expired. Rejects with
   * CommandError.
   */
  async call<Response>(method: Method, request: object = {}): Promise<Response> {
    try {
      return await this.#send(method, request)
    } catch (error) {
      if (!NEEDS_TOKEN.test(String(error))) throw error
      await this.logIn()
      return this.#send(method, request)
    }
  }

  close(): void {
    this.#session.destroy()
  }

  async #send<Response>(method: Method, request: object): Promise<Response> {
    const [requestType, responseType] = METHODS[method]
    const { url, timeoutMs } = this.#target
    const headers: IncomingHttpHeaders = {}
    try {
      const stream = this.#session.request({
        ':method': 'POST',
        ':path': `/etcdserverpb.${method}`,
        'content-type': 'application/grpc',
        te: 'trailers',
        ...this.#metadata,
      })
      for (const event of ['response', 'trailers'])
        stream.on(event, (more) => Object.assign(headers, more))
      stream.setTimeout(timeoutMs, () =>
        stream.destroy(new Error(`it was silent for ${timeoutMs} ms`)),
      )
      stream.end(encodeMessage(messageType(requestType), request))
      const body = Buffer.concat(await stream.toArray())
      if (headers['grpc-status'] === undefined) throw new Error('it sent no gRPC status')
      if (headers['grpc-status'] === '0')
        return messageType(responseType).decode(body.subarray(PREFIX_BYTES)) as Response
    } catch (error) {
      const { message } = ((error as Error).cause ?? error) as Error
      throw new CommandError(
        'unreachable',
        `${url} must answer as etcd, but ${method} failed: ${message.trim()}`,
        'Check --endpoint with its scheme, --cacert, --cert, --key and --timeout',
      )
    }
    const message = `etcd refused ${method}: ${headers['grpc-message']}`
    if (!DENIED.test(message)) throw new CommandError('etcd-refused', message)
    const hint =
      "A user with etcd's role root is required: give --user and its password, or its --cert and --key"
    throw new CommandError('unauthorised', message, hint)
  }
}
