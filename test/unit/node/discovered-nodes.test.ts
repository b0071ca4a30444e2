/**
 * Commands on a host without a node use discovery, which anybody who has seen the discovery key can
 * answer. Such an impostor must learn nothing useful: no token, and nothing to check guesses of the
 * topic phrase against.
 */
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import type { Io, Run } from '../../../cli/command.ts'
import type { CommandSpec } from '../../../cli/declaration.ts'
import { TABLE } from '../../../cli/table.ts'
import { type CombinedDiscovery, discover } from '../../../discovery/all.ts'
import { newKeyPair } from '../../../options/key-pair.ts'
import { type DerivedTopic, deriveTopic, randomTopic } from '../../../options/topic.ts'
import { createNode, type LocalNode } from '../../../server/node.ts'
import { freePort } from '../../support/free-port.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

process.env.RAFT_P2P_DHT = 'private'
process.env.RAFT_P2P_DATA_ROOT = temporaryDirectory()

const discovered = suite('nodes that were only discovered')
let toClose: (() => unknown)[] = []
discovered.after.each(async () => {
  const all = toClose.reverse()
  toClose = []
  for (const close of all) await close()
})

interface Host {
  readonly topic: string
  readonly derived: DerivedTopic
  readonly port: number
  readonly env: Readonly<Record<string, string>>
}

/** Creates an isolated network, and the environment of a host in it that runs no node. */
async function newHost(): Promise<Host> {
  const topic = randomTopic()
  const port = await freePort()
  const env = {
    RAFT_P2P_DATA_ROOT: temporaryDirectory(),
    RAFT_P2P_DHT: 'private',
    RAFT_P2P_BOOTSTRAP: `127.0.0.1:${port}`,
    RAFT_P2P_NO_LAN: '1',
  }
  return { topic, derived: await deriveTopic(topic), port, env }
}

/** Runs a command as the executable does, on that machine. */
async function run(
  { topic, env }: Host,
  load: () => Promise<Run>,
  args: readonly string[],
  flags: Readonly<Record<string, unknown>> = {},
): Promise<{ readonly code: number | string; readonly stdout: string }> {
  const stdout = new PassThrough()
  let text = ''
  stdout.on('data', (chunk: Buffer) => {
    text += chunk.toString()
  })
  const io = { stdin: new PassThrough(), stdout, stderr: new PassThrough(), env } as unknown as Io
  const command = await load()
  try {
    const code = await command({
      args,
      flags: { topic, timeout: '3s', ...flags },
      json: false,
      io,
    })
    return { code, stdout: text }
  } catch (error) {
    return { code: (error as { code: string }).code, stdout: text }
  }
}

function declared(name: string): CommandSpec {
  return TABLE.find(({ usage }) => usage.startsWith(`${name} `)) as CommandSpec
}

const commands = {
  get: () => declared('get').load([]),
  put: () => declared('put').load([]),
  status: async () => (await import('../../../cli/cluster/cluster.ts')).status,
  members: async () => (await import('../../../cli/cluster/cluster.ts')).listMembers,
  config: async () => (await import('../../../cli/cluster/cluster.ts')).setConfig,
  snapshotSave: async () => (await import('../../../cli/data/snapshot-save.ts')).save,
}

async function announce({ derived, port }: Host, url: string, dhtPort: number | null) {
  const discovery: CombinedDiscovery = discover({
    ...{ dht: 'private', bootstrap: [`127.0.0.1:${port}`], dhtPort, lan: false, local: null },
    ...{ seeds: [] },
  })
  let isSwept = false
  const swept = (): void => {
    isSwept = true
  }
  const events = { hint: () => {}, warning: () => {}, swept }
  const self = { discoveryKey: derived.discoveryKey, keyPair: newKeyPair(), host: '127.0.0.1' }
  discovery.announce({ ...self, port: Number(new URL(url).port), urls: [url] }, events)
  discovery.eager(true)
  toClose.push(() => discovery.close())
  await eventually('the announcement is out', () => isSwept)
}

async function listen(server: Server): Promise<string> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  toClose.push(() => {
    for (const socket of sockets) socket.destroy()
    return new Promise((resolve) => server.close(resolve))
  })
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function assertWorthless({ topic, derived }: Host, seen: string): void {
  for (const role of ['read', 'write', 'admin'] as const) {
    assert.not(seen.includes(derived.tokens(role, 0)), `the ${role} token`)
  }
  assert.not(seen.includes(topic))
  assert.not(seen.includes(Buffer.from(derived.linkCapability).toString('latin1')))
  assert.not(/authorization|token\./i.test(seen), seen)
}

discovered('whoever answers discovery gets no token', async () => {
  const host = await newHost()
  let seen = ''
  const http = createHttpServer((request, response) => {
    seen += `${request.url} ${request.rawHeaders.join('\n')}\n`
    response.end('{}')
  })
  http.on('connection', (socket: Socket) => {
    socket.on('data', (chunk) => {
      seen += chunk.toString('latin1')
    })
  })
  new WebSocketServer({ server: http }).on('connection', (socket, request) => {
    seen += request.rawHeaders.join('\n')
    socket.on('error', () => {})
  })
  await announce(host, await listen(http), host.port)
  for (const [load, args] of [
    [commands.get, ['k']],
    [commands.put, ['k', 'v']],
    [commands.status, []],
    [commands.config, ['max-voters=7']],
    [commands.snapshotSave, [`${temporaryDirectory()}/backup`]],
  ] as const) {
    const before = seen.length
    assert.is.not((await run(host, load, args)).code, 0)
    assert.ok(seen.length > before, 'the fake node was asked')
  }
  const token = host.derived.tokens('admin', 0)
  const told = { ...host, env: { ...host.env, RAFT_P2P_TOKEN: token } }
  for (const flags of [{}, { token }]) await run(told, commands.get, ['k'], flags)
  assertWorthless(host, seen)
})

discovered('a real cluster is found, and somebody in between reads nothing', async () => {
  const host = await newHost()
  const node: LocalNode = await createNode(
    {
      ...{ topic: host.topic, data: temporaryDirectory(), expect: 1, requireToken: true },
      ...{ dht: 'off', lan: false, local: false, listen: { host: '127.0.0.1', port: 0 } },
    },
    { log: Object.assign(() => {}, { identify: () => {} }) as never },
  )
  toClose.push(() => node.stop())
  await eventually('a leader', () => node.status().role === 'leader')
  let seen = ''
  const middle = createServer((socket) => {
    const upstream = connect(Number(new URL(node.url).port), '127.0.0.1')
    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      from.on('error', () => {})
      from.on('close', () => to.destroy())
      from.on('data', (chunk) => {
        seen += chunk.toString('latin1')
        to.write(chunk)
      })
    }
  })
  await announce(host, await listen(middle), host.port)
  const key = 'a very secret key'
  const value = 'a very secret value'
  assert.is((await run(host, commands.put, [key, value])).code, 0)
  assert.equal(await run(host, commands.get, [key]), { code: 0, stdout: value })
  assert.match((await run(host, commands.status, [])).stdout, /leader/)
  assert.match((await run(host, commands.members, [])).stdout, /leader/)
  assert.is((await run(host, commands.config, ['max-voters=7'])).code, 0)
  const file = `${temporaryDirectory()}/backup`
  assert.match((await run(host, commands.snapshotSave, [file])).stdout, /^OK .*sha256/)
  assert.ok(seen.length > 0)
  assertWorthless(host, seen)
  assert.not(/very secret/.test(seen))
})

discovered.run()
