/** Topics, options, the founding of the shared cluster, and starts that fail. */
import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { CLI, leaderOf, Running, temporaryDirectory } from '../../support/process/harness.ts'
import {
  ask,
  cluster,
  dataOf,
  folder,
  hasFields,
  type Part,
  refused,
  run,
  runJson,
  startNode,
} from './product.ts'

const JOIN_FLAGS = `expect founders max-voters replace-after admit name data listen advertise
  tls-cert tls-key require-token dht bootstrap dht-port no-lan no-local peer machine functions
  heartbeat election snapshot-entries max-state max-key max-value max-steps max-watches max-clients
  machine-exec topic-file log log-level repl config print-config json`

/** The long election timeout keeps a busy machine from changing the leader. */
const FLAGS = '--election 4s --admit approve --max-state 1MiB --history-size 64KiB --max-watches 2'

export const STARTS: Part = {
  async 'a topic has a checksum, and a key is made once'() {
    assert.match(cluster.topic, /^rp1[a-z13-9]{58}$/)
    await run(`join rp1${[...cluster.topic.slice(3)].reverse().join('')}`, { code: 2 })
    await run(`join ${'p'.repeat(128)} --print-config`)
    await run(`join ${'p'.repeat(129)} --print-config`, { code: 2 })
    const line = `key --data ${temporaryDirectory()}`
    const key = await run(line)
    assert.match(key, /^[0-9a-f]{64}\n$/)
    assert.is(await run(line), key)
  },

  async 'join has its flags: flag over environment over file, with the topic masked'() {
    const help = await run('join --help-all')
    for (const flag of JOIN_FLAGS.split(/\s+/)) assert.match(help, `  --${flag} `)
    writeFileSync(
      join(folder, 'options.json'),
      '{"name": "file", "election": "9s", "heartbeat": 250}',
    )
    const env = { RAFT_P2P_NAME: 'environment', RAFT_P2P_ELECTION: '2s' }
    const line = `join ${cluster.topic} --config options.json --name flag --print-config`
    const shown = await runJson(line, { env })
    assert.equal(
      [shown.name, shown.election, shown.heartbeat, shown.listen],
      ['flag', 2000, 250, '0.0.0.0:7700'],
      JSON.stringify(shown),
    )
    assert.not.match(JSON.stringify(shown), cluster.topic)
    assert.equal(
      [shown['max-watches'], shown['max-clients'], shown['max-state']],
      [1000, 10_000, 2 ** 30],
    )
  },

  async 'the DHT is public for a generated topic, and private for a phrase'() {
    for (const [topic, dht] of [
      [cluster.topic, 'public'],
      ['phrase', 'private'],
    ] as const) {
      // --print-config starts no node.
      const command = ['env', '-u', 'RAFT_P2P_DHT', CLI, 'join', topic, '--print-config']
      const running = new Running({ command })
      await running.ended()
      assert.is(JSON.parse(running.stdout).dht, dht)
    }
  },

  async 'a blank node lives, is not ready, and says what it waits for'() {
    const node = startNode(`--name n1 ${FLAGS}`)
    cluster.nodes.push(node)
    cluster.url = await node.url()
    await ask('GET /healthz', 200)
    await ask('GET /metrics', 200)
    await refused('GET /readyz', '503 not-founded')
    const status = await node.status()
    assert.equal([status.role, status.founding], ['blank', { have: 1, need: 3, missing: [] }])
    for (const name of ['clusterId', 'memberId', 'leaderId', 'leaderUrl', 'stateHash'] as const) {
      assert.is(status[name], null, name)
    }
    hasFields(await node.running.waitForEvent('cluster.waiting'), 'have need')
    await run('get a --timeout 300ms', { code: 4 })
  },

  async 'the same command three times makes a cluster, each node in a slot'() {
    const { nodes } = cluster
    nodes.push(...['n2', 'n3'].map((name) => startNode(`--name ${name} ${FLAGS}`)))
    const leader = await leaderOf(nodes)
    cluster.url = (await nodes.find((node) => node !== leader)?.url()) ?? ''
    const slots = await Promise.all(nodes.map(dataOf))
    assert.is(new Set(slots).size, 3)
    for (const slot of slots) {
      assert.match(slot, /\/raft-p2p\/[0-9a-f]{16}\/\d+$/)
      assert.is(statSync(join(slot, 'topic')).mode & 0o777, 0o600)
    }
  },

  async 'a start fails with locked or port-in-use'() {
    const node = await leaderOf(cluster.nodes)
    const failure = async (flags: string) =>
      (await runJson(`join ${cluster.topic} ${flags}`, { code: 1 })).code
    assert.is(await failure(`--data ${await dataOf(node)}`), 'locked')
    const { host } = new URL(cluster.url)
    assert.is(await failure(`--data ${temporaryDirectory()} --listen ${host}`), 'port-in-use')
  },

  async 'demo runs the commands of stdin, and ends with the first failure'() {
    const input = 'put pizzatoppings pepperoni cheddar\nGET absent\n'
    const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    const shown = await run('demo', { input, env, code: 3 })
    assert.match(shown, 'Success! Set "pizzatoppings" to: "pepperoni cheddar"')
  },
}
