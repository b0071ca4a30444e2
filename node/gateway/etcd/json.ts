/**
 * etcd's JSON gateway: `POST /v3/...`, from the handlers that serve gRPC. Other paths go to
 * probes.ts.
 */
import type { Caller } from '../access/access.ts'
import { corsHeaders } from '../http/wire/browsers.ts'
import type { Exchange } from '../http/wire/exchange.ts'
import type { StreamSource } from '../http/wire/wire.ts'
import type { Job, Write } from '../requests/long-reads.ts'
import { Refusal } from '../requests/refusal.ts'
import { callerOf } from './callers.ts'
import { decodeJsonMessages, jsonOf, requestBytesMax } from './codec.ts'
import { jsonParts } from './long-codec.ts'
import { asServed, jsonMethod } from './methods.ts'
import { answerProbe } from './probes.ts'
import { type FrontParts, type Method, requireRole, type Streaming, StreamRpc } from './rpc.ts'
import { NO_BYTES } from './schema.ts'
import { NO_CREDENTIALS, Status, statusOf, TOO_MANY_REQUESTS } from './status.ts'

const JSON_HEADERS = { 'content-type': 'application/json' }

/** Answers every exchange and never rejects. */
export async function serveJson(parts: FrontParts, exchange: Exchange): Promise<void> {
  try {
    const { path } = exchange.target
    if (!path.startsWith('/v3')) await answerProbe(parts.backend, exchange)
    else await serveMethod(parts, exchange, path.replace(/^\/\w+\//, ''))
  } catch (error) {
    const { code, message, httpStatus } = statusOf(error, parts.failed)
    const body = lineOf({ error: message, code, message })
    exchange.reply({ status: httpStatus, headers: JSON_HEADERS, body })
  }
}

async function serveMethod(parts: FrontParts, exchange: Exchange, path: string): Promise<void> {
  const { backend, limits } = parts
  const { request, call } = exchange
  const method = asServed(jsonMethod(path), parts)
  let caller: Caller | null = null
  if (method.role !== null) {
    try {
      caller = await callerOf(parts.access, request)
    } catch (error) {
      if (error !== NO_CREDENTIALS || !isPatroniStarting(exchange, path)) throw error
      parts.withheldMembers()
      return echoMember(exchange)
    }
    if (exchange.answered) return
    exchange.identify(caller)
    exchange.header(corsHeaders(request))
    if (!parts.admit(request.socket, caller)) {
      exchange.header({ connection: 'close' })
      throw TOO_MANY_REQUESTS
    }
    requireRole(caller.role, method.role)
    if (method.role === 'admin') await parts.confirmAdmin(caller)
  }
  if (request.method !== 'POST') throw new Status('unimplemented', 'Method Not Allowed')
  const bytesMax = method.role === null ? requestBytesMax(method, limits) : limits.frameBytesMax
  const body = await exchange.body('the request', bytesMax)
  const decode = (bytes: Uint8Array) => decodeJsonMessages(method.request, bytes, limits)
  const requests = await call.convert('read', body.length, () => decode(body))
  const role = caller?.role ?? null
  if (method.streaming) return serveStream(parts, exchange, method, method.streaming, requests)
  if (requests.length > 1)
    throw new Status(
      'invalidArgument',
      `the body must hold one JSON message, but holds ${requests.length}`,
    )
  const [given] = requests.length === 0 ? decode(Buffer.from('{}')) : requests
  const encode = (response: object) => lineOf(jsonOf(method.response, response))
  const response = await method.unary(
    { backend, call, role, encode, sendLong: (long, job) => sendLong(exchange, method, long, job) },
    given as never,
  )
  if (response !== null) exchange.reply({ status: 200, headers: JSON_HEADERS, body: response })
}

/**
 * Sends a response in chunks. If it cannot be completed, the connection is cut, so that the client
 * notices the truncation.
 */
async function sendLong(
  exchange: Exchange,
  method: Method,
  response: object,
  job: Job,
): Promise<null> {
  if (exchange.answered) return null
  const lines = new Lines(() => {})
  exchange.stream(lines)
  try {
    await job.send(jsonParts(method.response, response, ['', '\n']), lines.write)
  } catch (error) {
    exchange.call.reader.cutOff()
    throw error
  }
  lines.add(NO_BYTES)
  return null
}

/**
 * Recognises Patroni's request for the members. Versions before 4.1.1 send it before they
 * authenticate, and do not start without an answer.
 */
function isPatroniStarting({ request }: Exchange, path: string): boolean {
  return path === 'cluster/member/list' && /^Patroni\//.test(request.headers['user-agent'] ?? '')
}

/**
 * Answers with one member, at the address that the caller has used, so that a caller without
 * credentials learns nothing new.
 */
function echoMember(exchange: Exchange): void {
  const { socket, headers } = exchange.request
  const url = `${'encrypted' in socket ? 'https' : 'http'}://${headers.host}`
  exchange.json({ members: [{ clientURLs: [url] }] })
}

/**
 * Streams one line of JSON per response. An error before the first one is thrown, so that it gets
 * its HTTP status.
 */
async function serveStream(
  parts: FrontParts,
  exchange: Exchange,
  method: Method,
  handler: Streaming<never>,
  requests: readonly object[],
): Promise<void> {
  const lines = new Lines((error) => rpc.end(error))
  let begin = (_error?: unknown): void => {}
  const begun = exchange.call.wait<void>((resolve, reject, onAbandon) => {
    begin = (error) => (error === undefined ? resolve() : reject(error))
    onAbandon(() => rpc.end())
  }, method.role === 'write')
  const rpc: StreamRpc = new StreamRpc({
    backend: parts.backend,
    role: exchange.caller?.role ?? null,
    user: exchange.call.user,
    reader: exchange.call.reader,
    requiresLeader: exchange.request.headers['grpc-metadata-hasleader'] === 'true',
    watches: { count: 0 },
    encode: (response) => lineOf({ result: jsonOf(method.response, response) }),
    write: (bytes, taken) => {
      lines.add(bytes, taken)
      begin()
    },
    encodeLong: (response) => jsonParts(method.response, response, ['{"result":', '}\n']),
    writeLong: lines.write,
    cut: exchange.call.reader.cutOff,
    ended: (error) => {
      if (error !== undefined) lines.add(errorLineOf(statusOf(error, parts.failed)))
      lines.add(NO_BYTES)
      begin(error)
    },
  })
  void rpc.run(handler, requests)
  await begun
  exchange.stream(lines)
}

class Lines implements StreamSource {
  readonly headers = { ...JSON_HEADERS, 'x-accel-buffering': 'no' }
  readonly sizeBytes = null
  readonly #end: (error?: Refusal) => void
  readonly #queue: { readonly bytes: Uint8Array; readonly taken: (() => void) | undefined }[] = []
  #give: ((bytes: Uint8Array) => void) | null = null

  constructor(end: (error?: Refusal) => void) {
    this.#end = end
  }

  /** Queues a line. An empty one ends the stream. */
  add(bytes: Uint8Array, taken?: () => void): void {
    this.#queue.push({ bytes, taken })
    this.#flush()
  }

  readonly write: Write = (bytes, taken) => this.add(bytes, () => taken(bytes.length))

  next(give: (bytes: Uint8Array) => void): void {
    this.#give = give
    queueMicrotask(() => this.#flush())
  }

  interrupt(error: Refusal['body']): void {
    this.#end(new Refusal(error))
  }

  close(): void {
    this.#end()
  }

  #flush(): void {
    const give = this.#give
    const line = give && this.#queue.shift()
    if (!line) return
    this.#give = null
    give(line.bytes)
    line.taken?.()
  }
}

function errorLineOf({ code, message, httpStatus }: Status): Uint8Array {
  return lineOf({ error: { grpc_code: code, http_code: httpStatus, code, message } })
}

function lineOf(value: object): Uint8Array {
  return Buffer.from(`${JSON.stringify(value)}\n`)
}
