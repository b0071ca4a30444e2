/**
 * Runs inside workerd around the Durable Object in which a server's program runs
 * (server/server.ts), whichever adapter the server's stored bundle has. It counts the ends of the
 * program, and for a server that is kept running it also starts and fences it.
 *
 * Example: n1 runs the server, and is cut off, or its host freezes. Its lease expires, and n2
 * starts the server. workerd on n1 lives for some more seconds, and its timers would run too. So
 * each ping tells until when the lease is safe, and after that the object gets no event until it is
 * renewed.
 */
import { RestartDelay } from '../../restart-delay.ts'
import { REPORT_ENTRYPOINT } from '../config/main-module.ts'
import { SERVER_CLASS, START_URL } from '../server-program.ts'

type Stub = { fetch(url: string): Promise<Response> }

export interface Context {
  readonly exports: Record<typeof SERVER_CLASS, { getByName(name: string): Stub }> &
    Record<typeof REPORT_ENTRYPOINT, Stub>
}

interface State extends Context {
  abort(reason: string): void
  blockConcurrencyWhile(work: () => Promise<unknown>): Promise<unknown>
}

type ServerClass = new (
  state: State,
  env: unknown,
) => { fetch(request: Request): Promise<Response> }

/**
 * The interval at which the lease is checked. It must be shorter than the lease's safety margin
 * (hosting/lease.ts).
 */
const FENCE_MS = 250
/** The program may replace the globals. */
const { Response, setInterval, setTimeout } = globalThis
const { now } = Date

const delay = new RestartDelay()
let ends = 0
/** It stays null unless the server is kept running. */
let leasedUntilMs: number | null = null

export function serverEnds(): number {
  return ends
}

export function extendLease(untilMs: number): void {
  leasedUntilMs = untilMs
}

export async function untilLeased(): Promise<void> {
  while (leasedUntilMs !== null && now() >= leasedUntilMs)
    await new Promise((resolve) => setTimeout(resolve, FENCE_MS))
}

/** Resolves with whether the program listens. The adapter logs why a start has failed. */
export async function startServer({ exports }: Context): Promise<boolean> {
  if (!delay.isOver(now())) return false
  const send = (): Promise<Response> => exports[SERVER_CLASS].getByName('server').fetch(START_URL)
  // The first call can fail after the instance that ran the object was lost.
  const answer = await send()
    .catch((error) => (error.retryable ? send() : null))
    .catch(() => null)
  return answer?.ok === true
}

export function asServer(given: ServerClass): ServerClass {
  return class extends given {
    readonly #state: State
    #isFenced = false

    constructor(state: State, env: unknown) {
      super(state, env)
      countEnd(state)
      this.#state = state
    }

    override async fetch(request: Request): Promise<Response> {
      if (!this.#isFenced && leasedUntilMs !== null) {
        this.#isFenced = true
        fence(this.#state)
      }
      const isEarly = request.url === START_URL && !delay.isOver(now())
      return isEarly ? new Response(null, { status: 503 }) : super.fetch(request)
    }
  }
}

function countEnd(state: State): void {
  const abort = state.abort.bind(state)
  state.abort = (reason) => {
    state.abort = abort
    ends++
    delay.ended(now())
    abort(reason)
  }
}

/**
 * In a timer, workerd's clock shows the time for which the timer was set, even after a freeze. So
 * the lease is checked in another request, which sees the real time.
 */
function fence(state: State): void {
  const check = (): Promise<unknown> =>
    state.exports[REPORT_ENTRYPOINT].fetch('http://report/leased')
  setInterval(() => state.blockConcurrencyWhile(check), FENCE_MS)
}
