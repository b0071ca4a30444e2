/**
 * How long clients wait in a partly broken network: three real nodes with default settings and the
 * clients, each in a network namespace, and faults made with nftables.
 * `npx tsx bench/partial-network.ts` after `npm run build`; it needs root, iproute2 and nftables.
 *
 *   --trials 3       of each fault
 *   --nodes DIR      a built checkout whose nodes run; default this one
 *   --library DIR    likewise for the client library
 *
 * Prints the worst trial of each fault, in ms. Nothing leaves this machine.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Client } from '../client/node.ts'
import {
  cleanUp,
  eventually,
  http,
  NodeProcess,
  ROOT,
  raft,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { createLab, type LabHost } from '../test/support/process/netns.ts'

interface Host extends LabHost {
  readonly url: string
  readonly node: NodeProcess
}

interface Fault {
  /**
   * `link`: a follower loses only the leader. `leader`: it loses both followers. `host`: and the
   * clients too.
   */
  readonly victim: 'link' | 'leader' | 'host'
  readonly manner: 'drop' | 'reset' | 'inbound' | 'outbound' | 'SIGSTOP'
}

const FAULTS: readonly Fault[] = [
  ...(['link', 'leader'] as const).flatMap((victim) =>
    (['drop', 'reset', 'inbound', 'outbound'] as const).map((manner) => ({ victim, manner })),
  ),
  { victim: 'host', manner: 'drop' },
  { victim: 'host', manner: 'SIGSTOP' },
]
const FAULT_MS = 7000
/** Two changes of leader within ten seconds let the fast path rest. */
const REST_MS = 4000
const PORT = 7700
const TOPIC = 'partial-network'

const { values: flags } = parseArgs({
  options: {
    trials: { type: 'string', default: '3' },
    nodes: { type: 'string', default: ROOT },
    library: { type: 'string', default: ROOT },
    hosts: { type: 'string' },
  },
})
const { connect }: typeof import('../client/node.ts') = await import(
  join(flags.library, 'dist/client/node.js')
)

function nft({ prefix: [file = '', ...args] }: Host, rules: string): void {
  execFileSync(file, [...args, 'nft', '-f', '-'], { input: rules })
}

/** Returns a function that heals. */
function strike(host: Host, others: readonly Host[], { victim, manner }: Fault): () => void {
  if (manner === 'SIGSTOP') {
    host.node.running.signal('SIGSTOP')
    return () => host.node.running.signal('SIGCONT')
  }
  const peers = victim === 'host' ? '10.77.0.0/24' : `{ ${others.map((one) => one.address)} }`
  const verdict = manner === 'reset' ? 'meta l4proto tcp reject with tcp reset' : 'drop'
  const input = manner === 'outbound' ? '' : `ip saddr ${peers} ${verdict};`
  const output = manner === 'drop' || manner === 'outbound' ? `ip daddr ${peers} drop;` : ''
  const chain = (hook: string, rule: string) =>
    `chain ${hook} { type filter hook ${hook} priority 0; ${rule} }`
  nft(host, `table ip fault {\n${chain('input', input)}\n${chain('output', output)}\n}`)
  return () => nft(host, 'delete table ip fault')
}

/** Notes the time of each event of a watch, and of its error. */
async function follow(db: Client, times: number[]): Promise<void> {
  let last = 0
  try {
    for await (const { value } of db.watch({ key: 'count' })) {
      const count = Number(new TextDecoder().decode(value))
      if (last > 0 && count !== last + 1) throw new RangeError(`${count} came after ${last}`)
      last = count
      times.push(Date.now())
    }
  } catch (error) {
    if (error instanceof RangeError) throw error
    times.push(Date.now())
  }
}

/** The end of the longest pause, if the events went on after it. */
function resumed(times: readonly number[], struckMs: number, healedMs: number): number {
  const all = [struckMs, ...times.filter((ms) => ms > struckMs && ms < healedMs), healedMs]
  const gaps = all.slice(1).map((ms, at) => ms - (all[at] as number))
  const endMs = all[gaps.indexOf(Math.max(...gaps)) + 1] as number
  return endMs === healedMs ? Number.POSITIVE_INFINITY : endMs
}

async function trial(hosts: readonly Host[], fault: Fault, token: string) {
  const headers = { authorization: `Bearer ${token}` }
  const leader = await eventually('all nodes are ready', async () => {
    const ask = (path: string) => Promise.all(hosts.map(({ url }) => http(url, path, { headers })))
    if ((await ask('/readyz')).some(({ status }) => status !== 200)) return false
    return hosts[(await ask('/v1/status')).findIndex(({ text }) => text.includes('"leader"'))]
  })
  const followers = hosts.filter((host) => host !== leader)
  const victim = fault.victim === 'link' ? (followers[0] as Host) : leader
  const others = hosts.filter((host) => host !== victim)
  const stop = new AbortController()
  const { signal } = stop
  const at = (some: readonly Host[], followLeader: boolean) =>
    connect(
      some.map(({ url }) => url),
      { topic: TOPIC, followLeader, signal },
    )
  // A client at a follower stays there only with `followLeader: false`.
  const atVictim = () => at([victim, ...others], victim === leader)
  const times = { write: [] as number[], watch: [] as number[] }
  const counting = async (db: Client, done: number[] = []): Promise<void> => {
    for (; !signal.aborted; await sleep(10)) {
      if (await db.increment('count').catch(() => null)) done.push(Date.now())
    }
  }
  const work = [
    counting(await atVictim(), times.write),
    counting(await at(others, true)),
    follow(await atVictim(), times.watch),
  ]
  const pinnedMs = follow(await at([victim], false), []).then(() => Date.now())
  const stream = await fetch(`${victim.url}/v1/watch?key=count`, { headers, signal })
  const streamMs = stream.text().then(Date.now, Date.now)
  await sleep(1000 + Math.random() * 1000)
  const heal = strike(victim, fault.victim === 'link' ? [leader] : others, fault)
  const struckMs = Date.now()
  await sleep(FAULT_MS)
  const healedMs = Date.now()
  stop.abort()
  heal()
  await Promise.all(work)
  const electedMs = others
    .flatMap(({ node }) => node.running.events)
    .filter(({ event, to }) => event === 'role.changed' && to === 'leader')
    .reduce((last, { time }) => Math.max(last, Date.parse(String(time))), struckMs)
  const ended = (ms: number) => (ms < healedMs ? ms - struckMs : Number.POSITIVE_INFINITY)
  return {
    election: electedMs - struckMs,
    'write after it': resumed(times.write, struckMs, healedMs) - electedMs,
    'watch goes on': resumed(times.watch, struckMs, healedMs) - struckMs,
    'one-node watch ends': ended(await pinnedMs),
    'HTTP watch ends': ended(await streamMs),
  }
}

async function measure(places: readonly LabHost[]): Promise<void> {
  const hosts = places.map(({ address, prefix }): Host => {
    const node = new NodeProcess({
      prefix,
      topic: TOPIC,
      listen: `0.0.0.0:${PORT}`,
      cli: join(flags.nodes, 'dist/node/raft-p2p.cjs'),
      env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
    })
    return { address, prefix, url: `http://${address}:${PORT}`, node }
  })
  const token = await eventually('a token', async () => {
    const { code, stdout } = await raft([
      'token',
      '--topic',
      TOPIC,
      '--connect',
      hosts[0]?.url ?? '',
    ])
    return code === 0 && stdout.trim()
  })
  const table: Record<string, Record<string, number>> = {}
  for (const fault of FAULTS) {
    const worst: Record<string, number> = {}
    for (let left = Number(flags.trials); left > 0; left--) {
      for (const [name, ms] of Object.entries(await trial(hosts, fault, token))) {
        worst[name] = Math.max(worst[name] ?? ms, ms)
      }
      await sleep(REST_MS)
    }
    table[`${fault.victim}, ${fault.manner}`] = worst
  }
  console.table(table)
}

if (flags.hosts === undefined) {
  // The clients need a host of their own, so this program starts itself there.
  const lab = await createLab(4)
  const [file = '', ...prefix] = lab.hosts[3]?.prefix ?? []
  const own = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const args = [...prefix, ...own, '--hosts', JSON.stringify(lab.hosts.slice(0, 3))]
  const env = { ...process.env, RAFT_P2P_DHT: 'private' }
  process.exitCode = spawnSync(file, args, { env, stdio: 'inherit' }).status ?? 1
  await lab.close()
} else {
  await measure(JSON.parse(flags.hosts)).finally(cleanUp)
}
