// long
/**
 * Programs beside a node that cannot ask the kernel who calls, as on macOS: they find its token,
 * and show it to nobody else.
 */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openNode } from '../../../cli/connect/with-client.ts'
import { connectTo } from '../../../client/connect-to.ts'
import { clientUrl } from '../../../client/connection/addresses.ts'
import { directoryAt } from '../../../directory/directory.ts'
import { acquireLock } from '../../../directory/lock.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { CERTIFICATE, CERTIFICATE_KEY } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  LIBRARY,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  type RuntimeName,
  raft,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { nodeOf } from '../data/versions.ts'
import { mayHideProc, WITHOUT_PROC } from './macos.ts'

type Env = NodeJS.ProcessEnv

const EVALUATE = { node: ['--input-type=module', '-e'], bun: ['-e'], deno: ['eval', '--no-lock'] }

const onMac = mayHideProc() ? test : test.skip
/** The data root of a user without nodes. */
const elsewhere = (): Env => ({ RAFT_P2P_DATA_ROOT: temporaryDirectory() })

async function startNode(more: readonly string[] = []) {
  const env = elsewhere()
  const data = temporaryDirectory()
  const args = ['--expect', '1', '--dht', 'off', ...QUICK_ELECTIONS, ...more]
  const node = nodeOf('present', { env, data, args, prefix: WITHOUT_PROC })
  return { node, env, data, url: (await node.url()).replace('http', 'ws') }
}

function start(body: string, env: Env, runtime: RuntimeName = 'node'): Running {
  const outcome = 'const outcome = (work) => work.then(() => "ok", (error) => error.code)'
  const program = `import { connect } from '${LIBRARY}'\n${outcome}\n${body}`
  const [binary = ''] = runtimeCommand(runtime)
  return new Running({ command: [binary, ...EVALUATE[runtime], program], env, cwd: ROOT })
}

async function outputOf(running: Running): Promise<string> {
  assert.is((await running.ended()).code, 0, running.tail())
  return running.stdout.trim()
}

/** For each list of arguments of `connect`: what it may do, or the code of its error. */
async function rolesOf(calls: readonly string[], env: Env, runtime?: RuntimeName) {
  const body = `for (const given of [${calls.map((call) => `[${call}]`)}]) {
    const db = await connect(...given).catch((error) => console.log(error.code))
    if (db === undefined) continue
    const [write, admin] = [await outcome(db.put('k', 'v')), await outcome(db.admin('token', { role: 'admin' }))]
    console.log(admin === 'ok' ? 'admin' : write === 'ok' ? 'write' : 'read')
    db.close()
  }`
  return (await outputOf(start(body, env, runtime))).split('\n')
}

/** Another program, which asks every caller for a token. */
async function startStranger(port = 0, host = '127.0.0.1') {
  const offers: string[] = []
  const server = createServer().on('upgrade', ({ headers }, socket) => {
    offers.push(headers['sec-websocket-protocol'] ?? '')
    socket.on('error', () => {}).end('HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n')
  })
  await once(server.listen(port, host).unref(), 'listening')
  return { offers, url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

let shared: Awaited<ReturnType<typeof startNode>> | undefined
async function sharedNode() {
  shared ??= await startNode()
  return shared
}

test.after(cleanUp)

onMac('a program connects with the address, with localhost and with none', async () => {
  const { url, env } = await sharedNode()
  const named = url.replace('127.0.0.1', 'localhost')
  const calls = [`'${url}'`, `'${named}'`, '', `{ role: 'admin' }`, `'${url}', { role: 'admin' }`]
  assert.equal(await rolesOf(calls, env), ['write', 'write', 'write', 'admin', 'admin'])
  assert.is(
    await outputOf(
      start(`await connect(new URL('${url}')).catch(({ name }) => console.log(name))`, env),
    ),
    'TypeError',
  )
  for (const runtime of ['bun', 'deno'] as const) {
    assert.equal(await rolesOf([`'${url}'`, ''], env, runtime), ['write', 'write'], runtime)
  }
  assert.equal(await rolesOf([`'${url}'`, ''], elsewhere()), ['unauthorised', 'unreachable'])
})

onMac(
  'localhost gets no token of this node while another program has its port on ::1',
  async () => {
    const { url, env } = await startNode(['--listen', '127.0.0.1:0'])
    await startStranger(Number(new URL(url).port), '::1')
    const calls = [`'${url.replace('127.0.0.1', 'localhost')}'`, `'${url}'`]
    assert.equal(await rolesOf(calls, env), ['unauthorised', 'write'])
  },
)

onMac('the examples run as they are, also the one without the library', async () => {
  const { url, env } = await sharedNode()
  for (const name of ['counter.js', 'http.js']) {
    const command = [process.execPath, join(ROOT, 'examples', name)]
    await outputOf(new Running({ command, env: { ...env, RAFT_P2P_CONNECT: url } }))
  }
})

onMac('the variables count as for commands, and what the program gives wins', async () => {
  const { url, env, data } = await sharedNode()
  const tokenOf = async (role: string) =>
    (await raft(['token', '--role', role], { env })).stdout.trim()
  const read = await tokenOf('read')
  const admin = await tokenOf('admin')
  const calls = [`'${url}'`, '', `'${url}', { token: '${admin}' }`]
  assert.equal(await rolesOf(calls, { ...env, RAFT_P2P_TOKEN: read }), ['read', 'read', 'admin'])
  for (const more of [
    { RAFT_P2P_DATA: data },
    { RAFT_P2P_CONNECT: url, RAFT_P2P_TOPIC: TOPIC },
    { RAFT_P2P_CONNECT: url, RAFT_P2P_TOPIC_FILE: join(data, 'topic') },
  ]) {
    const roles = await rolesOf(['', `'${url}'`], { ...elsewhere(), ...more })
    assert.equal(roles, ['write', 'write'], Object.keys(more).join())
  }
  // A context counts whole: the variable may be that of another cluster.
  const saved = { ...elsewhere(), RAFT_P2P_TOKEN: admin, RAFT_P2P_CONTEXT: 'far' }
  await raft(['context', 'add', 'far', '--connect', url, '--token', read], { env: saved })
  assert.equal(await rolesOf([''], saved), ['read'])
})

onMac("a node's own certificate counts, unless the program names others", async () => {
  const cert = join(temporaryDirectory(), 'cert')
  const key = join(temporaryDirectory(), 'key')
  writeFileSync(cert, CERTIFICATE)
  writeFileSync(key, CERTIFICATE_KEY)
  const { url, env } = await startNode(['--tls-cert', cert, '--tls-key', key])
  const calls = ['', `'${url}'`, `'${url}', { tls: { fingerprints: ['00'] } }`]
  assert.equal(await rolesOf(calls, env), ['write', 'write', 'untrusted'])
})

onMac("no token goes to another address, or to a program on a dead node's port", async () => {
  const { node, url, env, data } = await sharedNode()
  const { adminToken, writeToken } = JSON.parse(readFileSync(join(data, 'endpoint.json'), 'utf8'))
  const other = await startStranger()
  const body = `const db = await connect(['${url}', '${other.url}'])
    console.log('connected')
    for (;;) await outcome(db.get('k')), await new Promise((resolve) => setTimeout(resolve, 50))`
  const program = start(body, env)
  const watch = new Running({ command: [...runtimeCommand('node'), 'watch', 'w'], env })
  await eventually('both are connected', async () => {
    await raft(['put', 'w', 'x'], { env })
    return program.stdout !== '' && watch.stdout !== ''
  })
  await node.kill()
  const heir = await startStranger(Number(new URL(url).port))
  await eventually('both are dialled', () => heir.offers.length > 2 && other.offers.length > 2)
  // As while the next node starts: the lock is held again, and the old endpoint file is still
  // there.
  const lock = await acquireLock(nodeDisk, data)
  assert.equal(await rolesOf([`'${url}'`, ''], env), ['unauthorised', 'unreachable'])
  await lock.release()
  const shown = [...heir.offers, ...other.offers].join()
  assert.not(shown.includes(adminToken) || shown.includes(writeToken), shown)
})

onMac('`stop` and `leave` send no token once the node that they looked up has ended', async () => {
  const { node, url, data } = await startNode()
  const found = await directoryAt(nodeDisk, data, { discovery: '', slot: null })
  assert.ok(found.endpoint?.adminToken)
  await node.kill()
  const heir = await startStranger(Number(new URL(url).port))
  const outcome = await openNode(found, 500).catch((error) => error.code)
  assert.equal([outcome, heir.offers], ['unreachable', []])
})

test('no token goes to a program that takes the port between the look-up and the dial', async () => {
  const heir = await startStranger()
  const url = clientUrl(heir.url)
  const passes = [{ url, token: 'secret', fingerprint: undefined }]
  const local = { onlyWithPass: [url], passAt: async () => passes.pop() ?? null }
  const outcome = await connectTo(url, { timeoutMs: 500 }, local).catch((error) => error.code)
  assert.equal([outcome, passes, heir.offers], ['unreachable', [], []])
})

test.run()
