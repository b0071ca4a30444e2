// timeout: 600 s
// long
/** Stateful functions that sleep while they are idle. Here that is after 30 s. */
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { cleanUp, eventually, get } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const APP = `import { DurableObject } from 'cloudflare:workers'
let id
export class Room extends DurableObject {
  fetch() {
    const [client, server] = Object.values(new WebSocketPair())
    this.ctx.acceptWebSocket(server)
    return new Response(null, { status: 101, webSocket: client })
  }
  webSocketMessage(socket, message) { socket.send(message) }
  plain() {}
  socket() {}
  timer() { setInterval(() => {}, 1000) }
  large() { for (let at = 0; at < 10; at++) this.ctx.storage.kv.put('k' + at, new Uint8Array(1e6)) }
}
export default {
  async fetch(request, env) {
    const [room, word] = [env.ROOM.getByName('a'), request.url.split('/').at(-1)]
    if (word === 'open') return room.fetch(request)
    if (word !== 'id') await room[word]()
    return Response.json((id ??= crypto.randomUUID()))
  },
}`
const CONFIG = {
  durable_objects: { bindings: [{ name: 'ROOM', class_name: 'Room' }] },
  migrations: [{ tag: 'v1', new_sqlite_classes: ['Room'] }],
}

const start = async (count: number) =>
  (await startApps(Array(count).fill({ args: ['--functions-idle', '1s'] }))) as [
    AppNode,
    AppNode,
    AppNode,
  ]
const run = (apps: readonly AppNode[], count: number) =>
  eventually(
    () =>
      `${count} instances on each node, but found ${apps.map((one) => one.instancePids.length)}`,
    () => apps.every((one) => one.instancePids.length === count) || pause(200, false),
    120_000,
  )
test.after.each(cleanUp)

test('it sleeps, and wakes for a request, and without its owner for an alarm and a message', async () => {
  const apps = await start(3)
  const [n1, n2, n3] = apps
  await n1.deployStateful()
  for (const path of ['d1-write/a?kept', 'object-increment/a']) await n1.ask(path)
  await run(apps, 0)
  const answers = await Promise.all(apps.map((one) => one.ask('object-increment/a')))
  assert.equal([answers.sort(), await n2.ask('d1-read/a')], [[2, 3, 4], 'kept'])

  for (const path of ['object-alarm/b?100000', 'send/late?102']) await n1.ask(path)
  await run(apps, 0)
  await n1.killAll()
  const url = await n2.node.url()
  await run([n2, n3], 1)
  await eventually(
    'the message',
    async () => (await get(url, 'kv/stateful-NOTES/late')) !== null || pause(500, false),
  )
  assert.is(await n3.ask('object-read/b'), 1)
})

test('a socket through another node, a timer and a large database keep it awake', async () => {
  const apps = await start(2)
  const [n1, n2] = apps
  const names = ['socket', 'timer', 'large', 'plain']
  for (const name of names) await n1.raft('deploy', projectOf(name, APP, CONFIG))
  const ids = await Promise.all(names.map((name) => n1.ask(name, name)))
  const socket = new WebSocket(`${n2.url}/fn/socket/open`)
  await once(socket, 'open')
  await run(apps, 3)
  await pause(10_000)
  const now = await Promise.all(names.map((name) => n1.ask('id', name)))
  assert.equal(
    names.filter((_, at) => now[at] !== ids[at]),
    ['plain'],
  )
  socket.send('still open')
  assert.is(`${(await once(socket, 'message'))[0]}`, 'still open')
  socket.terminate()
  // The other node follows, so that it can take over.
  await run(apps, 4)
  // The instance on n2 is quiet, and must take part in a deploy.
  await n1.raft('functions', 'set', 'timer', 'A', 'b')
  await n2.ask('plain', 'timer')
})

test.run()
