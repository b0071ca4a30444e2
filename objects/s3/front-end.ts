/**
 * Answers S3 requests: it parses, authenticates, runs the operation, and prints its answer or
 * error.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { TurnQueue } from '../../base/turn-queue.ts'
import { errorOfOutcome, invalid, ObjectError } from '../errors.ts'
import { ANONYMOUS, type Caller } from '../host.ts'
import type { ObjectStore, OpenObject } from '../store.ts'
import { S3Exchange } from './exchange.ts'
import { refuseUnsupported } from './operations/attributes.ts'
import type { S3Call } from './operations/call.ts'
import { corsHeaders, preflight } from './operations/cors.ts'
import { type Answer, effectiveHeaders, parseHead, type RequestHead } from './request.ts'
import { operationOf } from './routes.ts'
import { claimOf, Verifier } from './signature.ts'
import { xmlDocument } from './xml.ts'

export const HEAD_BYTES_MAX = 32 * 1024
/** The most requests that one connection may send ahead of their answers. */
const PIPELINED_MAX = 64
/**
 * Authenticating and answering a small request takes about as long as storing this many bytes of an
 * upload.
 */
const REQUEST_COST_BYTES = 16 * 1024

export interface FrontEndParts {
  readonly store: ObjectStore
  /** Looks an access key up in this node's applied state. */
  readonly findKey: (
    accessKey: string,
  ) => { readonly secret: string; readonly caller: Caller } | null
  /** Reports a bug. */
  readonly failed: (error: unknown) => void
}

/** Answers the requests of an HTTP server. Those of one connection take effect in their order. */
export function serveS3(http: Server, parts: FrontEndParts): void {
  const queues = new WeakMap<Duplex, { length: number; last: Promise<void> }>()
  const idPrefix = parts.store.host.randomId().slice(0, 8)
  const turns = new TurnQueue()
  let count = 0
  const listener =
    (awaitsContinue: boolean) =>
    (request: IncomingMessage, response: ServerResponse): void => {
      const { socket } = request
      const exchange = new S3Exchange(request, response, awaitsContinue, turns)
      exchange.headers['x-amz-request-id'] = idPrefix + (count++).toString(16).padStart(8, '0')
      const queue = queues.get(socket) ?? { length: 0, last: Promise.resolve() }
      queues.set(socket, queue)
      if (queue.length++ >= PIPELINED_MAX) return void socket.destroy()
      queue.last = queue.last.then(async () => {
        await turns.wait(REQUEST_COST_BYTES)
        await respond(parts, exchange).catch((error) => {
          parts.failed(error)
          socket.destroy()
        })
        queue.length--
      })
    }
  http.on('request', listener(false)).on('checkContinue', listener(true))
}

/** Answers bytes that HTTP's parser has refused, and closes the connection. */
export function refuseUnparsed({ code }: NodeJS.ErrnoException, socket: Duplex): void {
  if (socket.writableEnded) return
  if (!socket.writable || (socket as { _httpMessage?: ServerResponse })._httpMessage?.headersSent)
    return void socket.destroy()
  const error =
    code === 'HPE_HEADER_OVERFLOW'
      ? new ObjectError(
          'RequestHeaderSectionTooLarge',
          `the head of a request may have at most ${HEAD_BYTES_MAX} bytes, but has more`,
        )
      : code === 'HPE_INVALID_EOF_STATE'
        ? new ObjectError(
            'IncompleteBody',
            'the connection ended before the request did, and nothing was stored; send it again',
          )
        : code === 'ERR_HTTP_REQUEST_TIMEOUT'
          ? new ObjectError('RequestTimeout', 'the request did not arrive in time; send it again')
          : new ObjectError(
              'InvalidRequest',
              'the request must be valid HTTP/1.1, but is not; check whether the endpoint needs http:// or https://',
            )
  const xml = xmlDocument('Error', { Code: error.code, Message: error.message })
  const head = `HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: application/xml\r\ncontent-length: ${xml.length}`
  socket.end(`${head}\r\n\r\n${xml}`, () => socket.destroy())
}

async function respond(parts: FrontEndParts, exchange: S3Exchange): Promise<void> {
  const opened: OpenObject[] = []
  try {
    await exchange.send(await run(parts, exchange, opened))
  } catch (thrown) {
    if (!(thrown instanceof ObjectError)) parts.failed(thrown)
    const { status, code, message } =
      thrown instanceof ObjectError
        ? thrown
        : new ObjectError('InternalError', 'the request failed inside the node; its log says why')
    await exchange.send({
      status,
      body: xmlDocument('Error', {
        Code: code,
        Message: message,
        RequestId: exchange.headers['x-amz-request-id'],
      }),
    })
  } finally {
    for (const object of opened) object.close()
  }
}

async function run(
  parts: FrontEndParts,
  exchange: S3Exchange,
  opened: OpenObject[],
): Promise<Answer> {
  const { store } = parts
  const head = parseHead(exchange.request)
  const cors = head.headers.has('origin') ? await corsHeaders(store.host, head) : null
  Object.assign(exchange.headers, cors)
  if (head.method === 'OPTIONS') return preflight(head, cors !== null)
  const { caller, verifier } = await authenticate(parts, head)
  const operation = operationOf(head)
  if (verifier === null && head.method !== 'GET' && head.method !== 'HEAD')
    throw errorOfOutcome('AccessDenied')
  const headers = effectiveHeaders(head)
  refuseUnsupported(headers)
  return operation({ ...head, headers, store, caller, verifier, opened, body: exchange.body() })
}

async function authenticate(
  { store, findKey }: FrontEndParts,
  head: RequestHead,
): Promise<Pick<S3Call, 'caller' | 'verifier'>> {
  const claim = claimOf(head, store.host.wallClockMs())
  if (claim === null) return { caller: ANONYMOUS, verifier: null }
  for (const isCurrent of [false, true]) {
    // This node may not have applied a new key yet.
    if (isCurrent) await store.host.catchUp()
    const key = findKey(claim.accessKey)
    const verifier = key && new Verifier(claim, key.secret)
    if (key && verifier?.matchesHead(head)) return { caller: key.caller, verifier }
  }
  if (findKey(claim.accessKey) === null)
    throw invalid(
      'the access key',
      'one that `raft-p2p bucket access` has printed, of a user that is not revoked',
      claim.accessKey,
      'InvalidAccessKeyId',
    )
  throw new ObjectError(
    'SignatureDoesNotMatch',
    'the signature does not match the request; check the secret key, and that no proxy changes the Host header or the path',
  )
}
