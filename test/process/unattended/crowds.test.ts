// timeout: 400 s
// long
/**
 * A small public server in front of one home: many connections from one address, bodies without
 * progress, wrong host names and a removed app.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator, printed } from '../../stage/operator.ts'
import { freePort } from '../../support/free-port.ts'
import {
  AUTHORITY,
  LOCAL_CERTIFICATE,
  NAMED_CERTIFICATES,
} from '../../support/network/certificate.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { fileWith } from '../etcd/programs.ts'
import { AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { hasOwnNetwork } from './visitor.ts'

const APP = 'export default { fetch: async (request) => new Response(await request.text()) }'
const FLOOD = '127.0.0.2'
const OTHER = '127.0.0.3'
const PROXY = '127.0.0.4'
const DESCRIPTORS = 800
const ports = { https: 0, shared: 0, own: 0, 'built-in': 0 }
type Place = keyof typeof ports
const operator = new Operator()
let [home, front] = [] as unknown as [AppNode, AppNode]
const sockets: Socket[] = []
const withAddresses = hasOwnNetwork() ? test : test.skip

const headOf = (more = ''): string => `POST /fn/app/ HTTP/1.1\r\nhost: node.example\r\n${more}\r\n`

/** `status` is 0 if the connection closes without an answer. */
async function send(place: Place, localAddress: string, text: string) {
  const to = { host: '127.0.0.1', port: ports[place], localAddress }
  const socket =
    place === 'https'
      ? connectTls({ ...to, servername: 'node.example', ca: AUTHORITY })
      : connect(to)
  sockets.push(socket.on('error', () => {}))
  const status = new Promise<number>((resolve) => {
    socket
      .on('data', (bytes) => resolve(Number(`${bytes}`.slice(9, 12))))
      .on('close', () => resolve(0))
  })
  socket.write(text)
  await once(socket, place === 'https' ? 'secureConnect' : 'connect').catch(() => {})
  return { socket, status }
}

test.before(async () => {
  const prefix = ['sh', '-c', `ulimit -n ${DESCRIPTORS} && exec "$@"`, 'sh']
  const args = ['--functions-trust-proxy', PROXY, '--functions-idle', '0']
  ;[home] = (await startApps([{ ...BUILD, prefix, args }])) as [AppNode]
  const https = ['--no-lan', '--https', '127.0.0.1:0', '--http-port', '0']
  front = new AppNode(
    new NodeProcess({ ...home.node.options, prefix: [], data: temporaryDirectory(), args: https }),
    '',
  )
  ports.https = Number((await front.node.running.waitForEvent('https.listening')).httpsPort)
  ports.shared = Number(new URL(home.url).port)
  for (const [place, name, engine] of [
    ['own', 'app', 'workerd'],
    ['built-in', 'small', 'built-in'],
  ] as const) {
    ports[place] = await freePort()
    await home.raft('deploy', projectOf(name, APP), '--port', `${ports[place]}`, '--engine', engine)
  }
  await eventually('its report', async () =>
    (await home.node.status()).reports?.some((one) => one.servesHttps),
  )
  await addDomain('node.example', NAMED_CERTIFICATES[0], 'app')
})
test.after.each(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
})
test.after(cleanUp)

function addDomain(name: string, { cert, key }: typeof LOCAL_CERTIFICATE, app: string) {
  return front.raft(
    'domain',
    'add',
    name,
    '--app',
    app,
    '--cert',
    fileWith(cert),
    '--key',
    fileWith(key),
  )
}

test('a Host that is not a domain of the app gets 421', async () => {
  const statusFor = async (target: string, host: string): Promise<number> =>
    (await send('https', '127.0.0.1', `GET ${target} HTTP/1.1\r\nHost: ${host}\r\n\r\n`)).status
  for (const [target, host, status] of [
    ['/', 'Node.EXAMPLE.:8443', 200],
    ['https://node.example/', 'other.example', 200],
    ['/', 'other.example', 421],
    ['/', 'node.example.other.example', 421],
    ['/', 'node.example:1@other.example', 421],
    ['/', 'node.example\r\nHost: other.example', 421],
    ['/', 'other.example\r\nConnection: upgrade\r\nUpgrade: websocket', 421],
    ['https://other.example/', 'node.example', 421],
  ] as const)
    assert.is(await statusFor(target, host), status, `${target} ${host}`)
  for (const [app, status] of [
    ['app', 200],
    ['small', 421],
  ] as const) {
    await addDomain('localhost', LOCAL_CERTIFICATE, app)
    assert.is(await statusFor('/', 'localhost'), status)
  }
})

for (const [place, count, proxy] of [
  ['https', 270],
  ['built-in', DESCRIPTORS],
  ['shared', DESCRIPTORS / 2],
  ['own', DESCRIPTORS / 2, PROXY],
] as const) {
  withAddresses(
    `one address leaves room for others: ${place}${proxy ? ', behind a proxy' : ''}`,
    async () => {
      const post = (from: string, said: string) =>
        send(place, proxy ?? from, headOf(`x-forwarded-for: ${said}\r\ncontent-length: 1\r\n`))
      const flood: Awaited<ReturnType<typeof send>>[] = []
      while (flood.length < count) flood.push(await post(FLOOD, `2001:db8::${flood.length}`))
      await eventually('a refusal', () => flood.some(({ socket }) => socket.destroyed))
      const others = await Promise.all(Array.from({ length: 20 }, () => post(OTHER, '192.0.2.1')))
      // While there was room, the first address could take more than half of it.
      for (const { socket, status } of [...others, ...flood.slice(0, 0.55 * count)]) {
        socket.write('a')
        assert.is(await status, 200)
      }
      const { node } = place === 'https' ? front : home
      await eventually('the alarm', async () =>
        (await node.status()).alarms.some(({ kind }) => kind === 'visitors-refused'),
      )
    },
  )
}

test('a body without progress gets 408, and a slow one goes on', async () => {
  const head = headOf('transfer-encoding: chunked\r\n')
  const begin = () =>
    Promise.all(
      (['https', 'shared', 'own'] as const).map((place) => send(place, '127.0.0.1', head)),
    )
  const slow = await begin()
  const stalled = await begin()
  const direct = await send('built-in', '127.0.0.1', head)
  const drip = setInterval(
    () => slow.map(({ socket }) => socket.write('1\r\na\r\n')),
    20_000,
  ).unref()
  await eventually(
    'their end',
    () => [...stalled, direct].every(({ socket }) => socket.destroyed),
    100_000,
  )
  clearInterval(drip)
  for (const { socket } of slow) socket.write('0\r\n\r\n')
  const statuses = await Promise.all([...stalled, ...slow].map(({ status }) => status))
  assert.equal(statuses, [408, 408, 408, 200, 200, 200])
})

test('a domain whose app was removed is a finding, with a remedy', async () => {
  const data = `${front.node.options.data}`
  const isOrphaned = async () => (await front.node.status()).domains?.some((one) => one.isOrphaned)
  assert.not(await isOrphaned())
  await home.raft('functions', 'remove', 'app')
  await eventually('the finding', isOrphaned)
  const text = await operator.run(`raft-p2p status --data ${data}`, null)
  assert.match(text, /^DEGRADED.*the app app, which/s)
  await operator.run(printed(text, 'raft-p2p domain remove'))
  await eventually('its end', async () => !(await isOrphaned()))
})

test.run()
