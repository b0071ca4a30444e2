/**
 * A cluster on slow lines, with the kernel's TCP and real UDX streams: how long things take, and
 * whether an election happens or a link is lost. `npx tsx bench/wide-area.ts` after
 * `npm run build`. Needs root, nftables and Python 3.
 *
 *   --carrier direct    or punched, relayed: of the leader's link to one follower and to the new member
 *   --rtt 150           ms between two hosts; a relayed link has twice that
 *   --jitter 20         ms
 *   --loss 1            per cent of the packets
 *   --uplink 10         Mbit/s of each host; the downlink has 100
 *   --tcp cubic         the congestion control; default: this machine's
 *   --idle 10           seconds without load
 *   --values 10         values of 1 MB in the burst
 *   --cli FILE          the dist/node/cli.js of another build
 *
 * Nothing leaves this machine.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { connect } from '../client/node.ts'
import { slowLines, useCongestionControl } from '../test/process/nat/slow-lines.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  leaderOf,
  type NodeProcess,
  runtimeCommand,
} from '../test/support/process/harness.ts'
import { createNatLab, type NatHost, type NatKind } from '../test/support/process/nat-lab.ts'

const VALUE_BYTES = 1_000_000
const PATIENCE_MS = 600_000
const HOSTS: Readonly<Record<string, readonly NatKind[]>> = {
  direct: ['open', 'open', 'open', 'open'],
  punched: ['keep', 'keep', 'keep', 'keep'],
  relayed: ['random', 'open', 'random', 'random'],
}

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: {
    carrier: { type: 'string', default: 'direct' },
    rtt: { type: 'string', default: '150' },
    jitter: { type: 'string', default: '20' },
    loss: { type: 'string', default: '1' },
    uplink: { type: 'string', default: '10' },
    tcp: { type: 'string' },
    idle: { type: 'string', default: '10' },
    values: { type: 'string', default: '10' },
    cli: { type: 'string' },
  },
})
const kinds = HOSTS[values.carrier]
if (kinds === undefined) throw new Error(`--carrier is one of ${Object.keys(HOSTS).join(', ')}`)
const burstBytes = Number(values.values) * VALUE_BYTES
const nodes: NodeProcess[] = []

function start(host: NatHost): NodeProcess {
  if (values.tcp !== undefined) useCongestionControl(host, values.tcp)
  // With few entries between snapshots, the new member needs one.
  const args = ['--name', `n${nodes.length + 1}`, '--snapshot-entries', '10']
  const node = host.start({ args, ...(values.cli === undefined ? {} : { cli: values.cli }) })
  nodes.push(node)
  return node
}

function count(event: string, counts: (fields: Record<string, unknown>) => boolean): number {
  return nodes
    .flatMap(({ running }) => running.events)
    .filter((one) => one.event === event && counts(one)).length
}

function disturbances(): number[] {
  return [
    count('election.started', ({ preVote }) => preVote === false),
    count('election.started', ({ preVote }) => preVote === true),
    count('link.down', ({ last }) => last === true),
  ]
}

function print(name: string, ...cells: (string | number)[]): void {
  console.log(name.padEnd(24) + cells.map((cell) => String(cell).padStart(12)).join(''))
}

/**
 * `bytes`: what the step carries over the leader's uplink. A linearizable read at `readAt` shows
 * what a heartbeat waits for.
 */
async function step(
  name: string,
  run: () => Promise<unknown>,
  { bytes = 0, readAt }: { readonly bytes?: number; readonly readAt?: string } = {},
): Promise<void> {
  const before = disturbances()
  const startMs = performance.now()
  let isOver = false
  const running = run().finally(() => {
    isOver = true
  })
  let slowestMs = 0
  const read = async (): Promise<void> => {
    for (; readAt !== undefined && !isOver; await sleep(200)) {
      const askedMs = performance.now()
      await http(readAt, '/v1/kv/none')
      slowestMs = Math.max(slowestMs, performance.now() - askedMs)
    }
  }
  await Promise.all([running, read()])
  const seconds = (performance.now() - startMs) / 1000
  const mbit = bytes === 0 ? '' : (bytes / 125_000 / seconds).toFixed(1)
  const more = disturbances().map((now, at) => now - (before[at] ?? 0))
  print(name, seconds.toFixed(1), mbit, Math.round(slowestMs) || '', ...more)
}

async function burst(url: string): Promise<void> {
  const db = await connect(url.replace('http', 'ws'), {
    followLeader: false,
    timeoutMs: PATIENCE_MS,
  })
  const keys = Array.from({ length: Number(values.values) }, (_, at) => `${url}/${at}`)
  await Promise.all(keys.map((key) => db.put(key, new Uint8Array(VALUE_BYTES)))).finally(() =>
    db.close(),
  )
  await caughtUp()
}

async function caughtUp(): Promise<void> {
  const statuses = () => Promise.all(nodes.map((node) => node.status()))
  const goal = Math.max(...(await statuses()).map(({ commitIndex }) => commitIndex))
  const isThere = async (): Promise<boolean> => {
    await sleep(200)
    return (await statuses()).every(({ appliedIndex }) => appliedIndex >= goal)
  }
  await eventually('every node has caught up', isThere, PATIENCE_MS)
}

const lab = await createNatLab(kinds)
try {
  await slowLines(lab, {
    rttMs: Number(values.rtt),
    jitterMs: Number(values.jitter),
    loss: Number(values.loss) / 100,
    uplinkMbit: Number(values.uplink),
    downlinkMbit: 100,
    bufferMs: 200,
  })
  print('', 'seconds', 'Mbit/s', 'read, ms', 'elections', 'pre-votes', 'links lost')
  await step('founding', () => agreed(lab.hosts.slice(0, 3).map(start), PATIENCE_MS))
  const [leader = '', follower = ''] = await Promise.all(nodes.map((node) => node.url()))
  while ((await leaderOf(nodes)) !== nodes[0]) {
    await lab.hosts[0]?.run([...runtimeCommand('node'), 'leader', 'transfer', 'n1']).ended()
  }
  await step('idle', () => sleep(Number(values.idle) * 1000), { readAt: leader })
  await step('burst at the leader', () => burst(leader), { bytes: 2 * burstBytes, readAt: leader })
  await step('burst at a follower', () => burst(follower), {
    bytes: 2 * burstBytes,
    readAt: leader,
  })
  await start(lab.hosts[3] as NatHost).running.waitForEvent(
    'cluster.joined',
    () => true,
    PATIENCE_MS,
  )
  await step('a new member', caughtUp, { bytes: 2 * burstBytes, readAt: leader })
} finally {
  await lab.close()
  await cleanUp()
}
process.exit()
