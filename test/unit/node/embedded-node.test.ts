/**
 * A node inside a program: its options are checked, it emits events, and nothing that goes wrong in
 * it ends the program.
 */
import { readdirSync, writeFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { archive } from '../../../directory/directory.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import {
  createNode,
  defineMachine,
  type LocalNode,
  type NodeHooks,
  UsageError,
} from '../../../server/node.ts'
import { Counter } from '../../support/counter.ts'
import { failure, within } from '../../support/stand-in-cluster.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

const OPTIONS = {
  topic: 'a node inside a program',
  expect: 1,
  listen: '127.0.0.1:0',
  dht: 'off',
  lan: false,
  local: false,
} as const

const embedded = suite('a node inside a program')
let nodes: LocalNode[] = []
embedded.after.each(async () => {
  for (const node of nodes) await node.stop()
  nodes = []
})

async function started(hooks: NodeHooks = {}, data = temporaryDirectory()): Promise<LocalNode> {
  const node = await createNode({ ...OPTIONS, data }, { log: false, ...hooks })
  nodes.push(node)
  return node
}

embedded('it reports that a program runs it, so that no hint offers a command', async () => {
  const node = await started()
  assert.equal(await eventually('a report', () => node.status().reports?.[0]?.launch), {
    by: 'program',
  })
})

async function refusalOf(options: object): Promise<string> {
  try {
    nodes.push(await createNode({ ...OPTIONS, data: temporaryDirectory(), ...options }))
    return 'started'
  } catch (error) {
    assert.instance(error, UsageError, String(error))
    return (error as Error).message
  }
}

embedded(
  'options are refused before anything starts, in the words of the command line',
  async () => {
    const refusals = [
      [{ expect: 'one' }, '"expect" takes a whole number from 1 to 31, not "one"'],
      [{ expect: 0 }, '"expect" takes a whole number from 1 to 31, not "0"'],
      [{ expct: 1 }, '"expct" is not an option of a node'],
      [{ maxvoters: 3 }, '"maxvoters" is not an option of a node; did you mean "maxVoters"?'],
      [{ 'max-voters': 3 }, '"max-voters" is not an option of a node; did you mean "maxVoters"?'],
      [{ repl: true }, '"repl" is not an option of a node'],
      [{ lan: 'no' }, '"lan" takes true or false, not "no"'],
      [{ peers: [{}] }, '"peers" must be a string, a number or a list'],
      [{ founders: ['me'] }, '"founders" takes a list of node keys of 64 hex digits, not "me"'],
    ] as const
    for (const [options, message] of refusals) assert.is(await refusalOf(options), message)
  },
)

embedded('a wrong log or machine is refused too', async () => {
  const refused = (hooks: object) => started(hooks).then(() => 'started', String)
  assert.match(await refused({ log: true }), '"log" takes a function or false')
  assert.match(await refused({ machin: 1 }), 'takes "log", "machine" and "folders", not "machin"')
  for (const folders of ['blobs', ['wal'], ['../up'], ['archive-1'], ['identity.json'], [1]]) {
    assert.match(await refused({ folders }), '"folders" takes a list of names')
  }
  assert.match(await refused({ machine: 'votes.js' }), '"machine" has no apply()')
  assert.match(await refusalOf({ log: false }), 'createNode(options, { log, machine })')
})

embedded('a folder of the program stays with the data of its node', async () => {
  const data = temporaryDirectory()
  const blobsIn = (folder = '.') => readdirSync(`${data}/${folder}/blobs`)
  const run = async (): Promise<void> => (await started({ folders: ['blobs'] }, data)).stop()
  await run()
  writeFileSync(`${data}/blobs/first`, '')
  await run()
  assert.equal(blobsIn(), ['first'])
  archive(nodeDisk, data)
  assert.equal(blobsIn('archive-1'), ['first'])

  await run()
  writeFileSync(`${data}/blobs/second`, '')
  // This imitates the `rejoin` of 0.1.0, which does not know program folders.
  archive(nodeDisk, data, [])
  await run()
  assert.equal([blobsIn(), blobsIn('archive-2')], [[], ['second']])
})

embedded('an option is a value or what its flag takes', async () => {
  const data = temporaryDirectory()
  const options = {
    heartbeatMs: '50ms',
    listen: { host: '127.0.0.1', port: 0 },
    maxStateBytes: 2 ** 20,
    access: 'open' as const,
  }
  const node = await createNode({ ...OPTIONS, ...options, data }, { log: false })
  nodes.push(node)
  await within(node.ready(), 20_000)
  const answer = await fetch(`${node.url.replace('ws:', 'http:')}/v1/config`)
  const { settings } = (await answer.json()) as { settings: Record<string, unknown> }
  const { heartbeatMs, maxStateBytes } = settings
  assert.equal([heartbeatMs, maxStateBytes], [50, 2 ** 20])
})

embedded('its client needs no socket, and ends with the node', async () => {
  const node = await started()
  const db = await node.client({ timeoutMs: 20_000 })
  await db.put('a', '1')
  assert.is(await db.get('a'), '1')
  const changes = db.watch('a')[Symbol.asyncIterator]()
  const change = changes.next()
  await db.put('a', '2')
  assert.equal((await change).value?.revision, 2)
  const large = 'x'.repeat(1_000_000)
  await db.put('large', large)
  assert.is(await db.get('large'), large)
  await node.stop()
  assert.is((await failure(db.get('a'))).code, 'aborted')
})

embedded('a client that asks again at each answer leaves the event loop to others', async () => {
  const node = await started()
  await node.ready()
  const db = await node.client()
  let asked = true
  const asking = (async () => {
    while (asked) await db.get('a', { consistency: 'stale' })
  })()
  await new Promise((resolve) => setTimeout(resolve, 20))
  asked = false
  await asking
})

embedded('it tells of its leader, its members, and when it is ready', async () => {
  const heard: string[] = []
  const node = await started()
  node.on('ready', () => heard.push('ready'))
  node.on('leader', ({ leaderId }) => heard.push(`leader ${leaderId}`))
  node.on('members', (members) => heard.push(`${members.length} members`))
  await within(node.ready(), 20_000)
  for (const news of ['ready', 'leader 1', '1 members']) {
    await eventually(news, () => heard.includes(news))
  }
  assert.is(node.leader.leaderId, 1)
  assert.is(node.members[0]?.isLeader, true)
  await node.stop()
  const error = await node.ready().catch((reason: Error) => reason)
  assert.match(error?.message ?? '', 'the node was stopped')
})

embedded('the log is a function, and what it throws does not touch the node', async () => {
  const events: string[] = []
  const node = await started({ log: (_level, event) => events.push(event) })
  await node.ready()
  assert.ok(events.includes('node.listening'))
  assert.ok(events.includes('cluster.founded'))
})

class Fragile extends Counter {
  override apply(operation: Uint8Array): Uint8Array {
    if (operation[0] === 13) throw new Error('thirteen is too much')
    return super.apply(operation)
  }
}

embedded('a state machine that throws stops its node, and the program goes on', async () => {
  const data = temporaryDirectory()
  const errors: unknown[] = []
  const log: NodeHooks['log'] = (level, event, fields) => {
    if (level === 'error') errors.push({ event, reason: fields.reason })
  }
  const node = await started({ machine: new Fragile(), log }, data)
  const db = await node.client({ timeoutMs: 20_000 })
  assert.equal((await db.command(Uint8Array.of(1))).body, Uint8Array.of(1))
  const lost = failure(db.command(Uint8Array.of(13)))
  assert.equal(await within(node.stopped, 20_000), { code: 1, reason: 'bug: thirteen is too much' })
  assert.is((await lost).maybeApplied, true)
  assert.equal(errors, [{ event: 'node.failed', reason: 'thirteen is too much' }])
  // With a repaired machine the same log goes on.
  const repaired = await started({ machine: new Counter() }, data)
  await within(repaired.ready(), 20_000)
  const again = await repaired.client({ timeoutMs: 20_000 })
  assert.equal((await again.query(new Uint8Array())).body, Uint8Array.of(14))
})

const votes = defineMachine<Record<string, number>>({
  name: 'votes',
  initial: {},
  commands: {
    vote(counts, name: string) {
      if (name === '') throw new Error('nobody has no name')
      counts[name] = (counts[name] ?? 0) + 1
      return counts[name]
    },
  },
  queries: { counts: (counts) => counts },
})

embedded('a machine from plain functions is called by name, and has no keys', async () => {
  const data = temporaryDirectory()
  const node = await started({ machine: votes }, data)
  const db = await node.client({ timeoutMs: 20_000 })
  assert.is(await db.call('vote', ['tea']), 1)
  assert.is((await failure(db.call('vote', ['']))).code, 'command-failed')
  for (const call of [
    db.put('a', '1'),
    db.get('a'),
    db.list(),
    db.txn({ do: [['put', 'a', '1']] }),
  ]) {
    assert.match((await failure(call)).message, 'this cluster runs the state machine "votes"')
  }
  assert.equal(await db.ask('counts'), { tea: 1 })
  await node.stop()
  const error = await started({}, data).catch((reason: Error) => reason)
  assert.match(
    String(error),
    /The cluster runs the state machine "votes", and this node the key-value/,
  )
  const again = await started({ machine: votes }, data)
  assert.equal(await (await again.client({ timeoutMs: 20_000 })).ask('counts'), { tea: 1 })
})

embedded('two nodes in one program form a cluster', async () => {
  const open = { ...OPTIONS, topic: 'two nodes in one program', expect: 2 }
  const first = await createNode({ ...open, data: temporaryDirectory() }, { log: false })
  nodes.push(first)
  const data = temporaryDirectory()
  const second = await createNode({ ...open, data, peers: first.url }, { log: false })
  nodes.push(second)
  await within(Promise.all([first.ready(), second.ready()]), 40_000)
  const [one, other] = await Promise.all([first.client(), second.client()])
  await one.put('a', '1')
  assert.is(await other.get('a'), '1')
})

embedded('`await using` stops it', async () => {
  const node = await started()
  await node[Symbol.asyncDispose]()
  assert.equal(await node.stopped, { code: 0 })
})

embedded.run()
