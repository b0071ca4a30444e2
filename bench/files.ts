/**
 * Put and get of the file store (three machines, three copies), as a ratio to a plain HTTP server
 * that writes one copy and syncs it. `npx tsx bench/files.ts` after `npm run build`.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { cleanUp, eventually, Running, temporaryDirectory } from '../test/process/harness.ts'
import { StoreMachine } from '../test/process/machines/file-store.ts'
import { median } from './figures.ts'

const FILE_MB = 48
const ROUNDS = 5
const MACHINES = ['n1', 'n2', 'n3']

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

process.env.RAFT_P2P_DHT = 'private'
try {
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
} finally {
  await cleanUp()
}
