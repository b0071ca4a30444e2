// long
// timeout: 240 s
/** A node starts its host only when that has work, and callers cannot tell. */

import { readdirSync, readlinkSync } from 'node:fs'
import { createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { connect } from '../../../client/client.ts'
import { hostsOf, type Presence } from '../../../functions/host/presence.ts'
import { accessOf } from '../../../hosting/access.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, http, TOPIC } from '../../support/process/harness.ts'
import { startProxy } from '../../support/process/proxy.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { childrenOf, FunctionNode } from './function-node.ts'
import { type AppNode, projectOf, startApps } from './workerd/app-cluster.ts'

const onLinux = process.platform === 'linux' ? test : test.skip
const APP = "export default { fetch: () => Response.json('here') }"
const NOT_FOUND = [404, 'there is no function at this path, or it is private\n']

test.after.each(cleanUp)

async function start(): Promise<AppNode> {
  return (await startApps([{ runtime: 'node' }]))[0] as AppNode
}

function hostsAt({ node }: AppNode): Promise<Presence[]> {
  return asAdmin(node, async (admin) => hostsOf(await accessOf(admin)))
}

async function answerAt(url: string): Promise<unknown[]> {
  const { status, text } = await http(url, '/fn/app/')
  return [status, text]
}

function socketsOf(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`).match(/^socket:.*/) ?? []
    } catch {
      // The descriptor was closed meanwhile.
      return []
    }
  })
}

onLinux('the first deploy starts all hosts, and waits for them', async () => {
  const apps = await startApps([{ runtime: 'node' }, { runtime: 'node' }, { runtime: 'node' }])
  const [n1, n2, n3] = apps as [AppNode, AppNode, AppNode]
  const published = async (): Promise<string[]> =>
    (await hostsAt(n1)).map(({ url, hasWorkerd }) => `${url} ${hasWorkerd}`).sort()
  await n3.node.stop()
  const before = await published()
  assert.equal(before, [`${n1.url} true`, `${n2.url} true`].sort())
  for (const { node } of [n1, n2]) assert.equal(childrenOf(node.pid), [])

  const output = await n1.raft('deploy', projectOf('app', APP))
  for (const app of [n1, n2]) {
    assert.match(output, `${app.url}/fn/app/`)
    assert.is(await app.ask('', 'app'), 'here')
    await eventually(
      () => app.log,
      () => app.log.includes('is ready'),
    )
    assert.equal(app.log.split('\n').slice(0, 2), [
      `functions are served at ${app.url}/fn/<name>/`,
      'app: version 1 is ready',
    ])
    assert.is(childrenOf(app.node.pid).length, 1)
  }
  assert.equal(await published(), before)

  const listener = readlinkSync(`/proc/${n1.hostPid}/fd/4`)
  assert.match(listener, 'socket:')
  for (const pid of [n1.node.pid, ...n1.instancePids])
    assert.not(socketsOf(pid).includes(listener), 'only the host holds the port')

  n3.node.restart()
  await eventually('the host of the member that was away', () => childrenOf(n3.node.pid).length > 0)
  assert.is(await n3.until('', undefined, 'app'), 'here')
})

test('the first version is started as a check, also if it is stored before the host runs', async () => {
  const host = await new FunctionNode().ready()
  await eventually('the published key', async () => (await hostsOf(host.access)).length === 1)
  const { version, failed } = await host.deploy('app', "throw new Error('broken')")
  await host.stop()
  assert.is(version, null)
  assert.match(`${failed?.reason}`, 'broken')
})

onLinux('callers get the answer of the host, and none is refused while it starts', async () => {
  const port = await freePort()
  const { node } = new FunctionNode({ runtime: 'node', args: ['--functions', `127.0.0.1:${port}`] })
  await node.ready()
  assert.equal(childrenOf(node.pid), [])
  const asked = Array.from({ length: 20 }, () => answerAt(`http://127.0.0.1:${port}`))
  for (const answer of await Promise.all(asked)) assert.equal(answer, NOT_FOUND)
  assert.is(childrenOf(node.pid).length, 1)
})

onLinux("a proxy's visitor gets the answer of the host", async () => {
  const { node } = await start()
  const proxy = await startProxy(['--connect', await node.url(), '--topic', TOPIC])
  assert.equal(childrenOf(node.pid), [])
  assert.equal(await answerAt(proxy.apps), NOT_FOUND)
})

onLinux('a node without a host stays listed after a rotation of the tokens', async () => {
  const app = await start()
  await app.raft('token', 'rotate', '--yes')
  const token = (await app.raft('token', '--role', 'admin')).trim()
  const admin = await connect(await app.node.url(), { token })
  const isListed = async () => (await hostsOf(await accessOf(admin))).length === 1
  await eventually('the key under the new token', isListed).finally(() => admin.close())
  assert.equal(childrenOf(app.node.pid), [])
  await app.raft('deploy', projectOf('app', APP))
  assert.is(await app.ask('', 'app'), 'here')
})

test('a port in use is reported at the start, and taken when it is free', async () => {
  const rival = createServer().unref()
  const address = `127.0.0.1:${await listenOnLoopback(rival)}`
  const host = new FunctionNode({ args: ['--functions', address] })
  await host.node.running.waitForEvent('functions', ({ text }) => `${text}`.includes('EADDRINUSE'))
  rival.close()
  await host.node.running.waitForEvent('functions', ({ text }) => `${text}`.includes('served at'))
  await host.node.ready()
  assert.equal(await answerAt(`http://${address}`), NOT_FOUND)
})

test.run()
