// long
/** No client of ours shows its token or its data to the network, unless it is told to. */
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect as connectInBrowser } from '../../../client/client.ts'
import { connect } from '../../../client/node.ts'
import {
  cleanUp,
  DEFAULT_ACCESS,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { hasOwnNetwork } from '../unattended/visitor.ts'

/** The address that the runner gives a file with a network of its own. */
const LAN = '10.76.0.1'
const networked = hasOwnNetwork() ? test : test.skip
const data = temporaryDirectory()
/** The environment of another machine, which knows no data directory of the node. */
const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
let node: NodeProcess
let port = 0
let url = ''
let seen = ''

const tap = createServer((near) => {
  const far = connectTcp(port, '127.0.0.1')
  for (const [from, to] of [
    [near, far],
    [far, near],
  ] as const) {
    from.on('data', (bytes) => (seen += bytes.toString('latin1')))
    from.on('error', () => to.destroy()).pipe(to)
  }
})
const said = async (line: string) =>
  (await raft([...line.split(' '), '--data', data])).stdout.trim()
const remote = (line: string, token: string) =>
  raft([...line.split(' '), '--connect', url, `--token=${token}`], { env })
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error) => error.code ?? error.message,
  )

test.before(async () => {
  node = new NodeProcess({ data, args: ['--expect', '1', '--no-lan'], env: DEFAULT_ACCESS })
  port = Number(new URL(await node.ready()).port)
  await once(tap.listen(0, LAN), 'listening')
  url = `ws://${LAN}:${(tap.address() as AddressInfo).port}`
  await said('put own/a pepperoni')
})
test.before.each(() => {
  seen = ''
})
test.after(() => {
  tap.close()
  return cleanUp()
})

networked('each kind of token has its rights over an encrypted link', async () => {
  for (const [line, rights] of [
    ['token --role admin', [0, 0, 0]],
    ['token --role write', [0, 0, 1]],
    ['token --role read', [1, 1, 1]],
    ['user add anna --write own/', [0, 1, 1]],
  ] as const) {
    const token = await said(line)
    assert.is((await remote('get own/a', token)).stdout.trim(), 'pepperoni', line)
    const codes = []
    for (const one of ['put own/b 1', 'put other 1', 'user list'])
      codes.push(Math.sign((await remote(one, token)).code ?? 1))
    assert.equal(codes, rights, line)
    assert.ok(seen.length > 1000 && !seen.includes(token) && !seen.includes('pepperoni'), line)
  }
  assert.match((await remote('get own/a', 'x'.repeat(43))).stderr, 'this token is not valid here')
})

networked('the log names the address of an administrator on a link', async () => {
  await remote('user add bert', await said('token --role admin'))
  const line = await eventually(
    'the line',
    () => /.*"user":"bert".*/.exec(node.running.stderr)?.[0],
  )
  assert.match(line, '"from":"127.0.0.1"')
})

networked('a client that cannot encrypt refuses, unless it is told otherwise', async () => {
  const token = await said('token')
  assert.match(await outcomeOf(connectInBrowser(url, { token })), 'clearText: true')
  assert.match(await outcomeOf(connect(url, { token, WebSocket } as never)), 'clearText: true')
  assert.match((await remote('serve', await said('token --role admin'))).stderr, '--clear-text')
  assert.is(seen, '')
  for (const open of [connect, connectInBrowser]) {
    seen = ''
    const db = await open(url, { token, clearText: true })
    assert.is(await db.get('own/a').finally(() => db.close()), 'pepperoni')
    assert.ok(seen.includes(token))
  }
})

networked("a role's token on a link ends with its epoch, and inherits no key", async () => {
  const db = await connect(url, { token: await said('token --role admin'), timeoutMs: 3000 })
  try {
    await said('token rotate')
    await db.put('a', '1')
    assert.is(await outcomeOf(db.admin('token', { role: 'admin' })), 'unauthorised')
    await said('token rotate')
    await eventually('the end', async () => (await outcomeOf(db.put('a', '2'))) === 'unauthorised')
  } finally {
    db.close()
  }
})

test.run()
