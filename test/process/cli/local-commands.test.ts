// timeout: 240 s
// long
/**
 * What one command finds of the nodes of this machine, all find: a service has `--data DIR`, and
 * its operator says nothing.
 */
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CLI,
  cleanUp,
  NodeProcess,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const ALONE = ['--expect', '1', '--no-lan']
const local = suite('commands and the nodes of this machine')
local.after(cleanUp)

type Ended = Awaited<ReturnType<typeof raft>>
type Env = Readonly<Record<string, string>>

function said({ stdout, stderr }: Ended): string {
  return stdout + stderr
}

async function succeed(commands: readonly (readonly string[])[], env: Env): Promise<void> {
  for (const command of commands) {
    const ended = await raft(command, { env })
    assert.is(ended.code, 0, `${command.join(' ')}: ${said(ended)}`)
  }
}

/** What an operator needs most, and each of the ways in which a command finds its node. */
const NEEDED = [['status'], ['token'], ['config', 'set', 'replace-after=11m'], ['put', 'k', 'v']]
/** The only voter refuses both, but only to whoever shows the admin token. */
const REFUSED = [['leader', 'transfer'], ['leave']]

async function everyCommand(env: Env): Promise<void> {
  const backup = join(temporaryDirectory(), 'backup')
  const reading = [['get', 'k'], ['list'], ['members'], ['leader'], ['config', 'get'], ['repl']]
  const writing = [
    ['cas', 'k', 'v', 'w'],
    ['del', 'k'],
  ]
  const others = [['key'], ['invite'], ['snapshot', 'save', backup]]
  await succeed([...NEEDED, ...reading, ...writing, ...others], env)
  for (const command of REFUSED) {
    const ended = await raft([...command, '--json'], { env })
    assert.is(JSON.parse(ended.stdout).code, 'bad-request', `${command}: ${said(ended)}`)
  }
}

async function stops(node: NodeProcess, env: Env, args: readonly string[] = []): Promise<void> {
  const stopped = await raft(['stop', ...args], { env })
  assert.is(stopped.code, 0, said(stopped))
  assert.equal(await node.running.ended(), { code: 0, signal: null })
}

local('every command finds a node with --data DIR, which guards loopback too', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const data = temporaryDirectory()
  const args = [...ALONE, '--no-local', '--require-token']
  const node = new NodeProcess({ topic: 'a service', data, env, args })
  await node.ready()
  await everyCommand(env)
  for (const way of [
    ['--topic', 'a service'],
    ['--data', data],
  ]) {
    await succeed(
      NEEDED.map((command) => [...command, ...way]),
      env,
    )
  }
  await succeed(NEEDED, { RAFT_P2P_DATA_ROOT: temporaryDirectory(), RAFT_P2P_DATA: data })
  await stops(node, env)
  const stopped = await raft(['status'], { env })
  assert.is(stopped.code, 4)
  assert.match(
    stopped.stderr,
    `The node of ${data} is stopped.\n  Start it as before: raft-p2p start --as-before --data ${data}`,
  )
  const archived = await raft(['rejoin'], { env })
  assert.match(
    archived.stdout,
    `The data of ${data} now lies in`,
    'a stopped node is found as well',
  )
  // Without the directory, the command that is advised would start another node in a slot.
  assert.match(archived.stdout, new RegExp(`raft-p2p start --new --data ${data} .*--s3=false`))
})

local('a node in its slot, on an address of its own that is not loopback', async () => {
  const [own] = Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ internal, family }) => !internal && family === 'IPv4')
  // Linux answers on all of 127.0.0.0/8; it stands in where this machine has no network.
  const listen = `${own?.address ?? '127.0.0.2'}:0`
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const node = new NodeProcess({ topic: 'an address', env, listen, args: ALONE })
  await node.running.waitForEvent('cluster.founded')
  await everyCommand(env)
  await stops(node, env)
})

local('two nodes of one topic: any answers, and what is about one asks which', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const args = ['--expect', '2', '--no-lan']
  const places = [temporaryDirectory(), temporaryDirectory()]
  const nodes = places.map((data) => new NodeProcess({ topic: 'a pair', data, env, args }))
  for (const node of nodes) await node.ready()
  await succeed(NEEDED, env)
  for (const command of ['stop', 'leave']) {
    const asked = await raft([command], { env })
    assert.is(asked.code, 1, said(asked))
    for (const data of places) assert.match(asked.stderr, data)
  }
  // As a container sees the node of another one that shares its volume: the same address, where its
  // own node answers.
  const [own, foreign] = places
    .map((data) => join(data, 'endpoint.json'))
    .sort()
    .reverse() as [string, string]
  const before = readFileSync(foreign, 'utf8')
  writeFileSync(
    foreign,
    JSON.stringify({ ...JSON.parse(before), url: JSON.parse(readFileSync(own, 'utf8')).url }),
  )
  await succeed([['token', '--role', 'read']], env)
  writeFileSync(foreign, before)
  const [first, second] = nodes as [NodeProcess, NodeProcess]
  await stops(first, env, ['--data', places[0] as string])
  await stops(second, env)
})

local('nodes of two topics: each command asks which, and names the places', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const places = [temporaryDirectory(), temporaryDirectory()] as const
  const nodes = places.map(
    (data, i) => new NodeProcess({ topic: `topic ${i}`, data, env, args: ALONE }),
  )
  for (const node of nodes) await node.ready()
  for (const command of [...NEEDED, ['stop']]) {
    const asked = await raft(command, { env })
    assert.ok(asked.code === 1 || asked.code === 2, said(asked))
    assert.match(asked.stderr, `--data DIR`)
    for (const data of places) assert.match(asked.stderr, data)
  }
  await succeed(
    NEEDED.map((command) => [...command, '--topic', 'topic 1']),
    env,
  )
  // As containers see it that share a volume: each has its own 127.0.0.1:7700. No other node is
  // stopped in its place.
  const [mine, other] = places.map((data) => join(data, 'endpoint.json')) as [string, string]
  const { url } = JSON.parse(readFileSync(mine, 'utf8'))
  const { adminToken } = JSON.parse(readFileSync(mine, 'utf8'))
  const endpoint = { ...JSON.parse(readFileSync(other, 'utf8')), url, adminToken }
  writeFileSync(other, JSON.stringify(endpoint))
  for (const command of ['stop', 'leave']) {
    const refused = await raft([command, '--data', places[1]], { env })
    assert.is(refused.code, 4, said(refused))
    assert.match(refused.stderr, 'runs in another container or network')
  }
  await succeed([['stop', '--data', places[0]]], env)
  for (const node of nodes) await node.stop()
})

local('the files of another user: one sentence says what to do', async () => {
  if (process.getuid?.() !== 0) return
  const data = temporaryDirectory()
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const node = new NodeProcess({ topic: 'of root', data, env, args: ALONE })
  await node.ready()
  const nobody = temporaryDirectory()
  chmodSync(nobody, 0o777)
  for (const command of ['status', 'stop', 'token', 'snapshot save x', 'rejoin', 'key']) {
    const words = `${process.execPath} ${CLI} ${command} --data ${data}`
    const running = new Running({
      command: ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', ...words.split(' ')],
      env: { RAFT_P2P_DATA_ROOT: nobody, HOME: nobody },
      cwd: nobody,
    })
    assert.is((await running.ended()).code, 1, running.tail())
    const sentence = `the data directory ${data} belongs to another user: run the command as that user, or with sudo`
    assert.is(running.stderr, `raft-p2p: ${sentence}\n`)
  }
  assert.equal(readdirSync(nobody), [])
  await node.stop()
})

local.run()
