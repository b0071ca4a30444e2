// timeout: 400 s
// long
/**
 * A cluster that the real 0.1.0 formed under a misread topic starts with its data and a warning,
 * and is reached as before.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { randomTopic } from '../../../options/topic.ts'
import { createNode } from '../../../server/node.ts'
import {
  CLI,
  cleanUp,
  eventually,
  http,
  put,
  Running,
  statusOf,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, releaseCli } from '../../support/release.ts'

const TOPIC = randomTopic()
const WARNING = 'formed by version 0.1.0'
const BY_FILE = ['--topic-file', 'topic.txt']

/** A machine: a data root, and a working directory with topic.txt. */
function machineWith(content: string | Uint8Array) {
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, 'topic.txt'), content)
  const alone = { RAFT_P2P_DATA_ROOT: cwd, RAFT_P2P_DHT: 'off', RAFT_P2P_NO_LAN: 'true' }
  const start = (cli: string, args: readonly string[], env = {}) =>
    new Running({ command: [process.execPath, cli, ...args], env: { ...alone, ...env }, cwd })
  return {
    cwd,
    async run(cli: string, args: readonly string[], env = {}): Promise<Running> {
      const running = start(cli, args, env)
      assert.is((await running.ended()).code, 0, running.tail())
      return running
    },
    async join(cli: string, args: readonly string[]) {
      const node = start(cli, ['join', ...args, '--expect', '1', '--listen', '127.0.0.1:0'])
      const ws = `${(await node.waitForEvent('node.listening')).url}`
      const url = ws.replace(/^ws/, 'http')
      await eventually('ready', async () => (await http(url, '/readyz')).status === 200)
      return { node, ws, url, clusterId: (await statusOf(url)).clusterId }
    },
  }
}

/** Forms a cluster with 0.1.0, and starts it again with the same command line. */
async function upgraded(content: string | Uint8Array, args: readonly string[]) {
  const machine = machineWith(content)
  const old = await machine.join(releaseCli('0.1.0'), args)
  assert.is((await put(old.url, 'k', 'kept')).status, 200)
  await old.node.stop()
  const now = await machine.join(CLI, args)
  assert.is(now.clusterId, old.clusterId)
  assert.is((await now.node.waitForEvent('topic.misread')).level, 'warn')
  return { machine, ...now }
}

function assertReached({ stdout, stderr }: Running): void {
  assert.is(stdout, 'kept')
  assert.is(stderr.split(WARNING).length, 2, `one warning: ${stderr}`)
}

async function assertClientReaches(ws: string, topic: string | Uint8Array): Promise<void> {
  const client = await connect(ws, { topic })
  assert.is(await client.get('k').finally(() => client.close()), 'kept')
}

test.after.each(cleanUp)

if (haveRelease('0.1.0')) {
  test('a topic in quotes: commands, contexts, clients and new members', async () => {
    const quoted = `"${TOPIC}"`
    const { machine, ws, clusterId } = await upgraded(`${quoted}\n`, BY_FILE)
    assertReached(await machine.run(CLI, ['get', 'k'], { RAFT_P2P_TOPIC_FILE: 'topic.txt' }))
    await assertClientReaches(ws, quoted)

    const other = machineWith(`${quoted}\n`)
    assertReached(await other.run(CLI, ['get', 'k', ...BY_FILE], { RAFT_P2P_PEER: ws }))
    for (const cli of [releaseCli('0.1.0'), CLI]) {
      await other.run(cli, ['context', 'add', 'c', '--connect', ws, ...BY_FILE])
      assertReached(await other.run(CLI, ['get', 'k', '--context', 'c']))
    }
    const { stdout: invite } = await other.run(CLI, ['invite', '--context', 'c'])
    assert.is((await other.join(CLI, [invite, '--peer', ws])).clusterId, clusterId)
  })

  test('a topic that lost its first letter, in a named directory, also embedded', async () => {
    const damaged = TOPIC.slice(1)
    const { machine, node, ws, clusterId } = await upgraded(damaged, [...BY_FILE, '--data', 'd'])
    assertReached(await machineWith(damaged).run(CLI, ['get', 'k', '--connect', ws, ...BY_FILE]))
    await assertClientReaches(ws, damaged)
    await node.stop()

    const events: string[] = []
    const place = { data: join(machine.cwd, 'd'), listen: '127.0.0.1:0' }
    const embedded = await createNode(
      { topic: damaged, ...place, dht: 'off', lan: false },
      { log: (_level, event) => void events.push(event) },
    )
    await embedded.ready()
    assert.is(embedded.status().clusterId, clusterId)
    await embedded.stop()
    assert.ok(events.includes('topic.misread'))
  })

  test('the name of the topic file as the topic', async () => {
    const { machine } = await upgraded(TOPIC, ['topic.txt'])
    assertReached(await machine.run(CLI, ['get', 'k', '--topic', 'topic.txt']))
  })

  test('a phrase in UTF-16, also with a command of 0.1.0', async () => {
    const { machine, ws } = await upgraded(Buffer.from('\ufeffcafé\r\n', 'utf16le'), BY_FILE)
    assert.is((await machine.run(releaseCli('0.1.0'), ['get', 'k', ...BY_FILE])).stdout, 'kept')
    await assertClientReaches(ws, readFileSync(join(machine.cwd, 'topic.txt')))
  })
}

test.run()
