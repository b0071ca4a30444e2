#!/usr/bin/env node
/** The command line of the file store, and the HTTP server that it talks to. The server listens on this machine alone. */
import { once } from 'node:events'
import { createReadStream, createWriteStream } from 'node:fs'
import { createServer } from 'node:http'
import { basename } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { parseArgs } from 'node:util'
import { FileStore } from './store.js'

const USAGE = `A file store that spreads itself over your machines.

  files.js join <topic>      starts a machine [--data DIR] [--port 7800] [--copies 3]
                             [--away SECONDS] [--keep SECONDS] [--chunk BYTES]
  files.js put FILE [NAME]   stores a file; FILE - reads stdin
  files.js get NAME [FILE]   fetches it
  files.js rm NAME           removes it
  files.js ls                lists all files, and the machines that hold them
  files.js store             tells what lies on this machine

Each command takes --port, which join prints when it is ready. The flags of the node
are set in the environment: RAFT_P2P_EXPECT=1 for --expect 1, RAFT_P2P_DHT=off for --dht off.`

const options = {
  copies: { type: 'string', default: '3' },
  away: { type: 'string', default: '30' },
  keep: { type: 'string', default: '60' },
  chunk: { type: 'string', default: `${4 * 1024 * 1024}` },
  data: { type: 'string' },
  port: { type: 'string' },
}
const { values, positionals } = parseArgs({ options, allowPositionals: true, strict: false })
const givenPort = values.port ?? process.env.FILES_PORT
const port = Number(givenPort ?? 7800)
const here = `http://127.0.0.1:${port}`
const [command, ...args] = positionals

const COMMANDS = {
  async join(topic = process.env.RAFT_P2P_TOPIC) {
    if (!topic) throw new Error('join needs a topic; make one with: raft-p2p topic')
    const settings = {
      copies: countOf('copies'),
      chunkBytes: countOf('chunk'),
      awayMsMax: 1000 * countOf('away'),
      keepMs: 1000 * countOf('keep'),
    }
    const store = await FileStore.open({ topic, data: values.data }, settings)
    const server = createServer({ requestTimeout: 0 }, (request, response) => {
      answer(store, request, response).catch((error) => {
        if (response.headersSent) response.destroy(error)
        else response.writeHead(error.status ?? 500).end(`${error.message}\n`)
      })
    })
    const listen = (at) => once(server.listen(at, '127.0.0.1'), 'listening')
    // Without --port, a second store on this machine takes any port.
    await listen(port).catch((error) =>
      givenPort === undefined ? listen(0) : Promise.reject(error),
    )
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => store.close())
    store.ready().then(
      () => console.log(`ready: http://127.0.0.1:${server.address().port}`),
      () => {},
    )
    const { code, reason } = await store.stopped
    if (reason !== undefined) console.error(reason)
    process.exit(code)
  },
  async put(file, name = basename(file)) {
    const body = Readable.toWeb(file === '-' ? process.stdin : createReadStream(file))
    await call(`/${encodeURIComponent(name)}`, { method: 'PUT', body, duplex: 'half' })
  },
  async get(name, file = '') {
    const { body } = await call(`/${encodeURIComponent(name)}`)
    await pipeline(body, file === '' ? process.stdout : createWriteStream(file))
  },
  async rm(name) {
    await call(`/${encodeURIComponent(name)}`, { method: 'DELETE' })
  },
  async ls() {
    for (const { name, bytes, on } of await (await call('/')).json()) {
      console.log(`${name}\t${bytes}\t${on.join(' ')}`)
    }
  },
  async store() {
    const { chunks, bytes } = await (await call('/?here')).json()
    console.log(`${chunks} chunks, ${bytes} bytes`)
  },
}

function countOf(flag) {
  if (/^[1-9]\d*$/.test(values[flag])) return Number(values[flag])
  throw new Error(`--${flag} takes a whole number above 0`)
}

async function call(path, init) {
  const response = await fetch(`${here}${path}`, init)
  if (response.ok) return response
  throw new Error((await response.text()).trim())
}

async function answer(store, request, response) {
  // A page of another site must not reach this server through a name that it has pointed here.
  const isHere = /^(127\.0\.0\.1|localhost):/.test(request.headers.host ?? '')
  if (!isHere) throw problem(421, 'this server is for programs on this machine')
  const { pathname, search } = new URL(request.url, here)
  const name = decodeURIComponent(pathname.slice(1))
  if (name === '') {
    const body = search === '?here' ? store.holdings() : await store.list()
    return response.setHeader('content-type', 'application/json').end(JSON.stringify(body))
  }
  if (request.method === 'PUT') {
    await store.put(name, request)
    return response.writeHead(201).end()
  }
  const file = await store.find(name)
  if (file === null) throw problem(404, `there is no file "${name}"`)
  if (request.method === 'DELETE') {
    await store.remove(name)
    return response.writeHead(204).end()
  }
  const [start, end] = rangeOf(request.headers.range, file.bytes)
  const isPart = end - start < file.bytes
  response.writeHead(isPart ? 206 : 200, {
    'accept-ranges': 'bytes',
    'content-length': end - start,
    'content-type': 'application/octet-stream',
    ...(isPart && { 'content-range': `bytes ${start}-${end - 1}/${file.bytes}` }),
  })
  await pipeline(Readable.from(store.read(file, start, end), { highWaterMark: 2 }), response)
}

/** Of one range, such as `bytes=0-99`, `bytes=100-` and `bytes=-5`. A server may answer any other with the whole file. */
function rangeOf(header, bytes) {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/.exec(header ?? '') ?? []
  if (first === '' && last === '') return [0, bytes]
  const start = first === '' ? Math.max(0, bytes - Number(last)) : Number(first)
  const end = first === '' || last === '' ? bytes : Math.min(bytes, Number(last) + 1)
  if (start >= end) throw problem(416, `the file has ${bytes} bytes`)
  return [start, end]
}

function problem(status, message) {
  return Object.assign(new Error(message), { status })
}

const unknown = Object.keys(values).find((flag) => !Object.hasOwn(options, flag))
if (unknown && unknown !== 'help') console.error(`files: there is no flag --${unknown}\n`)
if (unknown || !Object.hasOwn(COMMANDS, command ?? '') || args.length < COMMANDS[command].length) {
  console.error(USAGE)
  process.exit(2)
}
try {
  await COMMANDS[command](...args)
} catch (error) {
  const noStore = `no store runs on port ${port}: start one with join, or name another with --port`
  const { code, message } = error.cause ?? error
  console.error(`files: ${code === 'ECONNREFUSED' ? noStore : message}`)
  process.exit(1)
}
