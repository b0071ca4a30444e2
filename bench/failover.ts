/**
 * How long clients wait when the leader dies. Three nodes have one writer through the library, and
 * others over HTTP at a follower. The *gap* is the longest time without an acknowledgement, until a
 * write that began after the signal succeeds. `npm run bench:failover` after `npm run build`.
 *
 *   --mode kill|stop|both   SIGKILL, SIGSTOP (continued afterwards), or both in turn (default)
 *   --trials 20             of each
 *   --election 1000         the election timeout in ms; the heartbeat is a tenth of it
 *   --writers 1             over HTTP
 *   --trace                 what the nodes said during each gap, in ms since the blow
 *
 * The DHT is private: nothing leaves this machine.
 */
import { type Client, connect } from '../client/node.ts'
import {
  agreed,
  cleanUp,
  type LogEvent,
  leaderOf,
  type NodeProcess,
  put,
  startCluster,
} from '../test/support/process/harness.ts'
import { withRange } from './figures.ts'

type Mode = 'kill' | 'stop'

/**
 * Two changes of leader within ten seconds let the fast path rest; a bench of single deaths keeps
 * them apart.
 */
const APART_MS = 11_000
const WAYS = ['library', 'http'] as const
const WARM_UP_MS = 500
const GAP_MS_MAX = 30_000
const TRACED = new Set([
  ...['link.down', 'election.started', 'vote.granted', 'vote.refused', 'role.changed'],
  ...['leader.changed', 'leader.resigned'],
])

process.env.RAFT_P2P_DHT = 'private'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** Writes in closed loops until a write that began after `blowMs` succeeds, and returns the gap. */
async function gapOf(
  write: (key: string, value: string) => Promise<unknown>,
  loops: number,
  blowMs: () => number,
): Promise<number> {
  let lastMs = performance.now()
  let gapMs = 0
  let count = 0
  let isOver = false
  const loop = async (): Promise<void> => {
    while (!isOver) {
      const beganMs = performance.now()
      if (beganMs - lastMs > GAP_MS_MAX) throw new Error(`no write succeeded in ${GAP_MS_MAX} ms`)
      try {
        await write(`k${count % 100}`, String(count++))
        const nowMs = performance.now()
        if (nowMs > blowMs() && !isOver) gapMs = Math.max(gapMs, nowMs - lastMs)
        lastMs = nowMs
        isOver ||= beganMs > blowMs()
      } catch {
        await sleep(1)
      }
    }
  }
  await Promise.all(Array.from({ length: loops }, loop))
  return gapMs
}

/** The gap of each of `WAYS`. */
async function trial(nodes: NodeProcess[], client: Client, mode: Mode): Promise<number[]> {
  const leader = await leaderOf(nodes)
  const followers = nodes.filter((node) => node !== leader)
  const url = await (followers[Math.floor(Math.random() * followers.length)] as NodeProcess).url()
  const overHttp = async (key: string, value: string): Promise<void> => {
    const { status } = await put(url, key, value)
    if (status !== 200) throw new Error(`status ${status}`)
  }
  let blowMs = Number.POSITIVE_INFINITY
  const running = Promise.all([
    gapOf(
      (key, value) => client.put(key, value),
      1,
      () => blowMs,
    ),
    gapOf(overHttp, writers, () => blowMs),
  ])
  // The blow falls at any moment between two ticks.
  await sleep(WARM_UP_MS + Math.random() * 100)
  const seen = new Map(nodes.map((node) => [node, node.running.events.length]))
  const blowWallMs = Date.now()
  leader.running.signal(mode === 'kill' ? 'SIGKILL' : 'SIGSTOP')
  blowMs = performance.now()
  const gapsMs = await running
  if (process.argv.includes('--trace')) {
    await sleep(200)
    for (const node of nodes) show(node, seen.get(node) ?? 0, blowWallMs)
    console.error(`          ${gapsMs.map((ms) => ms.toFixed(1)).join(' and ')} ms`)
  }
  if (mode === 'stop') leader.running.signal('SIGCONT')
  else {
    await leader.running.exited
    leader.restart()
  }
  await agreed(nodes)
  return gapsMs
}

function show(node: NodeProcess, from: number, blowMs: number): void {
  for (const event of node.running.events.slice(from)) {
    if (!TRACED.has(event.event)) continue
    const { time, ...rest } = event as LogEvent & { time: string }
    const {
      event: name,
      node: who,
      clusterId: _,
      level: __,
      ...fields
    } = rest as Record<string, unknown>
    const atMs = String(Date.parse(time) - blowMs).padStart(6)
    console.error(`${atMs}  ${who}  ${name}  ${JSON.stringify(fields)}`)
  }
}

async function measure(mode: Mode): Promise<void> {
  const args = ['--election', `${electionMs}ms`, '--heartbeat', `${Math.round(electionMs / 10)}ms`]
  const nodes = startCluster(3, { args })
  await agreed(nodes)
  const client = await connect(await Promise.all(nodes.map((node) => node.url())))
  const results: number[][] = []
  for (let count = 0; count < trials; count++) {
    const apart = sleep(mode === 'kill' ? APART_MS : 0)
    results.push(await trial(nodes, client, mode))
    await apart
  }
  await client.close()
  for (const [way, through] of WAYS.entries()) {
    const gapsMs = results.map((gaps) => gaps[way] as number)
    console.log(`${mode}, ${through}: ${withRange(gapsMs, 0)} ms`)
  }
}

function option(name: string): string | null {
  const at = process.argv.indexOf(`--${name}`)
  return at === -1 ? null : (process.argv[at + 1] ?? '')
}

const mode = option('mode') ?? 'both'
const trials = Number(option('trials') ?? 20)
const electionMs = Number(option('election') ?? 1000)
const modes: readonly Mode[] =
  mode === 'both' ? ['kill', 'stop'] : [mode === 'stop' ? mode : 'kill']
const writers = Number(option('writers') ?? 1)
for (const one of modes) await measure(one).finally(cleanUp)
