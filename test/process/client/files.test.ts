/** `db.files` on an embedded node. */

import { createHash, randomBytes } from 'node:crypto'
import { createReadStream, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client, FileContent, RaftError } from '../../../client/client.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { UNREAD_MS } from '../../../client/files/content.ts'
import type { FileBody } from '../../../client/files/sources.ts'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import { createNode, type LocalNode } from '../../../server/node.ts'
import { TOUR } from '../../support/file-tour.ts'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'

const LARGE = randomBytes(600_000)
let node: LocalNode
let db: Client

const open = async (key: string, options = {}, { files } = db) =>
  (await files.get('bucket', key, options)) as FileContent

function outcomeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'done',
    ({ code, name, maybeApplied }: RaftError) => `${code ?? name}${maybeApplied ? '?' : ''}`,
  )
}

test.before(async () => {
  const alone = { expect: 1, dht: 'off', lan: false, local: false, listen: '127.0.0.1:0' } as const
  node = await createNode(
    { topic: randomTopic(), data: temporaryDirectory(), ...alone },
    { log: false },
  )
  await node.ready()
  db = await node.client()
  await askFiles(db, 'createBucket', { bucket: 'bucket', isPublic: false })
  await db.files.put('bucket', 'large', LARGE)
})
test.after(() => node.stop().then(cleanUp))

test('each method works', async () => {
  assert.is(await (await import(TOUR)).tour(db), 'done')
})

test('a put owns its data while it waits for a connection', async () => {
  const file = join(temporaryDirectory(), 'file')
  writeFileSync(file, LARGE)
  const forms: Record<string, () => [FileBody, after?: () => unknown]> = {
    'a data listener': () => [createReadStream(file).on('data', () => {})],
    'a pipe': () => {
      const stream = createReadStream(file)
      stream.pipe(new PassThrough({ highWaterMark: 1 })).resume()
      return [stream]
    },
    'a later resume': () => {
      const stream = createReadStream(file)
      return [stream, () => stream.resume()]
    },
    'a web stream': () => [new Blob([LARGE]).stream()],
    'a reused buffer': () => {
      const buffer = Buffer.from(LARGE)
      return [buffer, () => buffer.fill(0)]
    },
  }
  const etag = createHash('md5').update(LARGE).digest('hex')
  for (const [form, make] of Object.entries(forms)) {
    const puts = Array.from({ length: 24 }, (_, at) => {
      const [body, after] = make()
      const put = db.files.put('bucket', `owned/${at}`, body)
      after?.()
      return put
    })
    assert.equal([...new Set((await Promise.all(puts)).map((one) => one.etag))], [etag], form)
  }
  for (let at = 0; at < 24; at++) await db.files.delete('bucket', `owned/${at}`)
})

test('each form of data is stored with its media type', async () => {
  async function* reusing(): AsyncGenerator<Uint8Array> {
    for (const buffer = Uint8Array.of(97); buffer[0] !== 100; buffer[0] = Number(buffer[0]) + 1)
      yield buffer
  }
  const long = 'x'.repeat(600_000)
  const { buffer } = new TextEncoder().encode('abcd')
  for (const [body, expected] of [
    ['', ' '],
    [buffer, 'abcd '],
    [new DataView(buffer, 1, 2), 'bc '],
    [new Blob(['a'], { type: 'text/csv' }), 'a text/csv'],
    // `openAsBlob` of Node reports the size of a file modulo 4 GiB.
    [Object.defineProperty(new Blob([long]), 'size', { value: 300_000 }), `${long} `],
    [reusing(), 'abc '],
  ] as const) {
    await db.files.put('bucket', 'form', body)
    const file = await open('form')
    assert.ok(`${await file.text()} ${file.mediaType}` === expected, expected.slice(0, 20))
  }
})

test('of several writes with one ETag, one wins', async () => {
  for (const size of [10, 300_000]) {
    const { etag: ifMatch } = await db.files.put('bucket', 'race', 'first')
    const write = () => outcomeOf(db.files.put('bucket', 'race', randomBytes(size), { ifMatch }))
    assert.equal((await Promise.all([write(), write()])).sort(), ['compare-failed', 'done'])
    assert.is(await outcomeOf(open('race', { ifMatch })), 'compare-failed')
    assert.is(await outcomeOf(db.files.delete('bucket', 'race', { ifMatch })), 'compare-failed')
    const now = await db.files.stat('bucket', 'race')
    await db.files.delete('bucket', 'race', { ifMatch: `"${now?.etag}"` })
    assert.is(await write(), 'compare-failed')
    assert.is(await db.files.stat('bucket', 'race'), null)
  }
})

test('wrong input is refused, and leaves the file', async () => {
  const put = (body: unknown, options = {}) =>
    outcomeOf(db.files.put('bucket', 'large', body as string, options))
  for (const body of [undefined, 5, {}, [1]]) assert.is(await put(body), 'TypeError')
  assert.is(await put('x', { ifNoneMatch: '*' }), 'TypeError')
  assert.is(await put('x', { ifMatch: '' }), 'compare-failed')
  assert.is(await put(new PassThrough().end('x'), { size: 2 }), 'bad-request')
  assert.is(await put(createReadStream(`${temporaryDirectory()}/absent`)), 'ENOENT')
  assert.is(await outcomeOf(db.files.put('absent', 'key', 'x')), 'not-found')
  assert.is(await outcomeOf(open('large', { start: -1 })), 'TypeError')
  assert.ok(LARGE.equals(await (await open('large')).bytes()))
})

test('many calls at once all end, also downloads that are opened first and read later', async () => {
  const opened = await Promise.all(Array.from({ length: 20 }, () => open('large')))
  await Promise.all(opened.map(({ body }, at) => db.files.put('bucket', `copy/${at}`, body)))
  const stats = Array.from({ length: 100 }, (_, at) => db.files.stat('bucket', `copy/${at % 20}`))
  for (const stat of await Promise.all(stats)) assert.is(stat?.etag, opened[0]?.etag)
})

test('a signal or close ends a silent upload and an unread download', async () => {
  for (const closes of [false, true]) {
    const own = await node.client()
    const stop = new AbortController()
    const silent = new PassThrough()
    silent.write(LARGE)
    const put = outcomeOf(own.files.put('bucket', 'silent', silent, { signal: stop.signal }))
    const file = await open('large', { signal: stop.signal }, own)
    if (closes) own.close()
    else stop.abort()
    assert.equal([await put, await outcomeOf(file.bytes())], ['aborted', 'aborted'])
    assert.ok(silent.destroyed)
    assert.is(await db.files.stat('bucket', 'silent'), null)
  }
})

test('a download that has given up its unused connection resumes, unless the file is new', async () => {
  await db.files.put('bucket', 'paused', LARGE)
  const real = setTimeout
  const soon = (run: () => void, ms: number) => real(run, ms === UNREAD_MS ? 0 : ms)
  Object.assign(globalThis, { setTimeout: soon })
  const [same, replaced] = await Promise.all([open('large'), open('paused')]).finally(() =>
    Object.assign(globalThis, { setTimeout: real }),
  )
  await db.files.put('bucket', 'paused', 'new')
  assert.ok(LARGE.equals(await same.bytes()))
  assert.is(await outcomeOf(replaced.bytes()), 'compare-failed')
})

test.run()
