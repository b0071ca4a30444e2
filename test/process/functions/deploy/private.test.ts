// timeout: 400 s
// long
/** A new app answers only a member's loopback and the users of `proxy`, until it is published. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type * as Admin from '../../../../server/admin.ts'
import { freePort } from '../../../support/free-port.ts'
import {
  CLI,
  cleanUp,
  eventually,
  ROOT,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { startProxy } from '../../../support/process/proxy.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../../support/release.ts'
import { hasOwnNetwork } from '../../unattended/visitor.ts'
import { AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const LAN = '10.99.0.1'
const CODE = `export default { fetch({ headers }) {
  if (!headers.has('upgrade')) return new Response('inside')
  const { 0: webSocket, 1: own } = new WebSocketPair()
  own.accept()
  return new Response(null, { status: 101, webSocket })
} }`
const UPGRADE = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
}
const newModule = (): string => join(writeFiles(temporaryDirectory(), { 'a.js': CODE }), 'a.js')
const MODULE = newModule()

const isolated = hasOwnNetwork() ? test : test.skip
const released = haveRelease(LAST_RELEASE) ? isolated : test.skip
let n1: AppNode
let port: number

/** Returns the status and the body. */
async function visit(host: string, at: number, path: string, headers = {}): Promise<string> {
  const asked = get({ host, port: at, path, headers, agent: false })
  const [answer] = (await Promise.race([once(asked, 'response'), once(asked, 'upgrade')])) as [
    IncomingMessage,
  ]
  if (answer.statusCode !== 101) return `${answer.statusCode} ${await text(answer)}`
  answer.socket.destroy()
  return '101'
}

const local = (name: string, headers = {}) => visit('127.0.0.1', port, `/fn/${name}/`, headers)
const outside = (name: string, headers = {}) => visit(LAN, port, `/fn/${name}/`, headers)
const said = (line: string) => n1.raft(...line.split(' '))

async function assertPrivate(name: string): Promise<void> {
  assert.is(await local(name), '200 inside', name)
  assert.is(await outside(name), await outside('missing'), name)
}

/** Starts a node whose shared port is open on all interfaces. */
async function start(options: { cli?: string; listen?: string } = {}): Promise<void> {
  port = await freePort()
  const [app] = await startApps([{ ...options, args: ['--functions', `0.0.0.0:${port}`] }])
  n1 = new AppNode((app as AppNode).node, `http://127.0.0.1:${port}`)
}

test.before(async () => {
  if (isolated !== test) return
  execFileSync('ip', ['address', 'add', `${LAN}/32`, 'dev', 'lo'])
  await start()
})
test.after(cleanUp)

isolated('to an outside caller a new app looks like none, whatever headers it sends', async () => {
  const output = await said(`deploy notes ${MODULE}`)
  await assertPrivate('notes')
  assert.match(output, `  http://127.0.0.1:${port}/fn/notes/\nprivate: `)
  assert.is(await local('notes', UPGRADE), '101')
  for (const headers of [
    UPGRADE,
    { host: 'localhost' },
    { host: 'notes.localhost', 'x-forwarded-for': '127.0.0.1', 'x-raft-p2p-peer': 'a 127.0.0.1' },
  ])
    assert.match(await outside('notes', headers), /^404 /, JSON.stringify(headers))
})

isolated('what a reverse proxy or a foreign page sends over loopback is not local', async () => {
  for (const headers of [
    { 'x-forwarded-for': '127.0.0.1' },
    { forwarded: 'for=192.0.2.9' },
    { via: '1.1 proxy', ...UPGRADE },
    { host: 'notes.example.org' },
    { origin: 'https://example.org', ...UPGRADE },
  ])
    assert.match(await local('notes', headers), /^404 /, JSON.stringify(headers))
})

isolated('a site and a server are private too', async () => {
  const server = `require('http').createServer((_, out) => out.end('inside')).listen(80, '127.0.0.1')`
  const folders = { site: { 'index.html': 'inside' }, server: { 'index.js': server } }
  for (const [name, files] of Object.entries(folders)) {
    await said(`deploy ${name} ${writeFiles(temporaryDirectory(), files)}`)
    const headers = { host: `${name}.localhost` }
    assert.is(await visit('127.0.0.1', port, '/', headers), '200 inside')
    assert.is(await visit(LAN, port, '/', headers), await outside('missing'))
  }
})

isolated('a user of the proxy with --call reaches it', async () => {
  const token = (await said('user add anna --roaming --call notes')).trim()
  const proxy = await startProxy(['--connect', await n1.node.url(), '--token', token])
  assert.is(await (await fetch(`${proxy.apps}/fn/notes/`)).text(), 'inside')
  assert.is((await fetch(`${proxy.apps}/fn/site/`)).status, 403)
})

isolated('a port or a host name publishes it, for as long as it has one', async () => {
  const own = await freePort()
  assert.match(await said(`deploy notes ${MODULE} --port ${own}`), /^public: /m)
  assert.is(await visit(LAN, own, '/'), '200 inside')
  await said(`deploy notes ${MODULE} --port none --host a.example`)
  assert.is(await visit(LAN, port, '/', { host: 'a.example' }), '200 inside')
  assert.match(await said(`deploy notes ${MODULE} --host none`), /^private: /m)
  await assertPrivate('notes')
  const { code, stderr } = await n1.attempt(['deploy', 'notes', MODULE, '--private', '--port=81'])
  assert.is(code, 2, stderr)
})

isolated('--public lasts, status lists it, and it gives no private name away', async () => {
  await said(`deploy shop ${MODULE} --public`)
  assert.match(await said(`deploy shop ${MODULE}`), /^public: /m)
  assert.is(await outside('shop'), '200 inside')
  assert.is(await outside('shop', { host: 'notes.localhost' }), '200 inside')
  assert.is(await outside('shop', { host: 'site.localhost' }), '200 inside')
  const status = async () => (await n1.attempt(['status'])).stdout
  await eventually('the status', async () =>
    /^apps +public: shop; 3 private$/m.test(await status()),
  )
})

isolated('neither a rollback nor an undo publishes it again, and a copy is private', async () => {
  await said(`deploy shop ${MODULE} --port ${await freePort()}`)
  const { id } = JSON.parse(await said('points take --json'))
  await said(`undo app shop --at ${id} --to copy --yes`)
  await said('functions start copy')
  await assertPrivate('copy')
  assert.match(await said('functions private shop'), /no longer has the port \d+/)
  await assertPrivate('shop')
  await said('functions rollback shop')
  await assertPrivate('shop')
  await said(`undo app shop --at ${id} --yes`)
  await assertPrivate('shop')
  await said('functions public shop')
  assert.is(await outside('shop'), '200 inside')
})

isolated('the routes of a wrangler file publish a new app, but not a private one', async () => {
  const project = projectOf('routed', CODE, { routes: ['b.example/*'] })
  assert.match(await said(`deploy ${project} --engine built-in`), /^public: /m)
  await said(`deploy ${project} --private`)
  assert.match(await said(`deploy ${project}`), /b\.example.*--public/)
  await assertPrivate('routed')
  await said(`deploy ${project} --public`)
  assert.is(await visit(LAN, port, '/', { host: 'b.example' }), '200 inside')
})

isolated("the library's deploy has the same default, also after an early secret", async () => {
  const { Apps }: typeof Admin = await import(join(ROOT, 'dist/server/admin.js'))
  await asAdmin(n1.node, async (client) => {
    const apps = new Apps(client)
    await apps.secret('lib', 'KEY', 'value')
    assert.is((await apps.deploy(MODULE, { name: 'lib' })).isPrivate, true)
    await assertPrivate('lib')
    assert.is((await apps.deploy(MODULE, { name: 'lib', public: true })).isPrivate, false)
    assert.is(await outside('lib'), '200 inside')
  })
})

released('an upgrade keeps apps public, and no app is private before it has ended', async () => {
  await n1.node.stop()
  await start({ cli: releaseCli(LAST_RELEASE), listen: `127.0.0.1:${await freePort()}` })
  const asOld = (line: string) =>
    execFileSync(process.execPath, [
      releaseCli(LAST_RELEASE),
      ...line.split(' '),
      `--data=${n1.node.options.data}`,
    ])
  asOld(`deploy old ${MODULE}`)
  asOld('functions set early KEY value')
  for (const line of [`deploy early ${MODULE}`, 'functions private old']) {
    const { code, stderr } = await n1.attempt(line.split(' '))
    assert.ok(code !== 0 && /upgrade.*--public/is.test(stderr), stderr)
  }
  assert.match(await local('early'), /^404 /)
  await said(`deploy meanwhile ${MODULE} --public`)
  assert.is(await outside('meanwhile'), '200 inside')

  await n1.node.stop()
  n1 = n1.with({ cli: CLI })
  await n1.node.running.waitForEvent('functions', undefined, 90_000)
  assert.is(await outside('old'), '200 inside')
  assert.match(await said(`deploy old ${MODULE}`), /^public: /m)
  assert.is(await outside('old'), '200 inside')
  await said(`deploy early ${MODULE}`)
  await assertPrivate('early')
})

isolated('deploy does not promise loopback where no host listens on it', async () => {
  await cleanUp()
  const [app] = await startApps([{ args: ['--functions', `${LAN}:${await freePort()}`] }])
  assert.match(await (app as AppNode).raft('deploy', 'notes', newModule()), 'only through `proxy`')
})

test.run()
