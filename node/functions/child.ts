/**
 * Runs one function in a process of its own (function-process.ts). It gets the code and the way to the cluster from its parent, serves HTTP on a port of
 * this machine, and ends with its parent.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Client } from '../../client/client.ts'
import { connectTo } from '../../client/connect-to.ts'
import type { FromFunction, ToFunction } from './function-process.ts'
import { secretValue } from './secret-value.ts'

/** What a module gets beside the request or event, with its settings and secrets. */
interface Env {
  readonly kv: Client
  readonly lock: Client['lock']
  readonly once: Client['once']
}

type Handler = (about: unknown, env: Env) => unknown
const HANDLERS = ['fetch', 'scheduled', 'changed'] as const
type Module = Partial<Record<(typeof HANDLERS)[number], Handler>>

let start: (parts: ToFunction & { type: 'start' }) => void
const started = new Promise<ToFunction & { type: 'start' }>((resolve) => {
  start = resolve
})

// A logout signals the whole process group. The parent decides whether that ends it.
process.on('SIGHUP', () => {})
process.on('disconnect', () => process.exit(0))
process.on('message', (message: ToFunction) => {
  if (message.type === 'start') start(message)
  else if (message.type === 'ping')
    tell({ type: 'pong', memoryMb: process.memoryUsage().rss / 2 ** 20 })
  else void run(message)
})

const { code, urls, token, tls, settings, secrets } = await started
const module = await load(code)
// Also the methods of a class instance, which are no keys of its own.
const exports = HANDLERS.filter((name) => module[name] !== undefined)
if (urls.length === 0) {
  tell({ type: 'ready', port: 0, exports })
  await new Promise(() => {})
}
const db = await connectTo(urls, { token, tls })
const increment = db.increment.bind(db)
// In a text or a sum, the result stands for its value.
db.increment = async (...args) => {
  const result = await increment(...args)
  return Object.defineProperty(result, Symbol.toPrimitive, { value: () => result.value })
}
const values = Object.fromEntries(
  Object.entries(secrets).map(([key, one]) => [key, secretValue(one)]),
)
const env: Env = { ...settings, ...values, kv: db, lock: db.lock.bind(db), once: db.once.bind(db) }
const server = createServer((request, response) => {
  serve(request, response).catch((error) => {
    console.error(error)
    if (response.headersSent) response.destroy()
    else response.writeHead(500).end('the function failed\n')
  })
})
server.listen(0, '127.0.0.1', () => {
  tell({ type: 'ready', port: (server.address() as AddressInfo).port, exports })
})

async function load(source: string): Promise<Module> {
  const url = `data:text/javascript;base64,${Buffer.from(source).toString('base64')}`
  const loaded = (await import(url)) as { readonly default?: Module }
  if (typeof loaded.default === 'object' && loaded.default !== null) return loaded.default
  throw new Error('the module has no default export with functions')
}

async function run({ id, event, about }: ToFunction & { type: 'event' }): Promise<void> {
  try {
    await module[event]?.(about, env)
    tell({ type: 'done', id, error: null })
  } catch (error) {
    console.error(error)
    tell({ type: 'done', id, error: String(error) })
  }
}

async function serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  if (module.fetch === undefined) {
    outgoing.writeHead(404).end('this function answers no requests\n')
    return
  }
  const answer = await module.fetch(requestOf(incoming), env)
  if (!(answer instanceof Response)) throw new Error('fetch returned no Response')
  const headers = [...answer.headers].filter(([name]) => name !== 'set-cookie')
  const cookies = answer.headers.getSetCookie().map((value) => ['set-cookie', value])
  outgoing.writeHead(answer.status, [...headers, ...cookies].flat())
  if (answer.body === null) outgoing.end()
  else await pipeline(Readable.fromWeb(answer.body as never), outgoing)
}

function requestOf(incoming: IncomingMessage): Request {
  const { method = 'GET', url = '/' } = incoming
  const headers = new Headers()
  for (let at = 0; at < incoming.rawHeaders.length; at += 2) {
    headers.append(incoming.rawHeaders[at] as string, incoming.rawHeaders[at + 1] as string)
  }
  const hasBody = method !== 'GET' && method !== 'HEAD'
  const body = hasBody ? { body: Readable.toWeb(incoming), duplex: 'half' } : {}
  const address = new URL(url, `http://${headers.get('host') ?? 'localhost'}`)
  return new Request(address, { method, headers, ...(body as object) })
}

function tell(message: FromFunction): void {
  process.send?.(message)
}
