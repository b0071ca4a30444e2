/**
 * How long others wait for a lock when its holder is killed with -9, in raft-p2p and in etcd, if
 * that and etcdctl are on the PATH. Both have three members on this machine and leases of ten
 * seconds, the default of both, and they take turns. `npx tsx bench/handover.ts` after
 * `npm run build`.
 *
 *   --trials 5   of each
 *   --json       one object instead of the table
 *
 * The DHT is private: nothing leaves this machine.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { connect } from '../client/node.ts'
import { cleanUp, eventually, http, ROOT, Running } from '../test/support/process/harness.ts'
import { type ContenderName, start } from './contenders.ts'
import { median } from './figures.ts'

interface Locks {
  readonly name: ContenderName
  /** Of a process that takes the lock, prints a line, and keeps it. */
  readonly command: readonly string[]
  /** Counts the processes that hold the lock or wait for it. */
  claims(): Promise<number>
}

const LIBRARY = pathToFileURL(join(ROOT, 'dist/client/node.js')).href
const APP = `
  import { connect } from '${LIBRARY}'
  const db = await connect(process.argv[1].split(','))
  await db.lock('bench', ({ token }) => {
    console.log(token)
    return new Promise(() => setInterval(() => {}, 1000))
  })`

async function raftLocks(urls: readonly string[]): Promise<Locks> {
  const client = await connect(urls)
  return {
    name: 'raft-p2p',
    command: [process.execPath, '--input-type=module', '-e', APP, urls.join(',')],
    claims: async () => (await client.list('lock/bench/')).items.length,
  }
}

function etcdLocks([url = '']: readonly string[]): Locks {
  const base64 = (text: string) => Buffer.from(text).toString('base64')
  const body = JSON.stringify({ key: base64('bench/'), range_end: base64('bench0') })
  return {
    name: 'etcd',
    command: ['etcdctl', `--endpoints=${url}`, 'lock', 'bench'],
    claims: async () => {
      const { text } = await http(url, '/v3/kv/range', { method: 'POST', body })
      return Number((JSON.parse(text) as { readonly count?: string }).count ?? 0)
    },
  }
}

/** Returns the next holder, and how long it waited after the last one was killed. */
async function handOver(locks: Locks, holder: Running): Promise<{ next: Running; ms: number }> {
  const next = new Running({ command: locks.command })
  await eventually('a process that waits', async () => (await locks.claims()) === 2)
  const killedMs = performance.now()
  const held = new Promise<number>((resolve) => {
    next.child.stdout?.once('data', () => resolve(performance.now()))
  })
  holder.signal('SIGKILL')
  return { next, ms: (await held) - killedMs }
}

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: { trials: { type: 'string', default: '5' }, json: { type: 'boolean', default: false } },
})
try {
  const turns: { locks: Locks; holder: Running; waitsMs: number[] }[] = []
  for (const name of ['raft-p2p', 'etcd'] as const) {
    const lacksTool = name === 'etcd' && spawnSync('etcdctl', ['version']).error !== undefined
    const started = lacksTool
      ? 'no etcdctl: there is no such program on the PATH'
      : await start(name, { nodes: 3, profiles: null, base: null })
    if (typeof started === 'string') {
      console.error(started)
      continue
    }
    const locks = name === 'etcd' ? etcdLocks(started.urls) : await raftLocks(started.urls)
    const holder = new Running({ command: locks.command })
    await eventually(
      () => holder.tail(),
      () => holder.stdout !== '',
    )
    turns.push({ locks, holder, waitsMs: [] })
  }
  for (let trial = 0; trial < Number(values.trials); trial++) {
    for (const turn of turns) {
      const { next, ms } = await handOver(turn.locks, turn.holder)
      turn.holder = next
      turn.waitsMs.push(ms)
    }
  }
  const results = turns.map(({ locks: { name }, waitsMs }) => {
    return { name, medianMs: median(waitsMs), maxMs: Math.max(...waitsMs), waitsMs }
  })
  if (values.json) console.log(JSON.stringify({ handOver: results }))
  else {
    console.log('lock of      median ms   max ms')
    for (const { name, medianMs, maxMs } of results) {
      const row = [medianMs, maxMs].map((ms) => ms.toFixed(1).padStart(9)).join('')
      console.log(`${name.padEnd(13)}${row}`)
    }
  }
} finally {
  await cleanUp()
}
process.exit()
