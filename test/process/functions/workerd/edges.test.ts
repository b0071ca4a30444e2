// long
/** Long R2 keys, the alarms of a class without SQL, and the ports of a host on Bun. */
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const STATEFUL = `import { DurableObject } from 'cloudflare:workers'
export class Old extends DurableObject {
  async set() { await this.ctx.storage.put({ a: 1, A: 1 }); await this.ctx.storage.setAlarm(Date.now()) }
  async alarm({ retryCount }) {
    const { storage } = this.ctx
    const lists = [await storage.list(), await storage.list({ limit: 2 }), await storage.list({ limit: 1, reverse: true }), await storage.transaction((txn) => txn.list())]
    console.log('alarm', this.env.ROUND ?? 'first', retryCount, lists.map((one) => [...one.keys()]).join(' '))
    throw new Error('broken')
  }
}
export default { async fetch(request, { OLD, R2 }) {
  const key = new URL(request.url).searchParams.get('key')
  if (key === null) return Response.json(await OLD.getByName('a').set() ?? 0)
  const results = []
  for (const call of [
    () => R2.put(key, 'x'.repeat(1e5)).then(({ size }) => size),
    () => R2.createMultipartUpload(key).then((one) => one.abort()),
    () => R2.head(key).then(Boolean),
    () => R2.get(key).then(Boolean),
    () => R2.list({ prefix: key }).then(({ objects }) => objects.length),
    () => R2.list({ startAfter: key }).then(({ objects }) => objects.length),
    () => R2.delete([key, 'other']),
  ]) results.push(await call().catch(({ message }) => message))
  return Response.json(results)
} }`
const PLAIN = `export default { fetch: ({ url, headers, body }) =>
  url.endsWith('echo') ? new Response(body).arrayBuffer().then((bytes) => new Response(bytes)) :
  new Response(url.endsWith('stream') ? new Response('schön').body.pipeThrough(new TransformStream()) : 'schön', { headers: { name: headers.get('name') ?? '' } }) }`
const BINDINGS = {
  r2_buckets: [{ binding: 'R2', bucket_name: 'photos' }],
  durable_objects: { bindings: [{ name: 'OLD', class_name: 'Old' }] },
  migrations: [{ tag: 'a', new_classes: ['Old'] }],
}
const ENGINES = ['built-in', 'workerd']
const targets: [port: number, path: string][] = []
let app: AppNode

test.before(async () => {
  ;[app] = (await startApps([{ ...BUILD, runtime: 'bun', args: ['--functions-unconfined'] }])) as [
    AppNode,
  ]
  await app.raft('deploy', projectOf('stateful', STATEFUL, BINDINGS))
  for (const engine of ENGINES) {
    const own = await freePort()
    await app.raft('deploy', projectOf(engine, PLAIN), '--engine', engine, '--port', `${own}`)
    for (const port of [own, Number(new URL(app.url).port)])
      targets.push([port, `/fn/${engine}/`], [port, `/fn/${engine}/stream`])
  }
})
test.after(cleanUp)

/** Like Python's urllib, it reads only when it has sent all. */
async function post([port, path]: (typeof targets)[0], size: number, sent = size): Promise<string> {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  socket.write(
    `POST ${path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\nname: grüße 世界\r\ncontent-length: ${size}\r\n\r\n`,
  )
  const error = await new Promise((resolve) => socket.write(Buffer.alloc(sent), resolve))
  assert.not.ok(error, `${port} ${path}: ${error}`)
  return text(socket)
}

test('on Bun, headers beyond ASCII pass every port', async () => {
  for (const target of targets) assert.match(await post(target, 0), /name: grüße 世界\r\n.*schön/is)
})

test('on Bun, an answer arrives that comes before the end of its upload', async () => {
  for (const target of targets) assert.match(await post(target, 2e7), /schön(\r\n0\r\n\r\n)?$/)
  for (const answer of await Promise.all(targets.map((one) => post(one, 2e7, 1))))
    assert.match(answer, 'schön')
})

test('on Bun, an upload that is read arrives whole', async () => {
  const body = randomBytes(2e7)
  const answer = await fetch(`${app.url}/fn/workerd/echo`, { method: 'POST', body })
  assert.ok(body.equals(Buffer.from(await answer.arrayBuffer())))
})

test('a write of a long R2 key names the limit, and reads find nothing', async () => {
  for (const longest of ['k'.repeat(1002), 'ä'.repeat(501)]) {
    assert.equal(await app.ask(`?key=${longest}`), [1e5, null, true, true, 1, 0, null])
    const [put, upload, ...rest] = await app.ask(`?key=${longest}k`)
    assert.equal(rest, [false, false, 0, 0, null])
    for (const error of [put, upload]) assert.match(error, 'at most 1002 bytes, but has 1003')
  }
})

test('without SQL, the retries of an alarm outlast a deploy, and show in no list', async () => {
  await app.ask('')
  await eventually('a retry', () => app.log.includes('alarm first 1'))
  await app.raft('functions', 'set', 'stateful', 'ROUND', 'second')
  const [line] = await eventually('the next retry', () => /alarm second .*/.exec(app.log))
  assert.match(line, /^alarm second [2-6] A,a A,a a A,a$/, app.log)
})

test.run()
