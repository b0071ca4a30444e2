/**
 * Put and get of the file store (three machines, three copies), as a ratio to a plain HTTP server
 * that writes one copy and syncs it. Then the cost of a small put in a store of 100,000 files, as a
 * ratio to one of 1,000; it exits with 1 above 2. `npx tsx bench/files.ts [throughput|growth]`
 * after `npm run build`.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { linkSync, readFileSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { hashOf, StoreMachine } from '../test/process/machines/file-store.ts'
import {
  cleanUp,
  eventually,
  Running,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { median } from './figures.ts'

const FILE_MB = 48
const ROUNDS = 5
const MACHINES = ['n1', 'n2', 'n3']

const FILE_COUNTS = [1000, 100_000]
const SEED_BATCH = 1000
const WARM_PUTS = 100
const PUTS = 500
const PUT_PAUSE_MS = 20
/** Later puts replace these files, so the small store stays small. */
const NEW_NAMES = 100

const PLAIN_SERVER = `
  const { createReadStream, createWriteStream } = require('node:fs')
  const server = require('node:http').createServer((request, response) => {
    const [path, highWaterMark] = ['.' + request.url, 1 << 20]
    if (request.method === 'GET') return createReadStream(path, { highWaterMark }).pipe(response)
    const file = createWriteStream(path, { highWaterMark, flush: true })
    request.pipe(file).on('close', () => response.end())
  })
  server.listen(0, '127.0.0.1', () => console.log('http://127.0.0.1:' + server.address().port))`

/** Of a put, or of a get when there is no body. */
async function megabytesPerSecond(url: string, body?: Buffer): Promise<number> {
  const startedMs = performance.now()
  const sent = request(url, { method: body ? 'PUT' : 'GET', agent: false }).end(body)
  const [answer] = (await once(sent, 'response')) as [IncomingMessage]
  let bytes = body?.length ?? 0
  for await (const piece of answer) bytes += piece.length
  if (Number(answer.statusCode) >= 300 || bytes !== FILE_MB * 1e6) {
    throw new Error(`${url}: status ${answer.statusCode} after ${bytes} bytes`)
  }
  return (1000 * FILE_MB) / (performance.now() - startedMs)
}

async function throughput(): Promise<void> {
  const place = temporaryDirectory()
  const server = new Running({ command: [process.execPath, '-e', PLAIN_SERVER], cwd: place })
  const [storeUrl] = await Promise.all(
    MACHINES.map((name) => new StoreMachine({ place, name, expect: MACHINES.length }).url()),
  )
  const plainUrl = await eventually('the plain server', () => server.stdout.trim() || false)
  for (const what of ['put', 'get']) {
    const rates = { store: [] as number[], plain: [] as number[] }
    for (let round = 0; round < ROUNDS; round++) {
      // New bytes each time: the store does not write a chunk that it has.
      const body = what === 'put' ? randomBytes(FILE_MB * 1e6) : undefined
      rates.store.push(await megabytesPerSecond(`${storeUrl}/${round}`, body))
      rates.plain.push(await megabytesPerSecond(`${plainUrl}/${round}`, body))
    }
    const [store, plain] = [median(rates.store), median(rates.plain)]
    console.log(
      `${what}: ${store.toFixed(0)} MB/s, plain HTTP ${plain.toFixed(0)} MB/s, ` +
        `ratio ${(store / plain).toFixed(2)} (median of ${ROUNDS} files of ${FILE_MB} MB)`,
    )
  }
}

/**
 * A store with so many files of one chunk each. They are put there directly, because so many
 * uploads take minutes.
 */
async function storeOf(count: number): Promise<StoreMachine[]> {
  const place = temporaryDirectory()
  const start = async (): Promise<StoreMachine[]> => {
    const machines = MACHINES.map(
      (name) => new StoreMachine({ place, name, expect: MACHINES.length }),
    )
    await Promise.all(machines.map((machine) => machine.url()))
    return machines
  }
  const machines = await start()
  const [first, ...others] = machines as [StoreMachine, ...StoreMachine[]]
  const db = await first.client()
  for (let from = 0; from < count; from += SEED_BATCH) {
    const names = Array.from({ length: SEED_BATCH }, (_, at) => `photos/${from + at}.jpg`)
    const add = (name: string): Promise<unknown> => {
      const id = hashOf(name)
      writeFileSync(join(first.chunkFolder, id), name)
      for (const { chunkFolder } of others)
        linkSync(join(first.chunkFolder, id), join(chunkFolder, id))
      const at = new Date().toISOString()
      return db.call('add', [name, { bytes: name.length, chunkBytes: 1 << 22, chunks: [id], at }])
    }
    await Promise.all(names.map(add))
  }
  db.close()
  // At a start, each machine lists its disk.
  await Promise.all(machines.map(({ running }) => running.stop()))
  const restarted = await start()
  for (const machine of restarted) {
    const listed = JSON.parse(`${await machine.get('')}`).length
    if (listed !== count) throw new Error(`${listed} of ${count} files are listed`)
  }
  return restarted
}

/** Of all threads of these processes. Linux counts it in hundredths of a second. */
function cpuMsOf(machines: readonly StoreMachine[]): number {
  const ticks = machines.flatMap(({ running }) =>
    readFileSync(`/proc/${running.pid}/stat`, 'utf8').split(') ')[1]?.split(' ').slice(11, 13),
  )
  return 10 * ticks.reduce((sum, count) => sum + Number(count), 0)
}

async function growth(): Promise<void> {
  const stores = []
  for (const count of FILE_COUNTS) {
    const machines = await storeOf(count)
    stores.push({ count, machines, wallMs: 0, cpuMs: 0 })
  }
  // The stores take turns put by put, so both meet the same noise. The pauses let their background
  // work count.
  for (let put = -WARM_PUTS; put < PUTS; put++) {
    for (const store of stores) {
      if (put === 0) Object.assign(store, { wallMs: 0, cpuMs: cpuMsOf(store.machines) })
      const startedMs = performance.now()
      await store.machines[0]?.put(`new/${put % NEW_NAMES}`, randomBytes(1000))
      store.wallMs += performance.now() - startedMs
    }
    await pause(PUT_PAUSE_MS)
  }
  for (const store of stores) store.cpuMs = cpuMsOf(store.machines) - store.cpuMs
  for (const [what, key] of [
    ['mean latency', 'wallMs'],
    ['CPU time', 'cpuMs'],
  ] as const) {
    const [small = 0, large = 0] = stores.map((store) => store[key] / PUTS)
    console.log(
      `${what} of a put: ${small.toFixed(1)} ms with ${FILE_COUNTS[0]} files, ` +
        `${large.toFixed(1)} ms with ${FILE_COUNTS[1]}, ratio ${(large / small).toFixed(2)}`,
    )
    if (large > 2 * small) process.exitCode = 1
  }
}

process.env.RAFT_P2P_DHT = 'private'
const parts = Object.entries({ throughput, growth }).filter(
  ([name]) => (process.argv[2] ?? name) === name,
)
if (parts.length === 0) throw new Error('the parts are "throughput" and "growth"')
for (const [, part] of parts) await part().finally(cleanUp)
