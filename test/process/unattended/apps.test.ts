// timeout: 300 s
// long
/** What an operator sees of an app, and what the app may use of its machine. */
import { createServer } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import { shows } from '../../support/dashboard.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, http } from '../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const APP = `import { connect } from 'cloudflare:sockets'
import net from 'node:net'
const [kept, ASK] = [[], 'GET / HTTP/1.0\\r\\n\\r\\n']
const routes = {
  print: (count) => { for (let at = 0; at < count; at++) console.log('line ' + at) },
  throw: () => { throw new Error('broken') },
  grow: () => kept.push(new Uint8Array(250e6).fill(1)),
  caught: (_, env) => Promise.allSettled([env.DB.prepare('SELECT * FROM absent').all(), env.DB.exec('DROP TABLE absent'), env.DB.batch([env.DB.prepare('DROP TABLE absent')])]),
  uncaught: (_, env) => env.DB.prepare('SELECT * FROM missing').all(),
  drive: (_, env) => [env.PG.host, env.PG.port, env.PG.password, env.PG.database],
  fetch: async (address) => (await fetch('http://' + address)).text(),
  net: (address) => new Promise((resolve, reject) => net.connect(Number(address.split(':')[1]), address.split(':')[0]).on('error', reject).on('data', (bytes) => resolve(String(bytes).slice(-5))).write(ASK)),
  async connect(address) {
    const socket = connect(address)
    await socket.writable.getWriter().write(new TextEncoder().encode(ASK))
    return (await new Response(socket.readable).text()).slice(-5)
  },
}
export default {
  async fetch(request, env) {
    const [route, word] = new URL(request.url).pathname.split('/').slice(3)
    return Response.json((await routes[route](word, env)) ?? null)
  },
}`
const CONFIG = {
  compatibility_flags: ['nodejs_compat'],
  hyperdrive: [{ binding: 'PG', id: 'any' }],
}

let [n1, n2] = [] as unknown as [AppNode, AppNode]
let ownPort = 0
const local = () =>
  listenOnLoopback(
    createServer((_, answer) => answer.setHeader('connection', 'close').end('local')).unref(),
  )
const logs = (name: string, ...more: string[]) => n2.raft('functions', 'logs', name, ...more)
const metric = (line: string) =>
  eventually(line, async () =>
    (await http(await n1.node.url(), '/metrics')).text.includes(`raft_p2p_function_${line}\n`),
  )
test.after(() => closeBrowser().then(cleanUp))

test('deploy names the missing connection string', async () => {
  ;[n1, n2] = (await startApps([{}, {}])) as [AppNode, AppNode]
  ownPort = await freePort()
  await n1.raft(
    'deploy',
    projectOf('stateful', APP, {
      ...CONFIG,
      d1_databases: [{ binding: 'DB', database_name: 'db', database_id: 'db' }],
    }),
  )
  assert.match(
    await n1.raft(
      'deploy',
      projectOf('plain', APP, CONFIG),
      '--engine',
      'built-in',
      '--port',
      `${ownPort}`,
    ),
    'env.PG needs its connection string',
  )
})

for (const name of ['stateful', 'plain']) {
  test(`${name}: requests, errors and restarts at the memory limit are counted`, async () => {
    assert.match((await n1.attempt(['functions', 'memory', name, '200'])).stderr, 'from 128MB')
    await n1.raft('functions', 'memory', name, '200MiB')
    await n1.send('throw?token=hidden', name)
    await n1.send('print/0', name)
    await metric(`request_duration_seconds_count{function="${name}"} 2`)
    await metric(`errors_total{function="${name}"} 1`)
    await n1.send('grow', name)
    await metric(`restarts_total{function="${name}"} 1`)
    const text = await logs(name)
    for (const part of [
      'broken',
      `GET /fn/${name}/throw has failed with status 500`,
      'more than 200 MB',
    ])
      assert.match(text, part)
    assert.not.match(text, 'hidden')
  })

  test(`${name}: Hyperdrive has the parts of its secret, and reaches that address`, async () => {
    assert.match(
      (await n1.attempt(['functions', 'secret', name, 'PG'], 'host=db')).stderr,
      'takes a URL',
    )
    const port = await local()
    await n1.setSecret('PG', `postgres://me:p%40ss@127.0.0.1:${port}/shop`, name)
    assert.equal(await n1.ask('drive', name), ['127.0.0.1', port, 'p@ss', 'shop'])
    assert.is(await n1.ask(`connect/127.0.0.1:${port}`, name), 'local')
  })
}

const withBrowser = hasBrowser ? test : test.skip
withBrowser(
  "the dashboard adds up all machines, with the requests of an app's own port",
  async () => {
    await http(`http://127.0.0.1:${ownPort}`, '/fn/plain/throw')
    await n2.send('print/0', 'plain')
    const { page } = await openPage((await n1.raft('dashboard', '--role', 'read')).trim())
    await shows(page, 'Apps', /plain\/(private|public)27[23][\d.,]+ ms1/)
    await shows(page, 'Files and backups', /Room.*Backupsnone/)
  },
)

test('an allowed address is reached in each way, and no other port', async () => {
  const port = await local()
  const other = await local()
  const reach = (address: string) =>
    Promise.all(
      ['fetch', 'connect', 'net'].map(
        async (way) => (await n1.send(`${way}/${address}`)).text === '"local"',
      ),
    )
  await n1.raft('functions', 'allow', 'stateful', `127.0.0.1:${port}`)
  assert.equal(await reach(`127.0.0.1:${port}`), [true, true, true], n1.log.slice(-2000))
  assert.equal(await reach(`localhost:${port}`), [true, true, true])
  assert.equal(await reach(`127.0.0.1:${other}`), [false, false, false])
  await n1.raft('functions', 'allow', 'stateful', 'none')
  assert.equal(await reach(`127.0.0.1:${port}`), [false, false, false])
})

test('only an uncaught error of D1 is logged', async () => {
  const since = new Date().toISOString()
  for (const app of [n1, n2]) await app.ask('caught')
  await n1.send('uncaught')
  const text = await logs('stateful', '--since', since)
  assert.match(text, /Uncaught.*no such table: missing/)
  assert.not.ok(text.includes('absent'), text)
})

test('the logs of both machines are merged, last through a restart, and go with the function', async () => {
  const since = new Date().toISOString()
  await n1.ask('print/450', 'plain')
  await n2.ask('print/50', 'plain')
  await n1.node.stop()
  n1.node.restart()
  await n1.until('print/0', undefined, 'plain')
  const numbers = (await logs('plain', '--since', since)).match(/(?<=line )\d+/g)
  assert.equal(numbers?.map(Number).sort(), [...Array(450).keys(), ...Array(50).keys()].sort())
  assert.equal((await logs('plain')).match(/line (349|449)/g), ['line 449'])
  await n1.raft('functions', 'remove', 'plain')
  await n1.raft('deploy', projectOf('plain', APP, CONFIG))
  assert.not.match(await logs('plain', '--since', '1h'), 'line')
})

test.run()
