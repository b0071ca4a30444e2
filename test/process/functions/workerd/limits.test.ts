// timeout: 240 s
// long
/**
 * An instance that hangs or grows is replaced, and its neighbour keeps running. A caller's URL ends
 * no instance.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const CODE = `const kept = []
let id
export default {
  fetch({ url }) {
    while (url.endsWith('/hang'));
    while (url.endsWith('/grow') && kept.length < 11) kept.push(new Uint8Array(100 * 2 ** 20).fill(1))
    return Response.json(id ??= crypto.randomUUID())
  },
}`

const test = suite('limits on workerd')
let app: AppNode

test.before(async () => {
  app = (await startApps([{ args: ['--functions-idle', '0'] }]))[0] as AppNode
  for (const name of ['noisy', 'quiet'])
    await app.raft('deploy', projectOf(name, CODE), '--engine', 'workerd', '--public')
})
test.after(cleanUp)

for (const [path, reason] of [
  ['hang', 'did not answer for 10 s'],
  ['grow', 'more than 1024 MB'],
] as const) {
  test(`an instance that does ${path} is replaced`, async () => {
    const noisy = await app.ask('', 'noisy')
    const quiet = await app.ask('', 'quiet')
    const sent = app.send(path, 'noisy')
    await eventually(
      () => app.log,
      async () => {
        assert.is(await app.ask('', 'quiet'), quiet)
        return app.log.includes(reason)
      },
    )
    await sent
    assert.is.not(await app.until('', Boolean, 'noisy'), noisy)
  })
}

test('an answer that comes before the end of an upload arrives, and so does the next', async () => {
  for (const size of [10, 30_000, 70_000, 1e6, 20e6, 1e6, 70_000, 10]) {
    for (let round = 0; round < 5; round++) {
      const { status, text } = await app.send('', 'quiet', {
        method: 'POST',
        body: new Uint8Array(size),
      })
      assert.is(status, 200, `${size} bytes: ${text}`)
    }
  }
})

/** Sends the bytes as they are, and returns the status. */
async function statusOf(target: string, headers: readonly string[]): Promise<number> {
  const socket = connect(Number(new URL(app.url).port), '127.0.0.1')
  socket.write([`GET ${target} HTTP/1.1`, ...headers, '', ''].join('\r\n'))
  const [answer] = await once(socket, 'data')
  socket.destroy()
  return Number(`${answer}`.split(' ')[1])
}

const UPGRADE = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13']

/** Deploys a stateful function with assets, and returns the id of its instance. */
async function deploySite(name: string, not_found_handling: string): Promise<string> {
  const config = {
    assets: { directory: 'site', not_found_handling },
    d1_databases: [{ binding: 'DB', database_name: 'db' }],
  }
  await app.raft('deploy', projectOf(name, CODE, config, { 'site/404.html': '' }), '--public')
  return app.ask('', name)
}

for (const [handling, depth] of [
  ['404-page', 128],
  ['none', 1024],
] as const) {
  test(`assets with ${handling} refuse a path of more than ${depth} segments`, async () => {
    const name = `deep-${depth}`
    const id = await deploySite(name, handling)
    const get = (rest: string, ...more: string[]) =>
      statusOf(`/fn/${name}${rest}`, ['Host: a', ...more])
    for (const segment of ['/a', '\\a', '%2Fa', '%2fa', '//a']) {
      assert.is(await get(`/a${segment.repeat(depth - 3)}`), 200, segment)
      assert.is(await get(`/a${segment.repeat(depth - 2)}`), 414, segment)
    }
    assert.is(await get('/a'.repeat(30_000), ...UPGRADE), 414)
    for (const flat of [`?${'/a'.repeat(30_000)}`, `/${'%252Fa%5Ca'.repeat(6000)}`])
      assert.is(await get(flat), 200)
    assert.is(await app.ask('', name), id)
  })
}

test('a function without assets takes a path of any depth', async () => {
  assert.is(await statusOf(`/fn/quiet${'/a'.repeat(30_000)}`, ['Host: a']), 200)
})

test('a Host header can neither change the path nor pass for a file error', async () => {
  const id = await deploySite('site', '404-page')
  const error = 'No space left on device'
  const statuses = []
  for (const host of [error, 'a/b', 'a\\b', 'a?', 'a#', `a\r\nhOST: ${error}`]) {
    for (const more of [[], UPGRADE])
      statuses.push(await statusOf('/fn/site', [`Host: ${host}`, ...more]))
  }
  assert.equal(statuses, Array(12).fill(400), app.log)
  const others = 'x-forwarded-proto x-forwarded-host x-raft-p2p-scheme range if-none-match upgrade'
  const quoting = others.split(' ').map((name) => `${name}: ${error}`)
  for (const host of ['a', 'A_b.example.:80', '[::1]:7790', '127.0.0.1'])
    assert.is(await statusOf('/fn/site', [`Host: ${host}`, ...quoting]), 200, host)
  assert.is(await app.ask('', 'site'), id)
})

test.run()
