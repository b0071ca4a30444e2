// timeout: 300 s
// long
/** Domains with the operator's certificates, on a node that has neither the app nor `--s3`. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect as connectTls } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  AUTHORITY,
  EXPIRED_CERTIFICATE,
  LOCAL_CERTIFICATE,
  NAMED_CERTIFICATES,
} from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  http,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { fileWith } from '../etcd/programs.ts'
import { AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { open, visit } from './visitor.ts'

const APP = `export default {
  async fetch(request) {
    if (request.method === 'PUT') return new Response(await request.arrayBuffer())
    if (!request.url.endsWith('/stream')) return Response.json([request.url, request.headers.get('cf-connecting-ip')])
    return new Response(new ReadableStream({ start(out) { setInterval(() => out.enqueue(new Uint8Array([46])), 200) } }))
  },
}`
const own = ({ cert, key }: Record<'cert' | 'key', string>) => [
  '--cert',
  fileWith(cert),
  '--key',
  fileWith(key),
]
const [FIRST, RENEWED] = NAMED_CERTIFICATES

let [home, front] = [] as unknown as [AppNode, AppNode]
let app = ''
let site = ''
let plain = ''
test.after(cleanUp)

test('a domain needs a member with --https', async () => {
  ;[home] = (await startApps([{}])) as [AppNode]
  await home.raft('deploy', projectOf('app', APP))
  assert.match(
    (await home.attempt(['domain', 'add', 'node.example', ...own(FIRST)])).stderr,
    'needs a member with --https',
  )
  const args = ['--no-lan', '--https', '127.0.0.1:0', '--http-port', '0']
  front = new AppNode(
    new NodeProcess({ ...home.node.options, data: temporaryDirectory(), args }),
    '',
  )
  const { httpsPort, httpPort } = await front.node.running.waitForEvent('https.listening')
  ;[app, site, plain] = [
    `https://node.example:${httpsPort}`,
    `https://localhost:${httpsPort}`,
    `http://node.example:${httpPort}`,
  ]
  await eventually('its report', async () =>
    (await home.node.status()).reports?.some((one) => one.servesHttps),
  )
})

test('wrong input is refused, and adds nothing', async () => {
  await home.raft('bucket', 'create', 'site')
  for (const [words, message] of [
    [['a.*.example', ...own(FIRST)], 'must be a host name'],
    [['*.example', ...own(FIRST)], 'must be for *.example'],
    [['*.example', '--challenge=http'], 'needs --challenge dns'],
    [['a.example', '--challenge=tls'], 'takes http or dns'],
    [['other.example', ...own(FIRST)], 'must be for other.example'],
    [['localhost', ...own(EXPIRED_CERTIFICATE)], 'must be valid now'],
    [['node.example', ...own({ ...FIRST, key: RENEWED.key })], 'do not belong together'],
    [['node.example', ...own(FIRST), '--app', 'none'], 'no function none'],
    [['node.example', ...own(FIRST), '--bucket', 'site'], 'only public files'],
  ] as const)
    assert.match((await front.attempt(['domain', 'add', ...words])).stderr, message)
  assert.is(await front.raft('domain'), '')
})

for (const engine of ['built-in', 'workerd']) {
  test(`an app on another member gets the caller, large bodies and streams, on ${engine}`, async () => {
    await home.raft('deploy', projectOf('app', APP), '--engine', engine)
    assert.match(
      await front.raft('domain', 'add', 'https://Node.Example/', ...own(FIRST)),
      'leads to the app app',
    )
    const headers = { 'cf-connecting-ip': '10.0.0.1', 'x-forwarded-proto': 'http' }
    assert.equal(JSON.parse((await visit(`${app}/fn/other/?a`, { headers })).text), [
      `${app}/fn/other/?a`,
      '127.0.0.1',
    ])
    const body = randomBytes(20e6)
    assert.ok((await visit(app, { body })).body.equals(body))
    const stream = await open(`${app}/stream`)
    assert.match(`${await once(stream, 'data')}`, /^\.+$/)
    stream.destroy()
  })
}

test('HTTP redirects, and other names get nothing', async () => {
  const { status, headers } = await visit(`${plain}/a?b`)
  assert.equal([status, headers.location], [308, `${app}/a?b`])
  assert.is((await visit(plain.replace('node', 'other'))).status, 404)
  assert.instance(await visit(site).catch((error) => error), Error)
})

test('a bucket is a site with only its public files', async () => {
  for (const key of ['docs/index.html', 'private'])
    await home.raft('files', 'put', fileWith(key), `site/${key}`)
  await home.raft('bucket', 'public', 'site/docs/')
  await front.raft('domain', 'add', 'localhost', '--bucket', 'site', ...own(LOCAL_CERTIFICATE))
  assert.is((await visit(`${site}/docs/?v=1&v=2&acl`)).text, 'docs/index.html')
  for (const path of ['/private', '/docs/..%2Fprivate', '/?list-type=2'])
    assert.ok(Number((await visit(site + path)).status) >= 403, path)
  assert.is((await visit(`${site}/docs/a`, { body: 'a' })).status, 403)
})

test('a write token can neither see nor change a private key', async () => {
  const url = await home.node.url()
  const token = (await home.raft('token')).trim()
  const client = await connect(url, { token })
  const seen = JSON.stringify([
    await client.status(),
    await client.list(''),
    await client.admin('config.get'),
  ])
  const codes = await Promise.all(
    ['notes.get', 'notes.set'].map((name) =>
      client.admin(name, { name: 'domain localhost', text: '' }).catch(({ code }) => code),
    ),
  )
  client.close()
  assert.equal(codes, ['unauthorised', 'unauthorised'])
  const { text } = await http(url, '/metrics')
  assert.match(text, /certificate_valid_seconds\{domain="localhost"\} \d{6}/)
  assert.not.match(seen + text + home.node.running.stderr, 'PRIVATE KEY')
})

test('a new certificate is served at once, and lasts through a rotation and a restart', async () => {
  const before = (await visit(app)).serial
  await front.raft('domain', 'add', 'node.example', ...own(RENEWED))
  const { serial } = await visit(app)
  assert.is.not(serial, before)
  await home.raft('token', 'rotate')
  await front.node.kill()
  front = front.with({
    args: ['--no-lan', '--https', `127.0.0.1:${new URL(app).port}`, '--http-port', '0'],
  })
  await front.node.ready()
  assert.is((await visit(app)).serial, serial)
})

test('a removed domain loses its connections, and an app without a host gets 503', async () => {
  const socket = connectTls({
    host: '127.0.0.1',
    port: Number(new URL(site).port),
    servername: 'localhost',
    ca: AUTHORITY,
  })
  socket.on('error', () => {}).write('GET /docs/ HTTP/1.1\r\nhost: localhost\r\n\r\n')
  await once(socket, 'data')
  await front.raft('domain', 'remove', 'localhost')
  await eventually('the end of the connection', () => socket.destroyed)
  await home.killAll()
  assert.is((await visit(app)).status, 503)
})

test.run()
