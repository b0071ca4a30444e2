/**
 * Every way for the value of a key into the store and out of it. A new front end adds its rows to
 * WRITERS and READERS.
 */
import { isUtf8 } from 'node:buffer'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { deflateSync, gzipSync } from 'node:zlib'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/node.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { GrpcClient } from '../../support/grpc.ts'
import { type Delivery, delivered } from './delivery.ts'
import type { HttpClient } from './http.ts'

/** The clients of one node, which all use one kind of delivery. */
export interface Clients {
  readonly byToken: Client
  readonly byTopic: Client
  readonly http: HttpClient
  readonly grpc: GrpcClient
  /** It calls the port of functions, where FUNCTION is deployed as `bytes`. */
  readonly functions: HttpClient
  /** Returns the command line that runs a command against the node. */
  readonly command: (words: readonly string[]) => readonly string[]
  readonly delivery: Delivery
  readonly dice: Dice
}

export interface Item {
  readonly key: string
  readonly value: Buffer
}

/**
 * These keys are all that exist under the prefix. Each was written once, at revision `from` or
 * later.
 */
export interface Batch {
  readonly prefix: string
  readonly keys: readonly string[]
  readonly from: number
}

type Writer = (clients: Clients, items: readonly Item[]) => Promise<unknown>
type Reader = (clients: Clients, batch: Batch) => Promise<Item[]>

export const FUNCTION = `export default {
  async fetch(request, env) {
    const key = new URL(request.url).searchParams.get('key')
    if (request.method === 'GET') return new Response(await env.kv.getBytes(key))
    await env.kv.put(key, new Uint8Array(await request.arrayBuffer()))
    return new Response()
  },
}`

/** A node takes 64 requests ahead of their answers. */
const PIPELINED = 40

const put = ({ key, value }: Item) => ({ method: 'PUT', path: `/v1/kv/${key}`, body: value })
const get = (key: string) => ({ method: 'GET', path: `/v1/kv/${key}` })
const base64 = (bytes: Buffer | string) => Buffer.from(bytes).toString('base64')

function writeEach(write: (clients: Clients, item: Item) => Promise<unknown>): Writer {
  return (clients, items) => Promise.all(items.map((item) => write(clients, item)))
}

function readEach(read: (clients: Clients, key: string) => Promise<unknown>): Reader {
  return (clients, { keys }) =>
    Promise.all(keys.map(async (key) => itemOf({ key, value: await read(clients, key) })))
}

export const WRITERS: Readonly<Record<string, Writer>> = {
  'the library': writeEach(({ byToken }, { key, value }) => byToken.put(key, value)),
  'the library with the topic': writeEach(({ byTopic }, { key, value }) => byTopic.put(key, value)),
  'a transaction of the library': writeEach(({ byToken }, { key, value }) =>
    byToken.txn({ do: [['put', key, isUtf8(value) ? value.toString() : value]] }),
  ),
  'HTTP kept alive': writeEach(({ http }, item) => http.send(put(item))),
  'HTTP pipelined': ({ http }, items) =>
    Promise.all(groupsOf(items).map((group) => http.pipeline(group.map(put)))),
  'HTTP closed': writeEach(({ http }, item) => http.pipeline([put(item)])),
  'HTTP chunked': writeEach(({ http, dice }, item) =>
    http.send({ ...put(item), body: chunksOf(item.value, dice) }),
  ),
  'HTTP compressed': writeEach(({ http, dice }, item) => {
    const [coding, compress] = dice.pick(Object.entries({ gzip: gzipSync, deflate: deflateSync }))
    const body = compress(item.value, { level: 1 })
    return http.send({ ...put(item), headers: { 'content-encoding': coding }, body })
  }),
  'a transaction over HTTP': writeEach(({ http }, item) =>
    // biome-ignore lint/suspicious/noThenProperty: the HTTP API names its steps so.
    http.json('POST', '/v1/txn', { then: [{ op: 'put', ...jsonOf(item) }] }),
  ),
  gRPC: writeEach(({ grpc }, { key, value }) =>
    grpc.ask('KV/Put', { key: Buffer.from(key), value }),
  ),
  'the JSON gateway': writeEach(({ http }, { key, value }) =>
    http.json('POST', '/v3/kv/put', { key: base64(key), value: base64(value) }),
  ),
  import: (clients, items) =>
    run(clients, ['import'], items.map((item) => `${JSON.stringify(jsonOf(item))}\n`).join('')),
  'a function': writeEach(({ functions }, { key, value }) =>
    functions.send({ method: 'PUT', path: `/fn/bytes/?key=${key}`, body: value }),
  ),
}

export const READERS: Readonly<Record<string, Reader>> = {
  'the library': readEach(({ byToken }, key) => byToken.getBytes(key)),
  'the library with the topic': readEach(({ byTopic }, key) => byTopic.getBytes(key)),
  'a list of the library': async ({ byToken }, { prefix, keys }) =>
    (await take(byToken.listBytes(prefix), keys.length)).map(itemOf),
  'a watch of the library': async ({ byToken }, { prefix, keys, from }) =>
    (await take(byToken.watch(prefix, { from }), keys.length)).map(itemOf),
  'HTTP kept alive': readEach(({ http }, key) => http.send(get(key))),
  async 'HTTP pipelined'({ http }, { keys }) {
    const groups = groupsOf(keys).map((group) => http.pipeline(group.map(get)))
    const values = (await Promise.all(groups)).flat()
    return keys.map((key, at) => itemOf({ key, value: values[at] }))
  },
  'HTTP closed': readEach(async ({ http }, key) => (await http.pipeline([get(key)]))[0]),
  async 'a list over HTTP'({ http }, { prefix }) {
    const items: Item[] = []
    for (let after = '', more = true; more; after = `&after=${items.at(-1)?.key}`) {
      const page = await http.json('GET', `/v1/kv?prefix=${prefix}${after}`)
      items.push(...page.items.map(itemOfJson))
      more = page.more
    }
    return items
  },
  async 'server-sent events'({ http }, { prefix, keys, from }) {
    const path = `/v1/watch?prefix=${prefix}&from=${from}`
    const events = linesOf(await http.open({ method: 'GET', path }), (line) =>
      line.startsWith('data: ') ? [JSON.parse(line.slice('data: '.length))] : [],
    )
    return (await take(events, keys.length)).map(itemOfJson)
  },
  gRPC: readEach(async ({ grpc }, key) => {
    const { kvs } = await grpc.ask('KV/Range', { key: Buffer.from(key) })
    return itemOfEtcd(kvs[0]).value
  }),
  'a range over gRPC': async ({ grpc }, { prefix }) =>
    (await grpc.ask('KV/Range', rangeOf(prefix))).kvs.map(itemOfEtcd),
  async 'a watch over gRPC'({ grpc }, { prefix, keys, from }) {
    const stream = grpc.open('Watch/Watch')
    stream.send({ create_request: { ...rangeOf(prefix), start_revision: from } })
    const items: Item[] = []
    while (items.length < keys.length) {
      for (const { kv } of (await stream.next()).events ?? []) items.push(itemOfEtcd(kv))
    }
    stream.raw.close()
    return items
  },
  'the JSON gateway': async ({ http }, { prefix }) =>
    (await http.json('POST', '/v3/kv/range', rangeOf(prefix))).kvs.map(itemOfEtcd),
  async 'a watch of the JSON gateway'({ http }, { prefix, keys, from }) {
    const body = JSON.stringify({ create_request: { ...rangeOf(prefix), start_revision: from } })
    const response = await http.open({ method: 'POST', path: '/v3/watch', body })
    const events = linesOf(response, (line) => JSON.parse(line).result.events ?? [])
    return (await take(events, keys.length)).map(({ kv }) => itemOfEtcd(kv))
  },
  async export(clients, { prefix }) {
    const lines = (await run(clients, ['export', '--prefix', prefix], '')).trimEnd().split('\n')
    return lines.slice(1, -1).map((line) => itemOfJson(JSON.parse(line)))
  },
  'a function': readEach(({ functions }, key) =>
    functions.send({ method: 'GET', path: `/fn/bytes/?key=${key}` }),
  ),
}

/**
 * A command follows the leader, past a relay. So the delivery also applies to its stdin and stdout.
 */
async function run({ command, delivery, dice }: Clients, words: string[], input: string) {
  const [file = '', ...args] = command(words)
  const child = spawn(file, args)
  const [[code], stdout, stderr] = await Promise.all([
    once(child, 'close'),
    buffer(delivered(child.stdout, delivery, dice)),
    buffer(child.stderr),
    pipeline(delivered([Buffer.from(input)], delivery, dice), child.stdin).catch(() => {}),
  ])
  assert.is(code, 0, `${words[0]}: ${stderr}`)
  return stdout.toString()
}

function groupsOf<T>(items: readonly T[]): T[][] {
  const count = Math.ceil(items.length / PIPELINED)
  return Array.from({ length: count }, (_, at) => items.slice(at * PIPELINED, (at + 1) * PIPELINED))
}

/** Cuts a value at random. The first chunk is empty. */
export function chunksOf(value: Buffer, dice: Dice): Buffer[] {
  const chunks = [Buffer.alloc(0)] as Buffer[]
  for (let at = 0; at < value.length; at += chunks.at(-1)?.length ?? 0) {
    chunks.push(value.subarray(at, at + dice.magnitude(1, 128 * 1024)))
  }
  return chunks
}

async function take<T>(all: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = []
  for await (const one of all) if (taken.push(one) === count) break
  return taken
}

/** Only a line feed ends a line: node:readline would also split at U+2028. */
async function* linesOf(stream: Readable, parse: (line: string) => Json[]) {
  let rest = ''
  for await (const text of stream.setEncoding('utf8')) {
    const lines = text.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop()
    yield* lines.flatMap(parse)
  }
}

// biome-ignore lint/suspicious/noExplicitAny: the test looks into it.
type Json = any

function rangeOf(prefix: string) {
  return { key: base64(prefix), range_end: base64(`${prefix}~`) }
}

function jsonOf({ key, value }: Item) {
  return isUtf8(value) ? { key, value: value.toString() } : { key, valueBase64: base64(value) }
}

function itemOf({ key, value }: Json): Item {
  return { key: Buffer.from(key).toString(), value: Buffer.from(value) }
}

function itemOfJson({ key, value, valueBase64 }: Json): Item {
  return itemOf({ key, value: value ?? Buffer.from(valueBase64, 'base64') })
}

/** Protocol Buffers leave out an empty value, and their JSON has bytes as base64. */
function itemOfEtcd({ key, value = '' }: Json): Item {
  return itemOf({ key: Buffer.from(key, 'base64'), value: Buffer.from(value, 'base64') })
}
