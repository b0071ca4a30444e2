// timeout: 300 s
// long
/**
 * A plain GET bypasses the client of node:http on its way to workerd, and a DELETE does not. Both
 * must get the same answers, on every runtime.
 */
import { once } from 'node:events'
import { request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const APP = `export default {
  fetch({ url }) {
    const { size, isStream, throws, ...init } = JSON.parse(decodeURIComponent(url.split('?')[1]))
    if (throws) throw new Error('as asked')
    if (size === undefined) return new Response(null, init)
    const bytes = new Uint8Array(size).map((_, at) => (at + size) % 251)
    let at = 0
    const pull = (out) => (at < size ? out.enqueue(bytes.slice(at, (at += 1 + (at % 40000)))) : out.close())
    return new Response(isStream ? new ReadableStream({ pull }) : bytes, init)
  },
}`
const SIZES = [0, 1, 127, 16_384, 65_400, 65_536, 65_537, 1_000_003, 6_000_000]
const HEADERS = [
  { 'x-name': 'à 東京 à', 'x-empty': '' },
  { 'content-disposition': 'attachment; filename="é.txt"' },
  { 'content-length': '2' },
  { 'content-length': '999' },
  { 'transfer-encoding': 'gzip' },
  { connection: 'close' },
  { 'content-encoding': 'gzip' },
]
const bodies = [false, true].flatMap((isStream) => SIZES.map((size) => ({ size, isStream })))
const oddOnes = [
  ...[false, true].flatMap((isStream) =>
    HEADERS.map((headers) => ({ size: 9, isStream, headers })),
  ),
  ...[200, 204, 205, 304, 599].flatMap((status) => [
    { status },
    { status, headers: { 'content-length': '5' } },
  ]),
  { throws: true },
]

async function answerOf({ url }: AppNode, method: string, asked: object) {
  const target = `${url}/fn/bytes/?${encodeURIComponent(JSON.stringify(asked))}`
  const [answer] = await once(request(target, { method, agent: false }).end(), 'response')
  const pieces: Buffer[] = []
  // The pause fills the buffers on the way, so that the host must stop reading.
  for await (const piece of answer) if (pieces.push(piece) === 2) await sleep(200)
  const { date: _, ...headers } = answer.headers
  return {
    status: `${answer.statusCode} ${answer.statusMessage}`,
    headers,
    body: Buffer.concat(pieces),
  }
}

test.after.each(cleanUp)

for (const runtime of ['node', 'bun', 'deno'] as const) {
  test(`on ${runtime}, concurrent answers of all sizes arrive whole, and odd ones do not disturb the next`, async () => {
    const [app] = (await startApps([{ runtime }])) as [AppNode]
    await app.raft('deploy', projectOf('bytes', APP))
    const checkBody = async (asked: (typeof bodies)[0]) => {
      const expected = Buffer.alloc(asked.size).map((_, at) => (at + asked.size) % 251)
      assert.ok((await answerOf(app, 'GET', asked)).body.equals(expected), JSON.stringify(asked))
    }
    for (let round = 0; round < 2; round++) await Promise.all(bodies.map(checkBody))
    for (const asked of oddOnes) {
      assert.equal(
        await answerOf(app, 'GET', asked),
        await answerOf(app, 'DELETE', asked),
        JSON.stringify(asked),
      )
      await checkBody({ size: 3, isStream: false })
    }
  })
}

test.run()
