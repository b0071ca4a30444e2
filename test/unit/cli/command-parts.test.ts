/** Parts of commands that need no process: completion, contexts, demos, percentiles, the story. */

import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { advice, locally, plainFields, render, type Text } from '../../../base/pure/advice.ts'
import { Latencies } from '../../../cli/cluster/latencies.ts'
import { offersFor } from '../../../cli/help/completion.ts'
import { JoinProgress } from '../../../cli/node/join-progress.ts'
import { TABLE } from '../../../cli/table.ts'
import { demoPathPrefix } from '../../../client/locate/demo-folders.ts'
import { localNodes } from '../../../client/locate/find-cluster.ts'
import { saveContexts, withContext } from '../../../client/locate/saved-contexts.ts'
import { takeDirectory } from '../../../directory/directory.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const parts = suite('parts of commands')

parts('completion offers commands, actions, flags, choices and contexts', () => {
  const offered = (line: string) =>
    offersFor(TABLE, line.split(' '), () => ['shop']).map(([word]) => word)
  assert.equal(new Set(offered('')), new Set(TABLE.map(({ usage }) => usage.split(' ')[0])))
  for (const [line, words] of Object.entries({
    'snapshot ': ['save', 'purge', 'restore', 'from-etcd'],
    'snapshot restore file --na': ['--name'],
    'members --timeout 1s --json re': ['replace', 'remove'],
    'client --conn': ['--connect'],
    'token --role ': ['read', 'write', 'admin'],
    'get k --context ': ['local', 'shop'],
    'context use s': ['shop'],
    'cheat lo': ['lock'],
    'context rm s': ['shop'],
    'functions logs shop --s': ['--since'],
    'functions remove shop --s': [],
    'function --s': ['--since'],
    'lock ': ['list', 'break'],
    'lock job ': [],
    'members remove ': [],
    'help mem': ['members'],
    'help members re': ['replace', 'remove'],
    'members --data ': [],
    'lock a -- ls --': [],
  }))
    assert.equal(offered(line), words, line)
})

parts('a context counts whole, and only when nothing else names a cluster', () => {
  const root = temporaryDirectory()
  const env = { RAFT_P2P_DATA_ROOT: root }
  const shop = { connect: 'ws://shop', token: 'secret' }
  const contexts = [
    { name: 'shop', flags: shop },
    { name: 'lab', flags: { topic: 'lab' } },
  ]
  saveContexts(env, { current: 'shop', contexts })
  const flagsFor = (flags: Record<string, unknown>, more = {}) =>
    withContext({ flags, io: { env: { ...env, ...more } } }).flags
  assert.equal(flagsFor({ connect: undefined }), { ...shop, context: 'shop' })
  assert.equal(flagsFor({ connect: 'ws://other' }), { connect: 'ws://other' })
  assert.equal(flagsFor({}, { RAFT_P2P_CONNECT: 'ws://other' }), {})
  assert.equal(flagsFor({}, { RAFT_P2P_CONTEXT: 'lab' }), { topic: 'lab', context: 'lab' })
  assert.equal(flagsFor({ context: 'local' }), { context: 'local' })
  assert.throws(() => flagsFor({ context: 'shop', connect: 'ws://other' }), /exclude each other/)
  assert.throws(() => flagsFor({ context: 'shpo' }), /no context shpo/)
  writeFileSync(`${root}/raft-p2p/contexts.json`, '{"current":')
  assert.throws(() => flagsFor({}), /is damaged/)
})

parts('a demo counts only in a private folder, and while no other node runs', async () => {
  const root = temporaryDirectory()
  const folder = mkdtempSync(demoPathPrefix(root))
  const take = (dataRoot: string) =>
    takeDirectory(nodeDisk, { dataRoot, discoveryKey: '0a'.repeat(8) })
  const found = async (dataRoot = root) => {
    const nodes = await localNodes({ flags: {}, io: { env: { RAFT_P2P_DATA_ROOT: dataRoot } } })
    return nodes.filter(({ live }) => live).map(({ path }) => path)
  }
  const demo = await take(folder)
  const real = await take(root)
  assert.equal(await found(), [real.path])
  await real.lock.release()
  assert.equal(await found(), [demo.path])
  assert.equal(await found(temporaryDirectory()), [])
  chmodSync(folder, 0o777)
  assert.equal(await found(), [])
  await demo.lock.release()
  rmSync(folder, { recursive: true })
})

parts('percentiles are at most 1 % too high', () => {
  const latencies = new Latencies()
  for (let ms = 0; ms < 1000; ms++) latencies.add(ms)
  for (const [share, ms] of [
    [0.5, 499],
    [0.99, 989],
    [1, 999],
  ] as const) {
    const found = latencies.percentileMs(share)
    assert.ok(found >= ms && found <= ms * 1.01, `${share}: ${found}`)
  }
})

parts('the story repeats nothing, drops no warning, and shows no control character', () => {
  const lines: string[] = []
  const write = (line: string) => void lines.push(line.replace(/^\S+ /, '').trim())
  const { log } = new JoinProgress({ write, color: false })
  for (const have of [1, 1, 2, 1, 2]) log('info', 'cluster.waiting', { have, need: 3 })
  log('info', 's3.listening', { url: 'http://h:7780' })
  log('info', 'snapshot.saved', { index: 7 })
  log('warn', 'snapshot.unreadable', { index: 7 })
  log('error', 'alarm.raised', { detail: 'n2\u001b[2J is gone' })
  assert.equal(lines, [
    '1 of 3 nodes are here. A new cluster needs 2 more with this topic.',
    '2 of 3 nodes are here. A new cluster needs 1 more with this topic.',
    'S3 clients connect to http://h:7780',
    'Warning: snapshot unreadable (index 7)',
    'Error: n2\\x1b[2J is gone',
  ])
})

parts('the story tells a failure once, and fits its command to the installation', () => {
  const lines: string[] = []
  const write = (line: string) => void lines.push(line.replace(/^\S+ /, '').trim())
  const addClusterFlags = (text: Text) => render(text, ({ words }) => `npx raft-p2p ${words}`)
  const { log } = new JoinProgress({ write, color: false, addClusterFlags })
  const reason = advice`Run ${locally('rejoin')}`
  log('error', 'node.failed', plainFields({ code: 'removed', reason }))
  log('error', 'node.stopped', { code: 1, reason: 'removed: Run raft-p2p rejoin' })
  assert.is(lines[0], 'Error: Run npx raft-p2p rejoin (removed)')
  assert.match(lines.slice(1).join(), /^[^,]*has stopped\.$/)
})

parts('the story begins with the address, and has no line in the format of the log', () => {
  const lines: string[] = []
  const write = (line: string) => void lines.push(line.replace(/^\S+ /, '').trim())
  const { log } = new JoinProgress({ write, color: false })
  log('warn', 'gateway.clear-text', { detail: 'tokens travel in clear' })
  log('info', 'node.listening', { url: 'ws://h:7700', data: '/d' })
  log('info', 'functions', { text: 'functions are served' })
  log('info', 'access.changed', { term: 2, action: 'add', user: 'a b', roles: undefined })
  assert.match(`${lines[0]}`, 'listens on ws://h:7700')
  assert.match(`${lines[2]}`, 'send their tokens in clear text')
  assert.equal(lines.slice(3), ['functions are served', 'access changed (action add, user "a b")'])
})

parts.run()
