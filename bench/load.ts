/**
 * The load generator: a process of its own, so that its processor time is counted apart.
 * `contenders.ts` starts it and sends it one case after the other. Closed loop: each client has one
 * request under way and sends the next one when it has the answer.
 */
import type { Client } from '../client/node.ts'
import { BaselineConnection } from './baseline/client.ts'
import type { Case } from './cases.ts'
import { EtcdConnection } from './etcd-client.ts'
import { type LoadResult, percentile } from './figures.ts'

export interface LoadCase extends Case {
  readonly warmUpMs: number
  readonly measureMs: number
}

/**
 * What the process is asked for: one case, or to write once each key of the case from `firstKey`
 * on.
 */
export type LoadRequest =
  | { readonly type: 'load'; readonly load: LoadCase }
  | { readonly type: 'fill'; readonly load: LoadCase; readonly firstKey: number }

export interface LoadOutcome extends LoadResult {
  /** The codes of all errors that clients got, also before the time that counts. */
  readonly errors: readonly string[]
}

export type LoadReport =
  | { readonly type: 'edge' }
  | { readonly type: 'result'; readonly result: LoadOutcome }
  | { readonly type: 'failed'; readonly message: string }

/** Of a mix. */
const GET_SHARE = 0.9
const KEY_BYTES = 24
/** So that making them is no part of the load, and large cases need no gigabyte for them. */
const NAMES_KEPT_MAX = 1_000_000
const EMPTY_WINDOW_MS_MAX = 30_000
const STALE = { consistency: 'stale' } as const

interface Connection {
  put(key: string, value: Uint8Array): Promise<unknown>
  get(key: string, isStale: boolean): Promise<unknown>
  /** Two puts, if the first key exists. */
  txn(keys: readonly [string, string], value: Uint8Array): Promise<unknown>
  /** Takes the lock and frees it. `client` tells the contenders apart. */
  lock?(name: string, client: number): Promise<unknown>
  /** Calls `seen` once when the watch has begun, and at each change. Returns how to end it. */
  watch(key: string, seen: () => void): () => void
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const [contender, address = '', clientLibrary = ''] = process.argv.slice(2)
const connections: Connection[] = []
const names: string[] = []

async function open(): Promise<Connection> {
  if (contender === 'etcd') {
    const ports = address.split(',')
    return EtcdConnection.open(Number(ports[connections.length % ports.length]))
  }
  if (contender === 'baseline') return BaselineConnection.open(Number(address))
  const { connect } = (await import(clientLibrary)) as typeof import('../client/node.ts')
  const client: Client = await connect(address.split(','))
  return {
    put: (key, value) => client.put(key, value),
    get: (key, isStale) => client.getBytes(key, isStale ? STALE : undefined),
    txn: ([first, second], value) =>
      client.txn({
        if: [[first, 'exists']],
        do: [
          ['put', first, value],
          ['put', second, value],
        ],
      }),
    lock: (name) => client.lock(name, () => {}),
    watch(key, seen) {
      const { signal, abort } = newAbort()
      const run = async () => {
        for await (const _ of client.watch({ key }, { initial: true, signal })) seen()
      }
      void run().catch(() => {})
      return abort
    },
  }
}

function newAbort() {
  const controller = new AbortController()
  return { signal: controller.signal, abort: () => controller.abort() }
}

function keyOf(number: number): string {
  if (number >= NAMES_KEPT_MAX) return nameOf(number)
  names[number] ??= nameOf(number)
  return names[number]
}

function nameOf(number: number): string {
  return `k${String(number).padStart(KEY_BYTES - 1, '0')}`
}

class Run {
  readonly #load: LoadCase
  readonly #value: Uint8Array
  #latencies: number[] = []
  #failures = 0
  readonly #errors = new Set<string>()
  #isCounting = false
  #isOver = false
  /** Of the watches. */
  readonly #ends: (() => void)[] = []

  constructor(load: LoadCase) {
    this.#load = load
    this.#value = new Uint8Array(load.valueBytes).fill(120)
  }

  async measure(edge: () => void): Promise<LoadOutcome> {
    const { operation, clients, warmUpMs, measureMs } = this.#load
    const loops =
      operation === 'watch'
        ? [this.#tellAll(await this.#watchAll())]
        : Array.from({ length: clients }, (_, at) => this.#client(at))
    await sleep(warmUpMs)
    this.#isCounting = true
    const fromMs = performance.now()
    edge()
    await sleep(measureMs)
    // A window in which no request ended gives no rate, so it is extended.
    const isEmpty = (): boolean => this.#latencies.length + this.#failures === 0
    while (isEmpty() && performance.now() - fromMs < EMPTY_WINDOW_MS_MAX) await sleep(measureMs)
    const ms = performance.now() - fromMs
    this.#isCounting = false
    this.#isOver = true
    edge()
    await Promise.all(loops)
    const ascending = Float64Array.from(this.#latencies).sort()
    return {
      perSecond: (ascending.length * 1000) / ms,
      p50Ms: percentile(ascending, 0.5),
      p99Ms: percentile(ascending, 0.99),
      failures: this.#failures,
      errors: [...this.#errors],
    }
  }

  async fill(firstKey: number): Promise<void> {
    const { keys, clients } = this.#load
    let next = firstKey
    const write = async (connection: Connection): Promise<void> => {
      while (next < keys) await connection.put(keyOf(next++), this.#value)
    }
    await Promise.all(Array.from({ length: clients }, (_, at) => write(this.#connection(at))))
  }

  #connection(client: number): Connection {
    const connection = connections[client % this.#load.connections]
    if (connection === undefined) throw new Error('a case without connections')
    return connection
  }

  async #client(client: number): Promise<void> {
    const connection = this.#connection(client)
    while (!this.#isOver) {
      const begunMs = performance.now()
      try {
        await this.#request(connection, client)
        if (this.#isCounting) this.#latencies.push(performance.now() - begunMs)
      } catch (error) {
        if (this.#isCounting) this.#failures++
        this.#errors.add((error as { readonly code?: string }).code ?? String(error))
        // So that a cluster which refuses at once does not make a busy loop.
        await sleep(10)
      }
    }
  }

  /**
   * All clients watch one key. The returned function resolves when each of them has seen one more
   * change.
   */
  async #watchAll(): Promise<() => Promise<void>> {
    const { clients } = this.#load
    let missing = 0
    let begunMs = 0
    let complete = () => {}
    const seen = () => {
      if (this.#isCounting) this.#latencies.push(performance.now() - begunMs)
      if (--missing === 0) complete()
    }
    const allSee = () => {
      missing = clients
      begunMs = performance.now()
      return new Promise<void>((resolve) => {
        complete = resolve
      })
    }
    const begun = allSee()
    for (let at = 0; at < clients; at++) {
      this.#ends.push(this.#connection(at).watch(keyOf(0), seen))
    }
    await begun
    return allSee
  }

  /**
   * The key changes when all have seen the last change. Each client that sees one counts as an
   * operation.
   */
  async #tellAll(allSee: () => Promise<void>): Promise<void> {
    while (!this.#isOver) {
      const seen = allSee()
      await this.#connection(0).put(keyOf(0), this.#value)
      await seen
    }
    for (const end of this.#ends) end()
  }

  #request(connection: Connection, client: number): Promise<unknown> | undefined {
    const { operation, keys } = this.#load
    if (operation === 'lock') return connection.lock?.('contended', client)
    const number = Math.floor(Math.random() * keys)
    const key = keyOf(number)
    if (operation === 'txn') return connection.txn([key, keyOf((number + 1) % keys)], this.#value)
    const isPut = operation === 'put' || (operation === 'mix' && Math.random() >= GET_SHARE)
    return isPut ? connection.put(key, this.#value) : connection.get(key, operation === 'stale')
  }
}

async function serve(request: LoadRequest): Promise<LoadReport> {
  try {
    const { load } = request
    while (connections.length < load.connections) connections.push(await open())
    const run = new Run(load)
    if (request.type === 'load') {
      return { type: 'result', result: await run.measure(() => process.send?.({ type: 'edge' })) }
    }
    await run.fill(request.firstKey)
    return { type: 'result', result: { perSecond: 0, p50Ms: 0, p99Ms: 0, failures: 0, errors: [] } }
  } catch (error) {
    return { type: 'failed', message: String(error) }
  }
}

process.on('message', (request) => {
  void serve(request as LoadRequest).then((report) => process.send?.(report))
})
process.on('disconnect', () => process.exit())
