/**
 * The client that no load may disturb: small gets and puts, a watch on the key it puts, idle
 * watches, and a held lock. It never retries.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { GrpcClient } from '../../test/support/grpc.ts'
import { percentile } from '../figures.ts'
import { messageOf, Watch, within } from './calls.ts'

/** A get and a put take turns at this interval. */
const PACE_MS = 10
/** The default of etcdctl. A slower request is an error, and counts with this latency. */
const TIMEOUT_MS = 5000
const IDLE_WATCHES = 10
const LEASE_SECONDS = 5
const KEY = Buffer.from('quiet/key')
const LOCK = Buffer.from('quiet/lock')
const VALUE = Buffer.from('v')

export interface QuietResult {
  readonly errors: readonly string[]
  /** Of gets and puts together. */
  readonly p99Ms: number
}

/** Sets the client up, runs it while `work` runs, and then checks its watches and its lock. */
export async function runQuietClient(
  client: GrpcClient,
  work: () => Promise<unknown>,
): Promise<QuietResult> {
  const errors: string[] = []
  const latenciesMs: number[] = []
  const putRevisions: number[] = []
  const ask = (method: string, request: object) =>
    within(TIMEOUT_MS, method, client.ask(method, request))
  const note = (error: unknown) => void errors.push(messageOf(error))

  const watch = await Watch.open(client, { key: KEY })
  const idleKeys = Array.from({ length: IDLE_WATCHES }, (_, at) => Buffer.from(`quiet/idle/${at}`))
  const idle = await Promise.all(idleKeys.map((key) => Watch.open(client, { key })))
  const { ID } = await ask('Lease/LeaseGrant', { TTL: LEASE_SECONDS })
  await ask('KV/Put', { key: LOCK, value: VALUE, lease: ID })

  const request = async (isPut: boolean): Promise<void> => {
    const startedMs = performance.now()
    try {
      if (isPut) {
        const { header } = await ask('KV/Put', { key: KEY, value: VALUE })
        putRevisions.push(Number(header.revision))
      } else await ask('KV/Range', { key: KEY })
    } catch (error) {
      note(error)
    }
    latenciesMs.push(performance.now() - startedMs)
  }
  const keepAlive = client.open('Lease/LeaseKeepAlive')
  void keepAlive.status.then(({ code, message }) => note(`keep-alive ended: ${code} ${message}`))
  const renewing = setInterval(() => keepAlive.send({ ID }), (LEASE_SECONDS * 1000) / 3)
  // Requests do not wait for each other, or a long stall would be a single sample (coordinated
  // omission).
  const requests: Promise<void>[] = []
  const pacing = setInterval(() => requests.push(request(requests.length % 2 === 0)), PACE_MS)
  await work().catch(note)
  clearInterval(pacing)
  await Promise.all(requests)

  const isComplete = (): boolean => {
    const seen = new Set(watch.revisions)
    return putRevisions.every((revision) => seen.has(revision))
  }
  const endMs = performance.now() + TIMEOUT_MS
  while (watch.failure === null && !isComplete() && performance.now() < endMs) await sleep(50)
  if (watch.failure !== null) note(`the watch ${watch.failure}`)
  else if (!isComplete()) note('the watch missed events')
  for (const { failure } of idle) if (failure !== null) note(`an idle watch ${failure}`)
  const lock = await ask('KV/Range', { key: LOCK }).catch(note)
  if (lock !== undefined && lock.kvs?.[0]?.lease !== ID) note('the lock was lost')
  clearInterval(renewing)
  latenciesMs.sort((a, b) => a - b)
  // A copy, because closing the connection ends the keep-alive stream, which is no error.
  return { errors: [...errors], p99Ms: percentile(latenciesMs, 0.99) }
}
