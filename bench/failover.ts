/**
 * How long clients wait when the leader dies: three real nodes of the built product, one writer in
 * a loop through the library and one over HTTP at a follower, and for each the gap between its last
 * success before the blow and its first one after. `npm run bench:failover` after `npm run build`.
 *
 *   --mode kill|stop|both   SIGKILL, SIGSTOP (continued afterwards), or both in turn (default)
 *   --trials 20             of each
 *   --election 1000         the election timeout in ms; the heartbeat is a tenth of it
 *   --json                  one object instead of the table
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

type Mode = 'kill' | 'stop'

interface Figures {
  readonly mode: Mode
  readonly through: (typeof WAYS)[number]
  readonly trials: number
  readonly medianMs: number
  readonly p90Ms: number
  readonly maxMs: number
  readonly gapsMs: readonly number[]
}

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

/** Writes one key after the other and remembers when each was acknowledged. */
class Writer {
  readonly #put: (key: string, value: string) => Promise<unknown>
  /** Of the last acknowledgement. */
  lastMs = 0
  failures = 0
  #stopped = false
  #acknowledged: () => void = () => {}

  constructor(put: (key: string, value: string) => Promise<unknown>) {
    this.#put = put
  }

  async run(): Promise<void> {
    for (let count = 0; !this.#stopped; count++) {
      try {
        await this.#put(`k${count % 100}`, String(count))
        this.lastMs = performance.now()
        this.#acknowledged()
      } catch {
        this.failures++
        await sleep(1)
      }
    }
  }

  next(): Promise<void> {
    return new Promise((resolve) => {
      this.#acknowledged = resolve
    })
  }

  stop(): void {
    this.#stopped = true
  }
}

async function gapOf(writer: Writer, blowMs: number): Promise<number> {
  for (;;) {
    const before = writer.lastMs
    await Promise.race([writer.next(), sleep(GAP_MS_MAX)])
    if (writer.lastMs === before) throw new Error(`no write was acknowledged in ${GAP_MS_MAX} ms`)
    // What was on its way when the signal was sent may still be acknowledged.
    if (writer.lastMs - blowMs > 10) return writer.lastMs - before
  }
}

/** The gap of each of `WAYS`. */
async function trial(nodes: NodeProcess[], client: Client, mode: Mode): Promise<number[]> {
  const leader = await leaderOf(nodes)
  const followers = nodes.filter((node) => node !== leader)
  const url = await (followers[Math.floor(Math.random() * followers.length)] as NodeProcess).url()
  const writers = [
    new Writer((key, value) => client.put(key, value)),
    new Writer(async (key, value) => {
      const { status } = await put(url, key, value)
      if (status !== 200) throw new Error(`status ${status}`)
    }),
  ]
  const running = writers.map((writer) => writer.run())
  // The blow falls at any moment between two ticks.
  await sleep(WARM_UP_MS + Math.random() * 100)
  const seen = new Map(nodes.map((node) => [node, node.running.events.length]))
  const blowWallMs = Date.now()
  leader.running.signal(mode === 'kill' ? 'SIGKILL' : 'SIGSTOP')
  const blowMs = performance.now()
  const gapsMs = await Promise.all(writers.map((writer) => gapOf(writer, blowMs)))
  for (const writer of writers) writer.stop()
  await Promise.all(running)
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
  if (mode === 'kill') await sleep(Math.max(0, APART_MS - (performance.now() - blowMs)))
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

async function measure(mode: Mode, trials: number): Promise<Figures[]> {
  const args = ['--election', `${electionMs}ms`, '--heartbeat', `${Math.round(electionMs / 10)}ms`]
  const nodes = startCluster(3, { args })
  try {
    await agreed(nodes)
    const client = await connect(await Promise.all(nodes.map((node) => node.url())))
    const results: number[][] = []
    for (let i = 0; i < trials; i++) results.push(await trial(nodes, client, mode))
    await client.close()
    return WAYS.map((through, way) => {
      const gapsMs = results.map((gaps) => gaps[way] as number)
      const sorted = [...gapsMs].sort((a, b) => a - b)
      const at = (share: number) => sorted[Math.ceil(share * sorted.length) - 1] ?? 0
      return { mode, through, trials, medianMs: at(0.5), p90Ms: at(0.9), maxMs: at(1), gapsMs }
    })
  } finally {
    for (const node of nodes) await node.kill()
    await cleanUp()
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
const figures: Figures[] = []
for (const one of modes) figures.push(...(await measure(one, trials)))
if (process.argv.includes('--json')) console.log(JSON.stringify({ failover: figures }))
else {
  console.log('leader   through  trials   median ms   p90 ms   max ms')
  for (const { mode, through, trials, medianMs, p90Ms, maxMs } of figures) {
    const row = [medianMs, p90Ms, maxMs].map((ms) => ms.toFixed(1).padStart(9)).join('')
    console.log(`${mode.padEnd(9)}${through.padEnd(9)}${String(trials).padStart(6)}${row}`)
  }
}
// The timers that bound each gap would keep it running.
process.exit()
