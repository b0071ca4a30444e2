/** Members come and go, the quorum is lost, and new clusters begin from the old data. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import {
  agreed,
  eventually,
  get,
  http,
  leaderOf,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { onTerminal } from '../cli/terminal.ts'
import {
  ask,
  bearer,
  cluster,
  dataOf,
  hasFields,
  type Part,
  refused,
  run,
  runJson,
  runUntilAccepted,
  startNode,
} from './product.ts'

/** With their own fields. */
const EVENTS = {
  'node.listening': 'url dashboard',
  'cluster.founded': '',
  'cluster.joined': '',
  'role.changed': 'from to',
  'leader.changed': 'leaderId',
  'election.started': '',
  'vote.granted': '',
  'link.up': 'peer carrier',
  'link.down': 'reason',
  'snapshot.saved': '',
  'config.changed': '',
  'alarm.raised': 'kind',
}

/** n1 is `node(1)`. */
const node = (number: number) => cluster.nodes[number - 1] as NodeProcess

function untilRole(name: string, role: string | undefined): Promise<unknown> {
  return eventually(`${name} is ${role}`, async () => {
    const { members } = await node(1).status()
    return members.find((member) => member.name === name)?.role === role
  })
}

/** The answer to a transfer comes before its election. */
function untilLeads(number: number, transfer: () => Promise<void>): Promise<unknown> {
  return eventually(`n${number} leads`, async () => {
    await transfer()
    return (await leaderOf(cluster.nodes)) === node(number)
  })
}

/** Repeats it until the leader has heard enough of the members. */
async function change(path: string, body: object): Promise<void> {
  const init = { method: 'POST', headers: await bearer('admin'), body: JSON.stringify(body) }
  let last = ''
  await eventually(
    () => `POST ${path}: ${last}`,
    async () => {
      const { status, text } = await http(cluster.url, path, init)
      last = text
      return status === 200
    },
  )
}

export const ENDINGS: Part = {
  async 'leader transfer, by HTTP and by the start of a key'() {
    const { nodeId } = await node(1).status()
    await untilLeads(2, () => change('/v1/leader/transfer', { to: 'n2' }))
    await untilLeads(1, () => runUntilAccepted(`leader transfer ${nodeId.slice(0, 40)}`))
    cluster.url = await node(1).url()
  },

  async 'invited nodes are added, and a flag that the cluster overrules is warned about'() {
    const topic = (await run('invite')).trim()
    assert.is(topic, `${cluster.topic}.${(await node(1).status()).clusterId}`)
    cluster.nodes.push(
      ...['n4', 'n5', 'n6'].map((name) => startNode(`--name ${name} --max-voters 7`, { topic })),
    )
    for (const id of ['n5', 'n6']) await change('/v1/members/add', { id })
    await runUntilAccepted('members add n4')
    await untilRole('n4', 'learner')
    await node(4).running.waitForEvent('config.overruled')
  },

  async 'a dry run and an outdated ifConfig change nothing'() {
    const roles = async () => (await node(1).status()).members.map(({ role }) => role)
    const before = await roles()
    await change('/v1/members/promote', { id: 'n4', dryRun: true })
    await change('/v1/members/replace', { id: 'n3', with: 'n4', dryRun: true })
    await change('/v1/members/remove', { id: 4, dryRun: true })
    await runUntilAccepted('members promote n4 --dry-run')
    await change('/v1/members/away', { id: 'n4', dryRun: true })
    await runUntilAccepted('members away n3 --dry-run')
    const outdated = { headers: await bearer('admin'), body: '{"id": 4, "ifConfig": 1}' }
    await refused('POST /v1/members/remove', '412 compare-failed', outdated)
    assert.equal(await roles(), before)
  },

  async 'replace, remove and leave'() {
    await runUntilAccepted('members replace n3 --with n4')
    await untilRole('n4', 'voter')
    await agreed([1, 5, 6].map(node))
    const leave = { method: 'POST', headers: await bearer('admin') }
    // The node may end before its answer has left.
    await eventually('n5 leaves', async () => {
      await http(await node(5).url(), '/v1/leave', leave)
      return node(5).running.exit?.code === 0
    })
    await runUntilAccepted('members remove n6')
    for (const number of [3, 5, 6]) {
      await node(number).running.ended()
      await untilRole(`n${number}`, undefined)
    }
  },

  async 'snapshot save, and token rotate'() {
    await run('snapshot save backup.raft')
    const headers = await bearer('read')
    await runUntilAccepted('token rotate --revoke')
    await refused('GET /v1/status', '401 unauthorised', { headers })
    // A read makes each member apply the new secret.
    for (const number of [2, 4]) await get(await node(number).url(), 't')
    await ask('GET /v1/status', 200, { headers: await bearer('read') })
  },

  async 'the log has told it all'() {
    for (const [name, own] of Object.entries(EVENTS)) {
      const found = await eventually(name, () =>
        cluster.nodes.flatMap(({ running }) => running.events).find(({ event }) => event === name),
      )
      hasFields(found, `time level event node clusterId term ${own}`.trim())
    }
  },

  async 'stop and SIGINT end a node with 0; without a quorum only stale reads work'() {
    await ask('PUT /v1/kv/last', 200, { body: 'words' })
    await run(`stop --data ${await dataOf(node(2))}`)
    node(4).running.signal('SIGINT')
    for (const number of [2, 4]) assert.is((await node(number).running.ended()).code, 0)
    const { code } = await runJson('get last --timeout 500ms', { code: 4 })
    assert.match(code, /timeout|no-leader|unreachable/)
    await ask('GET /v1/kv/last?consistency=stale', 200)
  },

  async 'wal dump; starts that fail on their data; rejoin'() {
    const data = await dataOf(node(2))
    assert.match(await run(`wal dump ${data}`), /term/)
    const failure = async (topic = cluster.topic) =>
      (await runJson(`join ${topic} --data ${data}`, { code: 1 })).code
    assert.is(await failure(`${cluster.topic}.${'0'.repeat(32)}`), 'wrong-cluster')
    const wal = join(data, 'wal')
    for (const name of readdirSync(wal)) writeFileSync(join(wal, name), 'damage', { flag: 'r+' })
    assert.is(await failure(), 'corrupt-log')
    rmSync(wal, { recursive: true })
    assert.is(await failure(), 'storage-lost')
    assert.match((await runJson(`rejoin --data ${data}`)).archived, /archive-1$/)
  },

  async 'the last node knows no leader; after kill -9, recover keeps its data'() {
    await eventually('n1 steps down', async () => (await node(1).status()).leaderId === null)
    await refused('GET /readyz', '503 no-leader')
    const data = await dataOf(node(1))
    const { clusterId } = await node(1).status()
    await node(1).kill()
    await run(`recover --data ${data}`, { code: 1 })
    const word = clusterId?.slice(0, 8) ?? ''
    const typed = await onTerminal(['recover', '--data', data], word, word)
    assert.is(typed.exit?.code, 0, typed.tail())
    node(1).restart()
    assert.is(await get(await node(1).ready(), 'last'), 'words')
    assert.is(await dataOf(node(1)), data)
    assert.is.not((await node(1).status()).clusterId, clusterId)
    assert.is((await node(1).stop()).code, 0)
  },

  async 'snapshot restore begins a cluster, whose newcomer gets the state and leaves'() {
    cluster.topic = (await run('topic')).trim()
    const data = temporaryDirectory()
    await run(`snapshot restore backup.raft --data ${data} --topic ${cluster.topic}`)
    const url = await startNode('--no-local --require-token', { data }).ready()
    assert.is((await http(url, '/v1/status')).status, 401)
    const newcomer = startNode(
      `--name n7 --max-clients 1 --no-local --peer ${url.replace('http', 'ws')}`,
    )
    await runUntilAccepted(`members add n7 --data ${data}`)
    await newcomer.running.waitForEvent('snapshot.installed')
    cluster.url = await newcomer.ready()
    const watch = await fetch(`${cluster.url}/v1/watch`)
    await refused('GET /v1/kv/t', '429 overloaded')
    await watch.body?.cancel()
    await eventually('the old data', async () => (await http(cluster.url, '/v1/kv/t')).text === '1')
    await runUntilAccepted(`leave --data ${await dataOf(newcomer)}`)
    assert.is((await newcomer.running.ended()).code, 0)
  },
}
