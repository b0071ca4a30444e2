/** Calls one function, on workerd or on the product, and describes what came over the wire. */
import { randomUUID } from 'node:crypto'
import { on, once } from 'node:events'
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http'
import { connect } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { brotliDecompressSync, gunzipSync } from 'node:zlib'
import { WebSocket } from 'ws'
import { eventually } from '../../../support/process/harness.ts'

export interface Call {
  readonly method?: string
  /** Without its first slash. */
  readonly path?: string
  readonly query?: string
  readonly headers?: Readonly<Record<string, string | string[]>>
  /** An array is sent in chunks. */
  readonly body?: string | Buffer | readonly string[]
}

export interface Answer {
  readonly status: string
  readonly headers: Readonly<Record<string, unknown>>
  readonly body: string
}

/** They differ from call to call, or describe only the connection. */
const IGNORED = ['date', 'connection', 'keep-alive']

export class Caller {
  readonly #port: number
  readonly #host: string
  /** Tells this caller's notes from those of others. */
  readonly #id = randomUUID()
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 2 })

  constructor(port: number, host = 'app.test') {
    if (!(port > 0)) throw new Error('the function has no port')
    this.#port = port
    this.#host = host
  }

  start(route: string, call: Call = {}): ClientRequest {
    const { body, method = body === undefined ? 'GET' : 'POST' } = call
    const headers = { host: this.#host, 'x-route': route, ...call.headers }
    const where = { host: '127.0.0.1', port: this.#port, path: this.#path(call), method }
    const sent = request({ ...where, headers, agent: this.#agent, maxHeaderSize: 100_000 })
    sent.on('error', () => {})
    const send = (): void => {
      if (Array.isArray(body)) for (const chunk of body) sent.write(chunk)
      sent.end(Array.isArray(body) ? undefined : body)
    }
    if ('expect' in headers) sent.once('continue', send)
    else send()
    return sent
  }

  async open(route: string, call?: Call): Promise<IncomingMessage> {
    return (await once(this.start(route, call), 'response'))[0]
  }

  async ask(route: string, call?: Call): Promise<Answer> {
    const response = await this.open(route, call)
    let body = await buffer(response)
    const encoding = response.headers['content-encoding']
    if (body.length > 0 && encoding === 'gzip') body = gunzipSync(body)
    if (body.length > 0 && encoding === 'br') body = brotliDecompressSync(body)
    return { ...headOf(response), body: `${body}`.replaceAll(this.#id, 'ID') }
  }

  /**
   * One request as text, on a connection of its own. `PATH` stands for the path, and the usual
   * headers follow its line.
   */
  raw(route: string, line: string): Promise<string> {
    const socket = connect(this.#port, '127.0.0.1')
    const head = line.replace('PATH', this.#path({}))
    socket.write(`${head}\r\nHost: ${this.#host}\r\nX-Route: ${route}\r\nConnection: close\r\n\r\n`)
    return text(socket)
  }

  /** What the function noted, once it is `count` things. */
  async notes(count: number): Promise<unknown[]> {
    let notes: unknown[] = []
    await eventually(
      () => `${count} notes, not ${JSON.stringify(notes)}`,
      async () => {
        notes = JSON.parse((await this.ask('note')).body) ?? []
        return notes.length >= count
      },
    )
    return notes
  }

  async socket(route: string, call: Call = {}, protocols: string[] = []) {
    const url = `ws://127.0.0.1:${this.#port}${this.#path(call)}`
    const socket = new WebSocket(url, protocols, {
      headers: { host: this.#host, 'x-route': route },
    })
    const messages = on(socket, 'message')
    const [[response]] = await Promise.all([once(socket, 'upgrade'), once(socket, 'open')])
    const next = async (): Promise<string | number[]> => {
      const [data, isBinary] = (await messages.next()).value ?? []
      return isBinary ? [...data] : `${data}`
    }
    return { socket, next, headers: (response as IncomingMessage).headers }
  }

  close(): void {
    this.#agent.destroy()
  }

  #path({ path = '', query = '' }: Call): string {
    return `/${path}?id=${this.#id}&${query}`
  }
}

export function headOf({
  statusCode,
  statusMessage,
  headers,
}: IncomingMessage): Omit<Answer, 'body'> {
  // A compressed body has the length that its compressor gives it.
  const framing = 'content-encoding' in headers ? ['content-length', 'transfer-encoding'] : []
  const kept = Object.entries(headers).filter(([name]) => ![...IGNORED, ...framing].includes(name))
  return { status: `${statusCode} ${statusMessage}`, headers: Object.fromEntries(kept.sort()) }
}
