/**
 * `raft-p2p bench`: measures the user's cluster for a bounded time. Each of the `--clients`
 * concurrent callers repeats a request on its own key under a random prefix. All keys share one
 * lease, so that they go away even after a kill -9 of the command.
 */
import { randomBytes } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import { parseBytes } from '../../options/config.ts'
import { type Invocation, type Run, report, textFlag, UsageError } from '../command.ts'
import { durationOf, openClient, timeoutOf } from '../connect/with-client.ts'
import { wholeNumber } from '../output/words.ts'
import { onEndingSignal } from '../signals.ts'
import { Latencies } from './latencies.ts'

const OPERATIONS = ['put', 'get', 'stale-get'] as const
const CLIENTS_MAX = 1000
const CONNECTIONS_MAX = 8
const DURATION_MS_MAX = 10 * 60_000
/** The limit on the total size of all callers' values. */
const MIB_MAX = 16
/** The lease outlasts the measurement by this time. */
const LEASE_SPARE_MS = 60_000

interface Plan {
  readonly op: (typeof OPERATIONS)[number]
  readonly clients: number
  readonly connections: number
  readonly valueBytes: number
  readonly durationMs: number
}

type Request = () => Promise<unknown>
type Figures = Awaited<ReturnType<typeof measure>>

export const bench: Run = async (invocation) => {
  const plan = planOf(invocation)
  const timeoutMs = timeoutOf(invocation)
  const target = { ...(await findCluster(invocation)), role: 'write', timeoutMs } as const
  const first = await openClient(target)
  const connections = [first]
  try {
    while (connections.length < plan.connections) connections.push(await openClient(target))
    const stop = new AbortController()
    onEndingSignal(() => (stop.signal.aborted ? process.exit(1) : stop.abort()))
    const { lease } = await first.grantLease(Math.ceil(plan.durationMs) + LEASE_SPARE_MS)
    try {
      const requests = await prepare(connections, plan, lease)
      if (!invocation.json) invocation.io.stdout.write(`${heading(plan)}\n`)
      const figures = await measure(requests, plan.durationMs, stop.signal)
      return report(invocation, { ...plan, ...figures }, linesOf(figures))
    } finally {
      stop.abort()
      await first.revokeLease(lease).catch(() => {
        invocation.io.stderr.write(`The keys under bench/ go away when lease ${lease} ends.\n`)
      })
    }
  } finally {
    for (const connection of connections) connection.close()
  }
}

function planOf(invocation: Invocation): Plan {
  const op = OPERATIONS.find((one) => one === (textFlag(invocation, 'op') ?? 'put'))
  const clients = wholeNumber(textFlag(invocation, 'clients') ?? '64', '--clients')
  const valueBytes = parseBytes(textFlag(invocation, 'value-size') ?? '256')
  const durationMs = durationOf(invocation, 'duration') ?? 5000
  if (op === undefined)
    throw new UsageError(`--op takes ${OPERATIONS.join(', ')}, not "${textFlag(invocation, 'op')}"`)
  if (clients > CLIENTS_MAX)
    throw new UsageError(`--clients takes at most ${CLIENTS_MAX}, not ${clients}`)
  if (valueBytes === null)
    throw new UsageError(
      `--value-size takes a size such as 256 or 4KiB, not "${textFlag(invocation, 'value-size')}"`,
    )
  if (clients * valueBytes > MIB_MAX * 2 ** 20) {
    throw new UsageError(`--clients times --value-size must be at most ${MIB_MAX}MiB`)
  }
  if (durationMs < 1 || durationMs > DURATION_MS_MAX) {
    throw new UsageError(`--duration takes 1ms to 10m, not ${durationMs} ms`)
  }
  return { op, clients, connections: Math.min(clients, CONNECTIONS_MAX), valueBytes, durationMs }
}

/** Writes the key of each caller, and returns the request that the caller repeats. */
function prepare(connections: readonly Client[], plan: Plan, lease: number): Promise<Request[]> {
  const prefix = `bench/${randomBytes(8).toString('hex')}/`
  const value = randomBytes(plan.valueBytes)
  const consistency = plan.op === 'stale-get' ? 'stale' : 'linearizable'
  const callers = Array.from({ length: plan.clients }, async (_, caller) => {
    const client = connections[caller % connections.length] as Client
    const key = prefix + caller
    const put = () => client.put(key, value, { lease })
    await put()
    return plan.op === 'put' ? put : () => client.getBytes(key, { consistency })
  })
  return Promise.all(callers)
}

/**
 * Repeats the requests concurrently for `durationMs`. The first failure ends the measurement,
 * because the client library already retries across a failover.
 */
async function measure(requests: readonly Request[], durationMs: number, signal: AbortSignal) {
  const latencies = new Latencies()
  const startMs = performance.now()
  const repeat = async (request: Request): Promise<void> => {
    do {
      const sentMs = performance.now()
      await request()
      latencies.add(performance.now() - sentMs)
    } while (performance.now() - startMs < durationMs && !signal.aborted)
  }
  await Promise.all(requests.map(repeat))
  const elapsedMs = performance.now() - startMs
  const rounded = (ms: number): number => Number(ms.toPrecision(3))
  return {
    requests: latencies.count,
    elapsedMs: Math.round(elapsedMs),
    perSecond: Math.round((latencies.count * 1000) / elapsedMs),
    latencyMs: {
      p50: rounded(latencies.percentileMs(0.5)),
      p99: rounded(latencies.percentileMs(0.99)),
      max: rounded(latencies.longestMs),
    },
  }
}

function heading({ op, clients, connections, valueBytes, durationMs }: Plan): string {
  const callers = clients === 1 ? '1 client' : `${clients} clients on ${connections} connections`
  return `${op}: ${callers}, values of ${valueBytes} bytes, for ${durationMs / 1000} s`
}

function linesOf({ requests, elapsedMs, perSecond, latencyMs }: Figures): string[] {
  const [rate, count] = [perSecond, requests].map((number) => number.toLocaleString('en'))
  return [
    `rate     ${rate}/s  (${count} requests in ${(elapsedMs / 1000).toFixed(1)} s)`,
    `latency  median ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms, longest ${latencyMs.max} ms`,
  ]
}
